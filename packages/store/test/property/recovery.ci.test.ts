/** Property tests of store recovery after crashes, power loss, full disks and corruption. */
import type { Edit, Row } from '@sojourn/core/internal'
import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { HAS_USUAL_RUNS, runs } from '#support/runs.js'
import { SPLIT_LIMITS } from '#support/stores/split-limits.js'
import { AT_RISK_MS, type End, keyOf, StoreWorld } from '#support/stores/store-world.js'

const key = fc.nat(5).map(keyOf)
const edit = fc.oneof(
  fc.record({ kind: fc.constant('set' as const), path: fc.constantFrom('/a', '/b'), value: fc.nat(9) }),
  // A long text gives a split row a new body.
  fc.record({
    kind: fc.constant('set' as const),
    path: fc.constant('/c'),
    value: fc.nat(9).map((n) => `${n}`.repeat(200)),
  }),
  fc.record({ kind: fc.constant('increment' as const), path: fc.constant('/n'), by: fc.integer({ min: 1, max: 3 }) }),
) as fc.Arbitrary<Edit>

const call = fc.oneof(
  { weight: 4, arbitrary: fc.record({ do: fc.constant('create' as const), key, size: fc.constantFrom(1, 40, 400) }) },
  { weight: 6, arbitrary: fc.record({ do: fc.constant('change' as const), key, edit }) },
  { weight: 3, arbitrary: fc.record({ do: fc.constant('touch' as const), key }) },
  { weight: 1, arbitrary: fc.record({ do: fc.constant('end' as const), key }) },
  { weight: 2, arbitrary: fc.record({ do: fc.constant('purge' as const), key }) },
  {
    weight: 4,
    arbitrary: fc.record({
      do: fc.constant('peer' as const),
      key,
      kind: fc.constantFrom('changes' as const, 'lease' as const, 'record' as const),
    }),
  },
  { weight: 2, arbitrary: fc.record({ do: fc.constant('learn' as const), key }) },
)
type Call = typeof call extends fc.Arbitrary<infer C> ? C : never

const wait = fc.record({ do: fc.constant('wait' as const), ms: fc.constantFrom(0, 1, 3, 10, 40, 1_100) })
const step = fc.oneof(
  { weight: 20, arbitrary: call },
  { weight: 10, arbitrary: wait },
  {
    weight: 1,
    arbitrary: fc.record({
      do: fc.constant('full' as const),
      part: fc.constantFrom('rows' as const, 'journal' as const),
    }),
  },
  { weight: 2, arbitrary: fc.constant({ do: 'free' } as const) },
  { weight: 1, arbitrary: fc.constant({ do: 'intrude' } as const) },
  { weight: 1, arbitrary: fc.record({ do: fc.constant('fuse' as const), calls: fc.integer({ min: 1, max: 12 }) }) },
  {
    weight: 2,
    arbitrary: fc.record({
      do: fc.constant('stop' as const),
      how: fc.constantFrom<End>('close', 'off', 'kill', 'power'),
      /** Reopening fails at this call of a port. */
      fuse: fc.option(fc.integer({ min: 1, max: 4 }), { freq: 3, nil: undefined }),
    }),
  },
)

const options = fc.record({
  seed: fc.nat(),
  fsync: fc.constantFrom('always' as const, 'everysec' as const, 'never' as const),
  limits: fc.record({
    checkpointBytes: fc.constantFrom(200, 1_000, 4_000),
    checkpointRows: fc.constantFrom(1, 2, 100),
    maxRecentCommits: fc.constant(3),
    maxCacheEntries: fc.constantFrom(1, 100),
    minBodyBytes: fc.constantFrom(SPLIT_LIMITS.minBodyBytes, 400, 10_000),
    minSweepBytes: fc.constant(SPLIT_LIMITS.minSweepBytes),
  }),
  appendMs: fc.constantFrom(0, 2),
  isRemote: fc.boolean(),
})

