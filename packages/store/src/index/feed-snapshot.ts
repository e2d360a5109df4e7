/**
 * A list of the records in a part of the *feed* (the records in the order of their latest commits), as it was at one
 * moment. A cursor on the feed itself would meet a record again after each commit, and so never reach the end of a busy
 * one. The list has only the *slots* of the records, their positions in the index, and takes 12 bytes for each.
 */
import type { SessionKey } from '@sojourn/core/internal'
import type { Columns } from './slots.js'

export class FeedSnapshot {
  readonly #columns: Columns
  readonly #slots: Int32Array
  readonly #sequences: Float64Array

  /** @param slots in the order of the feed */
  constructor(columns: Columns, slots: Int32Array) {
    this.#columns = columns
    this.#slots = slots
    this.#sequences = new Float64Array(slots.length)
    for (let index = 0; index < slots.length; index++) this.#sequences[index] = columns.sequences[slots[index]!]!
  }

  get length(): number {
    return this.#slots.length
  }

  /** Returns the sequence that a record had when the list was made. */
  sequenceAt(index: number): number {
    return this.#sequences[index]!
  }

  /** Returns the index of the first record after a sequence, or the length if there is none. */
  indexAfter(sequence: number): number {
    let low = 0
    let high = this.length
    while (low < high) {
      const middle = (low + high) >>> 1
      if (this.#sequences[middle]! <= sequence) low = middle + 1
      else high = middle
    }
    return low
  }

  /**
   * Returns up to `count` keys from an index on. If a record was purged since, its slot may give another record's key.
   */
  keys(start: number, count: number): SessionKey[] {
    return Array.from(this.#slots.subarray(start, start + count), (slot) => this.#columns.keyAt(slot))
  }
}
