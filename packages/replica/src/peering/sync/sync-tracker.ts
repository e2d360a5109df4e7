/**
 * Knows whether this replica lags behind its peers.
 *
 * A replica answers from its own store. After a start or a network partition, that store may lack logouts, and
 * an open link alone does not say when they have arrived. But waiting for every peer would let one region's failure
 * stop all others. Two state machines decide how long to wait, and this class feeds them the events of links and time:
 *
 * - The *sync state* with each peer (`sync-state.ts`) says whether a call may be answered now. Partitions change it.
 * - The *phase* (`phase.ts`) says whether the shard should get users. Only its own absence takes that back.
 */
import type { FeedId, RowLoss } from '@sojourn/core/internal'
import { lacksDataError, quoted, SojournError, Task } from '@sojourn/core/internal'
import type { Hello, LinkFailure, LinkStatus, ShardPast } from '@sojourn/wire'
import type { ReplicaContext } from '../../context.js'
import { feedsOf } from '../connecting/known-stores.js'
import { isRefusal, isRemovedByAll, isWrongAnswer, NEEDS_SERVER } from '../connecting/refusals.js'
import type { Link } from '../link.js'
import type { HandoffState } from './handoff-state.js'
import { type AwaitedPeer, LINK_WAIT_MS, LinkWaits } from './link-waits.js'
import { awaitedIn, isCompleteFor, longestPast, nextPhase, type Phase, type PhaseEvent } from './phase.js'
import { ReturnWait } from './return-wait.js'
import { StartRefusals } from './start-refusals.js'
import { absentFrom, isOutOfReach, nextSyncState, type SyncEvent, type SyncState, shifted } from './sync-state.js'

/** The part of `Links` that is needed here. */
interface TrackedLinks {
  readonly isIsolated: boolean
  readonly peersRefusingOurName: readonly string[]
  readonly knownStores: { markBegunAlone(): void }
  historyOf(region: string): { readonly lastError: LinkFailure | undefined }
  /** Gives up all links, and dials again at once. */
  reconnect(error: SojournError): void
}

interface PeerState extends AwaitedPeer {
  readonly region: string
  /** True once a link has opened since the start or the last pause. */
  hasLinked: boolean
  /**
   * The head (the last sequence of its feed) that the peer has announced, until we have reached it. It outlives the
   * link, because the commits may also come through a third region.
   */
  announcement: Link['peerHead'] | undefined
  /** The furthest that any link has brought the peer's feed. Data that each new link sends again is no progress. */
  received: { readonly feed: FeedId; through: number } | undefined
  /** The number of our commits when the first link opened. Those before a loss of rows do not count. */
  ownHeadAtFirstLink: number | undefined
  /** True if the peer's latest hello has shown that it cannot replace our lost rows. */
  cannotRefill: boolean
}

export class SyncTracker {
  readonly waits: LinkWaits
  readonly #context: ReplicaContext
  readonly #links: TrackedLinks
  readonly #peers = new Map<string, PeerState>()
  readonly #task: Task
  #phase: Phase
  #past: ShardPast
  /** See {@link HandoffState} for both. */
  readonly #seenRunning: Set<string>
  readonly #inSyncWith: Set<string>
  /**
   * True until the first link since the region's start. Neither a pause nor a handover is a start. A handoff state does
   * not tell links from refusals, so both count there.
   */
  #lacksFirstLink: boolean
  readonly startRefusals: StartRefusals
  /** For how long the storage had had space when the latest link was lost. */
  sinceFullAtLinkLossMs = Infinity
  /**
   * The last moment at which the process is known to have run, on both clocks. A pause is measured by the wall clock,
   * because the monotonic one stands still while a machine is suspended.
   */
  #ranAt: { wall: number; monotonic: number }
  /** The start, or the end of the last pause (monotonic). */
  #wokeAt: number
  #returnWait: ReturnWait
  /** True from {@link onAway} until {@link onReturn}. */
  #isAway = false
  /** The store's loss of rows, until a peer has replaced them. Meanwhile, the shard counts as empty. */
  #rowLoss: RowLoss | undefined
  /** True from a failure of a link until a call has found no reason in it to fail. It spares calls the look at each peer. */
  #mayBeShutOut = false
  /** When the shard was first in sync with a peer in this run (monotonic), and if both were empty, and so began a cluster. */
  firstSync: { readonly at: number; readonly isFounding: boolean } | undefined
  /** Caches {@link isSettled}, until the next event. */
  #isSettled = false

