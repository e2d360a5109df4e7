/** Runs the basic simulations (one process for each region), and checks that they are deterministic and fast. */
import { type Plan, planOf, runPlan } from '@sojourn/sim'
import { describe, expect, it } from 'vitest'
import { cpuMs } from '#support/cpu-time.js'
import { runs } from '#support/runs.js'
import { expectClean, worldSeeds } from '#support/simulation/clean-world.js'

const mapValues = <T>(record: Readonly<Record<string, T>>, change: (value: T) => T): Record<string, T> =>
  Object.fromEntries(Object.entries(record).map(([name, value]) => [name, change(value)]))

/** Makes every read of a row asynchronous, and shrinks the cache so that most reads reach the disk. */
const withAsyncReads = (plan: Plan): Plan => ({
  ...plan,
  disks: mapValues(plan.disks, (disk) => ({ ...disk, readMs: 1 })),
  options: mapValues(plan.options, (options) => ({ ...options, limits: { ...options.limits, maxCacheEntries: 1 } })),
})

describe('simulated runs', () => {
  it.each(worldSeeds(25))(
    '[SIM-1] [LIST-1] [LIST-2] [LIST-3] [LATER-1] [CONV-5] [KEEP-1] [GUAR-1] [UNIQ-1] [BOUND-2] regions break no rule under random calls and faults, from seed $first',
    async ({ seeds }) => {
      for (const seed of seeds) expectClean(await runPlan(planOf(seed)))
    },
  )

  it('[SIM-1] [STORE-1] regions break no rule when they read rows asynchronously and cache only one session', async () => {
    for (let seed = 1; seed <= runs(10); seed++) expectClean(await runPlan(withAsyncReads(planOf(seed))))
  })

  it('[SIM-2] the simulator gives the same trace for the same seed, and a different one for another seed', async () => {
    const hashes = new Set<string>()
    for (const seed of [5, 9]) {
      const [one, two] = [await runPlan(planOf(seed)), await runPlan(planOf(seed))]
      expect(two.hash).toBe(one.hash)
      expect(two.transcript).toEqual(one.transcript)
      hashes.add(one.hash)
    }
    expect(hashes.size).toBe(2)
  })

  it('[SIM-5] the simulator runs three regions at least 100 times faster than real time', async () => {
    const plan = Array.from({ length: 100 }, (_, seed) => planOf(seed + 1)).find(({ regions }) => regions.length === 3)
    const before = cpuMs()
    const { totals } = await runPlan(plan!)
    expect(totals.simulatedMs / (cpuMs() - before)).toBeGreaterThan(100)
  })
})
