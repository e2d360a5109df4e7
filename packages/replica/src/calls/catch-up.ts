/**
 * Keeps a replica from serving stale sessions just after it opens, when it still lacks the writes that it missed while
 * it was down. Until it has caught up, each call first does a *lookup*: it fetches its session from the peers (ADR 9).
 */
import type { Duration, ErrorCode, FeedId, Pause, SessionKey } from '@sojourn/core/internal'
import { pause, SojournError, sleep, WorkCounter, yieldToLoop } from '@sojourn/core/internal'
import type { LinkFailure } from '@sojourn/wire'
import { callTimeoutMs } from '../options.js'
import type { Link } from '../peering/link.js'
import type { Runtime } from '../runtime.js'
import { fetchWithCutoffs } from './cutoff-records.js'

/** How long after opening calls wait for a link, and also the longest wait for a peer's response. */
const MAX_WAIT_MS = 2_000
/** A lookup asks each peer for a session and up to two *cutoffs*, the records that log out all sessions of a user. */
const RECORDS_PER_LOOKUP = 3
/** How often a call on many sessions checks whether the replica has caught up. */
const POLL_MS = 20
/** Other processes hold calls back until a new owner has answered one. This is their time to send them. */
const HELD_CALLS_MS = 250

/** Link errors that mean that the peer is reachable, but one side is misconfigured. */
const REFUSAL_CODES: ReadonlySet<ErrorCode> = new Set([
  'LINK_VERSION',
  'LINK_SECRET',
  'LINK_REGION',
  'LINK_SKEW',
  'LINK_TLS',
  'LINK_CERTIFICATE',
  'OPTIONS_DIFFER',
  'FRAME_INVALID',
  'FRAME_UNEXPECTED',
  'FRAME_TOO_LARGE',
  'RECORD_INVALID',
  'CHANGE_INVALID',
])

/**
 * @internal True if a link's error shows that the peer runs, and so may have sessions and logouts that we lack.
 * @example isRefusal(replica.status().links.us?.lastError)
 */
export const isRefusal = (failure: LinkFailure | undefined): failure is LinkFailure =>
  failure !== undefined && REFUSAL_CODES.has(failure.code)

/**
 * A replica has caught up once it has each peer's *feed* (its numbered writes) up to where that ended when the link
 * opened. A peer that has no link after `links.timeout` counts as down, unless it refuses the link: then only the
 * sessions of another peer can stand in for its own. The catch-up happens once per start.
 */
export class CatchUp {
  readonly #runtime: Runtime
  readonly #clock: Runtime['clock']
  readonly #openedAt: number
  /** The feeds that the store knew at its last close. A peer with a new feed has restarted too, and may be behind. */
  readonly #knownFeeds: ReadonlySet<FeedId>
  /** The latest link of each peer. A link that has caught up stays here even after it closes. */
  readonly #latestLinks = new Map<string, Link>()
  /** When a link failed to respond (monotonic). It is not asked again until it answers a heartbeat. */
  readonly #unresponsiveSince = new WeakMap<Link, number>()
  readonly #lookups = new WorkCounter()
  #lookupCount = 0
  #ageAtLastLookupMs = Number.NEGATIVE_INFINITY
  readonly #queuedLookups: (() => void)[] = []
  /** A pause that ends at the next change of any link. */
  #untilLinkChange: Pause | undefined
  #isComplete = false

  constructor(runtime: Runtime) {
    this.#runtime = runtime
    this.#clock = runtime.clock
    this.#openedAt = this.#clock.monotonic()
    this.#knownFeeds = new Set(runtime.store.recovered.progress.vector.map(({ feed }) => feed))
    if (!this.isComplete) runtime.events.on('link', this.#onLinkChange)
  }

  readonly #onLinkChange = (): void => {
    this.#untilLinkChange?.end()
    if (this.isComplete) this.#runtime.events.off('link', this.#onLinkChange)
  }

