/**
 * Keeps a replica from serving stale sessions just after it opens. Until it has caught up with its peers, each call
 * first fetches its session from them (ADR 9).
 */
import type { Duration, FeedId, Pause, SessionKey } from '@sojourn/core/internal'
import { OpenWork, pause, SojournError, sleep, yieldToLoop } from '@sojourn/core/internal'
import { callTimeout } from '../options.js'
import type { Link } from '../peering/link.js'
import type { Runtime } from '../runtime.js'
import { withCutoffs } from './cutoff-records.js'

/** How long after opening calls wait for a link, and also the longest wait for a peer's response. */
const WAIT_MS = 2_000
/** A lookup asks each peer for a session, and for up to two cutoffs. */
const RECORDS_PER_LOOKUP = 3
/** How often a call on many sessions checks whether the replica has caught up. */
const POLL_MS = 20

/**
 * A replica is behind until it has received each peer's feed up to where it ended when the link opened. A peer that has
 * no link after `links.timeout` counts as down. Once the replica has caught up, it never falls behind again.
 */
export class CatchUp {
  readonly #runtime: Runtime
  readonly #clock: Runtime['settings']['ports']['clock']
  readonly #openedAt: number
  /** The feeds in the stored vector. A peer with a different feed has also restarted, and may itself be behind. */
  readonly #knownFeeds: ReadonlySet<FeedId>
  /** The latest link of each peer, or the one that has caught up. */
  readonly #links = new Map<string, Link>()
  /** When a link failed to respond (monotonic). It is not asked again until it answers a heartbeat. */
  readonly #unresponsiveSince = new WeakMap<Link, number>()
  readonly #lookups = new OpenWork()
  /** The number of lookups in progress or queued. `#waiting` has the queued ones. */
  #size = 0
  readonly #waiting: (() => void)[] = []
  /** A pause that ends at the next change of any link. */
  #change: Pause | undefined
  #isOver = false

  constructor(runtime: Runtime) {
    this.#runtime = runtime
    this.#clock = runtime.settings.ports.clock
    this.#openedAt = this.#clock.monotonic()
    this.#knownFeeds = new Set(runtime.store.recovered.progress.vector.map(({ feed }) => feed))
    if (!this.isOver) runtime.events.on('link', this.#linkChanged)
  }

  readonly #linkChanged = (): void => {
    this.#change?.end()
    if (this.isOver) this.#runtime.events.off('link', this.#linkChanged)
  }

