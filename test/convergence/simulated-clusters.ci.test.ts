/** The simulator's clusters as a property, so that they take their seed and their number as the other properties do. */
import { planOf, runPlan } from '@sojourn/sim'
import * as fc from 'fast-check'
import { test } from 'vitest'
import { runs } from '#support/runs.js'
import { expectClean } from '#support/simulation/clean-world.js'

const seeds = fc.noShrink(fc.noBias(fc.integer({ min: 1, max: 1e9 })))

test(
  '[CONV-5] regions converge after crashes, lost messages, full disks and wrong clocks',
  () =>
    fc.assert(
      fc.property(seeds, async (seed) => expectClean(await runPlan(planOf(seed)))),
      { numRuns: runs(10) },
    ),
  runs(10) * 120_000,
)
