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
export const shrink = async (failed: RunResult, { maxRuns, progress }: ShrinkOptions): Promise<RunResult> => {
  const rule = failed.violations[0]!.rule
  let smallest = failed
  let runs = 0
  const keepIfStillFailing = async (plan: Plan): Promise<boolean> => {
    runs++
    progress?.(runs, plan.steps.length)
    const result = await runPlan(plan)
    if (!result.violations.some((violation) => violation.rule === rule)) return false
    smallest = result
    return true
  }
  for (
    let chunkSize = Math.ceil(smallest.plan.steps.length / 2);
    chunkSize >= 1 && runs < maxRuns;
    chunkSize = nextChunkSize(chunkSize)
  ) {
    for (let at = 0; at < smallest.plan.steps.length && runs < maxRuns; ) {
      const { steps } = smallest.plan
      const remaining: readonly Step[] = [...steps.slice(0, at), ...steps.slice(at + chunkSize)]
      if (
        remaining.length === 0 ||
        !(await keepIfStillFailing({ ...smallest.plan, steps: remaining, faults: faultsIn(remaining, smallest.plan) }))
      )
        at += chunkSize
    }
  }
  return smallest
}

const nextChunkSize = (chunkSize: number): number => (chunkSize === 1 ? 0 : Math.ceil(chunkSize / 2))

const faultsIn = (steps: readonly Step[], plan: Plan): Plan['faults'] => {
  const remaining = new Set(steps.flatMap((step) => (step.do === 'fault' ? [step.fault] : [])))
  return plan.faults.filter((fault) => remaining.has(fault))
}
