/** The sessions that a document is exported from, or merged into. */
import { type MergeLogCall, refuseOption } from '@sojourn/core/internal'

/** Returns the sessions with their call `mergeLog`, which the public types hide. @throws INVALID_OPTION without it */
export const withMergeLog = <S extends object>(sessions: S): S & MergeLogCall =>
  'mergeLog' in sessions ? (sessions as S & MergeLogCall) : refuseOption('sessions', 'must be a region or a client')
