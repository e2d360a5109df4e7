/** The property of play.ts in virtual time, which allows many more histories, and repeats each exactly. */
import * as fc from 'fast-check'
import { test } from 'vitest'
import { runs } from '#support/runs.js'
import { TrafficWatch } from '#support/simulation/traffic-watch.js'
import { withRegions } from '#support/simulation/virtual-regions.js'
import { Cluster, optionsFor } from './cluster.js'
import { type History, histories, type Step } from './histories.js'
import { play } from './play.js'

const HEARTBEAT_MS = 5_000

const playVirtually = (history: History): Promise<void> => {
  const traffic = new TrafficWatch()
  const options = { ...optionsFor(history, HEARTBEAT_MS), seed: history.seed, wrapTransport: traffic.wrap }
  return withRegions(history.names, options, (regions, { time }) =>
    play(new Cluster(regions, options.ports.clock), history, () =>
      traffic.expectSilence(regions.all, time, HEARTBEAT_MS),
    ),
  )
}

test('[CONV-5] [LATER-1] [CRED-3] [EXP-1] [EXP-4] [QUO-1] after each step, every region has the values, deadlines, logins and tombstones that a model predicts, and idle regions fall silent', () =>
  fc.assert(fc.property(histories(50), playVirtually), { numRuns: runs(240) }))

// That call returns before its region has written the tombstone, and there is no peer to wait for. With a seeded bug,
// this history would only repeat the property's failure.
test.skipIf(process.env.SOJOURN_SIM_MUTATION)(
  '[CONV-5] a region without links falls silent after a logout everywhere',
  () => {
    const call = { peer: 'eu', user: 'Ada', level: 'local', touch: true, minutes: 0 } as const
    const steps: Step[] = [
      { ...call, action: 'is partitioned', at: 'us' },
      { ...call, action: 'logs in', at: 'ap' },
      { ...call, action: 'is partitioned', at: 'ap' },
      { ...call, action: 'logs out everywhere', at: 'ap' },
    ]
    return playVirtually({ names: ['eu', 'us', 'ap'], granularity: 2, seed: 1, steps })
  },
)