  get isOver(): boolean {
    if (this.#isOver) return true
    const { links, settings } = this.#runtime
    const missing = [...settings.peers.keys()].filter((region) => !this.#links.get(region)?.hasCaughtUp)
    for (const link of links) if (missing.includes(link.peer.region)) this.#links.set(link.peer.region, link)
    const isLate = this.#ageMs >= settings.linkTimeoutMs
    this.#isOver = missing.every((region) => links.get(region)?.hasCaughtUp ?? isLate)
    if (this.#isOver) this.#links.clear()
    return this.#isOver
  }

  /** True if the replica has no link, and has stopped waiting for one. */
  get isCutOff(): boolean {
    return this.#ageMs >= WAIT_MS && [...this.#runtime.links].length === 0
  }

  /** The longest that a call can be delayed: it waits for a link, then the session, then its cutoffs. */
  get longestMs(): number {
    return this.isOver ? 0 : WAIT_MS + 2 * this.#askMs
  }

  get #askMs(): number {
    return Math.min(WAIT_MS, this.#runtime.settings.timeoutMs)
  }

  get #ageMs(): number {
    return this.#clock.monotonic() - this.#openedAt
  }

  /** The responsive links whose peers may have writes that this replica lacks. */
  get #sources(): Link[] {
    const isUnresponsive = (link: Link) =>
      this.#unresponsiveSince.has(link) && !link.heartbeat.answeredSince(this.#unresponsiveSince.get(link)!)
    return [...this.#runtime.links].filter((link) => !link.hasCaughtUp && !link.isClosed && !isUnresponsive(link))
  }

  get #awaitsLink(): boolean {
    const { links, settings } = this.#runtime
    if (this.isOver || this.#ageMs >= WAIT_MS || links.isIsolated || settings.isCutOff) return false
    const linked = [...this.#links.values()].filter((link) => link.hasCaughtUp || !link.isClosed)
    return (
      linked.length < settings.peers.size &&
      !linked.some(({ peer }) => this.#knownFeeds.size === 0 || this.#knownFeeds.has(peer.feed))
    )
  }

  get #hasNoSource(): boolean {
    return this.isOver || (!this.#awaitsLink && this.#sources.length === 0)
  }

  /**
   * Fetches a session and its cutoffs from the peers. Returns undefined if there is no peer to ask or wait for.
   * @param timeout the timeout of the call, if it has one
   * @throws OVERLOADED
   */
  lookUp(key: SessionKey, timeout: Duration | undefined): Promise<unknown> | undefined {
    if (this.#hasNoSource) return undefined
    const { settings, store } = this.#runtime
    const limit = settings.limits.maxPendingQuorums
    if (this.#size >= limit)
      throw new SojournError('OVERLOADED', `${this.#size} calls wait for other regions (limits.maxPendingQuorums)`, {
        limit,
      })
    const deadline = timeout === undefined ? undefined : pause(this.#clock, callTimeout(settings, timeout))
    const look = () => withCutoffs(store, key, (each) => this.#fetch(each))
    // The questions to the peers count toward the same limit, so queue the lookups that would exceed it.
    const mustWait = ++this.#size > Math.max(1, limit / (RECORDS_PER_LOOKUP * settings.peers.size))
    const looking = mustWait ? new Promise<void>((resolve) => this.#waiting.push(resolve)).then(look) : look()
    const found = this.#lookups.track(looking).finally(() => {
      this.#size--
      this.#waiting.shift()?.()
      deadline?.end()
    })
    return deadline ? Promise.race([found, deadline.over]) : found
  }

  async #fetch(key: SessionKey): Promise<void> {
    const asked = new Set<Link>()
    // Loop, because a first link may be replaced at once when both sides dial.
    do {
      while (this.#awaitsLink) await this.#nextChange()
      const links = this.#sources.filter((link) => !asked.has(link))
      if (links.length === 0) return
      for (const link of links) asked.add(link)
      await Promise.all(links.map((link) => this.#ask(link, key)))
    } while (this.#ageMs < WAIT_MS)
  }

  #nextChange(): Promise<void> {
    if (this.#change === undefined) {
      this.#change = pause(this.#clock, WAIT_MS - this.#ageMs)
      this.#change.timer.hold()
      void this.#change.over.then(() => {
        this.#change = undefined
      })
    }
    return this.#change.over
  }

  async #ask(link: Link, key: SessionKey): Promise<void> {
    const askedAt = this.#clock.monotonic()
    const { answered } = await this.#runtime.reads.askRegions(key, link.peer, this.#askMs)
    const now = this.#clock.monotonic()
    // Timers may fire a little early.
    if (!answered.includes(link.peer.region) && now - askedAt > this.#askMs / 2) this.#unresponsiveSince.set(link, now)
  }

  /**
   * Waits for the catch-up, for calls on many sessions, which cannot fetch them one by one. It waits only during the
   * first seconds, and returns undefined if there is no need to.
   */
  whenCaughtUp(): Promise<void> | undefined {
    if (this.#hasNoSource || this.#ageMs >= 2 * WAIT_MS) return undefined
    return sleep(this.#clock, POLL_MS, true).then(() => this.whenCaughtUp())
  }

  /** Runs `close` after the pending lookups have finished. */
  close(close: () => Promise<void>): Promise<void> {
    const idle = this.#lookups.idle()
    return idle ? idle.then(() => yieldToLoop(this.#clock)).then(close) : close()
  }
}
