/** A point in the journal, in each of the measures by which readers, peers and the reaper count. */
import type { Clock } from '@sojourn/core/internal'
import type { RecordStore } from '@sojourn/store'

/** The entries through `entry` contain the facts of all commits through `sequence`, and all expiries through a time. */
export interface JournalPosition {
  readonly entry: number
  readonly sequence: number
  readonly expiredThrough: number
  /** When the journal ended here, milliseconds since the epoch. */
  readonly time: number
}

const NUMBERS = 4

export const endOfJournal = (store: RecordStore, clock: Clock): JournalPosition => ({
  entry: store.notes.head,
  sequence: store.committed,
  expiredThrough: store.expiredThrough,
  time: clock.now(),
})

export const bookmarkOf = (...marks: readonly JournalPosition[]): number[] =>
  marks.flatMap(({ entry, sequence, expiredThrough, time }) => [entry, sequence, expiredThrough, time])

/** The same bookmark in a journal whose entries have other numbers. */
export const withEntries = (bookmark: readonly number[], entryOf: (entry: number) => number): number[] =>
  bookmark.map((number, at) => (at % NUMBERS === 0 ? entryOf(number) : number))

/** One mark of a stored bookmark. It is moved back if the journal has lost its end, whose numbers are used again. */
export const journalPositionIn = (bookmark: readonly number[], index: number, store: RecordStore): JournalPosition => {
  const [entry = 0, sequence = 0, expiredThrough = 0, markedAt = 0] = bookmark.slice(NUMBERS * index)
  return {
    entry: Math.min(entry, store.notes.head),
    sequence: Math.min(sequence, store.recovered.heldThrough),
    expiredThrough: Math.min(expiredThrough, store.expiredThrough),
    time: markedAt,
  }
}
