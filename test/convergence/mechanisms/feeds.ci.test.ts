/** The three sources from which a region sends its writes: memory, the journal, and a scan of its records. */
import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { test } from 'vitest'
import { runs } from '#support/runs.js'
import { reached } from '../situations.js'
import type { Traffic } from './link-filter.js'
import { type Scenario, scenarios } from './scenarios.js'
import { withStage } from './stage.js'

/** Only with a third region can a delta arrive before its base, which the receiver then requests. */
const deltasOf = ({ names }: Scenario): Traffic[] => (names.length > 2 ? ['deltas', 'records'] : ['deltas'])

/**
 * A counterexample for `maxUnackedBytes: 1`. After the links of ap have hung, us spaces its frames to ap. At the rate of
 * such a small window, its last segment would wait for minutes.
 */
const SPACED_RELAY: Scenario = {
  names: ['eu', 'us', 'ap'],
  seed: 1_224_453_047,
  merges: true,
  thirdLink: 'fails again',
  readMs: 1,
  targetFrameBytes: 65_536,
  maxPendingFrames: 1_024,
  partitioned: [{ at: 'eu', action: 'add items', session: 0, items: ['tea'], ms: 2 }],
  healing: [
    { at: 'ap', action: 'add items', session: 0, items: ['pot', 'pot'], ms: 16 },
    { at: 'us', action: 'add items', session: 3, items: ['tea'], ms: 8 },
    { at: 'eu', action: 'add items', session: 2, items: ['tea'], ms: 8 },
    { at: 'eu', action: 'add items', session: 0, items: ['pot'], ms: 4 },
    { at: 'eu', action: 'add items', session: 0, items: ['pot', 'pot'], ms: 64 },
    { at: 'eu', action: 'count a view', session: 1, items: ['tea'], ms: 16 },
    { at: 'eu', action: 'count a view', session: 1, items: ['pot', 'tea'], ms: 1 },
    { at: 'us', action: 'add items', session: 5, items: ['pot', 'pot'], ms: 64 },
    { at: 'us', action: 'add items', session: 4, items: ['tea'], ms: 8 },
    { at: 'ap', action: 'end', session: 0, items: ['pot'], ms: 8 },
    { at: 'us', action: 'create', session: 2, items: ['tea', 'pot'], ms: 1 },
    { at: 'us', action: 'pick a theme', session: 2, items: ['tea'], ms: 1 },
  ],
}

test('[CONV-3] [QUO-5] live deltas alone bring every write to every region, also through a relay', () =>
  fc.assert(
    // With one segment in flight, the next one combines many commits.
    fc.property(
      scenarios({ healing: { 'reset a link': 1 } }),
      fc.constantFrom(1, 1, 1e6),
      (scenario, maxUnackedBytes) =>
        withStage(scenario, { limits: { maxUnackedBytes } }, async (stage) => {
          await stage.partition(...deltasOf(scenario))
          await stage.heal()
          await stage.check()
          for (const region of stage.regions.all) assert.equal(region.status().totals.catchUps, 0)
        }),
    ),
    { numRuns: runs(60), examples: [[SPACED_RELAY, 1]] },
  ))

const JOURNAL_FAULTS = {
  partitioned: { checkpoint: 2, restart: 1, crash: 1 },
  healing: { checkpoint: 2, restart: 1, 'reset a link': 2 },
}

test('the journal alone brings every write to every region, also after checkpoints, restarts and crashes', () =>
  fc.assert(
    // Memory holds no commit, or only the last few.
    fc.property(scenarios(JOURNAL_FAULTS), fc.constantFrom(1, 500), (scenario, maxRecentBytes) =>
      withStage(scenario, { limits: { maxRecentBytes } }, async (stage) => {
        await stage.partition(...deltasOf(scenario))
        await stage.heal()
        await stage.check()
      }),
    ),
    { numRuns: runs(60) },
  ))

/** Neither memory nor a checkpoint keeps a commit for the peers, and a scan takes many round trips. */
const SCAN_LIMITS = { maxRecentBytes: 1, maxBacklogBytes: 1, targetFrameBytes: 100, maxUnackedBytes: 4_096 }
const SCAN_FAULTS = { healing: { checkpoint: 1, restart: 1, crash: 1 } }

/** For each segment of the scans in turn, true if the link is reset after it. */
const resets = fc.noShrink(fc.noBias(fc.array(fc.boolean(), { minLength: 12, maxLength: 12 })))

test('scans alone bring the writes of a partition, and fill an empty region, even if they are interrupted', () =>
  fc.assert(
    fc.property(scenarios(SCAN_FAULTS), resets, (scenario, resets) =>
      withStage(scenario, { limits: SCAN_LIMITS }, async (stage) => {
        const { regions, machines, filter } = stage
        let segmentCount = 0
        filter.listeners.push((message, from, to) => {
          if (message.type !== 'segment' || message.mode !== 'catchup' || !resets[segmentCount++]) return
          machines.network.reset(from, to)
          reached('an interrupted scan')
        })
        // Only the writes after the checkpoint can follow as deltas.
        await stage.partition('scans', ...deltasOf(scenario))
        await stage.checkpoint()
        await stage.heal()
        await stage.check()

        await regions.shut('eu')
        machines.disks.get('eu')!.wipe()
        segmentCount = 0
        filter.allowed = ['scans']
        await regions.reopen('eu')
        await stage.settle()
        await stage.check()
      }),
    ),
    { numRuns: runs(60) },
  ))

test('a scan takes over from a journal that has a corrupt entry', () =>
  fc.assert(
    fc.property(scenarios({}, [['eu', 'us']]), (scenario) =>
      withStage(scenario, { limits: { maxRecentBytes: 1 } }, async (stage) => {
        await stage.partition('deltas', 'scans')
        for (const disk of stage.machines.disks.values()) disk.corruptEntry()
        await stage.heal()
        await stage.check()
      }),
    ),
    { numRuns: runs(20) },
  ))

test('each write crosses an unbroken link once, from memory or from the journal', () =>
  fc.assert(
    fc.property(scenarios({}, [['eu', 'us']]), fc.constantFrom(1, 500, 1e6), (scenario, maxRecentBytes) =>
      // Only eu dials, so that no second connection replaces the first.
      withStage(scenario, { limits: { maxRecentBytes }, each: { us: { peers: { eu: null } } } }, async (stage) => {
        await stage.partition('deltas')
        const items: string[] = []
        stage.filter.listeners.push((message) => {
          if (message.type === 'segment') items.push(...message.items.map((item) => item.join()))
        })
        await stage.heal()
        await stage.check()
        assert.equal(items.length, new Set(items).size)
      }),
    ),
    { numRuns: runs(20) },
  ))

test('[QUO-5] a region whose disk hangs acknowledges no catch-up until it has stored it', () =>
  fc.assert(
    fc.property(
      scenarios({}, [['eu', 'us']]),
      fc.constantFrom({}, { maxRecentBytes: 1 }, SCAN_LIMITS),
      (scenario, limits) =>
        withStage({ ...scenario, maxPendingFrames: 1_024 }, { limits }, async (stage) => {
          const { regions, machines } = stage
          await stage.partition('deltas', 'scans')
          await regions.eu.create({})
          const { replica, head } = regions.eu.status()
          await stage.checkpoint()
          machines.disks.get('us')!.stalledUntil = machines.time.now + 3_000
          regions.healAll()
          await machines.time.sleep(2_500)
          assert(regions.us.status().vector[replica]! < head)
          await stage.heal()
          await stage.check()
        }),
    ),
    { numRuns: runs(20) },
  ))
