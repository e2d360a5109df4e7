/** Lists the known label values. Their counters start at 0, because `rate` misses the first event of a new series. */
import { CALL_NAMES, CALLS, type CallName, ERROR_CODES, type ErrorCode } from '@sojourn/core/internal'

/** Lists and counts take longer as the store grows, and `turn` is only one poll of a lock, so they are not timed. */
export const isTimed = (name: CallName): boolean =>
  name !== 'turn' && (CALLS[name].about === 'one' || CALLS[name].changes)

export const OPERATIONS = CALL_NAMES.filter((name) => isTimed(name) && !CALLS[name].standsFor)

export const codesMatching = (pattern: RegExp) =>
  (Object.keys(ERROR_CODES) as ErrorCode[]).filter((code) => pattern.test(code))

/** Errors of session calls. */
export const CALL_CODES = [
  ...codesMatching(/^(SESSION_|SUBJECT_|INVALID_|QUORUM_|OVERLOADED|TIMEOUT|REPLICA_|STORE_(CORRUPT|FAILED|FENCED))/),
  'BUG',
]
/** Faults that a replica survives. */
export const FAULT_CODES = codesMatching(
  /^(STORE_|CLOCK_|ITEM_|ENCRYPTION_|INVALID_OPTION|OPTIONS_|LINK_REGION_TAKEN|LINK_CLUSTER)/,
)
/** Reasons for refusing peers or their frames. */
export const PEER_CODES = codesMatching(/^(LINK_|FRAME_|RECORD_|CHANGE_|OVERLOADED)/)

/** Returns the counts, with a zero for each missing name. */
export const withZeros = (
  names: readonly string[],
  counts: { readonly [name: string]: number | undefined },
): [name: string, count: number][] =>
  [...new Set([...names, ...Object.keys(counts)])].map((name) => [name, counts[name] ?? 0])
