/** Runs the basic simulations: worlds with one process for each region. */
import { type Plan, planOf, runPlan } from '@sojourn/sim'
import { describe, expect, it } from 'vitest'
import { expectClean, worldSeeds } from '#support/simulation/clean-world.js'

describe('simulated runs', () => {
  it.each(worldSeeds(25))(
    '[SIM-1] [LIST-1] [LIST-2] [LIST-3] [LATER-1] [CONV-5] [KEEP-1] [GUAR-1] [UNIQ-1] [BOUND-2] regions break no rule under random calls and faults, from seed $first',
    async ({ seeds }) => {
      for (const seed of seeds) expectClean(await runPlan(planOf(seed)))
    },
  )

  it('[BODY-1] some regions of these runs split their rows, and sweep the bodies', async () => {
    const plans = Array.from({ length: 25 }, (_, seed) => planOf(seed + 1))
    const plan = plans.find(({ options }) => Object.values(options).every(({ limits }) => limits?.minBodyBytes))!
    const result = await runPlan(plan)
    expect(result.totals.clients['stores that split and swept their rows']).toBeGreaterThan(0)
    expectClean(result)
  })

  it('[FORMAT-1] a region that starts empty during a partition switches alone, and joins its peers after their upgrade', async () => {
    const base = planOf(1)
    const [held, emptied] = [base.regions[0]!, base.regions.at(-1)!]
    const ways = Object.keys(base.wires).filter((way) => way.split('>').includes(emptied))
    const call = { client: 'ada', region: held, slot: 0 }
    const steps: Plan['steps'] = [
      { ...call, do: 'create', at: 1_000, n: 1 },
      { do: 'fault', at: 2_000, fault: 'partition', region: emptied, ms: 10_000, ways, reset: true },
      { do: 'fault', at: 2_100, fault: 'wipe', region: emptied, ms: 100 },
      { ...call, do: 'add', at: 14_000, n: 2 },
      { do: 'upgrade', at: 16_000, region: held, process: 0 },
    ]
    const result = await runPlan({ ...base, held: [held], faults: ['partition', 'wipe'], steps, endsAt: 25_000 })
    expect(result.transcript.join('\n')).toContain('link with us: down (LINK_VERSION)')
    expectClean(result)
  })
})
