/**
 * Knows whether this replica is behind its peers (ADR 9).
 *
 * A replica answers from its own store. After a start or a *cut* (the loss of a link), that store may lack logouts, and
 * an open link alone does not say when they have arrived. But waiting for every peer would let one region's failure
 * stop all others. So the replica has one of three *standings* with each peer:
 *
 * - `level`: it has what the peer announced when their link opened.
 * - `behind`: after a start, a pause of the process or a gap in the link, until it is level again.
 * - `alone`: there was no link for `links.timeout`, not counting the time in which this process was paused.
 *
 * Calls (`calls/catch-up.ts`), quorum reads and health checks all take their waits from here. Two questions must be
 * kept apart: {@link Standings.isSettled} says whether a call may be answered now, and changes with every cut.
 * {@link Standings.isCaughtUp} says whether the start is over, and no later cut takes that back.
 */
import type { ErrorCode, FeedId } from '@sojourn/core/internal'
import { pause, SojournError, Task } from '@sojourn/core/internal'
import type { LinkFailure, LinkStatus } from '@sojourn/wire'
import type { ReplicaContext } from '../../context.js'
import { tooManyWaiting } from '../../options.js'
import type { Link } from '../link.js'

/** How long calls wait for a link after a start or a pause. */
export const LINK_WAIT_MS = 2_000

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
 * @internal True if the peer's address has answered, but not with a WebSocket. A status of 5xx does not count: it is how
 * a proxy reports that the peer is absent.
 * @example isWrongAnswer(replica.status().links.us?.lastError)
 */
export const isWrongAnswer = (failure: LinkFailure | undefined): failure is LinkFailure =>
  failure?.reason === 'not-websocket' || (failure?.reason === 'http-status' && !/response: 5\d\d/.test(failure.why))

/** The part of `Links` that is needed here. */
interface StandingLinks {
  readonly isIsolated: boolean
  historyOf(region: string): { readonly lastError: LinkFailure | undefined }
  /** Gives up all links, and dials again at once. */
  reconnect(error: SojournError): void
}

/** The facts from which the standing with one peer follows. */
interface PeerState {
  link: Link | undefined
  /** When the last link was lost (monotonic), moved forward by the pauses since. */
  unlinkedSince: number
  /** True once the replica has been level with the peer, since the start. */
  wasLevel: boolean
  /** Until then: the head (the last sequence of its feed) that the peer has announced. It outlives the link. */
  announcement: Link['peerHead'] | undefined
  /** The number of our commits when the first link opened. Undefined until then. */
  ownHeadAtFirstLink: number | undefined
}

export class Standings {
  readonly #context: ReplicaContext
  readonly #links: StandingLinks
  readonly #peers = new Map<string, PeerState>()
  readonly #task: Task
  /** True if the store had no records at the start. */
  readonly #wasEmpty: boolean
  /**
   * The last moment at which the process is known to have run, on both clocks. A pause is measured by the wall clock,
   * because the monotonic one stands still while a machine is suspended.
   */
  #ranAt = { wall: Number.POSITIVE_INFINITY, monotonic: 0 }
  /** The start, or the end of the last pause (monotonic). */
  #wokeAt = 0
  /** The monotonic time until which calls wait for a first link. */
  #linkWaitEndsAt = 0
  /**
   * The peers' feeds as of the start or the last pause. A peer with a new feed has restarted, and may be behind, too.
   */
  #knownFeeds: ReadonlySet<FeedId>
  /** The number of links that have opened. It tells a caller whether asking again could help. */
  linksOpened = 0
  /** Wakes the calls that wait for a link. */
  readonly #waiters = new Set<() => void>()
  /** Caches {@link isSettled}. Once that is true, only a new link, a pause or a failure of the storage can end it. */
  #isSettled = false
  /** True once the start is over. See {@link isCaughtUp}. */
  #hasCaughtUp = false
  /** True once the store has received the sessions of any peer, in this run or an earlier one. */
  #hasBeenFilled: boolean

  constructor(context: ReplicaContext, links: StandingLinks) {
    const { vector } = context.store.recovered.progress
    this.#context = context
    this.#links = links
    this.#task = new Task(context.clock)
    this.#knownFeeds = new Set(vector.map(({ feed }) => feed))
    this.#wasEmpty = context.store.index.size === 0
    this.#hasBeenFilled = vector.some(({ through }) => through > 0)
  }

