/** Random simulated worlds in which regions move and split under faults. */
import { aimedAt, movePlanOf, PLANS, runPlan } from '@sojourn/sim'
import { describe, expect, it } from 'vitest'
import { expectClean, worldSeeds } from '#support/simulation/clean-world.js'

describe('simulated worlds whose regions move and split', () => {
  it.each(worldSeeds(10))(
    '[MOVE-3] simulated worlds whose regions move break no rule, from seed $first on',
    async ({ seeds }) => {
      for (const seed of seeds) {
        const result = await runPlan(PLANS.moves(seed))
        const { clients: counts } = result.totals
        expectClean(result)
        const arrivals = counts['splits in a location']! + counts['moves to another location']!
        expect(arrivals).toBeGreaterThanOrEqual(result.plan.regions.length)
      }
    },
  )

  it('the simulated moves cover every kind of move, rollbacks, and faults at the commit point', () => {
    const FEATURES = [
      /"storage":"directory","later":\["database"/,
      /"storage":"database","later":\["directory"/,
      /"shards":16,"location":0/,
      /"shards":16,"location":1,"movedFrom":0/,
      /"kind":"back"/,
      ...['process-kill', 'process-pause', 'region-power', 'storage-full', 'storage-failover'].map(
        (fault) => new RegExp(`"moment":"decide","skips":\\d,"steps":\\[\\{[^}]*"${fault}"`),
      ),
    ]
    const plans = Array.from({ length: 100 }, (_, seed) => JSON.stringify(movePlanOf(seed + 1)))
    expect(FEATURES.filter((feature) => !plans.some((plan) => feature.test(plan)))).toEqual([])
  })

  it('the simulated moves cover outdated clones, lagging standbys, and region-wide calls during the switch', () => {
    const FEATURES = [
      ...['seeded', 'rehearsed', 'rival', 'failover'].map((kind) => new RegExp(`"mishap":\\{"kind":"${kind}"`)),
      ...['rekey', 'peer-change', 'listeners-throw'].map(
        (chore) => new RegExp(`"moment":"decide","skips":\\d,"steps":\\[\\{[^}]*"${chore}"`),
      ),
    ]
    const plans = Array.from({ length: 100 }, (_, seed) => JSON.stringify(PLANS.moves(seed + 1)))
    expect(FEATURES.filter((feature) => !plans.some((plan) => feature.test(plan)))).toEqual([])
  })

  it('[SIM-2] a simulated move replays the same history from its seed, even with a fault at one of its steps', async () => {
    const plan = aimedAt('stay-without-the-note', movePlanOf(1))
    const [one, two] = [await runPlan(plan), await runPlan(plan)]
    expectClean(one)
    expect(one.totals.clients['faults at the moment "decide"']).toBe(1)
    expect(two.hash).toBe(one.hash)
  })
})
