/**
 * Shrinks the plan (the list of calls and faults) of a failing simulated run, so that its transcript is short enough to
 * debug.
 */

import { runPlan } from './run.js'
import type { Plan, Step } from './world/plan.js'
import type { RunResult } from './world/result.js'

export interface ShrinkOptions {
  /** Maximum number of worlds to try. */
  readonly maxRuns: number
  readonly progress?: (runs: number, steps: number) => void
}

/**
 * Removes steps from a failing plan while it still breaks the same rule: halves, quarters, and so on down to single
 * steps (delta debugging: Zeller and Hildebrandt, TSE 2002).
 */
export const shrink = async (
  failedRun: RunResult,
  { maxRuns, progress: onProgress }: ShrinkOptions,
): Promise<RunResult> => {
  const rule = failedRun.violations[0]!.rule
  let smallestRun = failedRun
  let runs = 0
  const keepIfStillFailing = async (plan: Plan): Promise<boolean> => {
    runs++
    onProgress?.(runs, plan.steps.length)
    const result = await runPlan(plan)
    if (!result.violations.some((violation) => violation.rule === rule)) return false
    smallestRun = result
    return true
  }
  for (
    let chunkSize = Math.ceil(smallestRun.plan.steps.length / 2);
    chunkSize >= 1 && runs < maxRuns;
    chunkSize = nextChunkSize(chunkSize)
  ) {
    // After a chunk is removed, the next one moves into its place, so the position advances only if the chunk stays.
    for (let chunkStart = 0; chunkStart < smallestRun.plan.steps.length && runs < maxRuns;) {
      const { steps } = smallestRun.plan
      const remainingSteps: readonly Step[] = [...steps.slice(0, chunkStart), ...steps.slice(chunkStart + chunkSize)]
      if (
        remainingSteps.length === 0 ||
        !(await keepIfStillFailing({
          ...smallestRun.plan,
          steps: remainingSteps,
          faults: faultsIn(remainingSteps, smallestRun.plan),
        }))
      )
        chunkStart += chunkSize
    }
  }
  return smallestRun
}

const nextChunkSize = (chunkSize: number): number => (chunkSize === 1 ? 0 : Math.ceil(chunkSize / 2))

/** Returns those of the plan's kinds of faults that still occur in `steps`. */
const faultsIn = (steps: readonly Step[], plan: Plan): Plan['faults'] => {
  const usedFaults = new Set(steps.flatMap((step) => (step.do === 'fault' ? [step.fault] : [])))
  return plan.faults.filter((fault) => usedFaults.has(fault))
}