  constructor(context: ReplicaContext, links: TrackedLinks, handoffState: HandoffState) {
    const { settings, clock } = context
    const now = clock.monotonic()
    this.#context = context
    this.#links = links
    this.#task = new Task(clock)
    this.#phase = handoffState.phase
    this.#rowLoss = context.store.recovered.rowLoss
    this.#past = this.#rowLoss ? 'empty' : handoffState.past
    this.#seenRunning = new Set(handoffState.seenRunning)
    this.#inSyncWith = new Set(handoffState.inSyncWith)
    this.#lacksFirstLink = settings.peers.size > 0 && this.#seenRunning.size === 0
    this.startRefusals = new StartRefusals(handoffState)
    this.#ranAt = { wall: Infinity, monotonic: now }
    this.#wokeAt = now
    this.#returnWait = new ReturnWait(context, handoffState.waitedMs)
    this.waits = new LinkWaits(context, {
      peers: () => (links.isIsolated ? [] : this.#peers.values()),
      noticePause: () => this.noticePause(),
    })
    const syncStates = new Map(handoffState.syncStates)
    for (const region of settings.peers.keys()) {
      const peer = this.#addState(region, syncStates.get(region))
      // Calls wait only for the rest of the time, if the previous owner had lost the link already.
      const lostAt = absentFrom(peer.syncState) - settings.linkTimeoutMs
      if (!settings.skipsLinkWait && !isOutOfReach(peer.syncState, now)) peer.callsWaitUntil = lostAt + LINK_WAIT_MS
    }
  }

  /** @param syncState its times count from now */
  #addState(region: string, syncState: SyncState = { name: 'expected', until: this.#timeoutMs }): PeerState {
    const peer = {
      region,
      syncState: shifted(syncState, this.#now),
      link: undefined,
      hasLinked: false,
      callsWaitUntil: -Infinity,
      announcement: undefined,
      received: undefined,
      ownHeadAtFirstLink: undefined,
      cannotRefill: false,
    }
    this.#peers.set(region, peer)
    return peer
  }

  get #now(): number {
    return this.#context.clock.monotonic()
  }

