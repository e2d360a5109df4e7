/**
 * Makes writes of clients and processes idempotent. It remembers the ids (caller and number) of applied writes, so
 * that a retry is not applied again, even by the next owner of the shard.
 *
 * An id is in the journal entry of its commit, and each checkpoint copies the ids to one row. With each write, the
 * caller reports the number below which it will never retry (`settled`), so only a few ids are kept for each caller.
 */
import {
  ByteReader,
  ByteWriter,
  CALLER_BYTES,
  type Clock,
  type RowWrite,
  SojournError,
  WRITE_ID_MEMORY_MS,
  type WriteId,
} from '@sojourn/core/internal'
import { checkedWrite, verifyChecksum, WRITE_IDS_KEY } from '../records/row.js'
import { MAX_UNSETTLED_WRITES } from './commit.js'

/** Beyond this many callers or ids, the caller that has not written for the longest time is evicted. */
const MAX_CALLERS = 1_024
const MAX_IDS = 4 * MAX_UNSETTLED_WRITES

interface CallerWrites {
  /** The caller will never retry a write with a lower number. */
  settledBelow: number
  /** Until this monotonic time, the caller may retry its latest write. */
  retriesUntil: number
  /** The applied writes by number, oldest first. The value is true once the journal has the write. */
  readonly applied: Map<number, boolean>
}

export class WriteIds {
  readonly #clock: Clock
  /** By caller, ordered from least to most recently active. */
  readonly #callers = new Map<string, CallerWrites>()
  #lastCaller: string | undefined
  #idCount = 0
  /** Until this monotonic time, a write may have been applied even though its id is unknown. */
  #incompleteUntil = Number.NEGATIVE_INFINITY

  constructor(clock: Clock) {
    this.#clock = clock
  }

  get isEmpty(): boolean {
    return this.#callers.size === 0
  }

  /** Returns true if the write was already applied. @throws CONNECTION_LOST if that is unknown */
  has({ caller, number, isRepeated }: WriteId): boolean {
    const writes = this.#callers.get(caller)
    if (writes?.applied.has(number)) return true
    if (number < (writes?.settledBelow ?? 0) || (isRepeated && this.#isIncomplete))
      throw new SojournError('CONNECTION_LOST', 'the shard does not know if its previous owner made this write', {
        mayHaveApplied: true,
      })
    return false
  }

  get #isIncomplete(): boolean {
    return this.#clock.monotonic() < this.#incompleteUntil
  }

  /** Records that ids may be missing: the journal has lost entries, or a version without them made a checkpoint. */
  markIncomplete(): void {
    this.#incompleteUntil = this.#clock.monotonic() + WRITE_ID_MEMORY_MS
  }

  /** Records an applied write, and forgets settled ones. `isJournaled` is false while the journal may refuse it. */
  add({ caller, number, settled }: WriteId, isJournaled: boolean): void {
    const writes = this.#writesOf(caller)
    const countBefore = writes.applied.size
    writes.retriesUntil = this.#clock.monotonic() + WRITE_ID_MEMORY_MS
    const settledBelow = Math.max(settled, number - MAX_UNSETTLED_WRITES)
    if (settledBelow > writes.settledBelow) {
      writes.settledBelow = settledBelow
      for (const appliedNumber of writes.applied.keys()) {
        if (appliedNumber >= settledBelow) break
        writes.applied.delete(appliedNumber)
      }
    }
    if (!writes.applied.get(number)) writes.applied.set(number, isJournaled)
    this.#idCount += writes.applied.size - countBefore
    while (this.#callers.size > MAX_CALLERS || this.#idCount > MAX_IDS) this.#evictOldest()
  }

  /** Forgets the least recently active caller. For as long as it may still retry, an unknown id proves nothing. */
  #evictOldest(): void {
    const [caller, { applied, retriesUntil }] = this.#callers.entries().next().value!
    this.#callers.delete(caller)
    if (caller === this.#lastCaller) this.#lastCaller = undefined
    this.#idCount -= applied.size
    this.#incompleteUntil = Math.max(this.#incompleteUntil, retriesUntil)
  }

  /** Forgets a write that the journal has refused. */
  removeRefused({ caller, number }: WriteId): void {
    const applied = this.#callers.get(caller)?.applied
    if (applied?.get(number) !== false) return
    applied.delete(number)
    this.#idCount--
  }

  /** Returns a caller's writes, and marks the caller as the most recently active. */
  #writesOf(caller: string): CallerWrites {
    const writes = this.#callers.get(caller) ?? { settledBelow: 0, retriesUntil: -Infinity, applied: new Map() }
    if (caller === this.#lastCaller) return writes
    this.#lastCaller = caller
    this.#callers.delete(caller)
    this.#callers.set(caller, writes)
    return writes
  }

  /**
   * Returns the row write that stores the journaled ids, as of the journal entry `checkpoint`. The writes of an idle
   * caller are stored as settled, which tells the next owner that it can evict that caller without harm.
   */
  checkpointWrite(checkpoint: number): RowWrite {
    const writer = new ByteWriter().uint(checkpoint).u8(this.#isIncomplete ? 1 : 0)
    const now = this.#clock.monotonic()
    for (const [caller, { settledBelow, retriesUntil, applied }] of this.#callers) {
      const numbers = [...applied.keys()].filter((number) => applied.get(number))
      writer.hex(caller)
      if (now < retriesUntil) {
        writer.uint(settledBelow).uint(numbers.length)
        for (const number of numbers) writer.uint(number)
      } else writer.uint(numbers.reduce((below, number) => Math.max(below, number + 1), settledBelow)).uint(0)
    }
    return checkedWrite(WRITE_IDS_KEY, writer.finish())
  }

  /** Reads the row of {@link checkpointWrite}. @param checkpoint the entry after which the journal is replayed */
  load(row: Uint8Array | undefined, checkpoint: number): void {
    const body = verifyChecksum(WRITE_IDS_KEY, row)
    if (body === undefined) {
      if (checkpoint > 0) this.markIncomplete()
      return
    }
    const reader = new ByteReader(body, 'STORE_CORRUPT')
    const savedCheckpoint = reader.uint()
    const wasIncomplete = reader.flag()
    if (wasIncomplete || savedCheckpoint !== checkpoint) this.markIncomplete()
    // Ignore ids from beyond the checkpoint: the journal has lost its tail, and may lack those writes too.
    while (reader.left > 0 && savedCheckpoint <= checkpoint) {
      const writes = this.#writesOf(reader.hex(CALLER_BYTES))
      writes.settledBelow = reader.uint()
      for (let count = reader.uint(reader.left); count > 0; count--) writes.applied.set(reader.uint(), true)
      if (writes.applied.size > 0) writes.retriesUntil = this.#clock.monotonic() + WRITE_ID_MEMORY_MS
      this.#idCount += writes.applied.size
    }
  }
}
