/**
 * A write-back cache of rows. They stay encoded: that takes a third of a decoded session's memory, and an owner
 * sends other processes bytes anyway.
 * - A *changed* row is in the journal, and waits for a checkpoint. It is never dropped.
 * - A *clean* row is also in the engine. It saves a query, or a search in LevelDB.
 *
 * In a directory whose rows fit, both kinds share the cache's memory, so a row takes many writes between two checkpoints.
 * The changed rows that have no place there are the *backlog*, which starts a checkpoint, and has its own limit.
 */
import { Cache, DEFAULT_LIMITS, type SessionKey } from '@sojourn/core/internal'
import type { StoreContext } from '../context.js'
import { MIN_BUFFER_BYTES } from '../engines/write-buffer.js'
import type { Room } from '../journal/room.js'
import type { RecordRow } from './row.js'

const MAX_ROW_HEADER_BYTES = 128
/** The memory of a row's key, slot and buffer object. */
const OVERHEAD_BYTES = 512
/** The same for a changed row, which has no slot. */
const CHANGE_OVERHEAD_BYTES = 256
/** A directory's rows are cached only if this share of them fits. */
const MIN_FITTING_SHARE = 0.8
/** The mean size of a directory's rows is estimated from about this many, the latest that were read or written. */
const SAMPLED_ROWS = 1_024
/** A byte of write buffer takes up to this much memory, because a second buffer fills while the first is written. */
const BUFFER_COST = 3

/** The bytes of a record, in memory of their own. A class: see ADR 80. */
export class CachedRow {
  readonly encoded: Uint8Array
  readonly sequence: number

  constructor({ encoded, sequence }: Pick<RecordRow, 'encoded' | 'sequence'>) {
    // A driver's row is often a part of a large buffer, all of which a cache would keep in memory.
    const isPart = encoded.buffer.byteLength > encoded.length + MAX_ROW_HEADER_BYTES
    this.encoded = isPart ? new Uint8Array(encoded) : encoded
    this.sequence = sequence
  }
}

/** The new row of a key, or `undefined` to delete it. */
export interface RowChange {
  readonly row: RecordRow | undefined
  readonly bytes: number
}

type RowCacheContext = Pick<StoreContext, 'limits' | 'clock' | 'index' | 'location' | 'rows'> & {
  readonly writer: { readonly isRemote: boolean }
  readonly room: Pick<Room, 'changedRowBytes'>
}

export class RowCache {
  readonly #context: RowCacheContext
  readonly #maxBytes: number
  readonly #clean: Cache<CachedRow>
  /** The limits of the clean rows, which get the memory that the changed ones leave. */
  readonly #cleanLimits: { readonly maxEntries: number; maxBytes: number }
  readonly #changes = new Map<SessionKey, RowChange>()
  #changedBytes = 0
  /** The part of those bytes that has a place in the cache. */
  #heldBytes = 0
  #isBufferHalved = false
  #isLending = false
  #meanRowBytes = 0
  #sampledRows = 0

  constructor(context: RowCacheContext) {
    const { limits, clock } = context
    this.#context = context
    this.#maxBytes = limits.maxRowCacheBytes ?? DEFAULT_LIMITS.maxRowCacheBytes
    this.#cleanLimits = { maxEntries: limits.maxCacheEntries, maxBytes: this.#maxBytes }
    this.#clean = new Cache(this.#cleanLimits, clock)
  }

  /** The size of all rows, except for the backlog. */
  get bytes(): number {
    return this.#clean.bytes + this.#heldBytes
  }

  get changes(): ReadonlyMap<SessionKey, RowChange> {
    return this.#changes
  }

  get changedBytes(): number {
    return this.#changedBytes
  }

  get backlogBytes(): number {
    return this.#changedBytes - this.#heldBytes
  }

  /**
   * The changed bytes that should be written. If the store has outgrown the cache, that is more than the backlog: rows
   * keep their place until a checkpoint, or writes would suddenly be refused.
   */
  get surplusBytes(): number {
    return Math.max(0, this.#changedBytes - this.#bytesForChanges)
  }

  /** A database gets its rows early, because each that is missing there costs the shard's next owner a query. */
  get #bytesForChanges(): number {
    const { writer, room } = this.#context
    return !writer.isRemote && this.#paysOnDisk ? Math.min(this.#maxBytes, room.changedRowBytes) : 0
  }

  /** Returns a record's row if it is changed. Undefined if it is clean, or if the record was purged. */
  changed(key: SessionKey): RecordRow | undefined {
    return this.#changes.get(key)?.row
  }

  clean(key: SessionKey): CachedRow | undefined {
    return this.#clean.get(key)
  }

