/**
 * Handwritten plans (scripts of simulated runs) for the seeded bugs in moves that random plans rarely expose. A seeded
 * bug is a deliberate edit of the product. Each plan injects a fault at the exact phase of a move that its bug needs.
 */

import type { ProcessFaultStep } from '../processes/plan.js'
import type { Plan, Step } from '../world/plan.js'
import type { AccountStep, LocationPlan, MovePhase } from './plan.js'

/** A move or split, with the steps that expose one seeded bug. */
interface TargetedMove {
  /** The time at which each region's rollout (rolling restart with new options) begins. */
  readonly starts: { readonly [region: string]: number }
  /** The number of shards before the move. */
  readonly shards: number
  /** The location and the number of shards after the move. */
  readonly placement: LocationPlan
  readonly steps: readonly Step[]
}

const PROCESSES = [0, 1, 2]

const accountStep = (at: number, call: AccountStep['call'], region: string, device = 0): AccountStep => ({
  ...{ do: 'account', at, call, region, subject: 0, device, write: 'local' },
  process: device % PROCESSES.length,
})

/**
 * Builds a step that injects a fault into region ap at a phase of its move, and makes calls after it. Stored plans call
 * such a step an `ambush`, and its phase a `moment`.
 */
const faultAtPhase = (
  phase: MovePhase,
  fault: ProcessFaultStep['fault'],
  ms: number,
  calls: readonly Step[],
): Step => ({
  ...{ do: 'ambush', at: 0, region: 'ap', moment: phase, skips: 0 },
  steps: [{ do: 'process-fault', at: 0, fault, region: 'ap', process: undefined, ms, reset: false }, ...calls],
})

const DEVICES = [0, 1, 2, 3, 4, 5, 6, 7, 8]

const MOVES_BY_BUG: { readonly [bug: string]: TargetedMove } = {
  // During a partition, a user logs in at eu, and ap ends all of that user's logins (a cutoff). The logins reach ap
  // only after its split, and the cutoff reaches eu after eu's split. So every new shard of ap needs the cutoff.
  'cut-off-one-child-shard': {
    ...{ starts: { ap: 3_000, eu: 1_000 }, shards: 1, placement: { shards: 4, location: 0 } },
    steps: [
      faultAtPhase('copy', 'regions-apart', 4_500, [
        ...DEVICES.map((device) => accountStep(0, 'login', 'eu', device)),
        accountStep(100, 'cutoff', 'ap'),
      ]),
    ],
  },
  // Both regions are ready to split. ap crashes before its decision, and finds eu split when it returns.
  'wait-for-a-region-that-has-split': {
    ...{ starts: { ap: 3_000, eu: 1_000 }, shards: 1, placement: { shards: 4, location: 0 } },
    steps: [accountStep(500, 'login', 'ap'), faultAtPhase('mark', 'region-kill', 1_000, [])],
  },
  // The coordinator hangs for longer than the other owners wait, so their last writes are no longer copied.
  'stay-without-the-note': {
    ...{ starts: { ap: 2_000 }, shards: 4, placement: { shards: 4, location: 1, movedFrom: 0 } },
    steps: [
      ...DEVICES.map((device) => accountStep(1_500, 'login', 'ap', device)),
      faultAtPhase(
        'decide',
        'process-pause',
        4_000,
        DEVICES.map((device) => accountStep(3_995, 'count', 'ap', device)),
      ),
    ],
  },
}

export const AIMED_AT_MOVES = Object.keys(MOVES_BY_BUG)

/** Returns the plan for a bug. Only the seed and the options of the given plan are kept. */
export const aimedAtMoves = (bug: string, { seed, options }: Plan): Plan => {
  const { starts, shards, placement, steps } = MOVES_BY_BUG[bug]!
  const regions = Object.keys(starts)
  const perRegion = <T>(make: (region: string) => T) => Object.fromEntries(regions.map((name) => [name, make(name)]))
  const wire = { latencyMs: 2, jitterMs: 1, bytesPerMs: 10_000, loss: 0, duplication: 0 }
  const processes = PROCESSES.map(() => ({ clock: 0, drift: 0 }))
  return {
    ...{ seed, regions, steps, faults: [], endsAt: 10_000, wires: { 'ap>eu': wire, 'eu>ap': wire } },
    options: perRegion(() => options.ap!),
    disks: perRegion(() => ({ writeMs: 5, syncMs: 10, appendMs: 0 })),
    clocks: perRegion(() => 0),
    processes: {
      ...{ shards, leaseMs: 3_000, nearMs: 0.1, hasNotes: true, expires: false },
      sites: perRegion(() => ({ storage: 'directory', later: ['directory'], processes, statementMs: 0, lagMs: 0 })),
      rollouts: perRegion((name) => [
        { at: starts[name]!, kind: 'forward', placement, processes: PROCESSES, pauseMs: 20 },
      ]),
    },
  }
}
