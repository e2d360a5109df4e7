/**
 * The sending side of a link. It sends this replica's *feed* (its writes, numbered by sequence) to one peer, from the
 * first of three sources that reaches back to the peer's position:
 * 1. the *tail*, the end of the journal that is kept in memory;
 * 2. the journal in the storage, which has the same deltas;
 * 3. a *scan*, which sends each changed record once and whole. The writes since its start follow as deltas.
 *
 * All go out in consecutive *segments*, one frame each. Besides its items, a segment has two lists about other feeds:
 * - `needs`: entries were left out because the peer gets them directly. It must have them before it acknowledges.
 * - `holds`: the peer has no link to these feeds, but with this segment it has them as far as we do.
 *
 * A delta is far smaller than its record, so the journal comes before a scan. With scans alone, each record would be
 * sent whole after each write, and light traffic could keep a link full for ever.
 */
import { type FeedId, invariant, isThenable, type Timer, type VectorEntry, yieldToLoop } from '@sojourn/core/internal'
import type { JournalCommit, Origin } from '@sojourn/store'
import type { Segment } from '@sojourn/wire'
import type { LinkContext } from '../link-host.js'
import type { Peer } from '../peer.js'
import type { Backlog, Scan } from './backlogs.js'
import type { Lanes } from './lanes.js'
import { type FrameCache, NeedList, RECEIVED_ITEM_BYTES, recordItem } from './segments.js'

/**
 * The minimum interval between segments. A quiet link sends at once; a busy one combines the commits of this interval,
 * which saves frames and batches at the peer, unless a write is waiting for its quorum.
 */
const MIN_SEND_INTERVAL_MS = 4

const READ_RETRY_MS = 1_000

/** The records or journal entries that are read before other work gets a turn. */
const READS_PER_TICK = 256

/** A backlog in the journal is sent as it is up to this size. A larger one is compared with the size of a scan. */
const SMALL_BACKLOG_BYTES = 1024 * 1024

export interface OutboundOptions {
  readonly frameCache: FrameCache
  readonly lanes: Lanes
  readonly peer: Peer
  readonly backlog: Backlog
  /** Where the peer's hello asks us to begin. */
  readonly start: FeedRequest
  /**
   * Returns true while other bulk data goes first: the backlog's ends of sessions, or records that the peer waits for.
   */
  readonly mustYield: () => boolean
  /** Called when {@link Outbound.isLive} has changed, and when it is first known. */
  readonly onStateChange: () => void
}

/** The position at which a peer wants the feed to continue. */
export interface FeedRequest {
  /** The sequence through which it already has the feed. */
  readonly from: number
  /** The sequence that an interrupted scan has reached, if that is higher. */
  readonly scanned: number
  /** True if it wants nothing until its next request. */
  readonly isPaused: boolean
}

/**
 * The state of the sender.
 *
 *     lagging ──▶ live                  the end of the feed is reached
 *     lagging, live ──▶ reading         the tail does not reach back to the position
 *     reading ──▶ lagging               the journal or the scan has been sent
 *     reading ──▶ retrying ──▶ lagging  the store could not be read
 *     any ──▶ lagging, paused           the peer has requested another position, or a pause
 */
type SenderState =
  | { readonly name: 'lagging' | 'live' | 'paused' | 'closed' }
  | ReadingState
  | { readonly name: 'retrying'; readonly timer: Timer }

interface ReadingState {
  readonly name: 'reading'
  /** Set while the reader waits for room on the link. */
  wake: (() => void) | undefined
}

