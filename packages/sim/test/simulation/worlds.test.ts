/** Runs the basic simulations: worlds with one process for each region. */
import { planOf, runPlan } from '@sojourn/sim'
import { describe, it } from 'vitest'
import { expectClean, worldSeeds } from '#support/simulation/clean-world.js'

describe('simulated runs', () => {
  it.each(worldSeeds(25))(
    '[SIM-1] [LIST-1] [LIST-2] [LIST-3] [LATER-1] [CONV-5] [KEEP-1] [GUAR-1] [UNIQ-1] [BOUND-2] regions break no rule under random calls and faults, from seed $first',
    async ({ seeds }) => {
      for (const seed of seeds) expectClean(await runPlan(planOf(seed)))
    },
  )
})
