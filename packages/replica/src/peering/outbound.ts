/**
 * The sending side of a link. It sends this replica's *feed* (its writes, numbered by sequence) to one peer. Recent
 * commits go out as deltas from the *tail*, the end of the journal that is kept in memory. A peer that is further
 * behind gets whole records, from a *scan* of the store.
 *
 * Both go out in consecutive *segments*, one frame each. Besides its items, a segment has two lists about other feeds:
 * - `needs`: entries were left out because the peer gets them directly. It must have them before it acknowledges.
 * - `holds`: the peer has no link to these feeds, but with this segment it has them as far as we do.
 */
import type { Connection, FeedId, Timer } from '@sojourn/core/internal'
import { encodeItem, yieldToLoop } from '@sojourn/core/internal'
import type { FeedCursor, Origin } from '@sojourn/store'
import type { Segment } from '@sojourn/wire'
import type { LinkContext } from './link-host.js'
import type { Peer } from './peer.js'
import { type FrameCache, NeedList } from './segments.js'

/**
 * The minimum interval between segments. A quiet link sends at once; a busy one combines the commits of this interval,
 * which saves frames and batches at the peer, unless a write is waiting for its quorum.
 */
const MIN_SEND_INTERVAL_MS = 4

const SCAN_RETRY_MS = 1_000

const RECORDS_PER_TICK = 64

/** The memory that the peer needs for a decoded item until it is on disk, in addition to its encoded size. */
const RECEIVED_ITEM_BYTES = 2_048

export interface OutboundOptions {
  readonly frameCache: FrameCache
  readonly connection: Connection
  readonly peer: Peer
  /** The sequence through which the peer already has the feed. */
  readonly from: number
  /** The sequence that an earlier, interrupted scan has reached. */
  readonly scannedThrough: number
  /** Called when the link changes between sending new commits and reading the feed from the disk. */
  readonly onStateChange: (state: 'live' | 'lagging') => void
}

/**
 * The state of the sender.
 *
 *     behind ──▶ live                   the end of the feed is reached
 *     behind, live ──▶ scanning         the tail does not reach back to the position
 *     scanning ──▶ behind               the scan is complete, or the peer requested another position
 *     scanning ──▶ pausing ──▶ behind   the store could not be read
 *
 * `isPartial` means that an unfinished scan has brought us to the position, so only another scan may continue. A record
 * that was written during the scan may have moved to a later sequence, where the tail has only a delta, and the peer
 * never got the state to which that delta applies.
 */
type SenderState =
  | { readonly name: 'behind'; readonly isPartial: boolean }
  | { readonly name: 'live' }
  | ScanningState
  | { readonly name: 'pausing'; readonly isPartial: boolean; readonly timer: Timer }
  | { readonly name: 'closed' }

interface ScanningState {
  readonly name: 'scanning'
  isPartial: boolean
  /** Set while the scan waits for capacity on the link. */
  wake: (() => void) | undefined
}

export class Outbound {
  readonly #context: LinkContext
  readonly #options: OutboundOptions
  #state: SenderState
  /** Everything up to this sequence was sent, or left out because the peer gets it elsewhere. */
  #position: number
  /** The end of the last segment. */
  #sentThrough: number
  #needs = new NeedList()
  /** The epoch of the peer's last `resume`. It does not acknowledge segments of earlier epochs. */
  #epoch = 0
  /** Unacknowledged segments, oldest first, for flow control. */
  #unackedSegments: { readonly through: number; readonly bytes: number }[] = []
  #unackedBytes = 0
  /** True if the peer has yet to learn, through `holds`, of our progress on the feeds to which it has no link. */
  #mustReportHolds = true
  #reportedState: 'live' | 'lagging' | undefined
  /** The monotonic time when deltas were last sent. */
  #lastSentAt = Number.NEGATIVE_INFINITY
  #batchTimer: Timer | undefined

  constructor(context: LinkContext, options: OutboundOptions) {
    this.#context = context
    this.#options = options
    this.#position = Math.max(options.from, options.scannedThrough)
    this.#sentThrough = this.#position
    this.#state = { name: 'behind', isPartial: options.scannedThrough > options.from }
  }

