/**
 * Packs the outgoing feed of a link into consecutive *segments* (one frame each), and tracks the unacknowledged ones
 * for flow control. Entries that the peer gets directly from another region are left out; the segment then lists them
 * as `needs`, which the peer must have before it acknowledges.
 */
import type { Connection, FeedId } from '@sojourn/core/internal'
import type { Origin, RecordStore } from '@sojourn/store'
import { encodeMessage, type Omission, type Segment } from '@sojourn/wire'
import type { Peer } from './handshake.js'
import type { ReplicationProgress } from './replication-progress.js'

/** The memory that the peer needs for a decoded item until it is on disk, in addition to its encoded size. */
const RECEIVED_ITEM_BYTES = 2_048

export interface SegmentsOptions {
  readonly frameCache: FrameCache
  readonly connection: Connection
  readonly peer: Peer
  readonly store: Pick<RecordStore, 'committed'>
  readonly progress: ReplicationProgress
  /** The start of the first segment. */
  readonly from: number
}

export class Segments {
  readonly #options: SegmentsOptions
  /** The end of the last segment. */
  #through: number
  /** The needs of the entries that were left out since the last segment. */
  #needs = new NeedList()
  /** The epoch of the peer's last `resume`. It does not acknowledge segments of earlier epochs. */
  #epoch = 0
  /** Unacknowledged segments, oldest first. */
  #unacked: { readonly through: number; readonly bytes: number }[] = []
  #unackedBytes = 0
  /** True if the next segment must report which other feeds the peer gets through ours (`holds`). */
  #mustReportHolds = true

  constructor(options: SegmentsOptions) {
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
    this.#unacked = []
    this.#unackedBytes = 0
  }

  handleAck(through: number): void {
    let count = 0
    for (const sent of this.#unacked) {
      if (sent.through > through) break
      this.#unackedBytes -= sent.bytes
      count++
    }
    if (count > 0) this.#unacked.splice(0, count)
  }

  /**
   * Called when this replica has more of another feed. Returns true if the peer must be notified, because it does not
   * receive that feed itself.
   */
  onFeedAdvanced(feed: FeedId): boolean {
    const { peer } = this.#options
    if (feed === peer.feed || peer.directFeeds.has(feed) || this.#mustReportHolds) return false
    this.#mustReportHolds = true
    return true
  }

  /**
   * Returns true if an entry can be left out, because the peer has it or will get it from its origin. In the second
   * case, the next segment lists that feed as a need.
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
    this.#unacked.push({ through, bytes })
    this.#unackedBytes += bytes
    connection.send(frame)
  }
}

/** For each run of left-out entries: its first sequence, and the last needed sequence of each feed. */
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

/**
 * A cheap comparison that may return false for equal segments. Items are encoded once, so it compares them by identity.
 */
const isSameSegment = (a: Segment, b: Segment): boolean =>
  a.from === b.from &&
  a.through === b.through &&
  a.mode === b.mode &&
  a.epoch === b.epoch &&
  a.needs.length + a.holds.length + b.needs.length + b.holds.length === 0 &&
  a.items.length === b.items.length &&
  a.items.every((item, index) => item === b.items[index])
