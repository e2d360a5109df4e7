/**
 * Runs one world (a simulated run of real regions) from its plan (the timed list of calls and faults):
 * 1. Play the plan.
 * 2. Repair all faults, and wait until the regions agree. Their sessions are then the *settled* state.
 * 3. Let all sessions expire, to see if anything is left behind.
 * 4. Check the recorded history against the specification.
 */

import { MoveWorld } from './moves/world.js'
import { ProcessWorld } from './processes/world.js'
import { RegionWorld } from './regions/world.js'
import type { FinalState } from './world/history.js'
import { withInvariants } from './world/invariants.js'
import type { Plan } from './world/plan.js'
import { checkHistory, type RunResult } from './world/result.js'
import type { World } from './world/world.js'

/** The most one-second rounds that regions may need to converge after all repairs. */
const MAX_ROUNDS = 90

const createWorld = (plan: Plan): World => {
  const { processes } = plan
  if (processes === undefined) return new RegionWorld(plan)
  return processes.rollouts ? new MoveWorld(plan, processes) : new ProcessWorld(plan, processes)
}

const asCrash = (error: unknown) => ({
  violations: [{ rule: 'crash', what: error instanceof Error ? error.stack! : String(error) }],
  rounds: 0,
})

/** Plays the plan and checks its history. An error that the world throws counts as a violation of the rule `crash`. */
export const runPlan = async (plan: Plan): Promise<RunResult> => {
  const world = createWorld(plan)
  const { time, trace } = world
  trace.report('world', `seed ${plan.seed}: ${world.title}`)
  const { violations, rounds } = await withInvariants(() => play(world).catch(asCrash))
  const hash = trace.digest()
  for (const { rule, what } of violations) trace.report('world', `!!! [${rule}] ${what}`)
  world.kill()
  return {
    plan,
    hash,
    violations,
    transcript: trace.lines,
    totals: {
      simulatedMs: time.now,
      operations: world.users.operations.length,
      frames: world.network.totals.frames,
      ...world.totals,
      clients: { ...world.totals.clients, 'stores that split and swept their rows': world.sweepingStores.size },
      rounds,
    },
  }
}

/** Plays the plan, lets the regions settle, and waits until all sessions have expired. */
const play = async (world: World): Promise<Pick<RunResult, 'violations'> & { readonly rounds: number }> => {
  const { plan, time, trace } = world
  world.start()
  for (const step of plan.steps) world.schedule(step)
  await time.advance(plan.endsAt)

  trace.report('world', '=== everything is healed')
  world.healAll()
  const rounds = await world.waitForAgreement(MAX_ROUNDS)
  const disagreement = rounds === undefined ? world.describeDisagreement() : undefined
  await world.settle()
  const settledStates = await world.readStates()
  trace.report('world', disagreement ? `=== no agreement: ${disagreement}` : `=== agreed after ${rounds} rounds`)

  const waitsForExpiry = disagreement === undefined && (plan.processes?.expires ?? true)
  const statesAfterExpiry = waitsForExpiry ? await expireEverything(world) : undefined
  return {
    violations: checkHistory(world.history({ settledStates, disagreement, statesAfterExpiry })),
    rounds: rounds ?? MAX_ROUNDS,
  }
}

/** Waits until all sessions and tombstones have expired, and returns the state of each region. */
const expireEverything = async (world: World): Promise<FinalState[]> => {
  // Allows for clock errors and the interval between scans.
  await world.time.advance(world.retentionMs + 30_000)
  const states = await world.readStates()
  await world.close()
  return states.map((state) => ({ ...state, diskRows: world.countRows(state.region) }))
}
