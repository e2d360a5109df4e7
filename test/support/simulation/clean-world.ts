/** Runs simulated worlds, and reports violated rules. */
import { flagOf, type RunResult } from '@sojourn/sim'
import { runs } from '../runs.js'

const IN_A_TEST = 10

/** The seeds of the first `n` worlds, times SOJOURN_RUNS, in groups of ten, so that a failure names a small range. */
export const worldSeeds = (n: number): { readonly first: number; readonly seeds: readonly number[] }[] => {
  const seeds = Array.from({ length: runs(n) }, (_, index) => index + 1)
  return Array.from({ length: Math.ceil(seeds.length / IN_A_TEST) }, (_, test) => ({
    first: test * IN_A_TEST + 1,
    seeds: seeds.slice(test * IN_A_TEST, (test + 1) * IN_A_TEST),
  }))
}

/**
 * Fails after a violation, with the first violations, the command that repeats the world, and the end of its
 * transcript.
 */
export const expectClean = (
  { plan, violations, transcript }: RunResult,
  flags = `${flagOf(plan)}--seed ${plan.seed}`,
): void => {
  if (violations.length === 0) return
  const broken = violations.slice(0, 3).map(({ rule, what }) => `[${rule}] ${what}`)
  const again = `npm run sim -- ${flags}`
  throw new Error(`seed ${plan.seed} breaks:\n${broken.join('\n')}\n\n${again}\n\n${transcript.slice(-60).join('\n')}`)
}