export class Outbound {
  readonly #context: LinkContext
  readonly #options: OutboundOptions
  #state: SenderState = { name: 'lagging' }
  /** Everything up to this sequence was sent, is in `#items`, or was left out because the peer gets it elsewhere. */
  #position = 0
  /** The end of the last segment. */
  #sentThrough = 0
  /**
   * True while the position lies inside an unfinished scan. Only a scan can continue from there, and deltas cannot: the
   * peer still lacks earlier commits of the records that the scan has not reached.
   */
  #isInScan = false
  /** The items and needs of the next segment. */
  #items: Uint8Array[] = []
  #itemBytes = 0
  #needs = new NeedList()
  /** The epoch of the peer's last request. It does not acknowledge segments of earlier epochs. */
  #epoch = 0
  /** Unacknowledged segments, oldest first. They bound the memory that the peer needs. */
  #unackedSegments: { readonly through: number; readonly bytes: number }[] = []
  /** The memory that the peer needs for those segments. */
  #bytesAtPeer = 0
  /**
   * The last known {@link #peerHasThrough}, saved before a segment is built. Without it, commits that were left out
   * long ago would count as lag again as soon as a new segment is unacknowledged.
   */
  #settledThrough = 0
  /** True if the peer has yet to learn, through `holds`, of our progress on the feeds to which it has no link. */
  #mustReportHolds = true
  /** Whether commits go out as they are made. Undefined until the first attempt to send has shown it. */
  #isLive: boolean | undefined
  /** The monotonic time when deltas were last sent. */
  #lastSentAt = Number.NEGATIVE_INFINITY
  #batchTimer: Timer | undefined

  constructor(context: LinkContext, options: OutboundOptions) {
    this.#context = context
    this.#options = options
    this.#moveTo(options.start)
  }

  /** The number of commits that the peer has not acknowledged, except those that it gets from other regions. */
  get unacked(): number {
    const { acked } = this.#options.backlog
    // Once the peer has acknowledged the last segment, the entries that were left out after it do not count.
    const hasAllSent = acked >= this.#sentThrough && this.#items.length === 0 && !this.#isInScan
    return this.#context.store.committed - (hasAllSent ? Math.max(acked, this.#position) : acked)
  }

  /** The approximate bytes of those commits. */
  get unackedBytes(): number {
    return this.#options.backlog.bytesAfter(this.#peerHasThrough)
  }

  /** The age of the oldest of those commits. */
  get lagMs(): number {
    return this.#options.backlog.lagAfter(this.#peerHasThrough)
  }

  /** The sequence after which the peer lacks commits that it must get from us. */
  get #peerHasThrough(): number {
    return Math.max(this.#context.store.committed - this.unacked, this.#settledThrough)
  }

  /**
   * True if commits go out as they are made. False while the feed is read from the storage, or the peer has paused it.
   */
  get isLive(): boolean {
    return this.#isLive === true && this.#state.name !== 'closed'
  }

  get isPaused(): boolean {
    return this.#state.name === 'paused'
  }

  /** False until the sender has reached the end of the feed, or has found that it must read the storage. */
  get hasStarted(): boolean {
    return this.#isLive !== undefined
  }

  /** True if some commits wait in this process for their turn on the link. */
  get isDelayed(): boolean {
    const hasUnsent = this.#position < this.#context.store.committed
    return !this.#options.lanes.isIdle('bulk') || (hasUnsent && (this.#state.name !== 'live' || this.#isFull))
  }

  /** Continues at the position that the peer requested. Segments carry the new `epoch`, so it can ignore older ones. */
  resume(request: FeedRequest, epoch: number): void {
    this.#epoch = epoch
    this.#moveTo(request)
    if (request.isPaused) this.#setLive(false)
  }

