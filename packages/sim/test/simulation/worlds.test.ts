/** Runs the basic simulations: worlds with one process for each region. */
import { planOf, runPlan } from '@sojourn/sim'
import { describe, expect, it } from 'vitest'
import { expectClean, worldSeeds } from '#support/simulation/clean-world.js'

describe('simulated runs', () => {
  it.each(worldSeeds(25))(
    '[LIST-1] [LATER-1] [CONV-5] [KEEP-1] [GUAR-1] [BOUND-2] regions break no rule under random calls and faults, from seed $first',
    async ({ seeds }) => {
      for (const seed of seeds) expectClean(await runPlan(planOf(seed)))
    },
  )

  it('some regions of these runs split their rows, and sweep the bodies', async () => {
    const plans = Array.from({ length: 25 }, (_, seed) => planOf(seed + 1))
    const plan = plans.find(({ options }) => Object.values(options).every(({ limits }) => limits?.minBodyBytes))!
    const result = await runPlan(plan)
    expect(result.totals.clients['stores that split and swept their rows']).toBeGreaterThan(0)
    expectClean(result)
  })
})