const perform = async (world: StoreWorld, each: Call): Promise<void> => {
  if (each.do === 'create') await world.create(each.key, each.size)
  else if (each.do === 'change') await world.change(each.key, [each.edit])
  else if (each.do === 'touch') await world.touch(each.key)
  else if (each.do === 'end') await world.end(each.key)
  else if (each.do === 'purge') world.purge(each.key)
  else if (each.do === 'learn') await world.peerLearns(each.key)
  else await world.peerChanges(each.key, `${world.time.now}`, each.kind)
}

/** Stops the store, reopens it as often as necessary, and checks the result. */
const restart = async (world: StoreWorld, how: End, fuse?: number): Promise<void> => {
  world.disk.fullParts.clear()
  let outcome = await world.stop(how)
  while (!(await world.open(fuse))) {
    fuse = undefined
    // The power can fail again, which loses more.
    const again = await world.stop(how === 'close' ? 'kill' : how)
    if (outcome !== 'power') outcome = again === 'power' ? 'power' : outcome === 'kill' ? 'kill' : outcome
  }
  await world.verify(outcome)
}

const fillRows = async (world: StoreWorld): Promise<void> => {
  for (const n of [0, 1, 2]) await world.create(keyOf(n), 400)
  await world.settled(world.store.checkpoint())
}

/** Applies one step of a random history. */
const applyStep = async (
  world: StoreWorld,
  each: typeof step extends fc.Arbitrary<infer S> ? S : never,
): Promise<void> => {
  if (each.do === 'wait') await world.time.advance(each.ms)
  else if (each.do === 'full') world.disk.fullParts.add(each.part)
  else if (each.do === 'free') world.disk.fullParts.clear()
  else if (each.do === 'intrude') world.disk.fenceOwner()
  else if (each.do === 'fuse') world.dieAfter(each.calls)
  else if (each.do === 'stop') await restart(world, each.how, each.fuse)
  else await perform(world, each)
}

const damage = fc.oneof(
  { weight: 4, arbitrary: fc.constant('corruptEntry' as const) },
  { weight: 2, arbitrary: fc.constant('corruptRow' as const) },
  { weight: 2, arbitrary: fc.constant('revertRow' as const) },
  { weight: 1, arbitrary: fc.constant('corruptState' as const) },
  { weight: 2, arbitrary: fc.constant('corruptIndex' as const) },
)

