/**
 * The kinds of random worlds (simulated runs) that `npm run sim` and the tests can choose from. Most kinds draw a
 * complete plan of calls and faults from a seed; *stories* draw their steps while they run.
 */
import { clientPlanOf } from './clients/swarm.js'
import { runDirectories } from './directories/world.js'
import { runEvents } from './events/world.js'
import { runLogins } from './logins/world.js'
import { withMishap } from './moves/mishap-swarm.js'
import { movePlanOf } from './moves/swarm.js'
import { withAdminCalls } from './processes/admin-swarm.js'
import { processPlanOf } from './processes/swarm.js'
import type { Plan } from './world/plan.js'
import { planOf } from './world/swarm.js'

/** The plans that are used to detect seeded bugs. New kinds of faults go into `PLANS`, so known seeds stay valid. */
export const BASIC_PLANS = {
  regions: planOf,
  clients: clientPlanOf,
  processes: processPlanOf,
  moves: movePlanOf,
} as const satisfies Record<string, (seed: number) => Plan>

/** For each kind, the function that draws the plan of a seed. */
export const PLANS: typeof BASIC_PLANS = {
  ...BASIC_PLANS,
  processes: (seed) => withAdminCalls(processPlanOf(seed)),
  moves: (seed) => withMishap(withAdminCalls(movePlanOf(seed))),
}

export type WorldKind = keyof typeof PLANS

/** Small worlds that draw their steps while they run. */
export const STORIES = { logins: runLogins, events: runEvents, directories: runDirectories } as const

export type StoryKind = keyof typeof STORIES

/** Returns the flag of `npm run sim` that selects this plan's kind of world. */
export const flagOf = ({ clients, processes }: Plan): string =>
  clients ? '--clients ' : processes?.rollouts ? '--moves ' : processes ? '--processes ' : ''
