/** The replica's part of `mergeDocument`: a write and the entries of the merge log that record it are one commit. */
import type { CallContext, DecisionOrRefusal, LiveRecord } from '@sojourn/core/internal'
import { hashMergeLog, mergeLogOf, SojournError, withMergedEntries } from '@sojourn/core/internal'
import type { Decide } from './commits.js'

const logChanged = (): DecisionOrRefusal => ({
  refusal: new SojournError(
    'SESSION_CHANGED',
    'another document was merged into the session in the meantime. Nothing was saved: merge this one again',
  ),
})

/** Extends the decision of a write, if that merges a document. It is refused if another merge has come first. */
export const withMergeLog = ({ mergedEntries, mergeLogHash }: CallContext, decide: Decide): Decide => {
  if (!mergedEntries) return decide
  return (record, now, entry) => {
    if (record?.kind === 'live' && hashMergeLog(mergeLogOf(record)) !== mergeLogHash) return logChanged()
    const decided = decide(record, now, entry)
    if ('refusal' in decided) return decided
    const next = withMergedEntries((decided.next ?? record) as LiveRecord, mergedEntries)
    // A delta cannot carry the log, so peers get the whole record.
    return { ...decided, next, item: undefined }
  }
}
