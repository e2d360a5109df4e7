/**
 * Prefetches rows for scans and replays. A remote database then needs one round trip for many rows, and a directory with
 * split rows waits for its disk in other threads.
 */
import { isThenable, type MaybePromise, type Rows, type SessionKey } from '@sojourn/core/internal'
import { recordRowKey } from './row.js'

/** The maximum number of prefetched rows. Beyond it, the oldest is dropped, and read again when it is needed. */
const MAX_ROWS = 1_024
/** The most bytes of loaded rows that are kept beside a new batch. A scan that ends early leaves its last rows behind. */
export const MAX_KEPT_BYTES = 4 * 1024 * 1024
/** The number of rows that are requested together. */
export const ROWS_AHEAD = 256

type PendingRow = MaybePromise<Uint8Array | undefined>

interface PrefetchedRow {
  /** The record's sequence at the time of the request. */
  readonly sequence: number
  readonly value: PendingRow
}

export class ReadAhead {
  readonly #rows: Pick<Rows, 'get'>
  readonly #requested = new Map<SessionKey, PrefetchedRow>()

  constructor(rows: Pick<Rows, 'get'>) {
    this.#rows = rows
  }

  /** Starts reading a row. Returns false if the engine is synchronous, in which case prefetching is useless. */
  request(key: SessionKey, sequence: number): boolean {
    if (this.has(key, sequence)) return true
    const value = this.#rows.get(recordRowKey(key))
    if (!isThenable(value)) return false
    // A call that awaits the row receives the error. A later one must ask the database again.
    value.catch(() => this.#requested.get(key)?.value === value && this.#requested.delete(key))
    this.#put(key, sequence, value)
    return true
  }

  has(key: SessionKey, sequence: number): boolean {
    return this.#requested.get(key)?.sequence === sequence
  }

  /** Adds the rows that a scan has loaded, each with its key and sequence. An unreadable one is undefined. */
  addBatch(wanted: readonly (readonly [SessionKey, number])[], rows: readonly (Uint8Array | undefined)[]): void {
    let bytes = 0
    for (const [key, { value }] of [...this.#requested].reverse()) {
      if (value instanceof Uint8Array) bytes += value.length
      if (bytes > MAX_KEPT_BYTES) this.#requested.delete(key)
    }
    for (const [index, row] of rows.entries()) if (row) this.#put(...wanted[index]!, row)
  }

  clear(): void {
    this.#requested.clear()
  }

  #put(key: SessionKey, sequence: number, value: PendingRow): void {
    if (this.#requested.size >= MAX_ROWS) this.#requested.delete(this.#requested.keys().next().value!)
    this.#requested.set(key, { sequence, value })
  }

  /** Removes and returns a prefetched row. Returns undefined if there is none, or if the record has changed since. */
  take(key: SessionKey, sequence: number): PendingRow | undefined {
    const requested = this.#requested.get(key)
    if (requested === undefined) return undefined
    this.#requested.delete(key)
    return requested.sequence === sequence ? requested.value : undefined
  }
}
