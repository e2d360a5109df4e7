/**
 * Runs basic worlds again: with reads that reach the disk, with faults in handshakes, and twice, to see that a seed
 * gives one history.
 */
import { PLANS, type Plan, planOf, runPlan } from '@sojourn/sim'
import { describe, expect, it } from 'vitest'
import { runs } from '#support/runs.js'
import { expectClean } from '#support/simulation/clean-world.js'

const mapValues = <T>(record: Readonly<Record<string, T>>, change: (value: T) => T): Record<string, T> =>
  Object.fromEntries(Object.entries(record).map(([name, value]) => [name, change(value)]))

/** Makes every read of a row asynchronous, and shrinks the cache so that most reads reach the disk. */
const withAsyncReads = (plan: Plan): Plan => ({
  ...plan,
  disks: mapValues(plan.disks, (disk) => ({ ...disk, readMs: 1 })),
  options: mapValues(plan.options, (options) => ({ ...options, limits: { ...options.limits, maxCacheEntries: 1 } })),
})

describe('simulated runs', () => {
  it('regions break no rule when they read rows asynchronously and cache only one session', async () => {
    for (let seed = 1; seed <= runs(10); seed++) expectClean(await runPlan(withAsyncReads(planOf(seed))))
  })

  it('[CONV-5] regions break no rule when one fails during the handshakes of another', async () => {
    for (let seed = 1; seed <= runs(20); seed++)
      expectClean(await runPlan(PLANS.relinks(seed)), `--relinks --seed ${seed}`)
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
})
