/** Connects the order of overlapping requests (`core/crdt/document/save-order.ts`) to a replica's store and its writes. */
import {
  type CommitsSinceRead,
  type Decision,
  type FieldUses,
  formatWritePosition,
  parseWritePosition,
  type SaveOutcome,
} from '@sojourn/core/internal'
import type { Entry, RecordStore } from '@sojourn/store'

const FORGOTTEN: CommitsSinceRead = { readSequence: 0, saves: [], hasOtherWrites: true, isComplete: false }
/** A read in another region has no place among this store's commits, so every difference counts as a peer's write. */
const READ_ELSEWHERE: CommitsSinceRead = { ...FORGOTTEN, isComplete: true }

/** Returns the sequence of a write position, if the commit was made by this store, in this run or an earlier one. */
const sequenceOf = (store: RecordStore, position: string): number | undefined => {
  const { feed, sequence } = parseWritePosition(position)
  if (feed === store.actor) return sequence
  const ancestor = store.lineage.find((run) => run.feed === feed)
  // A crash may have lost the end of an earlier run, whose numbers are then used again.
  return ancestor && (sequence <= ancestor.through ? sequence : Number.NaN)
}

/** Returns the commits that a session has had since a request read it. */
export const commitsSinceRead = (
  store: RecordStore,
  entry: Entry,
  { readAt, request }: FieldUses,
): CommitsSinceRead => {
  if (readAt === undefined) return FORGOTTEN
  // Most requests overlap nothing.
  if (readAt === formatWritePosition({ feed: store.actor, sequence: entry.sequence }))
    return { readSequence: entry.sequence, saves: [], hasOtherWrites: false, isComplete: true }
  const readSequence = sequenceOf(store, readAt)
  if (readSequence === undefined) return READ_ELSEWHERE
  if (Number.isNaN(readSequence)) return FORGOTTEN
  const { commits, isComplete } = store.recentCommits.between(readSequence, entry.sequence)
  const saves = commits.flatMap(({ sequence, kind, request: author }) =>
    kind === 'other' ? [] : [{ sequence, save: kind, isOwn: author === request }],
  )
  return { readSequence, saves, hasOtherWrites: saves.length < commits.length, isComplete }
}

/** Adds the edits that a save has lost to its decision, and what the store must remember of it. */
export const withOutcome = (decision: Decision, { save, request, conflicts: lost = [] }: SaveOutcome): Decision => {
  const conflicts = lost.length === 0 ? decision.conflicts : [...lost, ...(decision.conflicts ?? [])]
  // Without an event, the save has changed no data, and its decision may be a shared constant.
  return decision.event ? Object.assign(decision, { save, request, conflicts }) : { ...decision, conflicts }
}
