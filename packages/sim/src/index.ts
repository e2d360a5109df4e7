/** The entry point of `@sojourn/sim`. */
export { AIMED_BUGS, aimedAt } from './aims.js'
export type { Door } from './calls.js'
export { CHECKERS } from './checkers/index.js'
export { clientPlanOf } from './client-swarm.js'
export { runDirectories } from './directories.js'
export { runEvents } from './events/world.js'
export { drawWeights, type OperationWeights, USUAL } from './habits.js'
export type {
  FinalState,
  History,
  IncarnationSeen,
  Loss,
  Operation,
  Sample,
  Seen,
  SessionData,
  SessionName,
  Trouble,
  Violation,
} from './history.js'
export { type LoginsResult, runLogins } from './logins.js'
export { movePlanOf } from './moves/swarm.js'
export { ALL_MUTATIONS, tryMutation } from './mutants.js'
export { type Edit, type FoundWorld, MUTATIONS } from './mutations.js'
export { type FaultKind, OPERATIONS, type OperationKind, type OperationStep, type Plan, type Step } from './plan.js'
export { Prng } from './prng.js'
export { processPlanOf } from './processes/swarm.js'
export { RegionWorld } from './region-world.js'
export type { RunResult } from './result.js'
export { runPlan } from './run.js'
export { runScenario, ScenarioError } from './scenario.js'
export { planOf } from './swarm.js'
export { Users } from './users.js'
export { boundsOf, LIMITS } from './world.js'
export { BASIC_PLANS, flagOf, PLANS, type WorldKind } from './worlds.js'
