/** A region in a database that is slow or away, or whose processes cannot all serve. */
import type { RegionOptions } from '@sojourn/region'
import { expect, it, onTestFinished, vi } from 'vitest'
import type { Running } from '#support/simulation/moving-world.js'
import { SHARDS, startSharedRegion } from '#support/simulation/shared-region.js'
import type { SimulatedDatabase } from '../../../sim/src/processes/database.js'
import { DatabaseClient } from '../../../sim/src/processes/database-client.js'

const KEY = 'ab'.repeat(32)

const start = async (common: Partial<RegionOptions> = {}) => {
  const region = await startSharedRegion(common)
  return { ...region, database: region.world.places.get('db') as SimulatedDatabase }
}

const replicasOf = (...processes: Running[]) => processes.flatMap(({ region }) => [...region.replicas.values()])
const expectSame = (now: readonly unknown[], before: readonly unknown[]) =>
  expect(now.map((replica) => before.indexOf(replica))).toEqual([...before.keys()])

it.each([1_200, 2_000])('[LIVE-1] no call fails and no shard reopens if the database answers in %i ms', async (ms) => {
  const { world, first, addSecond, write, database } = await start({ processes: { timeout: '5s' } })
  const second = await addSecond()
  const replicas = replicasOf(first, second)
  database.answerDelayMs = ms
  const writes = []
  for (let step = 0; step < 40; step++, await world.after(700)) {
    writes.push(write([first, second][step % 2]!.region))
    expect(first.region.health()).toEqual({ isHealthy: true })
  }
  expect((await Promise.all(writes)).flat()).toEqual([])
  expectSame(replicasOf(first, second), replicas)
  expect(first.region.answersWithinMs).toBeGreaterThan(5_000 + ms)
  // A takeover is fast again once the last delay is forgotten, and the last long lease has run out: 15 s each.
  database.answerDelayMs = 0
  await world.after(33_000)
  world.kill(second.host)
  await world.until(() => first.region.replicas.size === SHARDS, 5_000)
})

it('[LIVE-1] processes that stall in turns for almost a lease fail no call', async () => {
  const { world, first, addSecond, write } = await start()
  const processes = [first, await addSecond()]
  const writes = []
  for (let step = 0; step < 20; step++) {
    const { host } = processes[step % 2]!
    host.pause()
    writes.push(write(processes[1 - (step % 2)]!.region))
    await world.after(Math.min(1_000 + 500 * step, 4_000))
    host.resume()
    await world.after(50)
  }
  expect((await Promise.all(writes)).flat()).toEqual([])
})

it('[LIVE-1] after an outage of the database, each process goes on with its shards', async () => {
  const { world, first, addSecond, write, setWire } = await start()
  const second = await addSecond()
  await world.after(5_000)
  const replicas = replicasOf(first, second)
  for (const { name } of [first, second]) setWire('block', name, 'db')
  await world.after(10_000)
  setWire('unblock', first.name, 'db')
  await world.after(1_500)
  setWire('unblock', second.name, 'db')
  await world.after(5_000)
  expect(await write(first.region)).toEqual([])
  expectSame(replicasOf(first, second), replicas)
})

it('a process that wakes alone takes all shards at once', async () => {
  const { world, first, addSecond, write } = await start()
  const second = await addSecond()
  await world.after(5_000)
  second.host.pause()
  await world.until(() => first.region.replicas.size === SHARDS)
  first.host.pause()
  await world.after(10_000)
  second.host.resume()
  const from = world.time.now
  expect(await write(second.region)).toEqual([])
  expect(world.time.now - from).toBeLessThan(1_000)
})

it('[LIVE-3] calls that are under way at an outage fail in time, and name the database', async () => {
  const { world, first, addSecond, write, setWire, ids } = await start()
  for (const { name } of [first, await addSecond()]) setWire('block', name, 'db')
  const from = world.time.now
  const errors = await write(first.region)
  expect(world.time.now - from).toBeLessThan(5_500)
  expect(errors).toHaveLength(ids.length)
  for (const error of errors) expect(error.message).toMatch(/^UNAVAILABLE: the database of region "eu"/)
  expect(errors.some(({ mayHaveApplied }) => mayHaveApplied)).toBe(true)
  await expect(first.region.increment(ids[0]!, '/n', 1)).rejects.not.toHaveProperty('mayHaveApplied')
})

