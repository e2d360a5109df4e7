/** Shards leave a process that serves them badly, and otherwise stay where they are. */
import { AppProcess, regionStatus } from '@sojourn/region/admin'
import { describe, expect, it, vi } from 'vitest'
import { SECRET } from '#support/regions/regions.js'
import type { MovingWorld, Running } from '#support/simulation/moving-world.js'
import { SHARDS, startSharedRegion } from '#support/simulation/shared-region.js'
import type { SimulatedDatabase } from '../../../sim/src/processes/database.js'
import { LINK_PORT } from '../../../sim/src/regions/region.js'

const countsOf = (...processes: Running[]) => processes.map(({ region }) => region.replicas.size)
const reasonOf = (process: Running, observer = process) =>
  observer.region.status().processes.find(({ id }) => id === process.region.member.id)?.passedOver

/** Returns a function that counts the shards that have closed since. */
const watchMoves = (...processes: Running[]) => {
  const replicas = () => processes.flatMap(({ region }) => [...region.replicas.values()])
  const before = replicas()
  return () => before.filter((replica) => !replicas().includes(replica)).length
}

/** Blocks a process with one job after another. */
const runJobs = async (world: MovingWorld, { host }: Running, jobMs: number, forMs: number) => {
  for (const end = world.time.now + forMs; world.time.now < end; await world.after(20)) {
    host.pause()
    await world.after(jobMs)
    host.resume()
  }
}

describe('a process that keeps stalling', () => {
  it.each([
    ['db', 2_000],
    ['db', 1_000],
    ['directory', 2_000],
  ])('in a %s, with jobs of %i ms, has no shard after 20 s, and gets some once it is calm', async (location, jobMs) => {
    const { world, first, addSecond, write } = await startSharedRegion({ location })
    const second = await addSecond()
    const jobs = runJobs(world, first, jobMs, 30_000)
    const errors = []
    for (let step = 0; step < 10; step++, await world.after(2_000)) errors.push(write(second.region))
    expect([countsOf(first, second), reasonOf(first, second)]).toEqual([[0, SHARDS], 'stalling'])
    expect((await Promise.all(errors)).flat()).toEqual([])
    const moves = watchMoves(second)
    await jobs
    await world.after(60_000)
    expect([moves(), first.region.health().isHealthy]).toEqual([0, true])
    expect(first.faults).toEqual([expect.stringContaining('keeps blocking')])
    await world.until(() => first.region.replicas.size === SHARDS / 2, 40_000)
  })

  it('loses its shards in time, and no write, if each answer of the database waits for a job', async () => {
    const { world, first, addSecond, write, ids } = await startSharedRegion()
    const second = await addSecond()
    ;(world.places.get('db') as SimulatedDatabase).answerDelayMs = 25
    // One stall lengthens the leases, so that they do not simply expire.
    await runJobs(world, first, 1_900, 1)
    await world.after(1_500)
    const jobs = runJobs(world, first, 2_000, 30_000)
    const errors = []
    for (let step = 0; step < 8; step++, await world.after(2_000)) errors.push(write(second.region))
    expect(countsOf(second)).toEqual([SHARDS])
    expect((await Promise.all(errors)).flat()).toEqual([])
    await jobs
    for (const id of ids) expect((await first.region.get(id))?.data).toEqual({ n: 8 })
  })

  it('takes the shards back if it is the last process', async () => {
    const { world, first, addSecond, write } = await startSharedRegion()
    const second = await addSecond()
    await runJobs(world, first, 2_000, 20_000)
    expect(countsOf(first)).toEqual([0])
    await world.stop(second)
    expect(await write(first.region)).toEqual([])
  })

  it.each([2, 3])('moves no shard if %i of three processes stall alike', async (count) => {
    const { world, open, first, addSecond } = await startSharedRegion()
    const processes = [first, await addSecond(), await open('eu-3')]
    await world.after(10_000)
    const moves = watchMoves(...processes)
    const overload = async (process: Running, at: number) => {
      await world.after(700 * at)
      for (let job = 0; job < 25; job++, await world.after(300)) await runJobs(world, process, 1_200 + 150 * at, 1)
    }
    await Promise.all(processes.slice(0, count).map(overload))
    await world.after(65_000)
    expect(moves()).toBe(0)
  })
})

