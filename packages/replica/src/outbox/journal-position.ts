/**
 * A position in the journal, expressed in every measure that the outbox needs: readers count entries, peers count
 * commits, and the reaper counts time.
 */
import type { Clock } from '@sojourn/core/internal'
import type { RecordStore } from '@sojourn/store'

/**
 * The entries through `entry` contain the facts of all commits through `sequence`, and of all expiries through
 * `expiredThrough`.
 */
export interface JournalPosition {
  readonly entry: number
  readonly sequence: number
  readonly expiredThrough: number
  /** When this was the end of the journal, in milliseconds since the epoch. */
  readonly time: number
}

const NUMBERS_PER_POSITION = 4

export const endOfJournal = (store: RecordStore, clock: Clock): JournalPosition => ({
  entry: store.notes.head,
  sequence: store.committed,
  expiredThrough: store.expiredThrough,
  time: clock.now(),
})

/** Flattens positions into a *bookmark*, the list of numbers that the store saves for a reader of the journal. */
export const bookmarkOf = (...positions: readonly JournalPosition[]): number[] =>
  positions.flatMap(({ entry, sequence, expiredThrough, time }) => [entry, sequence, expiredThrough, time])

/** Translates a bookmark for a journal whose entries are numbered differently. */
export const renumberEntries = (bookmark: readonly number[], entryOf: (entry: number) => number): number[] =>
  bookmark.map((number, at) => (at % NUMBERS_PER_POSITION === 0 ? entryOf(number) : number))

/**
 * Reads one position from a stored bookmark. If the journal has lost its tail, the position is moved back, because the
 * lost numbers will be reused.
 */
export const journalPositionIn = (bookmark: readonly number[], index: number, store: RecordStore): JournalPosition => {
  const [entry = 0, sequence = 0, expiredThrough = 0, timeMs = 0] = bookmark.slice(NUMBERS_PER_POSITION * index)
  return {
    entry: Math.min(entry, store.notes.head),
    sequence: Math.min(sequence, store.recovered.heldThrough),
    expiredThrough: Math.min(expiredThrough, store.expiredThrough),
    time: timeMs,
  }
}