describe('[STORE-4] recovery', () => {
  test('a reopened store has every record in a state that it once had, and none older than its last durable one', async () => {
    let sweptBytes = 0
    await fc.assert(
      fc.property(options, fc.array(step, { minLength: 1, maxLength: 60, size: 'max' }), async (given, steps) => {
        const world = new StoreWorld(given)
        await world.open()
        // Otherwise, most histories would end before a row is replaced.
        if (given.seed % 2 === 0) await fillRows(world)
        for (const each of steps) {
          if (!world.isAlive) await restart(world, 'kill')
          await applyStep(world, each)
          sweptBytes += world.store.figures.bodies?.sweptBytes ?? 0
        }
        await restart(world, 'close')
        await restart(world, 'off')
      }),
      { numRuns: runs(150) },
    )
    if (HAS_USUAL_RUNS) expect(sweptBytes, 'some stores have split rows, and sweep').toBeGreaterThan(0)
  })

  test('a store that is fenced before it closes still keeps the acknowledged writes that it had not synced', async () => {
    const limits = { checkpointBytes: 200, checkpointRows: 1, maxRecentCommits: 3, maxCacheEntries: 1 }
    const world = new StoreWorld({ seed: 0, fsync: 'never', limits, appendMs: 0, isRemote: false })
    await world.open()
    await applyStep(world, { do: 'peer', key: keyOf(0), kind: 'changes' })
    await applyStep(world, { do: 'wait', ms: 0 })
    await applyStep(world, { do: 'intrude' })
    await restart(world, 'off')
  })

  test.each([
    ['after its purge', 10],
    ['while its purge was on the way to the journal', 0],
  ])('no change number is reused when a peer restores a record without its last change, %s', async (_when, purgeMs) => {
    const world = new StoreWorld({ seed: 1, fsync: 'everysec', limits: {}, appendMs: 2, isRemote: false })
    const set = (value: string): Edit[] => [{ kind: 'set', path: '/a', value }]
    await world.open()
    await world.create(keyOf(0), 1)
    await world.time.advance(10)
    await world.peerLearns(keyOf(0))
    await world.change(keyOf(0), set('the peer never hears of it'))
    await world.time.advance(10)
    world.purge(keyOf(0))
    await world.time.advance(purgeMs)
    await world.peerChanges(keyOf(0), 'renewed', 'record')
    await world.time.advance(10)
    await restart(world, 'close')
    await world.change(keyOf(0), set('another one'))
    await restart(world, 'close')
  })

  test('a power loss during a checkpoint leaves no row that is ahead of the journal', async () => {
    const few = fc.constantFrom(keyOf(0), keyOf(1))
    const busy = fc.oneof(
      fc.record({ do: fc.constant('create' as const), key: few, size: fc.constant(40) }),
      fc.record({ do: fc.constant('change' as const), key: few, edit }),
      fc.record({ do: fc.constant('purge' as const), key: few }),
    )
    const round = fc.tuple(fc.array(busy, { minLength: 1, maxLength: 3 }), fc.constantFrom(0, 1, 3, 6, 60))
    await fc.assert(
      fc.property(fc.nat(), fc.array(round, { minLength: 1, maxLength: 12, size: 'max' }), async (seed, rounds) => {
        const limits = { checkpointBytes: 1, checkpointRows: 1 }
        const world = new StoreWorld({ seed, fsync: 'never', limits, appendMs: 0, isRemote: false })
        await world.open()
        for (const [calls, ms] of rounds) {
          for (const each of calls) await perform(world, each)
          await world.time.advance(ms)
        }
        await restart(world, 'power')
      }),
      { numRuns: runs(200) },
    )
  })

  test('checkpoints start by themselves, also after a full disk, and leave nothing to replay', async () => {
    const calls = fc.array(call, { maxLength: 20, size: 'max' })
    await fc.assert(
      fc.property(options, calls, fc.boolean(), async (given, calls, isFull) => {
        const world = new StoreWorld({ ...given, limits: { ...given.limits, checkpointBytes: 1 } })
        await world.open()
        if (isFull) world.disk.fullParts.add('rows')
        for (const each of calls) {
          await perform(world, each)
          await world.time.advance(3)
        }
        await world.time.advance(1_000)
        // This commit starts a checkpoint that covers all earlier ones.
        await world.create(keyOf(6), 1)
        await world.time.advance(1_000)
        expect(world.failures.length > 0).toBe(isFull)
        world.disk.fullParts.clear()
        await world.time.advance(15_000)
        expect(world.store.figures.uncheckpointed).toEqual({ records: 0, bytes: 0 })
        await restart(world, 'kill')
        expect(world.store.recovered.replayed).toBe(0)
      }),
      { numRuns: runs(40) },
    )
  })

  test('a damaged store reports the damage, and never returns an invented or superseded state', async () => {
    const calls = fc.array(fc.oneof({ weight: 2, arbitrary: call }, { weight: 1, arbitrary: wait }), {
      minLength: 5,
      maxLength: 40,
      size: 'max',
    })
    const damages = fc.oneof(fc.array(damage, { minLength: 1, maxLength: 3 }), fc.constant('tear' as const))
    await fc.assert(
      fc.property(options, calls, damages, calls, async (given, before, done, after) => {
        const world = new StoreWorld(given)
        const play = async (steps: readonly (Call | { do: 'wait'; ms: number })[]) => {
          for (const each of steps)
            if (each.do === 'wait') await world.time.advance(each.ms)
            else await perform(world, each)
        }
        await world.open()
        await play(before)
        await world.stop('kill')
        const rows = new Set<string>()
        let isStateCorrupt = false
        if (done === 'tear') world.disk.truncateJournal()
        else
          for (const each of done) {
            const hit = world.disk[each]()
            if (typeof hit === 'string') rows.add(hit)
            isStateCorrupt ||= hit === true
          }
        await world.open()
        expect(world.store.recovered.isStateLost).toBe(isStateCorrupt)
        await world.verifyDamaged(rows, done === 'tear')
        await restart(world, 'close')
        await play(after)
        await restart(world, 'kill')
        await restart(world, 'off')
      }),
      { numRuns: runs(150) },
    )
  })

  test('a store loses nothing if the tail of its journal is torn after a clean close', async () => {
    await fc.assert(
      fc.property(options, fc.nat(20), fc.array(call, { minLength: 1, maxLength: 20 }), async (given, n, calls) => {
        const world = new StoreWorld(given)
        await world.open()
        for (let count = 0; count <= n; count++) {
          await world.create(keyOf(count), 40)
          await world.time.advance(1)
        }
        await world.stop('close')
        world.disk.truncateJournal()
        await world.open()
        await world.verify('close')
        for (const each of calls) await perform(world, each)
        await world.time.advance(20)
        await restart(world, 'kill')
      }),
      { numRuns: runs(40) },
    )
  })

  test('a store that was restored from a backup claims to have only the commits made before the backup began', async () => {
    const given = { fsync: 'everysec', limits: {}, appendMs: 0, isRemote: false } as const
    const world = new StoreWorld({ ...given, seed: 1 })
    await world.open()
    for (let n = 0; n < 300; n++) await world.create(keyOf(n), 10)
    await world.time.advance(10)
    const { committed, actor } = world.store
    const rows: Row[][] = []
    const copying = world.store.rows()[Symbol.asyncIterator]()
    for (;;) {
      const step = (await world.settled(copying.next()))!
      if (step.done) break
      rows.push([...step.value])
      for (let n = 0; n < 300; n += 7) await world.change(keyOf(n), [{ kind: 'increment', path: '/n', by: 1 }])
    }
    const copy = new StoreWorld({ ...given, seed: 2 })
    await copy.fill(rows)
    await copy.open()
    const { recovered, lineage } = copy.store
    expect(recovered.heldThrough).toBe(committed)
    expect(recovered.head).toBeGreaterThan(committed)
    expect(lineage).toEqual([{ feed: actor, through: committed }])
    expect(copy.store.counts.sessions).toBe(300)
  })

  test('a store treats a row that is older than its index entry as corrupt', async () => {
    const given = {
      fsync: 'never',
      limits: { checkpointBytes: 200, maxCacheEntries: 1 },
      appendMs: 0,
      isRemote: false,
    } as const
    let noticed = 0
    for (let seed = 0; seed < 20; seed++) {
      const world = new StoreWorld({ ...given, seed })
      await world.open()
      for (let round = 0; round < 4; round++)
        for (let n = 0; n < 5; n++) {
          if (round === 0) await world.create(keyOf(n), 40)
          else await world.change(keyOf(n), [{ kind: 'set', path: '/a', value: round }])
          await world.time.advance(20)
        }
      // The last records may still be in memory; their rows are not read.
      await world.time.advance(400)
      const key = world.disk.revertRow()!
      const reading = (await world.settled(world.store.read(key, 'scan')))!
      const again = (await world.settled(world.store.read(key)))!
      expect(again).toEqual(reading)
      if (reading.state === 'held') expect(reading.sequence).toBe(world.latest(key).sequence)
      else {
        expect(reading.state).toBe('corrupt')
        expect(world.reported).toEqual([key])
        noticed++
      }
    }
    expect(noticed).toBeGreaterThan(10)
  })
})

