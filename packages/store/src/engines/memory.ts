/** The storage engine behind `location: ':memory:'`. It keeps rows in a map and the journal in an array. */
import {
  asBuffer,
  type Journal,
  type JournalEntry,
  type Row,
  type Rows,
  type RowWrite,
  SojournError,
} from '@sojourn/core/internal'
import type { CompleteStorage } from './complete.js'

const ENTRIES_PER_CHUNK = 256

class MemoryJournal implements Required<Journal> {
  /** The entries that have not been dropped. The last one has the number `head`. */
  #entries: JournalEntry[] = []
  head = 0
  bytes = 0
  readonly readsAnytime = true

  append(after: number, bytes: Uint8Array): undefined {
    if (after !== this.head)
      throw new SojournError('STORE_FENCED', `the journal ends at entry ${this.head}, not at ${after}`)
    this.#entries.push({ number: ++this.head, bytes })
    this.bytes += bytes.length
  }

  async sync(): Promise<void> {}

  async *read(after: number): AsyncIterable<readonly JournalEntry[]> {
    for (let lastYielded = after; lastYielded < this.head;) {
      // The array index of the next entry to yield, or 0 if that entry was dropped.
      const start = Math.max(0, lastYielded - this.head + this.#entries.length)
      const chunk = this.#entries.slice(start, start + ENTRIES_PER_CHUNK)
      if (chunk.length === 0) return
      yield chunk
      lastYielded = chunk.at(-1)!.number
    }
  }

  async drop(through: number): Promise<void> {
    const count = Math.max(0, through - this.head + this.#entries.length)
    for (const { bytes } of this.#entries.splice(0, count)) this.bytes -= bytes!.length
  }
}

const ROWS_PER_CHUNK = 1_024

const mapKeyOf = (key: Uint8Array): string => asBuffer(key).toString('latin1')

class MemoryRows implements Rows {
  readonly #rows = new Map<string, Row>()

  get(key: Uint8Array): Uint8Array | undefined {
    return this.#rows.get(mapKeyOf(key))?.[1]
  }

  async write(writes: readonly RowWrite[]): Promise<void> {
    for (const write of writes)
      if (write.type === 'put') this.#rows.set(mapKeyOf(write.key), [write.key, write.value])
      else this.#rows.delete(mapKeyOf(write.key))
  }

  async compact(): Promise<void> {}

  async *scan(): AsyncIterable<readonly Row[]> {
    const rows = [...this.#rows.values()].sort(([a], [b]) => Buffer.compare(a, b))
    for (let start = 0; start < rows.length; start += ROWS_PER_CHUNK) yield rows.slice(start, start + ROWS_PER_CHUNK)
  }
}

export const openMemory = async (): Promise<CompleteStorage> => ({
  journal: new MemoryJournal(),
  rows: new MemoryRows(),
  async close() {},
})
