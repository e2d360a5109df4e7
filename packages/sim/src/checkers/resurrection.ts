/**
 * Checks that an ended session never returns [END-1]. No call may find it in a region that must have seen the end, no
 * region may hold it after all have settled, and an update must never create a session.
 */
import {
  isApplied,
  isSeenByQuorum,
  isSeenLocally,
  mustRemain,
  observerOf,
  sessionLogOf,
  violation,
} from '../world/expectations.js'
import type { Checker, Operation } from '../world/history.js'

export const checkResurrection: Checker = function* (history) {
  for (const session of history.sessions) {
    const log = sessionLogOf(history, session)
    for (const op of log.calls) {
      if (!foundLiveSession(op)) continue
      const observer = observerOf(op)
      const visibleEnd = log
        .certainEnds(Number.POSITIVE_INFINITY, op.usedId)
        .find(
          (candidate) =>
            isSeenLocally(history, observer, candidate) ||
            (op.kind === 'get' && isSeenByQuorum(history, observer, candidate)),
        )
      if (visibleEnd)
        yield violation(
          'END-1',
          `${op.kind} by ${op.client} in ${op.region} at ${op.invokedAt.toFixed(0)} ms shows ${session.name}, which ${visibleEnd.kind} had ended in ${visibleEnd.region} at ${visibleEnd.returnedAt!.toFixed(0)} ms`,
        )
    }
    const ends = log.certainEnds(Number.POSITIVE_INFINITY)
    for (const { region, sessions } of history.settledStates ?? []) {
      const durableEnd = sessions.has(session.name) ? ends.find((op) => mustRemain(history, op)) : undefined
      if (durableEnd)
        yield violation(
          'END-1',
          `${session.name} shows in ${region} at the end; it was ended in ${durableEnd.region} by ${durableEnd.kind}`,
        )
    }
    const wasCreated = session.base !== undefined || log.calls.some(({ kind }) => kind === 'create')
    const liveCall = log.calls.find((op) => op.kind !== 'create' && foundLiveSession(op))
    if (!wasCreated && liveCall) yield violation('END-1', `${liveCall.kind} in ${liveCall.region} made ${session.name}`)
  }
}

/** Returns true if the call found an existing, live session. */
const foundLiveSession = (op: Operation): boolean => op.seen !== undefined && isApplied(op) && op.kind !== 'create'