describe.each(['always', 'everysec', 'never'] as const)('[KEEP-2] fsync: %s', (fsync) => {
  test(`with fsync: ${fsync}, a power cut takes no write that was acknowledged long enough before, in a busy, idle or restarted store`, async () => {
    const round = fc.record({
      calls: fc.array(call, { maxLength: 3 }),
      // Short pauses show that later writes do not postpone the sync of earlier ones.
      pauseShare: fc.constantFrom(0, 0.4, 1),
      end: fc.constantFrom<End | undefined>(undefined, undefined, undefined, 'kill', 'off', 'power'),
    })
    await fc.assert(
      fc.property(options, fc.array(round, { minLength: 3, maxLength: 8 }), async (given, rounds) => {
        // Small limits would start checkpoints, whose syncs hide a missing one.
        const world = new StoreWorld({ ...given, fsync, limits: {} })
        await world.open()
        for (const { calls, pauseShare, end } of rounds) {
          for (const each of calls) await perform(world, each)
          await world.time.advance(10 + pauseShare * AT_RISK_MS[fsync])
          if (end) await restart(world, end)
        }
        await restart(world, 'power')
      }),
      { numRuns: runs(100) },
    )
  })
})

describe('[KEEP-2] a disk that refuses to sync the journal', () => {
  /** Acknowledges a write, and keeps the disk full for longer than the write would be at risk. */
  const afterFullDisk = async (seed: number) => {
    const world = new StoreWorld({ seed, fsync: 'everysec', limits: {}, appendMs: 0, isRemote: false })
    await world.open()
    await world.create(keyOf(0), 40)
    await world.time.advance(0)
    world.disk.fullParts.add('journal')
    await world.time.advance(2 * AT_RISK_MS.everysec)
    expect(world.failures).toContainEqual(expect.objectContaining({ code: 'STORE_FAILED' }))
    return world
  }
  const SEEDS = [1, 2, 3, 4, 5, 6, 7, 8]

  test('is reported, and a power cut may then take a write', async () => {
    for (const seed of SEEDS) await restart(await afterFullDisk(seed), 'power')
  })

  test('gets the write once it has room again, without a further commit', async () => {
    for (const seed of SEEDS) {
      const world = await afterFullDisk(seed)
      world.disk.fullParts.clear()
      await world.time.advance(AT_RISK_MS.everysec)
      await restart(world, 'power')
      expect(world.store.counts.sessions).toBe(1)
    }
  })
})

