/** Tests that the saved index replaces the scan of a store's rows, and is never trusted when it does not fit them. */
import type { Rows, SessionKey } from '@sojourn/core/internal'
import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { runs } from '#support/runs.js'
import { type End, keyOf, StoreWorld, type StoreWorldOptions } from '#support/stores/store-world.js'
import { indexRowKey, withChecksum } from '../../src/records/row.js'

const KEYS = 40

/** Returns a world with sessions, whose index is saved. */
const filledWorld = async (options: Partial<StoreWorldOptions> = {}, keys = KEYS): Promise<StoreWorld> => {
  const world = new StoreWorld({ seed: 1, fsync: 'everysec', limits: {}, appendMs: 0, isRemote: false, ...options })
  await world.open()
  for (let key = 0; key < keys; key++) await world.create(keyOf(key), 1)
  await world.settled(world.store.checkpoint())
  return world
}

/** Restarts the store, checks its records and its index, and returns true if it has scanned its rows. */
const restartScans = async (world: StoreWorld, how: End): Promise<boolean> => {
  const outcome = await world.stop(how)
  const { scans } = world
  await world.open()
  await world.verify(outcome)
  return world.scans > scans
}

/** An ordinary checkpoint, which need not rewrite the saved index. */
const checkpoint = async (world: StoreWorld): Promise<void> => {
  await world.time.advance(10)
  await world.settled(world.store.parts.checkpoint.run())
}

const rowsOf = (world: StoreWorld): Rows => world.store.parts.storage.rows

describe('the saved index', () => {
  test('a store opens without a scan after a crash or a power loss at any point', async () => {
    const call = fc.tuple(fc.constantFrom('create', 'touch', 'end', 'purge', 'peer'), fc.nat(KEYS).map(keyOf))
    const run = fc.record({
      calls: fc.array(call, { maxLength: 30, size: 'max' }),
      fuse: fc.integer({ min: 1, max: 150 }),
      how: fc.constantFrom<End>('kill', 'power', 'close'),
    })
    const limits = fc.record({ checkpointBytes: fc.constantFrom(1, 600), checkpointRows: fc.constantFrom(1, 100) })
    const options = fc.record({ seed: fc.nat(), limits, isRemote: fc.boolean(), isSealed: fc.boolean() })
    await fc.assert(
      fc.property(options, fc.array(run, { minLength: 1, maxLength: 5 }), async (given, lives) => {
        const world = await filledWorld(given)
        for (const { calls, fuse, how } of lives) {
          world.dieAfter(fuse)
          for (const [name, key] of calls) {
            if (!world.isAlive) break
            if (name === 'create') await world.create(key, 1)
            else if (name === 'peer') await world.peerChanges(key, `${world.time.now}`, 'changes')
            else await world[name](key)
            await world.time.advance(3)
          }
          expect(await restartScans(world, how)).toBe(false)
        }
      }),
      { numRuns: runs(100) },
    )
  })

  test('records that change during a rewrite of several chunks are not lost', async () => {
    const world = await filledWorld({}, 9_000)
    let isDone = false
    void world.store.checkpoint().then(() => {
      isDone = true
    })
    for (let key = 0; !isDone; key++) {
      world.purge(keyOf(key))
      await world.touch(keyOf(8_999 - key))
      await world.create(keyOf(9_000 + key), 1)
      await world.time.advance(1)
    }
    expect(await restartScans(world, 'kill')).toBe(false)
  })

  test('the saved index stays small across checkpoints and restarts', async () => {
    const world = await filledWorld()
    for (let round = 0; round < 2 * KEYS; round++) {
      await world.touch(keyOf(0))
      await checkpoint(world)
      if (round % 10 === 0) await restartScans(world, 'kill')
      expect(world.disk.countRows().i).toBeLessThan(KEYS)
    }
  })

  test('the saved index is readable without the old key after a rekey', async () => {
    const world = await filledWorld({ isSealed: true })
    world.rekey()
    await world.time.advance(5_000, () => world.rekeys.done > 0)
    expect(world.rekeys.done).toBe(1)
    expect(await restartScans(world, 'kill')).toBe(false)
  })

  test('a checkpoint after a failed one makes the saved index whole again', async () => {
    const world = await filledWorld()
    await world.touch(keyOf(0))
    world.disk.fullParts.add('rows')
    await expect(checkpoint(world)).rejects.toMatchObject({ code: 'STORE_FAILED' })
    world.disk.fullParts.clear()
    await checkpoint(world)
    expect(await restartScans(world, 'kill')).toBe(false)
  })

  test.each<[string, number, (previous: Uint8Array) => Uint8Array | undefined]>([
    ['a part is missing', 2, () => undefined],
    ['a part is corrupt', 1, (previous) => previous.subarray(1)],
    ['the header is older than the state', 0, (previous) => previous],
    ['the header is missing', 0, () => undefined],
    ['the header is empty', 0, () => withChecksum(indexRowKey(0), new Uint8Array(0))],
  ])('the rows are scanned once if %s', async (_name, part, damage) => {
    const world = await filledWorld()
    const key = indexRowKey(part)
    const value = damage((await rowsOf(world).get(key))!)
    await world.end(keyOf(0))
    await checkpoint(world)
    await world.settled(rowsOf(world).write([value ? { type: 'put', key, value } : { type: 'del', key }], true))
    expect(await restartScans(world, 'kill')).toBe(true)
    expect(world.disk.countRows().i).toBeUndefined()
    expect(await restartScans(world, 'close')).toBe(false)
  })

  test('a repaired record is still unverified after a crash before the next checkpoint', async () => {
    const world = await filledWorld()
    await world.stop('close')
    const key = world.disk.corruptRow()!
    await world.open()
    await world.end(key)
    await world.time.advance(10)
    await world.stop('kill')
    await world.open()
    expect([...world.store.unverified.keys()]).toEqual([key])
  })

  test('after a crash, an expiry counts as reported only if the journal had its event', async () => {
    const world = await filledWorld()
    const later = world.time.wall + 3_600_000
    const expire = async (key: SessionKey) => {
      const reading = await world.store.read(key)
      return reading.state === 'held' && world.store.updateExpiryState(key, reading.record, later, later + 1)
    }
    await expire(keyOf(0))
    await checkpoint(world)
    world.store.setExpiredThrough(later)
    await expire(keyOf(1))
    await checkpoint(world)
    await world.stop('kill')
    await world.open()
    expect(world.store.index.firstDue(later)).toBe(keyOf(1))
    expect([await expire(keyOf(0)), await expire(keyOf(1))]).toEqual([false, true])
  })
})
