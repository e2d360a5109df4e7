/**
 * The schedule of `--fixed`, which CI plays. A random schedule may refuse most calls, or lack the fault that exposes a
 * bug. This one has only short faults, so users are served throughout, and it exposes each seeded bug in
 * packages/sim/bugs/nemesis.
 */

import { DEFAULT_WEIGHTS } from '@sojourn/sim'
import { REGIONS, USERS } from '../wires.js'
import { bothWays, FAULTS, type FaultKind, type FaultStep, planOf, type RoundPlan, type UserPlan } from './schedule.js'

const ROUND_MS = 45_000

/** Logouts and increments are frequent, because a lost logout and a repeated increment leave clear traces. */
const USER_PLAN: UserPlan = {
  settled: 8,
  roaming: 2,
  slots: 8,
  padBytes: 2_000,
  burst: 1,
  weights: { ...DEFAULT_WEIGHTS, create: 50, increment: 40, get: 50, end: 25 },
  levels: { local: 10, majority: 10, all: 1 },
}

const TO_USERS = REGIONS.map((region) => `${region}>${USERS}`)

/** Servers apply writes whose answers never arrive. The clients then reconnect, and repeat them. */
const lostAnswers = (at: number): FaultStep[] => [
  { at, fault: 'swallow', region: 'eu', ms: 800, ways: TO_USERS },
  { at: at + 700, fault: 'cut', region: 'eu', ms: 200, ways: bothWays(TO_USERS) },
]

const STEPS: readonly FaultStep[] = [
  ...lostAnswers(4_000),
  { at: 8_000, fault: 'delay', region: 'us', ms: 6_000, ways: bothWays(['us>eu', 'us>ap']), amount: 400 },
  ...lostAnswers(16_000),
  // A call that skips its quorum succeeds in a partitioned region.
  { at: 19_000, fault: 'cut', region: 'eu', ms: 7_000, ways: bothWays(['eu>us', 'eu>ap']) },
  { at: 22_000, fault: 'cut', region: 'us', ms: 4_000, ways: bothWays(['us>ap']) },
  ...lostAnswers(29_000),
  { at: 33_000, fault: 'stop', region: 'ap', ms: 2_000 },
  // These come last, because a server can take most of a round to start on a busy machine.
  { at: 38_000, fault: 'empty', region: 'ap', ms: 300 },
  { at: 42_000, fault: 'kill', region: 'us', ms: 300 },
]

/** The seed still decides the servers' settings and the users' calls. */
export const fixedPlanOf = (seed: number, round: number, allowed: readonly FaultKind[] = FAULTS): RoundPlan => {
  const steps = STEPS.filter(({ fault }) => allowed.includes(fault))
  const faults = [...new Set(steps.map(({ fault }) => fault))]
  return { ...planOf(seed, round), ms: ROUND_MS, users: USER_PLAN, faults, steps }
}
