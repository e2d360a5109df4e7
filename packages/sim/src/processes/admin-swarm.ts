/**
 * Adds administrative calls to a random plan (the script of a simulated run) whose regions have several processes:
 * rekeys, changes of peers, and event listeners that throw. They are timed to coincide with faults or phases of a move.
 */

import { Prng } from '../machine/prng.js'
import { MOVE_PHASES } from '../moves/plan.js'
import type { Plan, Step } from '../world/plan.js'
import type { AdminCallKind, ProcessFaultStep } from './plan.js'

/** The phases of a move in which shards are paused or change their owner. */
const SWITCH_PHASES = ['finish', 'mark', 'decide', 'depart', 'arrive', 'run'] as const

/**
 * Returns the plan with such calls. Leaves half of the plans unchanged, and also those without faults, whose calls must
 * all succeed.
 */
export const withAdminCalls = (plan: Plan): Plan => {
  const random = new Prng(`chores ${plan.seed}`)
  const processes = plan.processes!
  // Searching the JSON text also finds faults that are nested in triggered steps.
  if (random.chance(0.5) || !JSON.stringify(plan.steps).includes('"process-fault"')) return plan
  const rekeyedRegions = random.chance(0.6) ? plan.regions.filter((region) => mayRekey(plan, region)) : []
  const steps = [
    ...rekeyedRegions.map((region) => drawAdminCall(random, plan, region, 'rekey')),
    ...(['peer-change', 'listeners-throw'] as const).flatMap((kind) =>
      Array.from({ length: random.pick([0, 2, 4]) }, () =>
        drawAdminCall(random, plan, random.pick(plan.regions), kind),
      ),
    ),
    ...(random.chance(0.3) ? [drawAdminCall(random, plan, random.pick(plan.regions), 'event-misspelt')] : []),
    ...(processes.rollouts && random.chance(0.3) ? [drawStalledSwitch(random, plan.regions[0]!)] : []),
  ]
  return {
    ...plan,
    processes:
      rekeyedRegions.length > 0 ? { ...processes, options: { ...processes.options, encryption: 'ring' } } : processes,
    steps: [...plan.steps, ...steps].sort((a, b) => a.at - b.at),
  }
}

/**
 * Returns false if a rekey would be unsafe: it drops the journal, which sinks may still need, and a storage that is
 * rolled back would need the old key again.
 */
const mayRekey = ({ processes, steps }: Plan, region: string): boolean => {
  const { storage, lagMs } = processes!.sites[region]!
  const isRestored = steps.some((step) => 'fault' in step && step.fault === 'region-restore')
  return !processes!.options?.['events.sinks'] && !isRestored && (storage === 'directory' || lagMs === 0)
}

/** Adds a peer while shards are paused for a move. A hanging process aborts the move, and the shards resume. */
const drawStalledSwitch = (random: Prng, region: string): Step => {
  const fault = { do: 'process-fault', region, process: undefined, reset: false } as const
  const steps: Step[] = [
    { ...fault, at: 0, fault: 'process-pause', ms: 4_000 },
    { ...fault, at: random.between(0, 500), fault: 'peer-change', ms: 6_000 },
  ]
  return { do: 'ambush', at: 0, region, moment: random.pick(['finish', 'mark']), skips: 0, steps }
}

/**
 * Draws one call, either near a fault or as an `ambush`: a step that runs when a move reaches the phase `moment`.
 * Listeners are registered early, so that they exist when the events occur.
 */
const drawAdminCall = (
  random: Prng,
  { processes, steps, endsAt }: Plan,
  region: string,
  fault: AdminCallKind,
): Step => {
  const { sites, leaseMs, rollouts } = processes!
  const stepAt = (at: number): ProcessFaultStep => ({
    ...{ do: 'process-fault', at, fault, region, reset: false, ms: random.pick([20, 500, 3_000]) },
    process: random.int(0, sites[region]!.processes.length - 1),
  })
  const isListener = fault === 'listeners-throw' || fault === 'event-misspelt'
  if (rollouts) {
    const phase = random.pick(isListener || random.chance(0.3) ? MOVE_PHASES : SWITCH_PHASES)
    const { at } = random.pick(rollouts[region]!.filter((rollout) => rollout.at > 0))
    return { do: 'ambush', at, region, moment: phase, skips: random.int(0, 1), steps: [stepAt(random.exponential(2))] }
  }
  const faults = steps.filter((step) => step.do === 'process-fault' && step.region === region)
  const at = faults.length > 0 ? random.pick(faults).at : random.between(500, endsAt)
  const afterMs = isListener ? -100 : random.between(0, random.pick([20, 1.2 * leaseMs]))
  return stepAt(Math.min(endsAt, Math.max(0, at + afterMs)))
}