  /** The number of commits that the peer has not acknowledged, except those that it gets from other regions. */
  get unacked(): number {
    const { store, progress } = this.#context
    const acked = progress.ackedBy(this.#options.peer.feed, store.actor)
    // Once the peer has acknowledged the last segment, the entries that were left out after it do not count.
    return store.committed - (acked >= this.#sentThrough ? Math.max(acked, this.#position) : acked)
  }

  get position(): number {
    return this.#position
  }

  get state(): 'live' | 'lagging' {
    return this.#reportedState === 'live' && this.#state.name !== 'closed' ? 'live' : 'lagging'
  }

  /** Continues at the position that the peer requested. Segments carry the new `epoch`, so it can ignore older ones. */
  resume(from: number, epoch: number): void {
    this.#position = from
    this.#sentThrough = from
    this.#epoch = epoch
    this.#needs = new NeedList()
    this.#unackedSegments = []
    this.#unackedBytes = 0
    const state = this.#state
    if (state.name === 'scanning' || state.name === 'behind') this.#state = { name: 'behind', isPartial: false }
    else if (state.name === 'pausing') this.#state = { ...state, isPartial: false }
    if (state.name === 'scanning') state.wake?.()
    this.pump()
  }

  /** Called when the peer has stored segments that it cannot acknowledge yet. This frees the send window. */
  handleReceipt(through: number, epoch: number): void {
    if (epoch === this.#epoch) this.handleAck(through)
  }

  handleAck(through: number): void {
    let count = 0
    for (const segment of this.#unackedSegments) {
      if (segment.through > through) break
      this.#unackedBytes -= segment.bytes
      count++
    }
    if (count > 0) this.#unackedSegments.splice(0, count)
    this.pump()
  }

  /** Called when this replica has more of another feed. If the peer has no link to it, an empty segment says so. */
  onFeedAdvanced(feed: FeedId): void {
    if (this.#options.peer.directFeeds.has(feed) || this.#mustReportHolds) return
    this.#mustReportHolds = true
    this.#context.clock.soon(() => {
      if (this.#mustReportHolds && this.state === 'live') this.#sendSegment([], this.#position, 'live')
    })
  }

  close(): void {
    const state = this.#state
    this.#state = { name: 'closed' }
    this.#batchTimer?.cancel()
    if (state.name === 'pausing') state.timer.cancel()
    if (state.name === 'scanning') state.wake?.()
  }

  /** Returns true if the socket's buffer or the unacknowledged data has reached its limit. */
  #isWindowFull(): boolean {
    const { limits } = this.#context.settings
    return (
      this.#options.connection.bufferedBytes > limits.maxBufferedBytes || this.#unackedBytes > limits.maxUnackedBytes
    )
  }

  /** Sends as much as possible now. It is called after each commit, ack and socket drain. */
  pump(): void {
    const { store } = this.#context
    for (;;) {
      const state = this.#state
      if (state.name === 'scanning' && !this.#isWindowFull()) state.wake?.()
      if (state.name !== 'live' && state.name !== 'behind') return
      if (this.#position >= store.committed) {
        this.#onAllSent()
        return
      }
      if (this.#isWindowFull()) return
      const isPartial = state.name === 'behind' && state.isPartial
      if (isPartial || !store.tail.covers(this.#position)) void this.#scan(isPartial)
      else if (state.name === 'live' && this.#deferForBatching()) return
      else this.#sendFromTail()
    }
  }

  #onAllSent(): void {
    if (this.#state.name === 'behind') this.#state = { name: 'live' }
    this.#reportState('live')
    if (this.#isWindowFull()) return
    // Left-out entries are normally reported with the next segment, but at once if a write waits for the peer's ack.
    if (this.#position > this.#sentThrough && this.#context.writes.isAwaitingRange(this.#sentThrough, this.#position))
      this.#sendSegment([], this.#position, 'prompt')
    else if (this.#mustReportHolds) this.#sendSegment([], this.#position, 'live')
  }

  #reportState(state: 'live' | 'lagging'): void {
    if (state === this.#reportedState) return
    this.#reportedState = state
    this.#options.onStateChange(state)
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

  #sendFromTail(): void {
    const { store, settings, writes, clock } = this.#context
    const items: Uint8Array[] = []
    let bytes = 0
    let through = this.#position
    this.#lastSentAt = clock.monotonic()
    for (const commit of store.tail.after(this.#position)) {
      through = commit.sequence
      if (this.#tryLeaveOut(commit.sequence, commit.origin)) continue
      this.#needs.endRun()
      items.push(commit.item)
      bytes += commit.item.length
      if (bytes >= settings.limits.targetFrameBytes) break
    }
    this.#position = bytes >= settings.limits.targetFrameBytes ? through : Math.max(through, store.committed)
    // If all entries were left out, send nothing. The next segment or heartbeat reports them.
    if (items.length > 0) this.#sendSegment(items, this.#position, writes.pending > 0 ? 'prompt' : 'live')
  }

  /**
   * Sends whole records in feed order. It continues to the very end, because a record that is written during the scan
   * moves there, and must also be sent whole.
   */
  async #scan(isPartial: boolean): Promise<void> {
    const { store, reportFault, clock } = this.#context
    const scan: ScanningState = { name: 'scanning', isPartial, wake: undefined }
    this.#state = scan
    this.#reportState('lagging')
    const cursor = store.index.openFeed(this.#position)
    try {
      await this.#sendScanned(scan, cursor)
      if (this.#state === scan) this.#state = { name: 'behind', isPartial: scan.isPartial }
      clock.soon(() => this.pump())
    } catch (error) {
      if (this.#state === scan) this.#retryScanLater(scan)
      reportFault(error)
    } finally {
      store.index.closeFeed(cursor)
    }
  }

  #retryScanLater({ isPartial }: ScanningState): void {
    // Rewind, because the records that were read since the last segment were not sent.
    this.#position = this.#sentThrough
    const timer = this.#context.clock.after(SCAN_RETRY_MS, () => {
      const state = this.#state
      if (state.name === 'pausing') this.#state = { name: 'behind', isPartial: state.isPartial }
      this.pump()
    })
    this.#state = { name: 'pausing', isPartial, timer }
  }

  async #sendScanned(scan: ScanningState, cursor: FeedCursor): Promise<void> {
    const { store, settings, clock } = this.#context
    const startSequence = this.#sentThrough
    let items: Uint8Array[] = []
    let bytes = 0
    for (let count = 1; ; count++) {
      store.readAhead(cursor, count - 1)
      const row = store.index.nextInFeed(cursor)
      if (row === undefined) break
      scan.isPartial = true
      this.#position = Math.max(this.#position, row.sequence)
      if (count % RECORDS_PER_TICK === 0) await yieldToLoop(clock)
      if (this.#state !== scan) return
      if (this.#tryLeaveOut(row.sequence, row.origin)) continue
      const reading = store.journaled(row.key)
      const stored = reading instanceof Promise ? await reading : reading
      if (this.#state !== scan) return
      // Skip corrupt records. Once a peer has supplied a copy, they are committed and sent again.
      if (stored.state !== 'held') continue
      const item = encodeItem({ type: 'record', key: row.key, record: stored.encoded })
      this.#needs.endRun()
      items.push(item)
      bytes += item.length
      if (bytes < settings.limits.targetFrameBytes) continue
      this.#sendSegment(items, row.sequence, 'catchup')
      items = []
      bytes = 0
      if (this.#isWindowFull()) await this.#waitForCapacity(scan)
      if (this.#state !== scan) return
    }
    this.#position = Math.max(this.#position, store.committed)
    scan.isPartial = false
    // `caughtup` marks the end of the scan, after which the peer may acknowledge the feed.
    if (items.length > 0 || this.#sentThrough > startSequence) this.#sendSegment(items, this.#position, 'caughtup')
  }

  #waitForCapacity(scan: ScanningState): Promise<void> {
    return new Promise((resolve) => {
      scan.wake = () => {
        scan.wake = undefined
        resolve()
      }
    })
  }

  /**
   * Returns true if an entry can be left out, because the peer has it or will get it from its `origin`, the feed from
   * which we got it. In the second case, the next segment lists that feed in `needs`.
   */
  #tryLeaveOut(sequence: number, origin: Origin | undefined): boolean {
    if (origin === undefined) return false
    const { peer } = this.#options
    const { progress } = this.#context
    if (origin.feed === peer.feed || progress.ackedBy(peer.feed, origin.feed) >= origin.sequence) return true
    if (!peer.directFeeds.has(origin.feed)) return false
    this.#needs.add(sequence, origin)
    return true
  }

  #sendSegment(items: Uint8Array[], through: number, mode: Segment['mode']): void {
    const { connection, frameCache, peer } = this.#options
    const { progress, store } = this.#context
    // Our vector applies to the peer only once it has our feed up to the current end.
    const reachesHead = mode !== 'catchup' && mode !== 'caughtup' && through === store.committed
    const frame = frameCache.encode({
      type: 'segment',
      epoch: this.#epoch,
      from: this.#sentThrough,
      through,
      mode,
      needs: this.#needs.take(),
      holds: reachesHead ? progress.vectorEntries(peer.directFeeds) : [],
      items,
    })
    if (reachesHead) this.#mustReportHolds = false
    this.#sentThrough = through
    const bytes = frame.length + items.length * RECEIVED_ITEM_BYTES
    this.#unackedSegments.push({ through, bytes })
    this.#unackedBytes += bytes
    connection.send(frame)
  }

  /** Called with each heartbeat. Reports the entries left out since the last segment, so that the peer can ack them. */
  flushLeftOut(): void {
    const state = this.#state
    const isStreaming = state.name === 'live' || (state.name === 'behind' && !state.isPartial)
    if (isStreaming && this.#position > this.#sentThrough) this.#sendSegment([], this.#position, 'live')
  }
}
