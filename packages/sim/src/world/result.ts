/** The result of a world, and its judgement. */
import { CHECKERS } from '../checkers/index.js'
import type { ProcessFaultKind } from '../processes/plan.js'
import type { History, Violation } from './history.js'
import type { ClientFaultKind, FaultKind, Plan } from './plan.js'

export interface RunResult {
  readonly plan: Plan
  /** A hash of all events. Runs of equal plans have equal hashes. */
  readonly hash: string
  readonly violations: readonly Violation[]
  readonly transcript: readonly string[]
  readonly totals: {
    readonly simulatedMs: number
    readonly operations: number
    readonly frames: number
    readonly faults: { readonly [fault in FaultKind | ClientFaultKind | ProcessFaultKind]?: number }
    /** Counts of events in worlds with apps. */
    readonly clients: { readonly [what: string]: number }
    /** Rounds until the regions converged after all repairs. */
    readonly rounds: number
  }
}

/** Applies all checkers. */
export const judge = (history: History): Violation[] => CHECKERS.flatMap((check) => [...check(history)])
