/**
 * A session's *merge log* says which changes of Automerge documents `mergeDocument` has applied to it.
 *
 * It has one entry for each writer of a document. An entry is the *rank* of that writer's latest merged change,
 * followed by a hash that names the writer. Only the highest entries are kept. A log is written as hex digits, with the
 * highest entry first, so that comparing texts compares ranks. The document's heads would not do, because they say
 * nothing about an earlier state or a fork of it.
 */
import { textRule } from '../../base/options/option-rules.js'
import type { SessionKey } from './session-id.js'

export type MergeLog = string

export const RANK_DIGITS = 20
export const WRITER_DIGITS = 16
const ENTRY_DIGITS = RANK_DIGITS + WRITER_DIGITS

export const MAX_MERGE_LOG_ENTRIES = 256
export const MAX_MERGE_LOG_DIGITS = MAX_MERGE_LOG_ENTRIES * ENTRY_DIGITS

/** A join skips all that is no entry, so only the length needs a check. */
export const MERGE_LOG_RULE = /* @__PURE__ */ textRule('a merge log', (log) => log.length <= MAX_MERGE_LOG_DIGITS)

/** For `sojourn/automerge`, not for applications. */
export interface MergeLogCall {
  /** Returns the merge log of a session in this region. It is empty if there is no such session. */
  mergeLog(handle: SessionKey): Promise<MergeLog>
}

/** Returns the highest rank of each writer in a log, or in several that were concatenated. The highest comes first. */
export const ranksIn = (log: MergeLog): ReadonlyMap<string, string> => {
  const entries: string[] = log.match(new RegExp(`[0-9a-f]{${ENTRY_DIGITS}}`, 'g')) ?? []
  entries.sort().reverse()
  const ranks = new Map<string, string>()
  for (const entry of entries) ranks.getOrInsert(entry.slice(RANK_DIGITS), entry.slice(0, RANK_DIGITS))
  return ranks
}

/**
 * Joins logs. The join is associative, commutative and idempotent. Its result is never smaller than any of the logs, so
 * a reader that knows only that the larger bytes of a record's part win accepts it.
 */
export const joinMergeLogs = (logs: readonly MergeLog[]): MergeLog => {
  const highest = [...ranksIn(logs.join(''))].slice(0, MAX_MERGE_LOG_ENTRIES)
  return highest.map(([writer, rank]) => rank + writer).join('')
}