it.each([
  ['the owner', 'eu-1'],
  ['a new process', 'eu-2'],
])('an expired certificate of %s is reported with the error of the dial', async (_, name) => {
  const { world, open, write } = await start()
  const dial = world.network.dial.bind(world.network)
  vi.spyOn(world.network, 'dial').mockImplementation((from, url, handler, ...rest) =>
    new URL(url).hostname === name
      ? dial(from, `ws://${name}:1`, { ...handler, closed: () => handler.closed('certificate has expired') }, ...rest)
      : dial(from, url, handler, ...rest),
  )
  const { region } = await open('eu-2')
  await world.after(2_000)
  const text = expect.stringMatching(/\(certificate has expired\)\. Give .* tls$/)
  expect(region.health()).toMatchObject({ reason: text })
  if (name === 'eu-1') expect((await write(region))[0]).toMatchObject({ message: text })
})

it('a new process that cannot be reached gets no shard, says why, and takes over in the end', async () => {
  const { world, open, first, write, setWire } = await start()
  setWire('block', 'eu-1', 'eu-2')
  const newcomer = await open('eu-2')
  for (let step = 0; step < 30; step++, await world.after(1_000)) {
    expect(newcomer.region.health()).toMatchObject({
      reason: expect.stringContaining('cannot reach the process at ws://eu-1'),
    })
    expect([newcomer.region.replicas.size, first.region.health().isHealthy]).toEqual([0, true])
    expect(await write(first.region)).toEqual([])
  }
  expect([first.faults, newcomer.faults]).toEqual([[], [expect.stringContaining('cannot reach')]])
  await world.stop(first)
  await world.until(() => newcomer.region.health().isHealthy, 10_000)
  expect(await write(newcomer.region)).toEqual([])
})

it('a new process that cannot be reached leaves a free shard to one that can', async () => {
  const { world, open, first, setWire } = await start({ shards: 1 })
  const standby = await open('eu-2')
  await world.after(10_000)
  setWire('block', 'eu-2', 'eu-3')
  await world.stop(first)
  const newcomer = await open('eu-3')
  await world.after(5_000)
  expect([standby, newcomer].map(({ region }) => [region.replicas.size, region.health().isHealthy])).toEqual([
    [1, true],
    [0, false],
  ])
})

it('a start does not wait a long lease for an owner that has died', async () => {
  const { world, open, first } = await start({ processes: { lease: '1m' } })
  world.kill(first.host)
  const from = world.time.now
  const next = await open('eu-2')
  expect(world.time.now - from).toBeLessThan(1_500)
  expect(next.region.health().isHealthy).toBe(false)
})

it('of two owners that lose contact, one serves all sessions, until they meet again', async () => {
  const { world, first, addSecond, write, setWire } = await start()
  const processes = [first, await addSecond()]
  for (const { region } of processes) await write(region)
  setWire('block', 'eu-1', 'eu-2')
  await world.after(40_000)
  const healthy = processes.filter(({ region }) => region.health().isHealthy)
  expect(healthy.map(({ region }) => region.replicas.size)).toEqual([SHARDS])
  expect(await write(healthy[0]!.region)).toEqual([])
  setWire('unblock', 'eu-1', 'eu-2')
  await world.until(() => processes.every(({ region }) => region.replicas.size === 2 && region.health().isHealthy))
})

