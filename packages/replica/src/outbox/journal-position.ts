/**
 * A position in the journal, in every unit that the outbox needs: journal readers count entries, peers count commits,
 * and expiries are counted by time.
 */
import type { Clock } from '@sojourn/core/internal'
import type { RecordStore } from '@sojourn/store'

/**
 * The entries through `entry` have the events of all commits through `sequence`, and all expiries through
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
  entry: store.annotations.head,
  sequence: store.committed,
  expiredThrough: store.expiredThrough,
  time: clock.now(),
})

/** Flattens positions into a *bookmark*, the list of numbers that the store saves for a reader of the journal. */
export const bookmarkOf = (...positions: readonly JournalPosition[]): number[] =>
  positions.flatMap(({ entry, sequence, expiredThrough, time }) => [entry, sequence, expiredThrough, time])

/** Translates a bookmark for a journal whose entries are numbered differently. */
export const renumberEntries = (bookmark: readonly number[], translate: (entry: number) => number): number[] =>
  bookmark.map((number, index) => (index % NUMBERS_PER_POSITION === 0 ? translate(number) : number))

/**
 * Reads one position from a stored bookmark. If the journal has lost its tail, the position is moved back, because the
 * lost numbers will be reused.
 */
export const journalPositionIn = (bookmark: readonly number[], index: number, store: RecordStore): JournalPosition => {
  const [entry = 0, sequence = 0, expiredThrough = 0, timeMs = 0] = bookmark.slice(NUMBERS_PER_POSITION * index)
  return {
    entry: Math.min(entry, store.annotations.head),
    sequence: Math.min(sequence, store.recovered.heldThrough),
    expiredThrough: Math.min(expiredThrough, store.expiredThrough),
    time: timeMs,
  }
}