  /** Changes a row, once the journal has its commit. Without a row, the next checkpoint deletes the record. */
  put(key: SessionKey, row: RecordRow | undefined): void {
    const replaced = this.#changes.get(key)
    const bytes = CHANGE_OVERHEAD_BYTES + (row?.encoded.length ?? 0)
    if (replaced === undefined) this.#clean.delete(key)
    if (row?.isEnded === false) this.#sample(row)
    this.#changes.set(key, { row, bytes })
    this.#addChangedBytes(bytes - (replaced?.bytes ?? 0))
  }

  /** Makes a row clean that a checkpoint has written. If it has changed again meanwhile, it stays changed. */
  markWritten(key: SessionKey, change: RowChange): void {
    if (this.#changes.get(key) !== change) return
    this.#changes.delete(key)
    this.#addChangedBytes(-change.bytes)
    if (change.row?.isEnded === false) this.#keepClean(key, change.row)
  }

  #addChangedBytes(bytes: number): void {
    this.#changedBytes += bytes
    this.#heldBytes = Math.min(this.#changedBytes, Math.max(this.#heldBytes, this.#bytesForChanges))
    this.#cleanLimits.maxBytes = this.#maxBytes - this.#heldBytes
    this.#clean.trim()
  }

  /** Keeps a row that was read from the engine, if that is worth its memory. Returns the row to use. */
  keep(key: SessionKey, row: CachedRow): CachedRow {
    this.#sample(row)
    return this.#keepClean(key, row)
  }

  /** A directory with too many sessions for the cache drops all its clean rows. */
  #keepClean(key: SessionKey, row: CachedRow): CachedRow {
    if (!this.#context.writer.isRemote) {
      this.#limitWriteBuffer()
      this.#lendToWriteBuffer()
      if (!this.#paysOnDisk) {
        if (this.#clean.count > 0 && this.#isOutgrown) this.#clean.clear()
        return row
      }
    }
    const own = new CachedRow(row)
    this.#clean.set(key, own, own.encoded.length + OVERHEAD_BYTES)
    return own
  }

  #sample({ encoded }: CachedRow): void {
    this.#sampledRows = Math.min(this.#sampledRows + 1, SAMPLED_ROWS)
    this.#meanRowBytes += (encoded.length - this.#meanRowBytes) / this.#sampledRows
  }

  /**
   * True if rows are worth keeping although the system caches LevelDB's files. Most of the gain is that LevelDB compacts
   * less when it is hardly read, so nearly all rows must fit. And they are not needed if the cache of decoded sessions
   * has room for all.
   */
  get #paysOnDisk(): boolean {
    const { limits, index, location } = this.#context
    if (location === ':memory:' || index.counts.sessions * this.#meanRowBytes <= limits.maxCacheBytes) return false
    return this.#isEnough(Math.min(limits.maxCacheEntries, this.#fittingRows))
  }

  /** True if the store is too large for the cache. The mean size of its rows swings, so that gets a wide margin. */
  get #isOutgrown(): boolean {
    return !this.#isEnough(Math.min(this.#context.limits.maxCacheEntries, 2 * this.#fittingRows))
  }

  get #fittingRows(): number {
    return this.#maxBytes / (this.#meanRowBytes + OVERHEAD_BYTES)
  }

  /**
   * A large cache takes half the memory of the write buffer, which matters less while LevelDB is hardly read. It returns
   * that memory only when it is much smaller again, because each change reopens LevelDB.
   */
  #limitWriteBuffer(): void {
    const { maxWriteBufferBytes: maxBytes } = this.#context.limits
    const threshold = this.#isBufferHalved ? maxBytes / 4 : maxBytes
    const mustHalve = this.bytes > threshold && maxBytes >= 2 * MIN_BUFFER_BYTES
    if (mustHalve === this.#isBufferHalved) return
    this.#isBufferHalved = mustHalve
    this.#context.rows.limitBuffer?.(mustHalve ? Math.floor(maxBytes / 2) : maxBytes)
  }

  /**
   * An empty cache lends its memory to the write buffer, which can then double. Each flush rewrites all heads, so a store
   * that is too large for the cache needs fewer flushes. The cache takes the memory back once it really fills.
   */
  #lendToWriteBuffer(): void {
    const lentBytes = Math.min(this.#context.limits.maxWriteBufferBytes, Math.floor(this.#maxBytes / BUFFER_COST))
    const mayLend = this.bytes <= (this.#isLending ? lentBytes / 4 : 0)
    if (mayLend === this.#isLending) return
    this.#isLending = mayLend
    this.#context.rows.lendToBuffer?.(mayLend ? lentBytes : 0)
  }

  #isEnough(rowCount: number): boolean {
    return rowCount >= this.#context.index.counts.sessions * MIN_FITTING_SHARE
  }
}
