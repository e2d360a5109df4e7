/** Counts the situations that the random cases reach, because a property proves nothing about those that they miss. */
import type { Situation } from '../../tools/suite/src/convergence-plan.js'

let counts: { [S in Situation]?: number } = {}

export const reached = (situation: Situation): void => {
  counts[situation] = (counts[situation] ?? 0) + 1
}

/** Returns the counts since the previous call. */
export const takeCounts = (): typeof counts => {
  const taken = counts
  counts = {}
  return taken
}
