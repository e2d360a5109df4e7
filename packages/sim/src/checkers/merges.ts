/**
 * Checks that merging invents no data: every visible value was written by some user [DOC-2], and no increment counts
 * twice [DOC-3]. It tests every answer of a simulated run, and the final state of every region.
 */
import { answersWithData, findDataMismatches, possibleWrites, sessionLogOf, violation } from '../world/expectations.js'
import type { Checker, Operation } from '../world/history.js'

/** A refused write counts as not made, so it must never be visible. */
export const checkMerges: Checker = function* (history) {
  const noRequiredWrites: readonly Operation[] = []
  for (const { op, seen } of answersWithData(history)) {
    const log = sessionLogOf(history, op.session)
    for (const { kind, what } of findDataMismatches(
      log,
      seen.data,
      noRequiredWrites,
      possibleWrites(log, op.returnedAt),
    ))
      if (kind !== 'lost') yield violation(kind === 'sum' ? 'DOC-3' : 'DOC-2', `${op.kind} in ${op.region}: ${what}`)
  }
  for (const { region, sessions } of history.settledStates ?? [])
    for (const session of history.sessions) {
      const seen = sessions.get(session.name)
      if (seen === undefined) continue
      const log = sessionLogOf(history, session)
      for (const { kind, what } of findDataMismatches(log, seen.data, noRequiredWrites, possibleWrites(log)))
        if (kind !== 'lost') yield violation(kind === 'sum' ? 'DOC-3' : 'DOC-2', `in ${region}, at the end, ${what}`)
    }
}