describe('a process with a wrong clock', () => {
  const optionsFor = (peer: string) => ({
    shards: SHARDS,
    secret: SECRET,
    peers: { [peer]: `ws://${peer}:${LINK_PORT}` },
  })

  it.each([
    ['db', 8_000],
    ['db', -8_000],
    ['directory', 8_000],
  ])('in a %s, %i ms off, runs no shard until it is corrected, so logouts arrive', async (location, errorMs) => {
    const { world, first, ids } = await startSharedRegion({ ...optionsFor('us'), location })
    const us = await world.open('us-1', { ...optionsFor('eu'), location: 'db-us' })
    await world.after(3_000)
    const wrong = await world.open('eu-2', first.options, false, errorMs)
    await world.after(20_000)
    expect([countsOf(first, wrong), reasonOf(wrong, first)]).toEqual([[SHARDS, 0], 'wrong-clock'])
    const moves = watchMoves(first)
    for (const id of ids) await us.region.end(id)
    await world.after(10_000)
    expect([await first.region.count(), moves()]).toEqual([0, 0])
    wrong.machineClock.step(-errorMs)
    await world.until(() => wrong.region.replicas.size === SHARDS / 2, 10_000)
  })

  it('stays unhealthy without its shards, if the clock has jumped', async () => {
    const { world, first, addSecond } = await startSharedRegion(optionsFor('us'))
    await world.open('us-1', { ...optionsFor('eu'), location: 'db-us' })
    const second = await addSecond()
    await world.after(5_000)
    second.machineClock.step(60_000)
    await world.after(10_000)
    expect(countsOf(first, second)).toEqual([SHARDS, 0])
    expect(second.region.health()).toMatchObject({ reason: expect.stringContaining('clock') })
  })

  it('is outvoted in a region without peers, but not if all clocks jump together', async () => {
    const { world, open, first, addSecond } = await startSharedRegion()
    const processes = [first, await addSecond(), await open('eu-3')]
    await world.after(10_000)
    const moves = watchMoves(...processes)
    for (const { machineClock } of processes) machineClock.step(60_000)
    await world.after(10_000)
    expect(moves()).toBe(0)
    first.machineClock.step(60_000)
    await world.after(4_000)
    expect(countsOf(...processes)).toEqual([0, 2, 2])
  })

  it('moves no shard of another region', async () => {
    const { world, open, first } = await startSharedRegion({ ...optionsFor('us'), shards: 1 })
    await open('eu-2')
    const moves = watchMoves(first)
    await world.open('us-1', { ...optionsFor('eu'), shards: 1, location: 'db-us' }, false, 8_000)
    await world.after(20_000)
    expect(moves()).toBe(0)
  })
})

describe('a laptop that nobody can call', () => {
  const LAPTOP = { processes: { advertise: 'eu-9:1' } }

  it.each([
    ['can call the app', 5_000, 6_000, LAPTOP],
    ['has other options', 5_000, 6_000, { ...LAPTOP, session: { maxLifetime: '2h' } }],
    ['cannot call the app either', 20_000, 12_000, undefined],
  ] as const)('and that %s returns the shards after a restart of the app', async (_, besideMs, limitMs, options) => {
    const { world, open, first, write, setWire } = await startSharedRegion()
    if (!options) for (const name of ['eu-1', 'eu-2']) setWire('block', name, 'eu-9')
    const laptop = await open('eu-9', options)
    await world.after(besideMs)
    await world.stop(first)
    await world.until(() => laptop.region.replicas.size === SHARDS)
    const from = world.time.now
    const app = await open('eu-2')
    await world.until(() => app.region.replicas.size === SHARDS)
    expect(world.time.now - from).toBeLessThan(limitMs)
    const moves = watchMoves(app)
    await world.after(40_000)
    expect([await write(app.region), moves(), reasonOf(laptop, app)]).toEqual([[], 0, 'unreachable'])
    expect([app, laptop].map(({ region }) => region.health().isHealthy)).toEqual([true, false])
  })

  it('has no right to the shards because it came first', async () => {
    const { world, open, first, write } = await startSharedRegion()
    await world.stop(first)
    await open('eu-9', LAPTOP)
    const app = await open('eu-2')
    await world.until(() => app.region.replicas.size === SHARDS, 22_000)
    const moves = watchMoves(app)
    await world.after(30_000)
    expect([await write(app.region), moves()]).toEqual([[], 0])
  })
})

