/**
 * Packs the outgoing *feed* (the numbered writes) of a link into consecutive *segments*, one frame each, and tracks the
 * unacknowledged ones for flow control. Besides its items, a segment has two lists about other regions' feeds:
 * - `needs`: entries were left out because the peer gets them directly. It must have them before it acknowledges.
 * - `holds`: the peer has no link to these feeds, but with this segment it has them as far as we do.
 */
import type { Connection, FeedId } from '@sojourn/core/internal'
import type { Origin, RecordStore } from '@sojourn/store'
import { encodeMessage, type Omission, type Segment } from '@sojourn/wire'
import type { Peer } from './peer.js'
import type { ReplicationProgress } from './replication-progress.js'

/** The memory that the peer needs for a decoded item until it is on disk, in addition to its encoded size. */
const RECEIVED_ITEM_BYTES = 2_048

export interface SegmentSenderOptions {
  readonly frameCache: FrameCache
  readonly connection: Connection
  readonly peer: Peer
  readonly store: Pick<RecordStore, 'committed'>
  readonly progress: ReplicationProgress
  /** The sequence through which the peer already has the feed. */
  readonly from: number
}

export class SegmentSender {
  readonly #options: SegmentSenderOptions
  /** The end of the last segment. */
  #through: number
  #needs = new NeedList()
  /** The epoch of the peer's last `resume`. It does not acknowledge segments of earlier epochs. */
  #epoch = 0
  /** Unacknowledged segments, oldest first. */
  #unackedSegments: { readonly through: number; readonly bytes: number }[] = []
  #unackedBytes = 0
  /** True if the peer has yet to learn, through `holds`, of our progress on the feeds to which it has no link. */
  #mustReportHolds = true

  constructor(options: SegmentSenderOptions) {
    this.#options = options
    this.#through = options.from
  }

  get through(): number {
    return this.#through
  }

  get unackedBytes(): number {
    return this.#unackedBytes
  }

  get mustReportHolds(): boolean {
    return this.#mustReportHolds
  }

  get epoch(): number {
    return this.#epoch
  }

  restart(from: number, epoch: number): void {
    this.#epoch = epoch
    this.#through = from
    this.#needs = new NeedList()
    this.#unackedSegments = []
    this.#unackedBytes = 0
  }

  handleAck(through: number): void {
    let count = 0
    for (const segment of this.#unackedSegments) {
      if (segment.through > through) break
      this.#unackedBytes -= segment.bytes
      count++
    }
    if (count > 0) this.#unackedSegments.splice(0, count)
  }

  /** Called when this replica has more of another feed. Returns true if a segment must tell the peer so. */
  onFeedAdvanced(feed: FeedId): boolean {
    const { peer } = this.#options
    if (feed === peer.feed || peer.directFeeds.has(feed) || this.#mustReportHolds) return false
    this.#mustReportHolds = true
    return true
  }

  /**
   * Returns true if an entry can be left out, because the peer has it or will get it from its `origin`, the feed from
   * which we got it. In the second case, the next segment lists that feed in `needs`.
   */
  tryLeaveOut(sequence: number, origin: Origin | undefined): boolean {
    if (origin === undefined) return false
    const { peer, progress } = this.#options
    if (origin.feed === peer.feed || progress.ackedBy(peer.feed, origin.feed) >= origin.sequence) return true
    if (!peer.directFeeds.has(origin.feed)) return false
    this.#needs.add(sequence, origin)
    return true
  }

  /** Ends the current run of left-out entries. Call it before adding an entry that is sent. */
  endLeftOutRun(): void {
    this.#needs.endRun()
  }

  send(items: Uint8Array[], through: number, mode: Segment['mode']): void {
    const { connection, frameCache, progress, peer, store } = this.#options
    // Our vector applies to the peer only once it has our feed up to the current end.
    const reachesHead = mode !== 'catchup' && mode !== 'caughtup' && through === store.committed
    const frame = frameCache.encode({
      type: 'segment',
      epoch: this.#epoch,
      from: this.#through,
      through,
      mode,
      needs: this.#needs.take(),
      holds: reachesHead ? progress.vectorEntries(peer.directFeeds) : [],
      items,
    })
    if (reachesHead) this.#mustReportHolds = false
    this.#through = through
    const bytes = frame.length + items.length * RECEIVED_ITEM_BYTES
    this.#unackedSegments.push({ through, bytes })
    this.#unackedBytes += bytes
    connection.send(frame)
  }
}

/**
 * Collects `needs`. For each run of left-out entries and each origin feed, it keeps the first sequence in our feed
 * (`at`) and the last one in the origin feed (`through`).
 */
class NeedList {
  readonly #needs: Omission[] = []
  #run = new Map<FeedId, { at: number; through: number }>()

  add(at: number, origin: Origin): void {
    const need = this.#run.get(origin.feed)
    if (need) need.through = Math.max(need.through, origin.sequence)
    else this.#run.set(origin.feed, { at, through: origin.sequence })
  }

  endRun(): void {
    if (this.#run.size === 0) return
    const needs = [...this.#run].map(([feed, need]) => ({ feed, ...need }))
    this.#needs.push(...needs.sort((a, b) => a.at - b.at))
    this.#run = new Map()
  }

  take(): Omission[] {
    this.endRun()
    return this.#needs.splice(0)
  }
}

/** Caches the last encoded segment. Links at the same position send the same one, so it is encoded only once. */
export class FrameCache {
  #segment: Segment | undefined
  #frame: Uint8Array | undefined

  encode(segment: Segment): Uint8Array {
    if (this.#frame && this.#segment && isSameSegment(segment, this.#segment)) return this.#frame
    this.#segment = segment
    this.#frame = encodeMessage(segment)
    return this.#frame
  }
}

/** A cheap comparison that may miss equal segments. It compares items by identity, since each is encoded only once. */
const isSameSegment = (a: Segment, b: Segment): boolean =>
  a.from === b.from &&
  a.through === b.through &&
  a.mode === b.mode &&
  a.epoch === b.epoch &&
  a.needs.length + a.holds.length + b.needs.length + b.holds.length === 0 &&
  a.items.length === b.items.length &&
  a.items.every((item, index) => item === b.items[index])