  /** Call it when the replica has opened. All waits count from here. */
  start(): void {
    const { clock, settings } = this.#context
    this.#wokeAt = clock.monotonic()
    this.#linkWaitEndsAt = this.#wokeAt + (settings.skipsLinkWait ? 0 : LINK_WAIT_MS)
    this.#hasCaughtUp = settings.peers.size === 0
    for (const region of settings.peers.keys()) this.#stateOf(region).unlinkedSince = this.#wokeAt
    if (settings.peers.size > 0) this.#tick()
  }

  add(region: string): void {
    this.#stateOf(region)
    if (this.#task.timer === undefined) this.#tick()
  }

  remove(region: string): void {
    this.#peers.delete(region)
    // Without peers, the waits of the start are over, even if others are added later.
    if (this.#peers.size === 0) {
      this.#wokeAt = Number.NEGATIVE_INFINITY
      this.#linkWaitEndsAt = Number.NEGATIVE_INFINITY
    }
    this.#wakeWaiters()
  }

  #stateOf(region: string): PeerState {
    const peer = this.#peers.get(region) ?? {
      link: undefined,
      unlinkedSince: this.#context.clock.monotonic(),
      wasLevel: false,
      announcement: undefined,
      ownHeadAtFirstLink: undefined,
    }
    this.#peers.set(region, peer)
    return peer
  }

  /** Runs once in each heartbeat interval, so that a gap between two runs reveals a pause. */
  #tick(): void {
    const { clock, settings } = this.#context
    this.noticePause()
    this.#ranAt = { wall: clock.wall(), monotonic: clock.monotonic() }
    // Evaluate it even if nobody asks. Otherwise, a peer that links much later would make the start unfinished again.
    this.#hasCaughtUp ||= this.isCaughtUp
    this.#task.after(settings.heartbeatMs, () => this.#tick())
  }

  /**
   * Checks whether the process has just been paused, and treats that like a start. After more than `links.timeout`, the
   * peers have closed their links, although our sockets may never show it. A shorter pause is ordinary lag.
   */
  noticePause(): void {
    const { clock, settings } = this.#context
    const pausedMs = clock.wall() - this.#ranAt.wall
    if (pausedMs <= Math.max(settings.linkTimeoutMs, LINK_WAIT_MS) + settings.heartbeatMs) return
    const now = clock.monotonic()
    // The part of the pause that the monotonic clock has counted. It must not count toward any wait.
    const countedMs = now - this.#ranAt.monotonic
    const linked = [...this.#peers.values()].flatMap(({ link }) => link ?? [])
    this.#ranAt = { wall: clock.wall(), monotonic: now }
    for (const peer of this.#peers.values()) peer.unlinkedSince = Math.min(now, peer.unlinkedSince + countedMs)
    this.#linkWaitEndsAt += countedMs
    this.#fallBehind()
    if (linked.length === 0) return
    this.#linkWaitEndsAt = now + LINK_WAIT_MS
    this.#knownFeeds = new Set(linked.map(({ peer }) => peer.feed))
    this.#links.reconnect(new SojournError('LINK_TIMEOUT', `this process was paused for ${Math.round(pausedMs)} ms`))
    this.#wokeAt = clock.monotonic()
  }

  /** Records a gap that is longer than ordinary lag. Other processes and clients must drop their copies, too. */
  #fallBehind(): void {
    this.#isSettled = false
    this.#context.settings.dropCopies?.()
  }

  onLinked(link: Link): void {
    const peer = this.#stateOf(link.peer.region)
    if (this.#standingOf(peer) === 'alone') this.#fallBehind()
    this.#review(peer)
    peer.link = link
    peer.ownHeadAtFirstLink ??= this.#context.store.committed
    this.linksOpened++
    this.#isSettled = false
    this.#wakeWaiters()
  }

  onLinkLost({ peer: { region } }: Link): void {
    this.noticePause()
    const peer = this.#peers.get(region)
    if (peer === undefined) return
    this.#review(peer)
    peer.link = undefined
    peer.unlinkedSince = this.#context.clock.monotonic()
    if (this.#missesCommits) this.#fallBehind()
  }

  /**
   * Brings `wasLevel` up to date, and returns the peer. Nothing tells us when a catch-up ends, so readers call this.
   */
  #review(peer: PeerState): PeerState {
    if (peer.wasLevel) return peer
    if (peer.link?.peerHead.target !== undefined) peer.announcement = peer.link.peerHead
    // The commits may also have come through a third region, after the link was lost.
    peer.wasLevel = peer.announcement?.hasCaughtUp === true
    if (peer.wasLevel) peer.announcement = undefined
    return peer
  }

  #standingOf(peer: PeerState): NonNullable<LinkStatus['standing']> {
    if (peer.link) return peer.link.hasCaughtUp ? 'level' : 'behind'
    return this.#msUntilAlone(peer) > 0 ? 'behind' : 'alone'
  }

  #msUntilAlone({ unlinkedSince }: PeerState): number {
    const { clock, settings } = this.#context
    return unlinkedSince + settings.linkTimeoutMs - clock.monotonic()
  }

  /** True if no peer is linked, or expected back. */
  get isAlone(): boolean {
    return [...this.#peers.values()].every((peer) => this.#standingOf(peer) === 'alone')
  }

  /** True if there are peers, the start is over, and none of them has linked or evidently runs. */
  get hasMetNobody(): boolean {
    return this.#peers.size > 0 && this.linksOpened === 0 && this.isCaughtUp
  }

  /** The time since the start, or since the last pause. */
  get ageMs(): number {
    return this.#context.clock.monotonic() - this.#wokeAt
  }

  /** True if the local state may be served at once, and copied. Every call checks it, so it must stay cheap. */
  get isSettled(): boolean {
    if (this.#peers.size === 0) return true
    this.noticePause()
    this.#isSettled ||= this.linksBehind.length === 0 && !this.#expectsFirstLink && !this.#lacksReports
    return this.#isSettled && !this.#missesCommits
  }

  /** True while a peer that has had no link since the start or the pause may still connect. */
  get #expectsFirstLink(): boolean {
    const isMissing = (peer: PeerState) =>
      !peer.link && this.#msUntilAlone(peer) > 0 && peer.unlinkedSince <= this.#wokeAt
    return this.isAwaitingLink || [...this.#peers.values()].some(isMissing)
  }

  /** The links whose peers may have writes that this replica lacks. */
  get linksBehind(): Link[] {
    return [...this.#peers.values()].flatMap(({ link }) => (link && !link.hasCaughtUp ? link : []))
  }

  /**
   * Refuses a read while the storage refuses a peer's commits, which may be logouts. Writes need no such check: they
   * fail by themselves, and show when there is space again.
   * @throws UNAVAILABLE
   */
  checkMayRead(): void {
    if (this.#missesCommits)
      throw new SojournError(
        'UNAVAILABLE',
        'the storage of this region refuses writes, so it misses the logouts of other regions, and serves no session. Free some space, or repair it',
      )
  }

  /**
   * Refuses a call to a restored store until all peers have reported their ends.
   * @throws UNAVAILABLE
   */
  checkMayServe(): void {
    if (this.#lacksReports)
      throw new SojournError(
        'UNAVAILABLE',
        'this region was restored from a backup, and serves no session until every peer has reported what ended since. Check the links, or remove a peer that is lost',
      )
  }

  /**
   * True while a peer has commits for us that the storage refuses. Asking the peer would not help, because its answer
   * could not be stored either.
   */
  get #missesCommits(): boolean {
    if (!this.#context.store.isRefusing) return false
    return [...this.#peers].some(([region, { link }]) =>
      link && !link.isClosed
        ? !link.hasCaughtUp
        : (link?.closeError ?? this.#links.historyOf(region).lastError)?.code === 'STORE_FAILED',
    )
  }

  /**
   * True for a restored store until it has been level with every peer, because any one may be alone in knowing a
   * logout.
   */
  get #lacksReports(): boolean {
    if (this.#context.settings.isRestored?.() !== true) return false
    return [...this.#peers.values()].some((peer) => !this.#review(peer).wasLevel)
  }

  /**
   * For how long calls still wait for a link, because no peer that is likely to be up to date has connected since the
   * start or pause. The loss of a link makes no call wait, or a region's failure would stall all others.
   */
  get #linkWaitMs(): number {
    const remainingMs = this.#linkWaitEndsAt - this.#context.clock.monotonic()
    if (remainingMs <= 0 || this.#links.isIsolated) return 0
    const linked = [...this.#peers.values()].flatMap(({ link }) => (link?.isClosed === false ? link : []))
    const isUpToDate = ({ peer }: Link) => this.#knownFeeds.size === 0 || this.#knownFeeds.has(peer.feed)
    return linked.length === this.#peers.size || linked.some(isUpToDate) ? 0 : remainingMs
  }

  get isAwaitingLink(): boolean {
    return this.#linkWaitMs > 0
  }

  /** Resolves when {@link isAwaitingLink} is false. */
  waitForLink(): Promise<void> {
    return this.#wait(() => this.#linkWaitMs)
  }

  /**
   * Asks the linked peers, and again whenever a link opens, as long as a missing peer is expected back.
   * @param deadline the end of the wait for links, on the monotonic clock
   * @param ask returns true if it has the answers that it needs
   * @throws OVERLOADED
   */
  async askUntil(deadline: number, ask: () => Promise<boolean>): Promise<boolean> {
    const { clock, settings } = this.#context
    this.noticePause()
    for (;;) {
      const linksOpened = this.linksOpened
      if (await ask()) return true
      if (this.#waiters.size >= settings.limits.maxPendingQuorums)
        throw tooManyWaiting(settings.limits, 'maxPendingQuorums', 'reads wait for links')
      const remainingMs = () => Math.min(deadline - clock.monotonic(), this.#expectedMs)
      await this.#wait(() => (linksOpened === this.linksOpened ? remainingMs() : 0))
      if (linksOpened === this.linksOpened || clock.monotonic() >= deadline) return false
    }
  }

  /** For how long a missing link is still expected. */
  get #expectedMs(): number {
    if (this.#links.isIsolated) return 0
    return Math.max(0, ...[...this.#peers.values()].map((peer) => (peer.link ? 0 : this.#msUntilAlone(peer))))
  }

  async #wait(remainingMs: () => number): Promise<void> {
    for (let ms = remainingMs(); ms > 0 && !this.#task.isClosed; ms = remainingMs()) {
      const { timer, over, end } = pause(this.#context.clock, ms)
      timer.hold()
      this.#waiters.add(end)
      await over
      this.#waiters.delete(end)
    }
  }

  #wakeWaiters(): void {
    for (const wake of this.#waiters) wake()
  }

  /** True if a peer has given this replica its sessions, since the start. */
  get #hasSource(): boolean {
    return this.#context.store.index.size > 0 && [...this.#peers.values()].some((peer) => this.#review(peer).wasLevel)
  }

  /**
   * True while this replica has never been *filled* (has never received the sessions of any peer), and must wait for
   * this peer's. If neither of two regions has been filled, only the one with fewer commits waits, or each would wait
   * for the other.
   */
  #awaitsFillingBy(peer: PeerState): boolean {
    if (this.#context.settings.wasFilling?.())
      return [...this.#peers.values()].every((each) => !this.#review(each).wasLevel)
    this.#hasBeenFilled ||= this.#hasSource
    return !this.#hasBeenFilled && (this.#review(peer).announcement?.target ?? 0) > (peer.ownHeadAtFirstLink ?? 0)
  }

  /** True while this replica has never been filled, and knows that a peer has more. */
  get isFilling(): boolean {
    return [...this.#peers.values()].some((peer) => this.#awaitsFillingBy(peer))
  }

  /**
   * True if the replica should not get users yet because of this peer. That is so if the peer is filling it, has linked
   * and is not level yet, or evidently runs but refuses the link.
   */
  #isAwaited(region: string, peer: PeerState): boolean {
    if (this.#awaitsFillingBy(peer)) return true
    if (this.#hasCaughtUp || this.#review(peer).wasLevel) return false
    if (peer.ownHeadAtFirstLink !== undefined && this.#standingOf(peer) === 'behind') return true
    // Only the sessions of another peer can stand in for those of one that refuses us.
    const { lastError } = this.#links.historyOf(region)
    return !this.#hasSource && (isRefusal(lastError) || (this.#wasEmpty && isWrongAnswer(lastError)))
  }

  /**
   * True once the replica has been level with every peer, except those that have been absent since the start. It then
   * stays true, unless the replica has never been filled and finds a peer that has more.
   */
  get isCaughtUp(): boolean {
    const isDone = ([region, peer]: [string, PeerState]) =>
      this.#review(peer).wasLevel ||
      (peer.ownHeadAtFirstLink === undefined && this.#standingOf(peer) === 'alone' && !this.#isAwaited(region, peer))
    this.#hasCaughtUp ||= [...this.#peers].every(isDone)
    return this.#hasCaughtUp && !this.isFilling
  }

  statusOf(region: string): Pick<LinkStatus, 'standing' | 'isAwaited'> {
    const peer = this.#stateOf(region)
    return { standing: this.#standingOf(peer), isAwaited: this.#isAwaited(region, peer) }
  }

  close(): void {
    void this.#task.close()
    this.#ranAt.wall = Number.POSITIVE_INFINITY
    this.#wakeWaiters()
  }
}
