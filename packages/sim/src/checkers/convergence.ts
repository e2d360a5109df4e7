/**
 * Checks that regions converge once all faults have healed [CONV-5]: every region must hold the same sessions with the
 * same data and deadlines, and no session that nobody created. It also reports unexpected errors of the run.
 */
import { isDeepStrictEqual } from 'node:util'
import { violation } from '../world/expectations.js'
import type { Checker } from '../world/history.js'
import { showData } from '../world/users.js'

export const convergence: Checker = function* ({ settled, unsettled, operations, unexpectedErrors }) {
  for (const description of unexpectedErrors) yield violation('CONV-5', `unexpected: ${description}`)
  if (unsettled !== undefined) yield violation('CONV-5', `the healed regions do not agree: ${unsettled}`)
  const [first, ...others] = settled ?? []
  if (first === undefined) return
  for (const other of others) {
    for (const name of new Set([...first.sessions.keys(), ...other.sessions.keys()])) {
      const [mine, theirs] = [first.sessions.get(name), other.sessions.get(name)]
      if (isDeepStrictEqual(mine, theirs)) continue
      // Clocks differ a little, so a session at its deadline may be visible in one region only.
      const expiresAt = (mine ?? theirs)!.expiresAt
      if ((mine === undefined) !== (theirs === undefined) && isBetween(expiresAt, first.wall, other.wall)) continue
      const show = (seen: typeof mine) => (seen ? `${showData(seen.data)} until ${seen.expiresAt}` : 'nothing')
      yield violation(
        'CONV-5',
        `${name} differs: ${first.region} holds ${show(mine)}, ${other.region} holds ${show(theirs)}`,
      )
    }
  }
  // If a creation or rotation was never answered, its session may exist although no user knows its id.
  const unanswered = operations.filter(
    ({ kind, outcome }) => (kind === 'create' || kind === 'rotate') && outcome !== 'ok' && outcome !== 'absent',
  ).length
  for (const { region, unknownKeys } of settled ?? [])
    if (unknownKeys.length > unanswered)
      yield violation(
        'CONV-5',
        `${region} holds ${unknownKeys.length} sessions that nobody made, ${unanswered} can be explained`,
      )
}

const isBetween = (at: number, a: number, b: number): boolean =>
  at >= Math.min(a, b) - 1_000 && at <= Math.max(a, b) + 1_000
