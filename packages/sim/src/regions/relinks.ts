/**
 * Draws short plans in which a region fails while another one links with its peers again. A hello describes the moment
 * at which it was sent, and is outdated if a link comes or goes during the handshake. Faults at random times rarely
 * hit those few milliseconds.
 */
import { Prng } from '../machine/prng.js'
import type { FaultStep, Plan } from '../world/plan.js'
import { regionPlanOf } from '../world/swarm.js'

const DURATION_MS = 20_000
const RETURNS = 4

/** About the number of one-way trips from a dial to the first segments. */
const HANDSHAKE_TRIPS = 8

export const relinkPlanOf = (seed: number): Plan => {
  const random = new Prng(`relinks ${seed}`)
  const plan = regionPlanOf(seed, {
    regionCount: random.pick([3, 3, 3, 4]),
    endsAt: DURATION_MS,
    settings: { idleMs: 30_000, lifeMs: 30_000, purgeGraceMs: 5_000 },
  })
  const stops = ['kill', 'restart', 'reconfigure', ...(random.chance(0.35) ? (['power'] as const) : [])] as const
  const drawStop = (region: string, at: number, ms: number): FaultStep => ({
    do: 'fault',
    fault: random.pick(stops),
    at,
    region,
    ms,
    amount: random.int(0, 1_000),
  })
  const addedSteps = Array.from({ length: RETURNS }, (_, round) => {
    const [returning, failing] = random.shuffled(plan.regions) as [string, string]
    const returnsAt = ((round + 1) * DURATION_MS) / RETURNS - 1_000
    const absentMs = random.pick([1_000, 3_000])
    const { latencyMs, jitterMs } = plan.wires[`${returning}>${failing}`]!
    const failsAt = returnsAt + random.between(0, HANDSHAKE_TRIPS * (latencyMs + jitterMs))
    return [drawStop(returning, returnsAt - absentMs, absentMs), drawStop(failing, failsAt, random.pick([50, 600]))]
  }).flat()
  return {
    ...plan,
    faults: [...new Set([...plan.faults, ...addedSteps.map(({ fault }) => fault)])],
    steps: [...plan.steps, ...addedSteps.filter(({ at }) => at < DURATION_MS)].sort((a, b) => a.at - b.at),
  }
}
