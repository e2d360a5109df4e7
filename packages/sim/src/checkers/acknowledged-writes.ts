/**
 * Checks that no acknowledged write is lost [KEEP-1]. After the regions have settled, each must show every write,
 * unless the simulated faults destroyed all the replicas that the write's consistency level required.
 */
import {
  findDataMismatches,
  isApplied,
  mayBePurged,
  mustRemain,
  possibleWrites,
  sessionLogOf,
  violation,
} from '../world/expectations.js'
import type { Checker, Operation } from '../world/history.js'

export const checkAcknowledgedWrites: Checker = function* (history) {
  for (const { region, sessions, wall } of history.settledStates ?? [])
    for (const session of history.sessions) {
      const finalSession = sessions.get(session.name)
      if (finalSession === undefined) continue
      const log = sessionLogOf(history, session)
      const requiredWrites = log.writes.filter((op) => mustRemain(history, op) && !mayBePurged(history, op, wall))
      for (const { kind, what } of findDataMismatches(log, finalSession.data, requiredWrites, possibleWrites(log)))
        if (kind === 'lost') yield violation('KEEP-1', `in ${region}, at the end, ${what}`)
    }
  yield* findMissingSessions(history)
}

/** Reports sessions that are missing although they were created, and can neither have ended nor expired. */
const findMissingSessions: Checker = function* (history) {
  for (const { region, sessions, wall } of history.settledStates ?? [])
    for (const session of history.sessions) {
      if (sessions.has(session.name)) continue
      const log = sessionLogOf(history, session)
      if (log.possibleEnds(Number.POSITIVE_INFINITY).length > 0) continue
      // In regions of several processes, the final reads use the last id that the user got. That id may be invalid
      // after a rotation that was not answered, or that [KEEP-1] allows to be lost.
      const mayBeLost = (op: Operation) => op.outcome === 'crashed' || (isApplied(op) && !mustRemain(history, op))
      if (history.openings && log.calls.some((op) => op.kind === 'rotate' && mayBeLost(op))) continue
      // A renewal by a clock that was hours behind may have expired at once.
      if (log.calls.some(({ hadWrongClock }) => hadWrongClock)) continue
      // Looks for a surviving write whose answer gave the session a deadline that is still ahead on every clock.
      const provingWrite = log.calls.find(
        (op) =>
          op.seen &&
          mustRemain(history, op) &&
          op.kind !== 'get' &&
          wall < op.seen.expiresAt - 2 * history.maxClockErrorMs &&
          // Of concurrent renewals, the one whose clock is ahead wins, and its deadline may be earlier.
          log.calls.every(
            (other) =>
              !other.seen ||
              other.seen.expiresAt > wall + 2 * history.maxClockErrorMs ||
              (other.returnedAt ?? Number.POSITIVE_INFINITY) + 2 * history.maxClockErrorMs <= op.invokedAt,
          ),
      )
      if (provingWrite)
        yield violation(
          'KEEP-1',
          `in ${region}, at the end, ${session.name} is missing, which ${provingWrite.kind} in ${provingWrite.region} had live until ${provingWrite.seen!.expiresAt}; it is ${wall}`,
        )
    }
}
