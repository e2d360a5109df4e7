/**
 * The sending side of a link. It sends this replica's *feed* (its writes, numbered by sequence) to one peer: recent
 * commits as deltas from the journal's tail in memory, and older ones as whole records, by scanning the store.
 */
import type { Clock, Connection, FeedId, Limits, Timer } from '@sojourn/core/internal'
import { encodeItem, yieldToLoop } from '@sojourn/core/internal'
import type { FeedCursor, RecordStore } from '@sojourn/store'
import type { Peer } from './handshake.js'
import type { ReplicationProgress } from './replication-progress.js'
import { type LastFrame, Segments } from './segments.js'

/**
 * The minimum interval between segments. A quiet link sends at once; a busy one combines the commits of this interval,
 * which saves frames and batches at the peer, unless a write is waiting for its quorum.
 */
const MIN_GAP_MS = 4

/** The delay before a failed scan is retried. */
const SCAN_RETRY_MS = 1_000

/** How many records are read before yielding to the event loop. */
const ROWS_PER_TICK = 64

export interface OutboundOptions {
  readonly frames: LastFrame
  readonly connection: Connection
  readonly peer: Peer
  readonly store: RecordStore
  readonly progress: ReplicationProgress
  readonly limits: Limits
  readonly clock: Clock
  /** The sequence through which the peer already has the feed. */
  readonly from: number
  /** The sequence that an earlier, interrupted scan has reached. */
  readonly scanned: number
  /** True if a write waits for acks. */
  readonly isAwaited: () => boolean
  /** True if a write waits for a commit after `after` and up to `through`. */
  readonly awaits: (after: number, through: number) => boolean
  /** Called when the link changes between sending new commits and reading the feed from the disk. */
  readonly moved: (state: 'live' | 'lagging') => void
  readonly failed: (error: unknown) => void
}

/**
 * The state of sending.
 *
 *     behind ──▶ live                   the end of the feed is reached
 *     behind, live ──▶ scanning         the journal's tail does not reach back to the position
 *     scanning ──▶ behind               the scan is complete, or the peer requested another position
 *     scanning ──▶ pausing ──▶ behind   the store could not be read
 *
 * `isPartial`: an incomplete scan has reached the position. A record that it has passed may have moved to a later
 * position, where the journal's tail has only a delta from a state that was not sent. So only another scan may continue.
 */
type State =
  | { readonly name: 'behind'; readonly isPartial: boolean }
  | { readonly name: 'live' }
  | Scanning
  | { readonly name: 'pausing'; readonly isPartial: boolean; readonly timer: Timer }
  | { readonly name: 'closed' }

interface Scanning {
  readonly name: 'scanning'
  isPartial: boolean
  /** Set while the scan waits for capacity on the link. */
  wake: (() => void) | undefined
}

export class Outbound {
  readonly #options: OutboundOptions
  readonly #segments: Segments
  #state: State
  /** Everything up to this sequence was sent, or left out because the peer gets it elsewhere. */
  #position: number
  #reported: 'live' | 'lagging' | undefined
  /** The monotonic time when deltas were last sent. */
  #sentAt = Number.NEGATIVE_INFINITY
  #gapTimer: Timer | undefined

  constructor(options: OutboundOptions) {
    this.#options = options
    this.#position = Math.max(options.from, options.scanned)
    this.#segments = new Segments({ ...options, from: this.#position })
    this.#state = { name: 'behind', isPartial: options.scanned > options.from }
  }

