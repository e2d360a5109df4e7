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
  let best = failed
  let runs = 0
  const attempt = async (plan: Plan): Promise<boolean> => {
    runs++
    progress?.(runs, plan.steps.length)
    const result = await runPlan(plan)
    if (!result.violations.some((violation) => violation.rule === rule)) return false
    best = result
    return true
  }
  for (let size = Math.ceil(best.plan.steps.length / 2); size >= 1 && runs < maxRuns; size = nextSize(size)) {
    for (let at = 0; at < best.plan.steps.length && runs < maxRuns; ) {
      const { steps } = best.plan
      const remaining: readonly Step[] = [...steps.slice(0, at), ...steps.slice(at + size)]
      if (
        remaining.length === 0 ||
        !(await attempt({ ...best.plan, steps: remaining, faults: faultsIn(remaining, best.plan) }))
      )
        at += size
    }
  }
  return best
}

const nextSize = (size: number): number => (size === 1 ? 0 : Math.ceil(size / 2))

const faultsIn = (steps: readonly Step[], plan: Plan): Plan['faults'] => {
  const remaining = new Set(steps.flatMap((step) => (step.do === 'fault' ? [step.fault] : [])))
  return plan.faults.filter((fault) => remaining.has(fault))
}