describe('recovery with key rotation', () => {
  test('a repeatedly rekeyed store recovers like an unencrypted one, with no key older than its last completed rekey', async () => {
    const rekeys = { begun: 0, done: 0 }
    // Another owner of the journal has no keys, so its entries cannot be read.
    const sealedStep = fc.oneof(
      { weight: 12, arbitrary: step.filter((each) => each.do !== 'intrude') },
      { weight: 1, arbitrary: fc.constant({ do: 'rekey' } as const) },
    )
    const steps = fc.array(sealedStep, { minLength: 1, maxLength: 60, size: 'max' })
    await fc.assert(
      fc.property(options, steps, async (given, steps) => {
        const world = new StoreWorld({ ...given, isSealed: true })
        await world.open()
        for (const each of steps) {
          if (!world.isAlive) await restart(world, 'kill')
          if (each.do === 'rekey') world.rekey()
          else await applyStep(world, each)
        }
        await restart(world, 'close')
        await restart(world, 'off')
        rekeys.begun += world.rekeys.begun
        rekeys.done += world.rekeys.done
      }),
      // Fewer cases may have no completed rekey, or no interrupted one.
      { numRuns: Math.max(20, runs(100)) },
    )
    expect(rekeys.done).toBeGreaterThan(0)
    expect(rekeys.done).toBeLessThan(rekeys.begun)
  })
})
