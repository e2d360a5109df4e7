/** Recovery in a region that has no peer to send lost writes again. */
import * as fc from 'fast-check'
import { test } from 'vitest'
import { runs } from '#support/runs.js'
import { scenarios } from './scenarios.js'
import { withStage } from './stage.js'

const FAULTS = { crash: 2, 'power cut': 2 }

test('[KEEP-2] recovery alone restores every write after a crash or a power cut during a checkpoint', () =>
  fc.assert(
    fc.property(scenarios({ partitioned: FAULTS, healing: FAULTS }, [['eu']]), (scenario) =>
      withStage(scenario, { fsync: 'always' }, async (stage) => {
        await stage.partition()
        await stage.heal()
        await stage.check()
      }),
    ),
    { numRuns: runs(60) },
  ))