it.each([0, 1, 2])('owner %i of three, which nobody can call, yields, and the others stay healthy', async (at) => {
  const { world, open, first, addSecond, write } = await start()
  const processes = [first, await addSecond(), await open('eu-3')]
  await world.until(() => processes.every(({ region }) => region.replicas.size > 0))
  const [hidden, others] = [processes[at]!, processes.toSpliced(at, 1)]
  const dial = world.network.dial.bind(world.network)
  const firewall = vi.spyOn(world.network, 'dial').mockImplementation((from, url, ...rest) => {
    const isRefused = new URL(url).hostname === hidden.name
    return dial(from, isRefused ? `ws://${hidden.name}:1` : url, ...rest)
  })
  for (const { name } of others) world.network.reset(name, hidden.name)
  for (let second = 0; second < 40; second++, await world.after(1_000))
    for (const { region } of others) expect(region.health()).toEqual({ isHealthy: true })
  expect(hidden.region.health()).toMatchObject({ reason: expect.stringContaining('cannot reach this one') })
  for (const { region } of others) expect(await write(region)).toEqual([])
  firewall.mockRestore()
  await world.until(() => hidden.region.replicas.size > 0 && hidden.region.health().isHealthy)
})

it('of three owners of which two lose contact, one of the two yields', async () => {
  const { world, open, first, addSecond, write, setWire } = await start()
  const processes = [first, await addSecond(), await open('eu-3')]
  await world.until(() => processes.every(({ region }) => region.replicas.size > 0))
  setWire('block', 'eu-1', 'eu-2')
  await world.after(50_000)
  const healthy = processes.filter(({ region }) => region.health().isHealthy)
  expect(healthy).toHaveLength(2)
  for (const { region } of healthy) expect(await write(region)).toEqual([])
})

it('a script that exits after a few seconds has taken no shard', async () => {
  const { world, open, first, write } = await start()
  const script = await open('eu-2')
  expect(await write(script.region)).toEqual([])
  await world.after(5_000)
  expect(first.region.replicas.size).toBe(SHARDS)
})

it('a process that has just started takes the shards of one that closes at once', async () => {
  const { world, open, first, write } = await start()
  const next = await open('eu-2')
  await world.stop(first)
  const from = world.time.now
  expect(await write(next.region)).toEqual([])
  expect(world.time.now - from).toBeLessThan(1_000)
})

it('a process whose database is replaced by a clone never calls the processes of the original', async () => {
  const { world, open, first, ids, database } = await start()
  const staging = await open('eu-2', { location: 'db-staging' })
  ;(world.places.get('db-staging') as SimulatedDatabase).replace(database)
  for (const id of ids) await Promise.all([staging.region.end(id).catch(() => {}), world.after(200)])
  expect(await staging.region.get(ids.at(-1)!)).toBeUndefined()
  expect(await first.region.count()).toBe(ids.length)
})

it('a process whose key service hangs does not join, and one that has its key needs the service no more', async () => {
  const key = vi.fn(async () => KEY)
  const { world, open, first, addSecond, write } = await start({ encryption: { active: 'one', key } })
  const hang = () => new Promise<never>(() => {})
  const opening = open('eu-3', { encryption: { active: 'one', key: hang } })
  await expect(opening).rejects.toThrow('ENCRYPTION_KEY: the key provider returned no key "one" in time')
  const second = await addSecond()
  key.mockImplementation(hang)
  await world.stop(second)
  expect(await write(first.region)).toEqual([])
})

it('a refused rekey leaves the keys with which later shards open', async () => {
  const key = async (id: string) => (id === 'one' ? KEY : Promise.reject(new Error('no such key')))
  const { world, first, addSecond, write } = await start({ encryption: { active: 'one', key } })
  const second = await addSecond()
  await expect(first.region.rekey({ active: 'two', key })).rejects.toMatchObject({ code: 'ENCRYPTION_KEY' })
  await world.stop(second)
  expect(await write(first.region)).toEqual([])
})

it('an idle process sends its database about one statement a second', async () => {
  const { world } = await start({ shards: 16 })
  // Background work of the shards begins a minute after their start.
  await world.after(55_000)
  const statements = vi.spyOn(DatabaseClient.prototype, 'query')
  onTestFinished(() => statements.mockRestore())
  await world.after(20_000)
  expect(statements.mock.calls.length).toBeGreaterThan(15)
  expect(statements.mock.calls.length).toBeLessThan(30)
})
