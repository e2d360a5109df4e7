/** The property of play.ts, on regions with real LevelDB and WebSockets. */
import * as fc from 'fast-check'
import { test } from 'vitest'
import { openRegions } from '#support/regions/region.js'
import { runs } from '#support/runs.js'
import { Cluster, optionsFor } from './cluster.js'
import { histories } from './histories.js'
import { play } from './play.js'

test(
  '[CONV-5] [QUO-1] [END-1] [EXP-4] after any partitions and restarts, all regions agree, keep every write, revive nothing, and collect what has expired',
  () =>
    fc.assert(
      fc.property(histories(25), async (history) => {
        const options = optionsFor(history, '100ms')
        await using regions = await openRegions(history.names, { ...options, disk: true })
        await play(new Cluster(regions, options.ports.clock), history)
      }),
      { numRuns: runs(40) },
    ),
  runs(40) * 120_000,
)
