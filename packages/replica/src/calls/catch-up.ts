/** Lets a replica that has just opened answer with the sessions of its peers, until it holds them itself (ADR 9). */
import type { Duration, FeedId, Pause, SessionKey } from '@sojourn/core/internal'
import { nextTick, OpenWork, pause, SojournError, sleep } from '@sojourn/core/internal'
import { callTimeout } from '../options.js'
import type { Link } from '../peering/link.js'
import type { Runtime } from '../runtime.js'
import { withCutoffs } from './cutoff-records.js'

/** For so long after the opening, calls wait for a link. It is also the longest wait for an answer. Milliseconds. */
const WAIT_MS = 2_000
/** A lookup asks each peer for a session, and for up to two cutoffs. */
const RECORDS = 3
/** How often a waiting list looks whether the replica has caught up. Milliseconds. */
const POLL_MS = 20

/**
 * A replica is behind until it holds the feed of every peer, as far as that reached when they were linked. A peer without
 * a link after `links.timeout` counts as down. Once it has caught up, it is never behind again.
 */
export class CatchUp {
  readonly #runtime: Runtime
  readonly #clock: Runtime['settings']['ports']['clock']
  readonly #openedAt: number
  /** The feeds that the store knew. A peer with another feed has restarted, too, and may be behind itself. */
  readonly #known: ReadonlySet<FeedId>
  /** The latest link of each peer, or the one that has caught up. */
  readonly #links = new Map<string, Link>()
  /** When a link left a question unanswered, monotonic. It is not asked again before it answers a heartbeat. */
  readonly #silent = new WeakMap<Link, number>()
  readonly #lookups = new OpenWork()
  /** The calls that wait, and those of them that have not begun to ask. */
  #size = 0
  readonly #waiting: (() => void)[] = []
  /** Ends at the next change of a link. */
  #change: Pause | undefined
  #isOver = false

  constructor(runtime: Runtime) {
    this.#runtime = runtime
    this.#clock = runtime.settings.ports.clock
    this.#openedAt = this.#clock.monotonic()
    this.#known = new Set(runtime.store.recovered.progress.vector.map(({ feed }) => feed))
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

  /** True if it has waited for a link in vain, or has lost them all. */
  get isCutOff(): boolean {
    return this.#ageMs >= WAIT_MS && [...this.#runtime.links].length === 0
  }

  /** The longest delay of a call: for a link, the session, and its cutoffs. */
  get longestMs(): number {
    return this.isOver ? 0 : WAIT_MS + 2 * this.#askMs
  }

  get #askMs(): number {
    return Math.min(WAIT_MS, this.#runtime.settings.timeoutMs)
  }

  get #ageMs(): number {
    return this.#clock.monotonic() - this.#openedAt
  }

  /** The links that may have more than this replica, and answer. */
  get #sources(): Link[] {
    const isSilent = (link: Link) => this.#silent.has(link) && !link.heartbeat.answeredSince(this.#silent.get(link)!)
    return [...this.#runtime.links].filter((link) => !link.hasCaughtUp && !link.isClosed && !isSilent(link))
  }

  get #awaitsLink(): boolean {
    const { links, settings } = this.#runtime
    if (this.isOver || this.#ageMs >= WAIT_MS || links.isIsolated || settings.isCutOff) return false
    const met = [...this.#links.values()].filter((link) => link.hasCaughtUp || !link.isClosed)
    return (
      met.length < settings.peers.size && !met.some(({ peer }) => this.#known.size === 0 || this.#known.has(peer.feed))
    )
  }

  get #hasNoSource(): boolean {
    return this.isOver || (!this.#awaitsLink && this.#sources.length === 0)
  }

  /**
   * Fetches a session and its cutoffs from the peers. Undefined if there is nobody to ask, or to wait for.
   * @param timeout that of the call, if it has one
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
    const late = timeout === undefined ? undefined : pause(this.#clock, callTimeout(settings, timeout))
    const look = () => withCutoffs(store, key, (each) => this.#bring(each))
    // The questions to the peers count toward the same limit, so further calls wait until earlier ones are done.
    const mustWait = ++this.#size > Math.max(1, limit / (RECORDS * settings.peers.size))
    const looking = mustWait ? new Promise<void>((resolve) => this.#waiting.push(resolve)).then(look) : look()
    const found = this.#lookups.track(looking).finally(() => {
      this.#size--
      this.#waiting.shift()?.()
      late?.end()
    })
    return late ? Promise.race([found, late.over]) : found
  }

  async #bring(key: SessionKey): Promise<void> {
    const asked = new Set<Link>()
    // A first link may be lost at once, because both sides dial.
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
    const { answered } = await this.#runtime.reads.consult(key, link.peer, this.#askMs)
    const now = this.#clock.monotonic()
    // Timers may fire a little early.
    if (!answered.includes(link.peer.region) && now - askedAt > this.#askMs / 2) this.#silent.set(link, now)
  }

  /** Calls about many sessions cannot ask, so they wait for the catch-up, but only at first. Undefined if they need not. */
  whole(): Promise<void> | undefined {
    if (this.#hasNoSource || this.#ageMs >= 2 * WAIT_MS) return undefined
    return sleep(this.#clock, POLL_MS, true).then(() => this.whole())
  }

  /** Closes the replica after the calls that wait. */
  close(close: () => Promise<void>): Promise<void> {
    const idle = this.#lookups.idle()
    return idle ? idle.then(() => nextTick(this.#clock)).then(close) : close()
  }
}
