/**
 * Keeps rows of a database in memory, so that a read needs no query (ADR 96). They stay encoded: that takes a third of
 * a decoded session's memory, and an owner sends other processes bytes anyway.
 */
import { Cache, type Clock, DEFAULT_LIMITS, type Limits, type SessionKey } from '@sojourn/core/internal'
import type { RecordRow } from './row.js'

const MAX_ROW_HEADER_BYTES = 128
/** The memory of a row's key, slot and buffer object. */
const OVERHEAD_BYTES = 512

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

export class RowCache {
  readonly #rows: Cache<CachedRow>
  readonly #writer: { readonly isRemote: boolean }

  constructor(limits: Limits, clock: Clock, writer: { readonly isRemote: boolean }) {
    this.#rows = new Cache(
      { maxEntries: limits.maxCacheEntries, maxBytes: limits.maxRowCacheBytes ?? DEFAULT_LIMITS.maxRowCacheBytes },
      clock,
    )
    this.#writer = writer
  }

  get bytes(): number {
    return this.#rows.bytes
  }

  get(key: SessionKey): CachedRow | undefined {
    return this.#rows.get(key)
  }

  /** Keeps a record's current row, unless the engine is local and has a cache of its own. Returns the row to use. */
  keep(key: SessionKey, row: CachedRow): CachedRow {
    if (!this.#writer.isRemote) return row
    const own = new CachedRow(row)
    this.#rows.set(key, own, own.encoded.length + OVERHEAD_BYTES)
    return own
  }

  delete(key: SessionKey): void {
    this.#rows.delete(key)
  }
}
