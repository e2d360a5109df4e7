/** Reads during a catch-up. A lagging region must ask its peer for each session that the backlog changes. */
import assert from 'node:assert/strict'
import { isLinkOpen } from '@sojourn/wire'
import * as fc from 'fast-check'
import { test } from 'vitest'
import { runs } from '#support/runs.js'
import { reached } from '../situations.js'
import { scenarios } from './scenarios.js'
import { withStage } from './stage.js'

/** The writes of a scenario wait behind these sessions, which take more than two seconds on the link. */
const CROWD = 60
const CROWD_DATA = { text: 'x'.repeat(1_000) }
const BYTES_PER_MS = 25

/** The backlog is in memory, in the journal, or only in the records. Each is listed in another way. */
const sources = fc.constantFrom({}, { maxRecentBytes: 1 }, { maxRecentBytes: 1, maxBacklogBytes: 1 })
/** The time from the return of the link until the reads. The list of the backlog is on its way during the first ones. */
const delaysMs = fc.noBias(fc.constantFrom(0, 10, 200, 500, 1_000))

test('a read during a catch-up has every write and every logout that is still in the backlog', () =>
  fc.assert(
    fc.property(scenarios({}, [['eu', 'us']]), sources, delaysMs, (scenario, source, delayMs) => {
      const limits = { ...source, maxUnackedBytes: 2_048, targetFrameBytes: 1_024, checkpointRows: CROWD }
      // Only eu dials, so that no second connection replaces the first.
      const each = { us: { peers: { eu: null } } }
      return withStage({ ...scenario, maxPendingFrames: 1_024 }, { limits, each }, async (stage) => {
        const { regions, machines } = stage
        const { network, time } = machines
        await regions.cutAll()
        await Promise.all(Array.from({ length: CROWD }, () => regions.eu.create(CROWD_DATA)))
        await stage.partition('deltas', 'scans', 'answers', 'records')
        await stage.checkpoint()

        network.setWire('eu', 'us', { ...network.wire('eu', 'us'), bytesPerMs: BYTES_PER_MS })
        regions.healAll()
        const link = () => regions.us.status().links.eu!
        while (!isLinkOpen(link())) await time.sleep(5)
        await time.sleep(delayMs)
        assert.equal(link().standing, 'behind', 'the catch-up has ended before the reads')
        reached('a read during a catch-up')
        await Promise.all(stage.sessions.map((session) => session.checkRead(regions.us, scenario.merges)))

        await stage.settle()
        await stage.check()
      })
    }),
    { numRuns: runs(40) },
  ))