  get #timeoutMs(): number {
    return this.#context.settings.linkTimeoutMs
  }

  /** Call it when the replica has opened. All waits count from here. */
  start(): void {
    this.#postponeWaits()
    this.#wokeAt = this.#now
    if (this.#peers.size > 0) this.#tick()
    else this.#forgetRowLoss()
  }

  /** Called when the lost rows are back, or no peer can supply them. A command leaves that to the region's next run. */
  #forgetRowLoss(): void {
    if (this.#rowLoss === undefined) return
    if (!this.#context.settings.host?.visit) this.#rowLoss.forget()
    this.#rowLoss = undefined
    if (this.#context.store.index.size > 0) this.#past = 'filled'
  }

  /** True if a table was dropped for the peers to replace, and only they know which sessions it had ended. */
  get #dependsOnPeers(): boolean {
    return this.#rowLoss?.cause === 'index'
  }

  get #hasSyncedWithAll(): boolean {
    return this.#inSyncWith.size >= this.#peers.size
  }

  add(region: string): void {
    if (this.#peers.has(region)) return
    this.#past = this.#pastUntilNow
    // No call waits for the first link of a peer that is added while the replica runs.
    this.#addState(region).hasLinked = true
    this.#changePhase({ name: 'added', peer: region })
    this.#tick()
  }

  remove(region: string): void {
    this.#peers.delete(region)
    this.#seenRunning.delete(region)
    this.#inSyncWith.delete(region)
    if (this.#hasSyncedWithAll) this.#forgetRowLoss()
    this.#changePhase({ name: 'removed', peer: region, wasLast: this.#peers.size === 0 })
    // Without peers, the waits of the start are over, even if others are added later.
    if (this.#peers.size === 0) {
      this.#wokeAt = -Infinity
      this.#lacksFirstLink = false
      this.startRefusals.clear()
    }
    this.#noticeRefusal()
    this.waits.wake()
  }

  #changeSyncState(peer: PeerState, event: SyncEvent): void {
    const now = this.#now
    const wasOutOfReach = isOutOfReach(peer.syncState, now)
    peer.syncState = nextSyncState(peer.syncState, event, now, this.#timeoutMs)
    this.#isSettled = false
    if (peer.syncState.name === 'level') peer.callsWaitUntil = -Infinity
    if (wasOutOfReach && isAsked(peer.syncState)) this.#invalidateCaches()
  }

  #changePhase(event: PhaseEvent): void {
    const previous = this.#phase.name
    this.#phase = nextPhase(this.#phase, event)
    this.#isSettled = false
    if (this.#phase.name === previous) return
    const isNew = this.#context.store.recovered.head === 0
    if (isNew && this.hasStartedAlone && this.#peers.size > 0) this.#links.knownStores.markBegunAlone()
    this.#context.settings.onPhaseChange?.()
  }

  /** After a gap that is longer than ordinary lag, clients must clear their caches. */
  #invalidateCaches(): void {
    this.#context.settings.invalidateCaches?.()
  }

  /** Runs when a wait ends, and once in each heartbeat interval, so that a gap between two runs reveals a pause. */
  #tick(): void {
    const { clock, settings } = this.#context
    this.noticePause()
    const now = this.#now
    this.#ranAt = { wall: clock.wall(), monotonic: now }
    let nextAt = now + settings.heartbeatMs
    for (const peer of this.#peers.values()) {
      this.#changeSyncState(peer, { name: 'tick' })
      if (!awaitedIn(this.#phase).includes(peer.region)) continue
      const waitEndsAt = this.#waitEndOf(peer)
      if (waitEndsAt <= now) this.#changePhase({ name: 'absent', peer: peer.region })
      else nextAt = Math.min(nextAt, waitEndsAt)
    }
    this.#task.after(nextAt - now, () => this.#tick())
  }

  /** Returns the time until which a start waits for a peer, unless that links or makes progress. */
  #waitEndOf(peer: PeerState): number {
    const { peerWaitMs } = this.#context.settings
    if (this.#isAway || this.#dependsOnPeers) return Infinity
    // An empty shard waits without limit for its first peer, and for any that is known to run. Their users would be
    // logged out here. After a loss of rows, it still has most sessions, and so does not wait for a first peer.
    const mayRun = (this.#seenRunning.size === 0 && !this.#rowLoss) || this.#seenRunning.has(peer.region)
    if (this.isEmpty && mayRun) return Infinity
    const usualEnd = peerWaitMs === undefined || peer.hasLinked ? absentFrom(peer.syncState) : this.#wokeAt + peerWaitMs
    return Math.max(usualEnd, this.#returnWait.endOf(peer.region))
  }

  /** True if the shard has started with sessions, has had those of a peer, or has seen that no peer has any. */
  get #hasBeenFilled(): boolean {
    const hasSessions = this.#context.store.index.size > 0 && !this.#rowLoss
    return this.#past === 'filled' || (this.#inSyncWith.size > 0 && (hasSessions || this.#hasSyncedWithAll))
  }

  /** True if the shard has been filled, and has been in sync with a peer in this run or an earlier one. */
  get wasFilledByPeers(): boolean {
    return this.#hasBeenFilled && this.#inSyncWith.size + this.#context.store.recovered.progress.vector.length > 0
  }

  /** True if the shard has started without sessions, and has not been filled. */
  get isEmpty(): boolean {
    return this.#past === 'empty' && !this.#hasBeenFilled
  }

  /** For how long this run has been in a cluster. The cluster itself may be older. */
  get clusterAgeMs(): number {
    return this.firstSync ? this.#now - this.firstSync.at : 0
  }

  get #needsInitialSync(): boolean {
    return !this.#hasBeenFilled && this.#phase.name !== 'restored'
  }

  isCompleteFor(region: string): boolean {
    return isCompleteFor(region, this.#phase)
  }

  /** The past, including this run. The sessions of a region without peers are all that there are. */
  get #pastUntilNow(): ShardPast {
    const hasUsers = this.#phase.name === 'serving' && this.#context.store.index.size > 0
    return hasUsers ? longestPast([this.#past, this.#peers.size === 0 ? 'filled' : 'new']) : this.#past
  }

  /** Tells the shard the past of its whole region. */
  learnPast(past: ShardPast): void {
    if (this.#rowLoss || longestPast([this.#past, past]) === this.#past) return
    this.#past = past
    if (past === 'filled') this.#changePhase({ name: 'filled' })
  }

  /** True after a pause in which the peers have closed their links. A shorter pause is ordinary lag. */
  get #wasPaused(): boolean {
    const { clock, settings } = this.#context
    return clock.wall() - this.#ranAt.wall > Math.max(this.#timeoutMs, LINK_WAIT_MS) + settings.heartbeatMs
  }

  /**
   * Checks whether the process has just been paused. If so, it dials again, because its sockets may never show that the
   * peers have closed them, and calls wait for the new links as after a start.
   */
  noticePause(): void {
    if (!this.#wasPaused) return
    const { clock } = this.#context
    const pausedMs = clock.wall() - this.#ranAt.wall
    const linked = [...this.#peers.values()].flatMap(({ link }) => link ?? [])
    this.#postponeWaits()
    this.#ranAt = { wall: clock.wall(), monotonic: this.#now }
    this.#invalidateCaches()
    if (linked.length === 0) return
    this.waits.knownFeeds = new Set(linked.map(({ peer }) => peer.feed))
    this.#linkAnew(`this process was paused for ${Math.round(pausedMs)} ms`)
  }

  /** Replaces all links, and lets calls wait for the new ones as after a start. */
  #linkAnew(why: string): void {
    this.#wokeAt = this.#now
    for (const peer of this.#peers.values()) {
      peer.hasLinked = false
      peer.callsWaitUntil = this.#wokeAt + LINK_WAIT_MS
    }
    this.#links.reconnect(new SojournError('LINK_TIMEOUT', why))
  }

  /** Called when the shard's storage has gone. The shard should get no users until it has returned and caught up. */
  onAway(): void {
    this.#isAway = true
    this.#past = this.#hasBeenFilled ? 'filled' : this.#pastUntilNow
    for (const peer of this.#peers.keys()) this.#changePhase({ name: 'away', peer })
  }

  /** Called at the end of an outage or a suspension. The shard then waits for its peers as after a restart. */
  onReturn(): void {
    this.noticePause()
    this.onAway()
    this.#isAway = false
    if (this.#peers.size === 0 || this.#task.isClosed) return
    this.#returnWait = new ReturnWait(this.#context)
    this.#linkAnew('this process was away')
    for (const peer of this.#peers.values()) {
      peer.announcement = undefined
      peer.syncState = { name: 'expected', until: this.#now + this.#timeoutMs }
    }
    this.#invalidateCaches()
    this.#tick()
  }

  /** Takes the time since the replica last ran out of all waits. */
  #postponeWaits(): void {
    const ms = this.#now - this.#ranAt.monotonic
    this.#returnWait.postpone(ms)
    for (const peer of this.#peers.values()) {
      this.#changeSyncState(peer, { name: 'paused', ms })
      peer.callsWaitUntil += ms
    }
  }

  /** Called when a connection has ended before it became a link. */
  onHandshakeFailed(region: string, isDialed: boolean): void {
    const { lastError } = this.#links.historyOf(region)
    if (isRefusal(lastError) || isWrongAnswer(lastError)) this.#seenRunning.add(region)
    this.#noticeRefusal()
    const isStarting = this.#phase.name === 'starting' || this.ageMs < this.#timeoutMs
    if (isDialed && isRefusal(lastError) && isStarting && this.wasFilledByPeers)
      this.startRefusals.add(region, [...this.#peers.keys()])
  }

  /**
   * While the shard depends on its peers, refuses one that is empty or has lost rows, too. That peer would serve our
   * outdated rows, and send them back as the refill. If all peers are like that, there is nothing to wait for.
   * @throws LINK_REGION
   */
  checkMayLink(region: string, hello: Hello): void {
    const peer = this.#peers.get(region)
    if (!this.#dependsOnPeers || peer === undefined) return
    peer.cannotRefill = !this.#sharesHistory(hello)
    if (!peer.cannotRefill || [...this.#peers.values()].every(({ cannotRefill }) => cannotRefill)) return
    throw new SojournError(
      'LINK_REGION',
      `${quoted(this.#context.settings.region)} has a truncated table, and needs an intact peer first. Start one, or remove lost regions`,
    )
  }

  /**
   * True if a peer has commits of other regions, and has or continues a feed that this store knew before its start. A
   * store that has lost its state row knows no feed, so it checks only the first condition.
   */
  #sharesHistory(hello: Hello): boolean {
    const { lineage, recovered } = this.#context.store
    const known = new Set([...lineage, ...recovered.progress.vector].map(({ feed }) => feed))
    const held = hello.vector.flatMap(({ feed, through }) => (through > 0 ? feed : []))
    return held.length > 0 && (known.size === 0 || [...held, ...feedsOf(hello)].some((feed) => known.has(feed)))
  }

  onLinked(link: Link): void {
    const { region, feed } = link.peer
    const peer = this.#peers.get(region)!
    peer.link = link
    peer.hasLinked = true
    this.#lacksFirstLink = false
    this.startRefusals.clear()
    const { committed, recovered } = this.#context.store
    peer.ownHeadAtFirstLink ??= this.#rowLoss ? committed - recovered.head : committed
    if (peer.received?.feed !== feed) peer.received = { feed, through: link.inbound.position }
    this.#seenRunning.add(region)
    this.#changeSyncState(peer, { name: 'linked' })
    this.#changePhase({ name: 'linked', peer: region })
    this.waits.onLinked()
  }

  /** Called with each heartbeat of a peer. The first of a link announces the head that we must reach. */
  onHeartbeat(link: Link): void {
    this.#reviewVouching(link)
    const peer = this.#peers.get(link.peer.region)
    if (peer?.link !== link || peer.syncState.name !== 'behind') return
    peer.announcement = link.peerHead
    // If neither of two regions has been filled, only the one with fewer commits waits. Otherwise, both would.
    const hasMore = !link.peerHead.isInitialSyncDone && link.peerHead.target! > peer.ownHeadAtFirstLink!
    if (hasMore && !this.#hasBeenFilled) this.#changePhase({ name: 'announced', peer: peer.region })
    this.onProgress()
  }

  /** Vouches for the other peers on this link, and waits for those that the link's peer is relaying. */
  #reviewVouching(link: Link): void {
    const { vouching } = link
    for (const region of vouching.takeProgress(link.inbound.position)) this.#returnWait.onProgress(region)
    for (const { region, link: other, received } of this.#peers.values()) {
      if (other && other !== link) vouching.offer(other, received!.through)
      if (!vouching.covers(region)) continue
      this.#returnWait.end(region)
      if (this.#phase.name === 'restored') this.#changePhase({ name: 'reached', peer: region })
    }
  }

  /** Called when commits of a peer have arrived, and when they are stored. */
  onProgress(): void {
    for (const peer of this.#peers.values()) {
      const { link, announcement, received, region } = peer
      if (peer.syncState.name === 'behind' && link!.hasCaughtUp) this.#changeSyncState(peer, { name: 'reached' })
      // An initial sync from a restored or half-filled peer would lack logouts or logins.
      if (announcement?.hasCaughtUp && (announcement.isInitialSyncDone || !this.#needsInitialSync)) {
        peer.announcement = undefined
        const isFounding = this.isEmpty && announcement.target === 0 && this.#context.store.recovered.head === 0
        this.firstSync ??= { at: this.#now, isFounding }
        // The stored progress also says whether the shard has been filled.
        if (!this.#inSyncWith.has(region)) this.#context.store.scheduleProgressEntry()
        this.#inSyncWith.add(region)
        // An empty peer has replaced nothing.
        if (announcement.target! > 0 || this.#hasSyncedWithAll) this.#forgetRowLoss()
        this.#changePhase({ name: 'reached', peer: region })
      }
      if (peer.syncState.name !== 'behind' || link!.inbound.position <= received!.through) continue
      received!.through = link!.inbound.position
      // The past of a paused link comes over this one (`sources.ts`).
      for (const each of this.#peers.values()) {
        if (each !== peer && !each.link?.inbound.isPaused) continue
        this.#changeSyncState(each, { name: 'progressed' })
        this.#returnWait.onProgress(each.region)
      }
    }
  }

  /** Called when our storage has refused commits of a peer. Calls must ask that peer, so no cache may answer them. */
  onUnstored(link: Link): void {
    const peer = this.#peers.get(link.peer.region)
    if (peer?.link !== link) return
    this.#changeSyncState(peer, { name: 'unstored' })
    this.#invalidateCaches()
  }

  onLinkLost({ peer: { region } }: Link): void {
    this.noticePause()
    const peer = this.#peers.get(region)
    if (peer === undefined) return
    peer.link = undefined
    this.sinceFullAtLinkLossMs = this.#context.store.sinceFullMs
    this.#changeSyncState(peer, { name: 'lost' })
    // A peer can refuse us just after our side of the link has opened.
    this.#noticeRefusal()
  }

  /** True if a question to this peer would get no answer, even if there is a link. */
  isOutOfReach(region: string): boolean {
    const peer = this.#peers.get(region)
    return peer === undefined || isOutOfReach(peer.syncState, this.#now)
  }

  /** True if no peer can be asked, or is expected back. */
  get isAlone(): boolean {
    return [...this.#peers.keys()].every((region) => this.isOutOfReach(region))
  }

  /** True if the shard has stopped waiting for its peers, and has linked with none since the region's start. */
  get hasStartedAlone(): boolean {
    return this.#lacksFirstLink && this.#phase.name === 'serving'
  }

  /** True if the shard has started without sessions, and has not been in sync with this peer since. */
  isNewTo(region: string): boolean {
    return this.#past !== 'filled' && !this.#inSyncWith.has(region)
  }

  /** The number of linked peers with which the shard is in sync. */
  get inSyncCount(): number {
    return [...this.#peers.values()].filter(({ syncState }) => syncState.name === 'level').length
  }

  /** The time since the start, or since the last pause. */
  get ageMs(): number {
    return this.#now - this.#wokeAt
  }

  /** True if the local state may be served at once, and copied. Every call checks it, so it must stay cheap. */
  get isSettled(): boolean {
    if (this.#peers.size === 0) return this.#phase.name !== 'restored'
    if (this.#dependsOnPeers) return false
    this.#isSettled ||= this.laggingLinks.length === 0 && !this.#expectsFirstLink && this.#phase.name !== 'restored'
    return this.#isSettled && !this.#wasPaused
  }

  /** True while a peer that has had no link since the start or the pause may still connect. */
  get #expectsFirstLink(): boolean {
    const isMissing = ({ hasLinked, region }: PeerState) => !hasLinked && !this.isOutOfReach(region)
    return this.waits.isAwaitingLink || [...this.#peers.values()].some(isMissing)
  }

  /** The linked peers whose commits our storage refuses, and those that do not take ours. */
  get pausedPeers(): { readonly byUs: string[]; readonly byThem: string[] } {
    const peers = [...this.#peers.values()]
    return {
      byUs: peers.flatMap(({ region, link }) => (link?.awaitsStorage ? region : [])),
      byThem: peers.flatMap(({ region, link }) => (link?.isPausedByPeer ? region : [])),
    }
  }

  /** The links whose peers may have writes that this replica lacks, and can be asked for them. */
  get laggingLinks(): Link[] {
    return [...this.#peers.values()].flatMap(({ link, syncState }) => (isAsked(syncState) ? link! : []))
  }

  /**
   * Refuses a call to a restored store until all peers have reported their ends, and to a damaged one that depends on
   * its peers while it can ask none.
   * @throws UNAVAILABLE
   */
  checkMayServe(): void {
    if (this.#dependsOnPeers && this.laggingLinks.length === 0)
      throw new SojournError(
        'UNAVAILABLE',
        'this region has dropped a truncated table, and serves no session until a peer supplies the lost logouts. Check the links. If the peers are gone for good, remove them: ended sessions may then be live again',
      )
    if (this.#phase.name === 'restored')
      throw new SojournError(
        'UNAVAILABLE',
        'this region was restored from a backup, and serves no session until every peer has reported what ended since. Check the links. A lost peer can be removed if another one has reported',
      )
  }

  #noticeRefusal(): void {
    this.#mayBeShutOut = true
    if (this.#shutOutReason !== undefined) this.#invalidateCaches()
  }

  /**
   * Refuses a call while the peers deny this store a place in their cluster. It would open sessions that have ended, and
   * confirm logins and logouts that count nowhere else. A wrong clock, certificate or secret is no such denial: either
   * side may be at fault, and the writes arrive once it is corrected.
   * @throws UNAVAILABLE
   */
  checkAccepted(): void {
    if (!this.#mayBeShutOut) return
    const reason = this.#shutOutReason
    if (reason !== undefined) throw lacksDataError(reason, this.#peers.keys())
    this.#mayBeShutOut = this.#links.peersRefusingOurName.length > 0
  }

  get #shutOutReason(): string | undefined {
    const peers = [...this.#peers.values()]
    if (peers.some(({ link }) => link?.heartbeat.rttMs !== undefined)) return undefined
    const { region } = this.#context.settings
    const lastErrorOf = (peer: string) => this.#links.historyOf(peer).lastError
    const refusing = this.#links.peersRefusingOurName
    // A peer that is down cannot take its refusal back. A store that was in sync in this run then serves, as in a partition.
    const stillRefuses = (peer: string) =>
      ['LINK_REGION_TAKEN', 'LINK_DUPLICATE'].includes(lastErrorOf(peer)?.code ?? '')
    if (refusing.some((peer) => this.#inSyncWith.size === 0 || stillRefuses(peer)))
      return `the peers refuse this store, because another machine runs as region ${quoted(region)}. ${NEEDS_SERVER}. If this one replaces the other, stop that one. Give staging its own \`secret\` and \`peers\``
    const failures = peers.map((peer) => (peer.link ? undefined : lastErrorOf(peer.region)))
    if (this.isEmpty && failures.some((failure) => failure?.code === 'LINK_CLUSTER'))
      return `this store is empty, and several machines run as one region. ${NEEDS_SERVER}`
    if (this.wasFilledByPeers && isRemovedByAll(region, failures))
      return `the peers have removed the region ${quoted(region)}, so its writes would reach nobody. Stop it, or add it to their \`peers\` again. To let it run alone, remove its own peers`
    return undefined
  }

  /** True while the shard waits for its first sync, and can ask nobody. It then cannot say that a session does not exist. */
  get isEmptyAndAlone(): boolean {
    const isEmpty = this.isFilling || (this.#phase.name === 'starting' && this.isEmpty)
    return isEmpty && !this.#rowLoss && [...this.#peers.values()].every(({ link }) => link === undefined)
  }

  /** True while this replica has never been filled, and knows that a peer has more. */
  get isFilling(): boolean {
    return this.#phase.name === 'filling'
  }

  /** True if the replica serves, and has been in sync with every peer that has linked during its start. */
  get isCaughtUp(): boolean {
    return this.#phase.name === 'serving' && this.#phase.owed.length === 0
  }

  get status() {
    const { name: phase } = this.#phase
    return { phase, past: this.#pastUntilNow, isCaughtUp: this.isCaughtUp, isFilling: this.isFilling || undefined }
  }

  statusOf(region: string): Pick<LinkStatus, 'standing' | 'isAwaited'> {
    const syncState = this.#peers.get(region)?.syncState
    const isAbsent = syncState === undefined || absentFrom(syncState) <= this.#now
    return {
      standing: isAbsent ? 'alone' : syncState.name === 'level' ? 'level' : 'behind',
      isAwaited: awaitedIn(this.#phase).includes(region),
    }
  }

  /** The facts for the shard's next owner, as if the links closed now. */
  get handoffState(): HandoffState {
    const { clock, settings } = this.#context
    const now = this.#now
    const unlinked = (syncState: SyncState) =>
      nextSyncState(shifted(syncState, -now), { name: 'lost' }, 0, this.#timeoutMs)
    const syncStates = [...this.#peers].map(([region, { syncState }]) => [region, unlinked(syncState)] as const)
    return {
      verifiedTime: clock.verifiedTime,
      // A command serves no users, so its waits must not shorten those of the next run. Without `madeAt`, they do not.
      madeAt: settings.host?.visit ? undefined : clock.wall(),
      waitedMs: this.#returnWait.waitedMs,
      phase: this.#phase,
      past: this.#past,
      seenRunning: [...this.#seenRunning],
      isRefusedByAll: this.startRefusals.areFromAll,
      inSyncWith: [...this.#inSyncWith],
      syncStates,
    }
  }

  close(): void {
    void this.#task.close()
    this.#ranAt.wall = Infinity
    this.waits.close()
  }
}

/** True if calls must ask this peer first. */
const isAsked = (syncState: SyncState): boolean => syncState.name === 'behind' && !syncState.isMute
