/**
 * Checks that a session is visible until its deadline and never after it [EXP-1], and that no deadline exceeds the
 * maximum lifetime [EXP-2]. The comparisons allow for the differences between the simulated clocks.
 */
import {
  answersWithData,
  isSeenByQuorum,
  isSeenLocally,
  observerOf,
  sessionLogOf,
  violation,
} from '../world/expectations.js'
import type { Checker } from '../world/history.js'

export const checkExpiry: Checker = function* (history) {
  for (const { op, seen } of answersWithData(history)) {
    if (seen.expiresAt <= op.wallLow)
      yield violation(
        'EXP-1',
        `${op.kind} in ${op.region} at ${op.invokedAt.toFixed(0)} ms shows ${op.session.name} ${op.wallLow - seen.expiresAt} ms past its deadline`,
      )
    if (seen.expiresAt > seen.createdAt + history.maxLifetimeMs)
      yield violation(
        'EXP-2',
        `${op.session.name} would live past its limit: until ${seen.expiresAt}, made at ${seen.createdAt}`,
      )
  }
  for (const { region, sessions, wall } of history.settledStates ?? [])
    for (const [name, seen] of sessions)
      if (seen.expiresAt <= wall - 1_000) yield violation('EXP-1', `${name} is listed in ${region} past its deadline`)
  yield* findEarlyExpiries(history)
}

/**
 * Reports calls that found no session although it had neither ended nor reached its deadline. The checker does not know
 * which renewals a region had received, so it takes the earliest deadline that the region could have had.
 */
const findEarlyExpiries: Checker = function* (history) {
  const { maxClockErrorMs } = history
  for (const session of history.sessions) {
    const log = sessionLogOf(history, session)
    // A renewal by a clock that was hours behind may have expired at once.
    if (log.calls.some(({ hadWrongClock }) => hadWrongClock)) continue
    for (const op of log.calls) {
      if (op.outcome !== 'absent' || op.kind === 'create' || op.kind === 'end') continue
      if (log.possibleEnds(op.returnedAt!, op.usedId).length > 0) continue
      const observer = observerOf(op)
      // The rotation that created this id may not have reached the region yet.
      const rotation = log.rotationThatCreated(op.usedId)
      const isRotationInQuorum = op.kind === 'get' && rotation && isSeenByQuorum(history, observer, rotation)
      if (rotation && !isRotationInQuorum && !isSeenLocally(history, observer, rotation)) continue
      const visibleWrites = log.calls.filter(
        (other) =>
          // A read does not propagate its result to other regions, so it proves nothing about them.
          other.seen &&
          other.kind !== 'get' &&
          (isSeenLocally(history, observer, other) || (op.kind === 'get' && isSeenByQuorum(history, observer, other))),
      )
      // Of two renewals, the later timestamp sets the deadline, and a clock that is behind gives an earlier timestamp.
      const earliestVisibleDeadline = Math.min(...visibleWrites.map(({ seen }) => seen!.expiresAt))
      const latestVisibleDeadline = visibleWrites.reduce((max, { seen }) => Math.max(max, seen!.expiresAt), 0)
      const otherAnswers = log.calls.filter(
        (other) => other.seen && other.invokedAt <= op.returnedAt! && !visibleWrites.includes(other),
      )
      const earliestPossibleDeadline = Math.min(
        latestVisibleDeadline,
        ...otherAnswers.map(({ seen }) => seen!.expiresAt),
      )
      // Of two creations under one id, the stricter limit applies, which a region may not have received yet.
      const deadline = session.ownId
        ? earliestPossibleDeadline
        : Math.max(earliestVisibleDeadline, earliestPossibleDeadline)
      if (visibleWrites.length > 0 && op.wallHigh < deadline - 2 * maxClockErrorMs)
        yield violation(
          'EXP-1',
          `${op.kind} in ${op.region} at ${op.invokedAt.toFixed(0)} ms does not find ${session.name}, which had ${deadline - op.wallHigh} ms to live there`,
        )
    }
  }
}
