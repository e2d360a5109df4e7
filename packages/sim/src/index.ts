/**
 * The entry point of `@sojourn/sim`, the deterministic simulator. A *world* is one simulated run of real regions, a
 * *plan* is its script of calls and faults, and *checkers* test its history against the specification. Tests of other
 * packages and the nemesis, which tests real processes, import these parts.
 */
export { AIMED_BUGS, aimedAt } from './bugs/aims.js'
export { describeDetection, isCaught, MUTATION_LOADER, tryMutation } from './bugs/mutants.js'
export { ALL_MUTATIONS, type FoundWorld, SEEDED_BUGS, type SeededBug } from './bugs/mutations.js'
export { CHECKERS } from './checkers/index.js'
export { FailoverCluster } from './clients/failover-cluster.js'
export { runStatePair, STATE_PAIRS } from './clients/failover-pairs.js'
export { FAILOVER_SITUATIONS, runFailover } from './clients/failover-world.js'
export { clientPlanOf } from './clients/swarm.js'
export { runDirectories } from './directories/world.js'
export { runEvents } from './events/world.js'
export { runLinks } from './links/world.js'
export { runLogouts } from './logins/logout-world.js'
export { runLogins } from './logins/world.js'
export { Prng } from './machine/prng.js'
export { movePlanOf } from './moves/swarm.js'
export { type ReturnSetting, runReturns } from './peers/return-world.js'
export { runPeers } from './peers/world.js'
export { processPlanOf } from './processes/swarm.js'
export { RegionWorld } from './regions/world.js'
export { runPlan } from './run.js'
export { runScenario, ScenarioError } from './scenario.js'
export type { CallTarget } from './world/calls.js'
export { mustRemain } from './world/expectations.js'
export type {
  FaultWindow,
  FinalState,
  History,
  IncarnationRecord,
  Loss,
  Observation,
  ObservedSession,
  Operation,
  SessionData,
  StateSample,
  Violation,
} from './world/history.js'
export type {
  OperationKind,
  OperationStep,
  Plan,
} from './world/plan.js'
export type { RunResult } from './world/result.js'
export { planOf } from './world/swarm.js'
export { Users } from './world/users.js'
export { DEFAULT_WEIGHTS, drawWeights, type OperationWeights } from './world/workload.js'
export { boundsOf, LIMITS } from './world/world.js'
export { BASIC_PLANS, flagOf, PLANS, WORLD_KINDS, type WorldKind } from './worlds.js'