  get isComplete(): boolean {
    if (this.#isComplete) return true
    const { links, settings, store } = this.#runtime
    const pendingRegions = [...settings.peers.keys()].filter((region) => !this.#latestLinks.get(region)?.hasCaughtUp)
    for (const link of links)
      if (pendingRegions.includes(link.peer.region)) this.#latestLinks.set(link.peer.region, link)
    const hasOtherSource = pendingRegions.length < settings.peers.size && store.index.size > 0
    const isDown = (region: string) =>
      this.#ageMs >= settings.linkTimeoutMs && (hasOtherSource || !isRefusal(links.historyOf(region).lastError))
    this.#isComplete = pendingRegions.every((region) => links.get(region)?.hasCaughtUp ?? isDown(region))
    if (this.#isComplete) this.#latestLinks.clear()
    return this.#isComplete
  }

  /** True if the replica has no link, and has stopped waiting for one. */
  get isCutOff(): boolean {
    return this.#ageMs >= MAX_WAIT_MS && this.#runtime.links.size === 0
  }

  /** True in the first seconds, while calls may be waiting for other regions, or behind a call that did. */
  get isStarting(): boolean {
    const hasWaitingCalls = this.#lookupCount > 0 || this.#ageMs < this.#ageAtLastLookupMs + HELD_CALLS_MS
    return (!this.isComplete || hasWaitingCalls) && this.#ageMs < 2 * MAX_WAIT_MS
  }

  /** The longest that a call can be delayed: it waits for a link, then the session, then its cutoffs. */
  get maxDelayMs(): number {
    return this.isComplete ? 0 : MAX_WAIT_MS + 2 * this.#askTimeoutMs
  }

  get #askTimeoutMs(): number {
    return Math.min(MAX_WAIT_MS, this.#runtime.settings.timeoutMs)
  }

  get #ageMs(): number {
    return this.#clock.monotonic() - this.#openedAt
  }

  /** The responsive links whose peers may have writes that this replica lacks. */
  get #linksToAsk(): Link[] {
    const isUnresponsive = (link: Link) =>
      this.#unresponsiveSince.has(link) && !link.heartbeat.answeredSince(this.#unresponsiveSince.get(link)!)
    return [...this.#runtime.links].filter((link) => !link.hasCaughtUp && !link.isClosed && !isUnresponsive(link))
  }

  /** True if calls should wait for a link, because no peer that is likely to be up to date has connected yet. */
  get #isAwaitingLink(): boolean {
    const { links, settings } = this.#runtime
    if (this.isComplete || this.#ageMs >= MAX_WAIT_MS || links.isIsolated || settings.skipsLinkWait) return false
    const linked = [...this.#latestLinks.values()].filter((link) => link.hasCaughtUp || !link.isClosed)
    return (
      linked.length < settings.peers.size &&
      !linked.some(({ peer }) => this.#knownFeeds.size === 0 || this.#knownFeeds.has(peer.feed))
    )
  }

  get #hasNobodyToAsk(): boolean {
    return this.isComplete || (!this.#isAwaitingLink && this.#linksToAsk.length === 0)
  }

  /**
   * Fetches a session and its cutoffs from the peers. Returns undefined if there is no peer to ask or wait for.
   * @param timeout the timeout of the call, after which it goes on with the local state
   * @throws OVERLOADED
   */
  lookUp(key: SessionKey, timeout: Duration | undefined): Promise<unknown> | undefined {
    if (this.#hasNobodyToAsk) return undefined
    const { settings, store } = this.#runtime
    const limit = settings.limits.maxPendingQuorums
    if (this.#lookupCount >= limit)
      throw new SojournError(
        'OVERLOADED',
        `${this.#lookupCount} calls wait for other regions (limits.maxPendingQuorums). Check the links with \`sojourn status\``,
        {
          limit,
        },
      )
    const callDeadline = timeout === undefined ? undefined : pause(this.#clock, callTimeoutMs(settings, timeout))
    const fetchAll = () => fetchWithCutoffs(store, key, (recordKey) => this.#fetch(recordKey))
    // Each lookup sends several requests, which count toward the same limit. Queue the lookups that would exceed it.
    const mustWait = ++this.#lookupCount > Math.max(1, limit / (RECORDS_PER_LOOKUP * settings.peers.size))
    const fetching = mustWait
      ? new Promise<void>((resolve) => this.#queuedLookups.push(resolve)).then(fetchAll)
      : fetchAll()
    const lookup = this.#lookups.track(fetching).finally(() => {
      this.#lookupCount--
      this.#ageAtLastLookupMs = this.#ageMs
      this.#queuedLookups.shift()?.()
      callDeadline?.end()
    })
    return callDeadline ? Promise.race([lookup, callDeadline.over]) : lookup
  }

  async #fetch(key: SessionKey): Promise<void> {
    const asked = new Set<Link>()
    // Loop, because a first link may be replaced at once when both sides dial.
    do {
      while (this.#isAwaitingLink) await this.#waitForLinkChange()
      const links = this.#linksToAsk.filter((link) => !asked.has(link))
      if (links.length === 0) return
      for (const link of links) asked.add(link)
      await Promise.all(links.map((link) => this.#ask(link, key)))
    } while (this.#ageMs < MAX_WAIT_MS)
  }

  #waitForLinkChange(): Promise<void> {
    if (this.#untilLinkChange === undefined) {
      this.#untilLinkChange = pause(this.#clock, MAX_WAIT_MS - this.#ageMs)
      this.#untilLinkChange.timer.hold()
      void this.#untilLinkChange.over.then(() => {
        this.#untilLinkChange = undefined
      })
    }
    return this.#untilLinkChange.over
  }

  async #ask(link: Link, key: SessionKey): Promise<void> {
    const askedAt = this.#clock.monotonic()
    const { answered } = await this.#runtime.reads.askRegions(key, link.peer, this.#askTimeoutMs)
    const now = this.#clock.monotonic()
    // The request has probably timed out. Compare with half the timeout, because timers may fire a little early.
    if (!answered.includes(link.peer.region) && now - askedAt > this.#askTimeoutMs / 2)
      this.#unresponsiveSince.set(link, now)
  }

  /** For calls on many sessions, which cannot look up each one: waits for the catch-up in the first seconds only. */
  whenCaughtUp(): Promise<void> | undefined {
    if (this.#hasNobodyToAsk || !this.isStarting) return undefined
    return sleep(this.#clock, POLL_MS, true).then(() => this.whenCaughtUp())
  }

  /** Runs `close` after the pending lookups have finished. */
  close(close: () => Promise<void>): Promise<void> {
    const idle = this.#lookups.idle()
    return idle ? idle.then(() => yieldToLoop(this.#clock)).then(close) : close()
  }
}
