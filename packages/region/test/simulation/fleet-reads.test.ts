/** Reads and writes between the processes of a region in a database, in virtual time. */
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { SECRET } from '#support/regions/region.js'
import { Channel } from '../../../client/src/channel.js'
import { Deployment } from '../../../sim/src/peers/deployment.js'
import type { SimulatedDatabase } from '../../../sim/src/processes/database.js'
import { AppProcess } from '../../src/admin/app-process.js'

const openPair = async (limits = {}) => {
  const world = new Deployment('fleet reads')
  onTestFinished(() => world.close())
  const options = { location: 'db', shards: 1, secret: SECRET, memory: '256MB', limits } as const
  const owner = await world.open('eu-1', options)
  const caller = await world.open('eu-2', { ...options, processes: { runsShards: false } })
  return { world, owner, caller }
}

it('a write does not wait for a blocked process that has read the session', async () => {
  const { world, owner, caller } = await openPair()
  const { id } = await owner.region.create({ n: 0 })
  await caller.region.get(id)
  await world.after(1_000)
  await caller.region.get(id)
  caller.host.pause()
  const startedAt = world.time.now
  await owner.region.update(id, { n: 1 })
  expect(world.time.now - startedAt).toBeLessThan(10)
  const reading = caller.region.get(id)
  caller.host.resume()
  expect((await reading)?.data).toEqual({ n: 1 })
})

describe('the cached rows of a database', () => {
  const SESSIONS = 50
  const token = 'x'.repeat(4_400)
  const readAfterCheckpoints = async (maxRowCacheBytes?: number) => {
    const { world, owner, caller } = await openPair({ maxCacheBytes: 1, checkpointBytes: 1, maxRowCacheBytes })
    const sessions = await Promise.all(Array.from({ length: SESSIONS }, () => caller.region.create({ token, n: 0 })))
    await world.after(100)
    for (const [n, { id }] of sessions.entries()) await caller.region.update(id, { n })
    await world.after(100)
    const statements = vi.spyOn(world.places.get('db') as SimulatedDatabase, 'run')
    for (const [n, { id }] of sessions.entries()) expect((await caller.region.get(id))?.data).toEqual({ token, n })
    const bytes = owner.region.status().shards[0]!.replica!.store.rowCacheBytes!
    return { queries: statements.mock.calls.length, bytes, limit: owner.region.settings.limits.maxRowCacheBytes! }
  }

  it('answer reads without a query, and the default has room for 20,000 sessions', async () => {
    const { queries, bytes, limit } = await readAfterCheckpoints()
    // A lease may be renewed meanwhile.
    expect(queries).toBeLessThan(5)
    expect((20_000 * bytes) / SESSIONS).toBeLessThan(limit)
  })

  it('stay within their limit', async () => {
    const { queries, bytes } = await readAfterCheckpoints(50_000)
    expect(queries).toBeGreaterThan(SESSIONS / 2)
    expect(bytes).toBeLessThanOrEqual(50_000)
  })
})

it.each([
  ['handlers of 20 ms', [20, 13], 0, 0.006],
  ['handlers of 170 ms', [170, 113], 1, 0.051],
  ['a rare stall', [1_500, 40_000], 0, 0.025],
])('an owner with %s measures how long calls wait, and warns if it is busy', async (_, times, count, mean) => {
  const [handlerMs, gapMs] = times as [number, number]
  const { world, owner, caller } = await openPair()
  const metric = AppProcess.of(owner.region).meter.instruments.all.find(({ name }) => name.includes('owner_delay'))!
  const { id } = await caller.region.create({})
  const endsAt = world.time.now + 70_000
  const render = async () => {
    for (; world.time.now < endsAt; await world.after(gapMs)) {
      owner.host.pause()
      await world.after(handlerMs)
      owner.host.resume()
    }
  }
  const read = async () => {
    for (; world.time.now < endsAt; await world.after(300)) await caller.region.get(id)
  }
  await Promise.all([render(), read()])
  const [sum, samples] = (await metric.samples()).slice(-2).map(({ value }) => value)
  expect(sum! / samples! / mean).toBeCloseTo(1, 0)
  expect(owner.notices.filter((text) => text.includes('processes.runsShards to false'))).toHaveLength(count)
})

it('reads wait for a shard that opens slowly, without polling the database', async () => {
  const { world, owner, caller } = await openPair()
  const { id } = await caller.region.create({ n: 1 })
  const { region: nextOwner } = await world.open('eu-3', owner.options)
  await world.after(7_000)
  const open = nextOwner.storage.open.bind(nextOwner.storage)
  const opening = vi.spyOn(nextOwner.storage, 'open')
  opening.mockImplementation((shard) => open(shard).finally(() => world.after(900)))
  owner.region.drain()
  await world.until(() => opening.mock.calls.length > 0)
  const readers = [caller.region, nextOwner]
  const renewals = readers.map(({ storage }) => vi.spyOn(storage, 'renew'))
  const sessions = await Promise.all(readers.map((region) => region.get(id)))
  expect(sessions.map((session) => session?.data)).toEqual([{ n: 1 }, { n: 1 }])
  for (const { mock } of renewals) expect(mock.calls.length).toBeLessThan(6)
})

it('a process connects to the owners before its first call, and pings rarely while it is idle', async () => {
  const { world, caller } = await openPair()
  await world.after(1_000)
  const send = vi.spyOn(Channel.prototype, 'send')
  onTestFinished(() => send.mockRestore())
  await world.after(27_000)
  expect(send.mock.calls.map(([{ type }]) => type)).toEqual(['ping', 'ping', 'ping'])
  const startedAt = world.time.now
  await caller.region.create({})
  expect(world.time.now - startedAt).toBeLessThan(10)
})
