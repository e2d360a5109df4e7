/** The property of play.ts in virtual time, which allows many more histories, and repeats each exactly. */
import fc from 'fast-check'
import { test } from 'vitest'
import { runs } from '#support/runs.js'
import { withRegions } from '#support/simulation/virtual-regions.js'
import { Cluster, optionsFor } from './cluster.js'
import { histories } from './histories.js'
import { play } from './play.js'

test('[CONV-5] [LATER-1] [CRED-3] [EXP-1] [EXP-4] [QUO-1] after each step, every region has the values, deadlines, logins and tombstones that a model predicts', () =>
  fc.assert(
    fc.asyncProperty(histories(50), (history) => {
      const options = { ...optionsFor(history, '5s'), seed: history.seed }
      return withRegions(history.names, options, (regions) => play(new Cluster(regions, options.ports.clock), history))
    }),
    { numRuns: runs(240) },
  ))