  /** Continues at another position, and forgets the segments that were sent before. */
  #moveTo({ from, scanned, isPaused }: FeedRequest): void {
    const { store } = this.#context
    const { backlog } = this.#options
    this.#position = Math.min(Math.max(from, scanned), store.committed)
    this.#isInScan = scanned > from
    this.#rewindTo(this.#position)
    this.#settledThrough = 0
    this.#needs = new NeedList()
    this.#unackedSegments = []
    this.#bytesAtPeer = 0
    backlog.pause(isPaused)
    this.#enter({ name: isPaused ? 'paused' : 'lagging' })
  }

  /** Makes the next segment begin after a sequence, without the items collected so far. */
  #rewindTo(sequence: number): void {
    this.#position = sequence
    this.#sentThrough = sequence
    this.#items = []
    this.#itemBytes = 0
  }

  /** Changes the state, and ends the waits of the previous one. */
  #enter(state: SenderState): void {
    const previous = this.#state
    if (previous.name === 'closed') return
    this.#state = state
    if (previous.name === 'retrying') previous.timer.cancel()
    if (previous.name === 'reading') previous.wake?.()
  }

  /** Called when the peer has stored segments that it cannot acknowledge yet. This makes room for further ones. */
  handleReceipt(through: number, epoch: number): void {
    if (epoch !== this.#epoch) return
    const { scan } = this.#options.backlog
    if (scan) scan.storedThrough = through
    this.#releaseSegments(through)
  }

  /**
   * Called when the peer has acknowledged our feed. It can be ahead of us, if another region has relayed our commits.
   */
  handleAck(through: number): void {
    if (through > this.#position) this.#moveTo({ from: through, scanned: 0, isPaused: this.isPaused })
    else this.#releaseSegments(through)
  }

  #releaseSegments(through: number): void {
    let count = 0
    for (const segment of this.#unackedSegments) {
      if (segment.through > through) break
      this.#bytesAtPeer -= segment.bytes
      count++
    }
    if (count > 0) this.#unackedSegments.splice(0, count)
  }

  /** Called when this replica has more of another feed. If the peer has no link to it, an empty segment says so. */
  onFeedAdvanced(feed: FeedId): void {
    if (this.#options.peer.directFeeds.has(feed) || this.#mustReportHolds) return
    this.#mustReportHolds = true
    this.#context.clock.soon(() => this.pump())
  }

  close(): void {
    this.#enter({ name: 'closed' })
    this.#batchTimer?.cancel()
  }

  /** True if the next segment must wait: for the link, or for the peer's disk. */
  get #isFull(): boolean {
    const { lanes, mustYield } = this.#options
    return !lanes.isIdle('bulk') || this.#bytesAtPeer > this.#context.settings.limits.maxUnackedBytes || mustYield()
  }

  /** Sends as much as possible now. It is called after each commit and ack, and when the link has room again. */
  pump(): void {
    const { store } = this.#context
    for (;;) {
      const state = this.#state
      if (state.name === 'reading' && !this.#isFull) state.wake?.()
      if (state.name !== 'live' && state.name !== 'lagging') return
      if (this.#position >= store.committed && !this.#isInScan) {
        this.#onAllSent()
        return
      }
      if (this.#isInScan || !store.tail.covers(this.#position)) void this.#readStorage()
      else if (this.#isFull || (state.name === 'live' && this.#deferForBatching())) return
      else this.#sendFromTail()
    }
  }

  /** Called when the position has reached the head of the feed. */
  #onAllSent(): void {
    if (this.#state.name === 'lagging') this.#enter({ name: 'live' })
    this.#setLive(true)
    if (this.#isFull) return
    // Left-out entries are normally reported with the next segment, but at once if a write waits for the peer's ack.
    if (this.#position > this.#sentThrough && this.#context.writes.isAwaitingRange(this.#sentThrough, this.#position))
      this.#sendSegment('prompt')
    else if (this.#mustReportHolds) this.#sendSegment('live')
  }

  #setLive(isLive: boolean): void {
    if (isLive === this.#isLive) return
    this.#isLive = isLive
    this.#options.onStateChange()
  }

  /** Returns true if the next commits should wait briefly to share a segment, and sets a timer that sends them. */
  #deferForBatching(): boolean {
    const { clock, writes } = this.#context
    const waitMs = this.#lastSentAt + MIN_SEND_INTERVAL_MS - clock.monotonic()
    if (waitMs <= 0 || writes.pending > 0) return false
    this.#batchTimer ??= clock.after(waitMs, () => {
      this.#batchTimer = undefined
      this.pump()
    })
    return true
  }

  /** Sends one segment of deltas from the journal's tail in memory. */
  #sendFromTail(): void {
    const { store, writes, clock } = this.#context
    const { frameBytes } = this.#options.lanes
    this.#lastSentAt = clock.monotonic()
    this.#settledThrough = this.#peerHasThrough
    for (const commit of store.tail.after(this.#position)) {
      this.#addCommit(commit)
      if (this.#itemBytes >= frameBytes) break
    }
    if (this.#itemBytes < frameBytes) this.#position = store.committed
    // After a full segment, the next must not wait for a timer: a busy process would send only one in each turn.
    else this.#lastSentAt = Number.NEGATIVE_INFINITY
    // If all entries were left out, send nothing. The next segment or heartbeat reports them.
    if (this.#items.length > 0) this.#sendSegment(writes.pending > 0 ? 'prompt' : 'live')
  }

  #addCommit(commit: Omit<JournalCommit, 'base'>): void {
    this.#position = commit.sequence
    if (!this.#tryLeaveOut(commit.sequence, this.#context.progress.sourceOf(commit))) this.#addItem(commit.item!)
  }

  #addItem(item: Uint8Array): void {
    this.#needs.endRun()
    this.#items.push(item)
    this.#itemBytes += item.length
  }

  /** Sends the commits that the tail does not have, from the journal or as a scan. */
  async #readStorage(): Promise<void> {
    const { reportFault, clock, totals } = this.#context
    const reading: ReadingState = { name: 'reading', wake: undefined }
    const isContinued = this.#isLive === false && this.#position > 0
    if (!isContinued) totals.catchUps++
    if (this.#position === 0) totals.fullCatchUps++
    this.#enter(reading)
    this.#setLive(false)
    try {
      if (this.#needsScan) await this.#sendScan(reading, this.#options.backlog.scanAfter(this.#position))
      else await this.#sendJournal(reading)
      if (this.#state === reading) this.#enter({ name: 'lagging' })
      clock.soon(() => this.pump())
    } catch (error) {
      if (this.#state === reading) this.#retryLater()
      reportFault(error)
    }
  }

  /**
   * True if the feed must be sent as a scan: one is unfinished, the peer has nothing yet, or the journal lacks the next
   * commits. Also true if the commits have changed a few records so often that those records are smaller.
   */
  get #needsScan(): boolean {
    const { feedLog, index } = this.#context.store
    const logged = feedLog.sizeAfter(this.#position)
    if (this.#isInScan || this.#position === 0 || logged === undefined) return true
    if (logged.bytes <= SMALL_BACKLOG_BYTES) return false
    // The size of records is a rough average, so a scan is chosen only if it seems less than half as large.
    return 2 * index.snapshotFeed(this.#position).length * feedLog.recordBytes < logged.bytes
  }

  #retryLater(): void {
    // Rewind, because the items that were read since the last segment were not sent.
    this.#rewindTo(this.#sentThrough)
    const timer = this.#context.clock.after(READ_RETRY_MS, () => {
      this.#enter({ name: 'lagging' })
      this.pump()
    })
    this.#enter({ name: 'retrying', timer })
  }

  /** Sends deltas from the journal, until the tail has the rest. */
  async #sendJournal(reading: ReadingState): Promise<void> {
    const { store, clock } = this.#context
    let entryCount = 0
    for await (const commits of store.feedLog.read(this.#position)) {
      if (++entryCount % READS_PER_TICK === 0) await yieldToLoop(clock)
      for (const commit of commits) {
        if (this.#state !== reading) return
        this.#addCommit(commit)
        if (this.#itemBytes >= this.#options.lanes.frameBytes) await this.#sendWhenRoom(reading, 'live')
      }
      if (store.tail.covers(this.#position)) break
    }
    if (this.#items.length > 0) await this.#sendWhenRoom(reading, 'live')
  }

  /**
   * Sends the records of a scan that follow the position. Each is sent in its current state, which may be later than
   * the scan's end. The deltas that follow the scan then change nothing.
   */
  async #sendScan(reading: ReadingState, { records, end, vector }: Scan): Promise<void> {
    const { store, clock } = this.#context
    this.#isInScan = true
    for (let start = records.indexAfter(this.#position); start < records.length; start += READS_PER_TICK) {
      const keys = records.keys(start, READS_PER_TICK)
      const needed = keys.filter((key) => !this.#mayLeaveOut(store.index.originOf(key)))
      let readCount = 0
      for (const [offset, key] of keys.entries()) {
        const loading = key === needed[readCount] ? store.loadAhead(needed, readCount++) : undefined
        if (loading) await loading
        if (this.#state !== reading) return
        const sequence = records.sequenceAt(start + offset)
        const journaled = this.#tryLeaveOut(sequence, store.index.originOf(key)) ? undefined : store.journaled(key)
        const stored = isThenable(journaled) ? await journaled : journaled
        if (this.#state !== reading) return
        // Skip corrupt records. Once a peer has repaired them, they are committed and sent again.
        if (stored?.state === 'held') this.#addItem(recordItem(key, stored.encoded))
        this.#position = sequence
        if (this.#itemBytes < this.#options.lanes.frameBytes || sequence === end) continue
        await this.#sendWhenRoom(reading, 'catchup')
        if (this.#state !== reading) return
      }
      await yieldToLoop(clock)
      if (this.#state !== reading) return
    }
    this.#position = end
    // `caughtup` marks the end of the scan, after which the peer may acknowledge the feed.
    await this.#sendWhenRoom(reading, 'caughtup', vector)
    if (this.#state === reading) this.#isInScan = false
  }

  /** Sends the collected items once the link has room, unless the state has changed by then. */
  async #sendWhenRoom(reading: ReadingState, mode: Segment['mode'], vector?: readonly VectorEntry[]): Promise<void> {
    while (this.#state === reading && this.#isFull)
      await new Promise<void>((resolve) => {
        reading.wake = resolve
      })
    if (this.#state === reading) this.#sendSegment(mode, vector)
  }

  /** True if the peer has an entry, or will get it from its `origin`, the feed from which we got it. */
  #mayLeaveOut(origin: Origin | undefined): origin is Origin {
    if (origin === undefined) return false
    const { peer } = this.#options
    return peer.directFeeds.has(origin.feed) || this.#context.progress.isHeldBy(peer.feed, origin)
  }

  /** Returns true if an entry is left out. If the peer still lacks it, the next segment lists its origin in `needs`. */
  #tryLeaveOut(sequence: number, origin: Origin | undefined): boolean {
    if (!this.#mayLeaveOut(origin)) return false
    if (!this.#context.progress.isHeldBy(this.#options.peer.feed, origin)) this.#needs.add(sequence, origin)
    return true
  }

  /**
   * Sends the collected items as the segment that ends at the position.
   * @param mode `live` for deltas, or `prompt` if a write waits for the ack. `catchup` for a part of a scan, and
   * `caughtup` for its last part
   * @param vectorAtPosition our progress on other feeds when the position was the end of the feed, if it was saved
   */
  #sendSegment(mode: Segment['mode'], vectorAtPosition: readonly VectorEntry[] = []): void {
    const { lanes, frameCache, peer } = this.#options
    const { progress, store, reportFault } = this.#context
    const through = this.#position
    const isInOrder = this.#sentThrough <= through && through <= store.committed
    invariant(isInOrder, 'a link sends its feed in order, and only commits that the journal has', reportFault)
    const isOfScan = mode === 'catchup' || mode === 'caughtup'
    invariant(isOfScan === this.#isInScan, 'a link sends deltas only after the end of a scan', reportFault)
    const items = this.#items
    // Our vector applies to the peer only once it has our whole feed.
    const reachesHead = through >= store.committed && mode !== 'catchup'
    const vector = reachesHead ? progress.vectorEntries() : vectorAtPosition
    const frame = frameCache.encode({
      type: 'segment',
      epoch: this.#epoch,
      from: this.#sentThrough,
      through,
      mode,
      needs: this.#needs.take(),
      holds: vector.filter(({ feed }) => !peer.directFeeds.has(feed)),
      items,
    })
    if (reachesHead) this.#mustReportHolds = false
    this.#rewindTo(through)
    const bytes = frame.length + items.length * RECEIVED_ITEM_BYTES
    this.#unackedSegments.push({ through, bytes })
    this.#bytesAtPeer += bytes
    lanes.send('bulk', frame)
  }

  /** Called with each heartbeat. Reports the entries left out since the last segment, so that the peer can ack them. */
  flushLeftOut(): void {
    const isStreaming = (this.#state.name === 'live' || this.#state.name === 'lagging') && !this.#isInScan
    if (isStreaming && this.#position > this.#sentThrough) this.#sendSegment('live')
  }
}