it('a process with `runsShards: false` is healthy as long as its own calls work', async () => {
  const { world, open, write, setWire } = await startSharedRegion()
  const { region, faults } = await open('eu-2', { processes: { runsShards: false, advertise: 'eu-2:1' } })
  await world.after(30_000)
  expect([region.health(), await write(region), faults]).toEqual([{ isHealthy: true }, [], []])
  setWire('block', 'eu-1', 'eu-2')
  await world.until(() => !region.health().isHealthy, 35_000)
})

it('the status names a process with `runsShards: false` that nobody can call', async () => {
  const { world, open, first } = await startSharedRegion()
  await open('eu-2', { processes: { runsShards: false, advertise: 'eu-2:1' } })
  await world.after(3_000)
  const { wholeRegion } = AppProcess.of(first.region)
  const reports = await wholeRegion.onProcesses('report')
  const own = reports.get(first.region.member.id)!
  expect(regionStatus(own.status, reports, wholeRegion).silentCallers).toEqual(['ws://eu-2:1'])
  const withAnswer = new Map([...reports, [wholeRegion.callers[0]!.id, own]])
  expect(regionStatus(own.status, withAnswer, wholeRegion).silentCallers).toBeUndefined()
})

describe('eight processes', () => {
  const startFleet = async () => {
    const region = await startSharedRegion({ shards: 16 })
    const fleet = [region.first]
    while (fleet.length < 8) fleet.push(await region.open(`eu-${fleet.length + 1}`))
    await region.world.until(() => countsOf(...fleet).every((count) => count === 2))
    await region.world.after(3_000)
    return { ...region, fleet }
  }

  it('each send only one handshake in a lease period while they are idle', async () => {
    const { world } = await startFleet()
    const dial = vi.spyOn(world.network, 'dial')
    await world.after(9_000)
    expect(dial.mock.calls.length).toBeLessThanOrEqual(8 * 3)
  })

  it('are replaced, two at a time, without a slow call', async () => {
    const { world, open, fleet, ids } = await startFleet()
    const waits: Promise<number>[] = []
    const serve = async (ms: number) => {
      for (const end = world.time.now + ms; world.time.now < end; await world.after(50)) {
        const from = world.time.now
        const writing = world.random.pick(fleet).region.increment(world.random.pick(ids), '/n', 1)
        waits.push(writing.then(() => world.time.now - from))
      }
    }
    for (let step = 0; step < 4; step++) {
      fleet.push(...(await Promise.all([open(`eu-a${step}`), open(`eu-b${step}`)])))
      for (const old of fleet.splice(0, 2)) {
        old.region.drain()
        void world.after(5_000).then(() => world.stop(old))
      }
      await serve(1_000)
    }
    await serve(9_000)
    expect(Math.max(...(await Promise.all(waits)))).toBeLessThan(200)
    expect(countsOf(...fleet)).toEqual(Array(8).fill(2))
  })
})

it.each([0, 1])('if owner %i of two cannot be called, the other one stays healthy', async (index) => {
  const { world, first, addSecond, write } = await startSharedRegion()
  const owners = [first, await addSecond()]
  const [uncallable, other] = [owners[index]!, owners[1 - index]!]
  const dial = world.network.dial.bind(world.network)
  vi.spyOn(world.network, 'dial').mockImplementation((host, url, ...rest) =>
    dial(host, url.replace(`${uncallable.name}:7300`, `${uncallable.name}:1`), ...rest),
  )
  world.network.reset(other.name, uncallable.name)
  void write(other.region)
  await world.until(() => {
    expect(other.region.health()).toEqual({ isHealthy: true })
    return other.region.replicas.size === SHARDS
  }, 25_000)
  expect(await write(other.region)).toEqual([])
})
