/**
 * Fits a store into the space that its storage has left.
 *
 * *History* is the part of the journal that is kept for peers, sinks and replays after the rows have it. Fixed limits
 * cannot protect a storage that is smaller than they are, so history also gets only a share of the free space. While the
 * storage is full, the store accepts only *essential* commits, which add no data: ends, renewals, purges, and
 * deletions of fields.
 *
 * Commits of peers also get a small *reserve*, because a region that refuses one must ask that peer about every call.
 * Regions of equal size fill up together, so without it, the writes on their way would slow them all.
 *
 * A full store does not evict sessions, because that logs users out. Nor does it refuse reads or close its links, or
 * two regions that fill up during a partition would both stop when it heals.
 */
import { DEFAULT_LIMITS, SojournError } from '@sojourn/core/internal'
import type { StoreContext } from '../context.js'

/** The shares of the free space for history, and for the entries that wait for a checkpoint. */
const HISTORY_SHARE = 1 / 4
const CHECKPOINT_SHARE = 1 / 8
/** History is trimmed at checkpoints, so one starts when the journal has grown by this share of a limit for history. */
const OVERSHOOT_SHARE = 1 / 4
/** Smaller amounts of journal are worth neither a checkpoint, nor a measurement, nor the events of a sink. */
const SMALL_BYTES = 32 * 1024
/**
 * A row that waits for a checkpoint will take its size twice: in a table, and while a compaction rewrites that table.
 * Unless that is counted, such rows use up the engine's reserve, without which LevelDB cannot open again.
 */
const CHANGED_ROW_COST = 2
/** Space is short when only this share of the most free space is left. */
const SHORT_SHARE = 0.25
/** How long the store saves space after the storage has become full. */
const CAUTION_MS = 3_600_000
/** The commits of peers that a full storage still accepts, for all stores that share it. */
const PEER_RESERVE_BYTES = 4 * 1024 * 1024

const FULL_TEXT =
  'the storage is full. Sessions can be read and ended, and writes work again when enough of them have expired. Give it more disk space (a directory leaves up to about 128 MB free, as a reserve for compactions), or raise the maxmemory of Redis'

export class Room {
  readonly #context: StoreContext
  readonly #changedBytes: () => number
  /** This store's part of the free space. Undefined if the engine cannot measure it. */
  #freeBytes: number | undefined
  #mostFreeBytes = 0
  #journalBytesAtMeasurement = 0
  #isReported = false
  #usedReserveBytes = 0
  /** The journal's size when the storage last became full, and that monotonic time. */
  #lastFull = { journalBytes: 0, at: Number.NEGATIVE_INFINITY }
  /** When the storage last stopped being full (monotonic). */
  #freedAt = Number.NEGATIVE_INFINITY

  /** @param changedBytes returns the size of the rows that wait for a checkpoint */
  constructor(context: StoreContext, changedBytes: () => number) {
    this.#context = context
    this.#changedBytes = changedBytes
    this.#readFreeBytes(0)
  }

  get isFull(): boolean {
    return this.#freeBytes === 0
  }

  /** For how long the storage has had space: 0 while it is full, and infinite if it has not been full in this run. */
  get sinceFullMs(): number {
    return this.isFull ? 0 : this.#context.clock.monotonic() - this.#freedAt
  }

  get wasFullLately(): boolean {
    return this.#context.clock.monotonic() < this.#lastFull.at + CAUTION_MS
  }

  /** True if nothing should delay garbage collection. */
  get isShort(): boolean {
    return this.wasFullLately || (this.#freeBytes ?? Infinity) <= SHORT_SHARE * this.#mostFreeBytes
  }

  /** Updates the free space, and reports a fault each time the storage becomes full. */
  measure(): void {
    this.#readFreeBytes(this.#changedBytes())
    const isNews = this.isFull && !this.#isReported
    this.#isReported = this.isFull
    if (isNews) this.#context.failed(fullError())
  }

  #readFreeBytes(changedBytes: number): void {
    const { rows, journal, clock, sharedBy = 1 } = this.#context
    const storageBytes = rows.freeBytes?.()
    const freeBytes = storageBytes && Math.max(0, storageBytes / sharedBy - changedBytes * CHANGED_ROW_COST)
    if (freeBytes === 0 && !this.isFull) this.#lastFull = { journalBytes: journal.bytes, at: clock.monotonic() }
    if (freeBytes !== 0 && this.isFull) this.#freedAt = clock.monotonic()
    this.#freeBytes = freeBytes
    this.#mostFreeBytes = Math.max(this.#mostFreeBytes, this.#freeBytes ?? 0)
    this.#journalBytesAtMeasurement = journal.bytes
    if (!this.isFull) this.#usedReserveBytes = 0
  }

  /** Checks that there is space for a commit that is not essential. @throws STORE_FAILED, before anything is changed */
  admit(): void {
    this.#measureIfDue()
    if (this.isFull) throw fullError()
  }

  /** Like {@link admit}, for a peer's commit of this size, which may use the reserve. */
  admitFromPeer(bytes: number): void {
    this.#measureIfDue()
    if (!this.isFull) return
    if (this.#usedReserveBytes >= PEER_RESERVE_BYTES / (this.#context.sharedBy ?? 1)) throw fullError()
    this.#usedReserveBytes += bytes
  }

  #measureIfDue(): void {
    const changeBytes = Math.abs(this.#context.journal.bytes - this.#journalBytesAtMeasurement)
    if (changeBytes >= Math.max(SMALL_BYTES, this.checkpointBytes / 2) || this.isFull) this.measure()
  }

  /** The most journal that may be kept. A full storage halves it each time, so that the newest events go last. */
  get historyBytes(): number {
    return Math.max(SMALL_BYTES, this.isFull ? this.#context.journal.bytes / 2 : this.#spareBytes * HISTORY_SHARE)
  }

  /** The growth of the journal that starts a checkpoint. */
  get checkpointBytes(): number {
    const {
      checkpointBytes,
      maxHeldJournalBytes,
      maxBacklogBytes = DEFAULT_LIMITS.maxBacklogBytes,
    } = this.#context.limits
    const overshootBytes = Math.min(maxHeldJournalBytes, maxBacklogBytes) * OVERSHOOT_SHARE
    return Math.min(
      checkpointBytes,
      Math.max(SMALL_BYTES, Math.min(overshootBytes, this.#spareBytes * CHECKPOINT_SHARE)),
    )
  }

  /** The changed rows that may wait in the row cache. Their checkpoint must find space for them. */
  get changedRowBytes(): number {
    return this.#spareBytes * CHECKPOINT_SHARE
  }

  /** The further changed rows that start a checkpoint. */
  get surplusRowBytes(): number {
    return Math.max(SMALL_BYTES, this.changedRowBytes)
  }

  /** The free space. If that is unknown, the size of the journal that has recently filled the storage stands for it. */
  get #spareBytes(): number {
    return this.#freeBytes ?? (this.wasFullLately ? this.#lastFull.journalBytes : Number.POSITIVE_INFINITY)
  }
}

const fullError = (): SojournError => new SojournError('STORE_FAILED', FULL_TEXT, { reason: 'full' })