  /** The number of commits that the peer has not acknowledged, except those that it gets from other regions. */
  get unacked(): number {
    const { store, progress, peer } = this.#options
    const acked = progress.heldBy(peer.feed, store.actor)
    return store.committed - (acked >= this.#segments.through ? Math.max(acked, this.#position) : acked)
  }

  get position(): number {
    return this.#position
  }

  get state(): 'live' | 'lagging' {
    return this.#reported === 'live' && this.#state.name !== 'closed' ? 'live' : 'lagging'
  }

  /** Continues at the position that the peer requested. */
  resume(from: number, epoch: number): void {
    this.#position = from
    this.#segments.restart(from, epoch)
    const state = this.#state
    if (state.name === 'scanning' || state.name === 'behind') this.#state = { name: 'behind', isPartial: false }
    else if (state.name === 'pausing') this.#state = { ...state, isPartial: false }
    if (state.name === 'scanning') state.wake?.()
    this.pump()
  }

  /** Called when the peer has stored segments that it cannot acknowledge yet. This frees the send window. */
  received(through: number, epoch: number): void {
    if (epoch === this.#segments.epoch) this.acked(through)
  }

  /** Called when the peer has acknowledged the feed through a sequence. */
  acked(through: number): void {
    this.#segments.acked(through)
    this.pump()
  }

  /** Called when this replica has more of another region's feed. */
  onFeedAdvanced(feed: FeedId): void {
    if (!this.#segments.onFeedAdvanced(feed)) return
    this.#options.clock.soon(() => {
      if (this.#segments.holdsDue && this.state === 'live') this.#segments.send([], this.#position, 'live')
    })
  }

  close(): void {
    const state = this.#state
    this.#state = { name: 'closed' }
    this.#gapTimer?.cancel()
    if (state.name === 'pausing') state.timer.cancel()
    if (state.name === 'scanning') state.wake?.()
  }

  #isFull(): boolean {
    const { connection, limits } = this.#options
    return connection.bufferedBytes > limits.maxBufferedBytes || this.#segments.unackedBytes > limits.maxUnackedBytes
  }

  /** Sends as much as possible now. It is called after each commit, ack and socket drain. */
  pump(): void {
    const { store } = this.#options
    for (;;) {
      const state = this.#state
      if (state.name === 'scanning' && !this.#isFull()) state.wake?.()
      if (state.name !== 'live' && state.name !== 'behind') return
      if (this.#position >= store.committed) {
        this.#caughtUp()
        return
      }
      if (this.#isFull()) return
      const isPartial = state.name === 'behind' && state.isPartial
      if (isPartial || !store.tail.covers(this.#position)) void this.#scan(isPartial)
      else if (state.name === 'live' && this.#mayWait()) return
      else this.#sendRecent()
    }
  }

  /** Called when everything was sent or left out. */
  #caughtUp(): void {
    if (this.#state.name === 'behind') this.#state = { name: 'live' }
    this.#report('live')
    if (this.#isFull()) return
    const { through, holdsDue } = this.#segments
    // Left-out entries are normally reported with the next segment, but at once if a write waits for the peer's ack.
    if (this.#position > through && this.#options.awaits(through, this.#position))
      this.#segments.send([], this.#position, 'prompt')
    else if (holdsDue) this.#segments.send([], this.#position, 'live')
  }

  #report(state: 'live' | 'lagging'): void {
    if (state === this.#reported) return
    this.#reported = state
    this.#options.moved(state)
  }

  /** Returns true if the next commits should wait briefly to be combined, and sets a timer that sends them. */
  #mayWait(): boolean {
    const { clock, isAwaited } = this.#options
    const waitMs = this.#sentAt + MIN_GAP_MS - clock.monotonic()
    if (waitMs <= 0 || isAwaited()) return false
    this.#gapTimer ??= clock.after(waitMs, () => {
      this.#gapTimer = undefined
      this.pump()
    })
    return true
  }

  #sendRecent(): void {
    const { store, limits, isAwaited, clock } = this.#options
    const segments = this.#segments
    const items: Uint8Array[] = []
    let bytes = 0
    let through = this.#position
    this.#sentAt = clock.monotonic()
    for (const commit of store.tail.after(this.#position)) {
      through = commit.sequence
      if (segments.leavesOut(commit.sequence, commit.origin)) continue
      segments.close()
      items.push(commit.item)
      bytes += commit.item.length
      if (bytes >= limits.targetFrameBytes) break
    }
    this.#position = bytes >= limits.targetFrameBytes ? through : Math.max(through, store.committed)
    // Left-out entries are reported with the next entry that is sent; see `pump`.
    if (items.length > 0) segments.send(items, this.#position, isAwaited() ? 'prompt' : 'live')
  }

  /**
   * Sends whole records in feed order. It continues to the very end, because a record that is written during the scan
   * moves there, and must also be sent whole.
   */
  async #scan(isPartial: boolean): Promise<void> {
    const { store, failed, clock } = this.#options
    const scan: Scanning = { name: 'scanning', isPartial, wake: undefined }
    this.#state = scan
    this.#report('lagging')
    const cursor = store.index.openFeed(this.#position)
    try {
      await this.#sendScanned(scan, cursor)
      if (this.#state === scan) this.#state = { name: 'behind', isPartial: scan.isPartial }
      clock.soon(() => this.pump())
    } catch (error) {
      if (this.#state === scan) this.#pause(scan)
      failed(error)
    } finally {
      store.index.closeFeed(cursor)
    }
  }

  #pause({ isPartial }: Scanning): void {
    // Rewind, because the records that were read since the last segment were not sent.
    this.#position = this.#segments.through
    const timer = this.#options.clock.after(SCAN_RETRY_MS, () => {
      const state = this.#state
      if (state.name === 'pausing') this.#state = { name: 'behind', isPartial: state.isPartial }
      this.pump()
    })
    this.#state = { name: 'pausing', isPartial, timer }
  }

  async #sendScanned(scan: Scanning, cursor: FeedCursor): Promise<void> {
    const { store, limits, clock } = this.#options
    const segments = this.#segments
    const start = segments.through
    let items: Uint8Array[] = []
    let bytes = 0
    for (let count = 1; ; count++) {
      store.readAhead(cursor, count - 1)
      const row = store.index.nextInFeed(cursor)
      if (row === undefined) break
      scan.isPartial = true
      this.#position = Math.max(this.#position, row.sequence)
      if (count % ROWS_PER_TICK === 0) await yieldToLoop(clock)
      if (this.#state !== scan) return
      if (segments.leavesOut(row.sequence, row.origin)) continue
      const found = store.journaled(row.key)
      const held = found instanceof Promise ? await found : found
      if (this.#state !== scan) return
      // Skip corrupt records. Once a peer has supplied a copy, they are committed and sent again.
      if (held.state !== 'held') continue
      const item = encodeItem({ type: 'record', key: row.key, record: held.encoded })
      segments.close()
      items.push(item)
      bytes += item.length
      if (bytes < limits.targetFrameBytes) continue
      segments.send(items, row.sequence, 'catchup')
      items = []
      bytes = 0
      if (this.#isFull()) await this.#waitForCapacity(scan)
      if (this.#state !== scan) return
    }
    this.#position = Math.max(this.#position, store.committed)
    scan.isPartial = false
    if (items.length > 0 || segments.through > start) segments.send(items, this.#position, 'caughtup')
  }

  #waitForCapacity(scan: Scanning): Promise<void> {
    return new Promise((resolve) => {
      scan.wake = () => {
        scan.wake = undefined
        resolve()
      }
    })
  }

  /**
   * Reports the entries that were left out since the last segment, so that the peer can acknowledge them. It is called
   * with each heartbeat.
   */
  flushLeftOut(): void {
    const state = this.#state
    const isStreaming = state.name === 'live' || (state.name === 'behind' && !state.isPartial)
    if (isStreaming && this.#position > this.#segments.through) this.#segments.send([], this.#position, 'live')
  }
}
