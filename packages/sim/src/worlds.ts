/**
 * The kinds of random worlds (simulated runs) that `npm run sim` and the tests can choose from. Most kinds first draw a
 * *plan*, a complete list of timed calls and faults, from a seed. The unplanned kinds draw each step while they run.
 */
import { runFailover } from './clients/failover-world.js'
import { clientPlanOf } from './clients/swarm.js'
import { runDirectories } from './directories/world.js'
import { runEvents } from './events/world.js'
import { runLinks } from './links/world.js'
import { runLogouts } from './logins/logout-world.js'
import { runLogins } from './logins/world.js'
import { withMishap } from './moves/mishap-swarm.js'
import { movePlanOf } from './moves/swarm.js'
import { runReturns } from './peers/return-world.js'
import { runPeers } from './peers/world.js'
import { withAdminCalls } from './processes/admin-swarm.js'
import { withBadDay } from './processes/bad-day-swarm.js'
import { withDrains, withStandbys } from './processes/drain-swarm.js'
import { processPlanOf } from './processes/swarm.js'
import { relinkPlanOf } from './regions/relinks.js'
import type { Violation } from './world/history.js'
import { withInvariants } from './world/invariants.js'
import type { Plan } from './world/plan.js'
import { planOf } from './world/swarm.js'

/**
 * The generators that must detect the seeded bugs (deliberate edits of the product). Each bug is known to show within
 * certain seeds, so add new kinds of faults to `PLANS` instead, which leaves these plans as they are.
 */
export const BASIC_PLANS = {
  regions: planOf,
  relinks: relinkPlanOf,
  clients: clientPlanOf,
  processes: processPlanOf,
  moves: movePlanOf,
} as const satisfies Record<string, (seed: number) => Plan>

/** For each kind, the function that draws the plan of a seed. */
export const PLANS: typeof BASIC_PLANS = {
  ...BASIC_PLANS,
  processes: (seed) => withStandbys(withBadDay(withDrains(withAdminCalls(processPlanOf(seed))))),
  moves: (seed) => withMishap(withAdminCalls(movePlanOf(seed))),
}

export type WorldKind = keyof typeof PLANS

/** For each unplanned kind, the function that runs the world of a seed. */
export const UNPLANNED_WORLDS = {
  logins: runLogins,
  logouts: runLogouts,
  events: runEvents,
  links: runLinks,
  peers: runPeers,
  returns: runReturns,
  failover: runFailover,
  directories: runDirectories,
} as const

export type UnplannedWorldKind = keyof typeof UNPLANNED_WORLDS

type UnplannedRun = { readonly violations: readonly Violation[]; readonly transcript: readonly string[] }

/** Runs the world of a seed, and adds the invariants that it has broken to its violations. */
export const runUnplanned = (kind: UnplannedWorldKind, seed: number): Promise<UnplannedRun> =>
  withInvariants<UnplannedRun>(() => UNPLANNED_WORLDS[kind](seed))

/** Every kind of world. Each is a flag of `npm run sim`, and gets new seeds in `npm run test:all`. */
export const WORLD_KINDS = Object.keys({ ...PLANS, ...UNPLANNED_WORLDS }) as (WorldKind | UnplannedWorldKind)[]

/** Returns the flag of `npm run sim` that selects this plan's kind of world. */
export const flagOf = ({ clients, processes }: Plan): string =>
  clients ? '--clients ' : processes?.rollouts ? '--moves ' : processes ? '--processes ' : ''
