/** The result of a world (one simulated run), and the function that checks its history against the specification. */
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
    /** Counts of notable events, by description. Each kind of world has its own. */
    readonly clients: { readonly [label: string]: number }
    /** The number of one-second rounds that the regions needed to converge after all repairs. */
    readonly rounds: number
  }
}

/** Runs all checkers, and returns the violations that they find. */
export const checkHistory = (history: History): Violation[] => CHECKERS.flatMap((check) => [...check(history)])
