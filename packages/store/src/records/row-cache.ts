/**
 * Keeps rows in memory, so that a read needs neither a query nor a search in LevelDB (ADR 78). They stay encoded: that
 * takes a third of a decoded session's memory, and an owner sends other processes bytes anyway.
 */
import { Cache, DEFAULT_LIMITS, type SessionKey } from '@sojourn/core/internal'
import type { StoreContext } from '../context.js'
import { MIN_BUFFER_BYTES } from '../engines/write-buffer.js'
import type { RecordRow } from './row.js'

const MAX_ROW_HEADER_BYTES = 128
/** The memory of a row's key, slot and buffer object. */
const OVERHEAD_BYTES = 512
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

type RowCacheContext = Pick<StoreContext, 'limits' | 'clock' | 'index' | 'location' | 'rows'>

export class RowCache {
  readonly #context: RowCacheContext
  readonly #maxBytes: number
  readonly #rows: Cache<CachedRow>
  readonly #writer: { readonly isRemote: boolean }
  #isBufferHalved = false
  #isLending = false
  #meanRowBytes = 0
  #sampledRows = 0

  constructor(context: RowCacheContext, writer: { readonly isRemote: boolean }) {
    const { limits, clock } = context
    this.#context = context
    this.#maxBytes = limits.maxRowCacheBytes ?? DEFAULT_LIMITS.maxRowCacheBytes
    this.#rows = new Cache({ maxEntries: limits.maxCacheEntries, maxBytes: this.#maxBytes }, clock)
    this.#writer = writer
  }

  get bytes(): number {
    return this.#rows.bytes
  }

  get(key: SessionKey): CachedRow | undefined {
    return this.#rows.get(key)
  }

  /**
   * Keeps a record's current row, if that is worth its memory. A directory with too many sessions for the cache
   * empties it. Returns the row to use.
   */
  keep(key: SessionKey, row: CachedRow): CachedRow {
    if (!this.#writer.isRemote) {
      this.#sample(row)
      this.#limitWriteBuffer()
      this.#lendToWriteBuffer()
      if (!this.#paysOnDisk) {
        if (this.#rows.count > 0 && this.#isOutgrown) this.#rows.clear()
        return row
      }
    }
    const own = new CachedRow(row)
    this.#rows.set(key, own, own.encoded.length + OVERHEAD_BYTES)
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
   * that memory only when it is much smaller again: each change reopens LevelDB, and changed rows leave the cache until
   * their checkpoint, so its size swings.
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

  delete(key: SessionKey): void {
    this.#rows.delete(key)
  }
}
