/**
 * Lists all session data that a simulated run has observed, in answers to users and in the regions' final state. Each
 * item comes with the writes that it must and may include. The checkers of arrays and of write order use it.
 */
import {
  answersWithData,
  isSeenByQuorum,
  isSeenLocally,
  mayBePurged,
  mustRemain,
  observerOf,
  possibleWrites,
  sessionLogOf,
} from '../world/expectations.js'
import type { History, ObservedSession, Operation, SessionData } from '../world/history.js'

export interface ObservedData {
  /** Names the session, region and time, for the message of a violation. */
  readonly where: string
  readonly session: ObservedSession
  readonly data: SessionData
  /** Writes that the data must include, unless later ones replaced them. */
  readonly requiredWrites: readonly Operation[]
  /** Writes that the data may include. */
  readonly allowedWrites: readonly Operation[]
}

export const observedDataIn = function* (history: History): Iterable<ObservedData> {
  for (const { op, seen } of answersWithData(history)) {
    const { session } = op
    const log = sessionLogOf(history, session)
    const observer = observerOf(op)
    const mustBeVisible = (write: Operation) =>
      isSeenLocally(history, observer, write) || (op.kind === 'get' && isSeenByQuorum(history, observer, write))
    const requiredWrites = log.writes.filter(
      (write) => mustBeVisible(write) && !mayBePurged(history, write, observer.wall),
    )
    const where = `${op.kind} in ${op.region} at ${op.invokedAt.toFixed(0)} ms: ${session.name}`
    yield { where, session, data: seen.data, requiredWrites, allowedWrites: possibleWrites(log, op.returnedAt) }
  }
  for (const { region, sessions, wall } of history.settledStates ?? [])
    for (const session of history.sessions) {
      const data = sessions.get(session.name)?.data
      if (data === undefined) continue
      const log = sessionLogOf(history, session)
      const requiredWrites = log.writes.filter((op) => mustRemain(history, op) && !mayBePurged(history, op, wall))
      const allowedWrites = possibleWrites(log)
      yield { where: `in ${region}, at the end, ${session.name}`, session, data, requiredWrites, allowedWrites }
    }
}
