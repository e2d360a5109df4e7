/**
 * Remembers which writes of other processes were made, so that the next owner of a shard does not make them again.
 *
 * An id is in the journal entry of its commit, and each checkpoint copies the ids to one row. Callers say which writes
 * they will not repeat, so only a few ids of each caller are kept.
 */
import type { Clock, RowWrite, WriteId } from '@sojourn/core/internal'
import { ByteReader, ByteWriter, CALLER_BYTES, SojournError } from '@sojourn/core/internal'
import { verifyChecksum, WRITE_IDS_KEY, withChecksum } from '../records/row.js'
import { MAX_UNSETTLED_WRITES } from './entry.js'

/** Beyond it, the process that has not written for the longest time is forgotten. */
const MAX_CALLERS = 1_024
/** How long callers may repeat a write whose id was lost. Milliseconds. */
const DOUBT_MS = 60_000

interface CallerWrites {
  settled: number
  /** By number, oldest first: true if the journal has it. */
  readonly made: Map<number, boolean>
}

export class WriteIds {
  readonly #clock: Clock
  /** By caller, the one that wrote last at the end. */
  readonly #callers = new Map<string, CallerWrites>()
  #last: string | undefined
  /** Until then, a write may have been made although its id is unknown. Monotonic. */
  #doubtUntil = Number.NEGATIVE_INFINITY

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** True if the write was made. @throws CONNECTION_LOST if that is unknown */
  has({ caller, number, isRepeated }: WriteId): boolean {
    const writes = this.#callers.get(caller)
    if (writes?.made.has(number)) return true
    if (number < (writes?.settled ?? 0) || (isRepeated && this.#isInDoubt))
      throw new SojournError('CONNECTION_LOST', 'the shard does not know if its previous owner made this write', {
        mayHaveApplied: true,
      })
    return false
  }

  get #isInDoubt(): boolean {
    return this.#clock.monotonic() < this.#doubtUntil
  }

  /** Ids may be missing: the journal is damaged, or a version without write ids has made a checkpoint. */
  markIncomplete(): void {
    this.#doubtUntil = this.#clock.monotonic() + DOUBT_MS
  }

  /** @param isJournaled false while the journal may still refuse the write */
  add({ caller, number, settled }: WriteId, isJournaled: boolean): void {
    const writes = this.#writesOf(caller)
    writes.settled = Math.max(writes.settled, settled, number - MAX_UNSETTLED_WRITES)
    for (const known of writes.made.keys()) {
      if (known >= writes.settled) break
      writes.made.delete(known)
    }
    if (!writes.made.get(number)) writes.made.set(number, isJournaled)
  }

  /** The journal has refused the write. */
  refused({ caller, number }: WriteId): void {
    const made = this.#callers.get(caller)?.made
    if (made?.get(number) === false) made.delete(number)
  }

  #writesOf(caller: string): CallerWrites {
    const writes = this.#callers.get(caller) ?? { settled: 0, made: new Map() }
    if (caller === this.#last) return writes
    this.#last = caller
    this.#callers.delete(caller)
    this.#callers.set(caller, writes)
    if (this.#callers.size > MAX_CALLERS) this.#callers.delete(this.#callers.keys().next().value!)
    return writes
  }

  /** The write that stores the ids of the journal. @param checkpoint its last entry */
  noted(checkpoint: number): RowWrite {
    const out = new ByteWriter().uint(checkpoint).u8(this.#isInDoubt ? 1 : 0)
    for (const [caller, { settled, made }] of this.#callers) {
      const numbers = [...made].filter(([, isJournaled]) => isJournaled)
      out.hex(caller).uint(settled).uint(numbers.length)
      for (const [number] of numbers) out.uint(number)
    }
    return { type: 'put', key: WRITE_IDS_KEY, value: withChecksum(WRITE_IDS_KEY, out.finish()) }
  }

  /** Reads the row of {@link noted}. @param checkpoint the entry after which the journal is replayed */
  load(row: Uint8Array | undefined, checkpoint: number): void {
    const body = row && verifyChecksum(WRITE_IDS_KEY, row)
    if (body === undefined) {
      if (checkpoint > 0) this.markIncomplete()
      return
    }
    const from = new ByteReader(body, 'STORE_CORRUPT')
    const [notedAt, wasInDoubt] = [from.uint(), from.flag()]
    if (wasInDoubt || notedAt !== checkpoint) this.markIncomplete()
    // A journal that has lost its end may lack the writes, too.
    while (from.left > 0 && notedAt <= checkpoint) {
      const writes = this.#writesOf(from.hex(CALLER_BYTES))
      writes.settled = from.uint()
      for (let count = from.uint(from.left); count > 0; count--) writes.made.set(from.uint(), true)
    }
  }
}
