/**
 * Adds a mishap to a random plan (the script of a simulated run) with moves. A mishap is a problem with the target of a
 * move: it holds an outdated clone, a clone of the region competes for it, or its database fails over. mishaps.ts
 * carries it out.
 */

import { Prng } from '../machine/prng.js'
import { isNonOwner, type SitePlan } from '../processes/plan.js'
import type { Plan } from '../world/plan.js'
import type { Mishap, Rollout } from './plan.js'

/** Gives one move of one region a mishap. Plans that change the encryption key get none: a clone needs the old key. */
export const withMishap = (plan: Plan): Plan => {
  const random = new Prng(`mishap ${plan.seed}`)
  const processes = plan.processes!
  if (random.chance(0.3) || processes.options?.encryption === 'ring') return plan
  const choices = Object.entries(processes.rollouts!).flatMap(([region, rollouts]) =>
    rollouts.flatMap((rollout, index) =>
      possibleMishapsOf(processes.sites[region]!, rollouts, index).map((kind) => ({ region, rollout, kind })),
    ),
  )
  if (choices.length === 0) return plan
  const { region, rollout, kind } = random.pick(choices)
  const site = processes.sites[region]!
  const mishap = { kind, afterMs: random.pick([0, 50, 1_000, 3_000]), maxKept: random.pick([0, 30, 1_000_000]) }
  // These two kinds run a clone of the region, which needs a location of its own to start from.
  const spareLocations = kind === 'rehearsed' || kind === 'rival' ? [storageOf(site, rollout.placement.movedFrom!)] : []
  const rollouts = processes.rollouts![region]!.map((otherRollout) =>
    otherRollout === rollout ? { ...otherRollout, mishap } : otherRollout,
  )
  return {
    ...plan,
    processes: {
      ...processes,
      sites: { ...processes.sites, [region]: { ...site, later: [...site.later!, ...spareLocations] } },
      rollouts: { ...processes.rollouts, [region]: rollouts },
    },
  }
}

const storageOf = ({ storage, later }: SitePlan, location: number) => [storage, ...later!][location]!

/** Returns the kinds of mishap that fit a rollout (rolling restart). Only the first move to a location can have one. */
const possibleMishapsOf = (site: SitePlan, rollouts: readonly Rollout[], index: number): Mishap['kind'][] => {
  const { kind, placement, processes } = rollouts[index]!
  const { location, movedFrom } = placement
  const isFirstUse = rollouts.findIndex((otherRollout) => otherRollout.placement.location === location) === index
  if (kind !== 'forward' || movedFrom === undefined || !isFirstUse) return []
  const isApp = (number: number) => !isNonOwner(site.processes[number]!.role)
  const isPossible: { readonly [kind in Mishap['kind']]: boolean } = {
    seeded: storageOf(site, location) === storageOf(site, movedFrom),
    rehearsed: true,
    rival: processes.slice(1).some(isApp),
    failover: storageOf(site, location) === 'database',
  }
  return (Object.keys(isPossible) as Mishap['kind'][]).filter((mishapKind) => isPossible[mishapKind])
}
