/** Processes with `processes.standby`, which run shards only while no better process can. */
import { SojournError } from '@sojourn/core/internal'
import { AppProcess, regionStatus } from '@sojourn/region/admin'
import { describe, expect, it } from 'vitest'
import { SECRET } from '#support/regions/regions.js'
import type { Running } from '#support/simulation/moving-world.js'
import { SHARDS, startSharedRegion } from '#support/simulation/shared-region.js'

const ON_STANDBY = { processes: { standby: true } }
const ORDINARY = { processes: {} }
const shardCounts = (...processes: Running[]) => processes.map(({ region }) => region.replicas.size)
const isHealthy = ({ region }: Running) => region.health().isHealthy

describe.each([
  ['directory', 1],
  ['directory', SHARDS],
  ['db', SHARDS],
])('in a %s of %i shards', (location, shards) => {
  /** Starts two processes on standby, and then the one that should run the shards. */
  const start = async () => {
    const region = await startSharedRegion({ location, shards, ...ON_STANDBY })
    const second = await region.open('eu-2')
    const openOwner = async () => {
      const owner = await region.open('eu-3', ORDINARY)
      await region.world.until(() => owner.region.replicas.size === shards, 10_000)
      return owner
    }
    return { ...region, second, openOwner, owner: await openOwner() }
  }

  it('the shards go to the process that is not on standby, and return when it drains or dies', async () => {
    const { world, first, second, owner, openOwner, write } = await start()
    const reasons = owner.region.status().processes.map(({ passedOver }) => passedOver)
    expect(reasons.toSorted()).toEqual(['standby', 'standby', undefined])
    owner.region.drain()
    await world.until(() => first.region.replicas.size + second.region.replicas.size === shards, 2_000)
    await world.stop(owner)
    expect(await write(first.region)).toEqual([])
    await world.after(10_000)
    world.kill((await openOwner()).host)
    expect(await write(second.region)).toEqual([])
    expect([first, second].map(isHealthy)).toEqual([true, true])
  })

  it('a process on standby that hangs or restarts delays no call, and moves no shard', async () => {
    const { world, open, first, second, owner, write } = await start()
    const replicas = [...owner.region.replicas.values()]
    expect(await write(first.region)).toEqual([])
    first.host.pause()
    await world.stop(await open('eu-4'))
    for (let step = 0; step < 15; step++, await world.after(1_000)) {
      const from = world.time.now
      expect([await write(second.region), isHealthy(second)]).toEqual([[], true])
      expect(world.time.now - from).toBeLessThan(200)
    }
    expect([...owner.region.replicas.values()].every((replica) => replicas.includes(replica))).toBe(true)
  })

  it('processes on standby get no shards by stalling one after another', async () => {
    const { world, first, second, owner } = await start()
    for (const { host } of [first, second])
      for (let stall = 0; stall < 12; stall++, await world.after(3_000)) {
        host.pause()
        await world.after(1_900)
        host.resume()
        expect(shardCounts(first, second, owner)).toEqual([0, 0, shards])
      }
    expect([first.faults, second.faults]).toEqual([[], []])
  })

  it('a process on standby takes over from one that cannot open the shards', async () => {
    const { world, first, second, owner, write } = await start()
    world.opening = (_, host) => {
      if (host !== first.host && host !== second.host) throw new SojournError('STORE_FAILED', 'too many open files')
    }
    await world.open('eu-4', owner.options)
    await world.stop(owner)
    for (let step = 0; step < 30; step++, await world.after(2_000)) expect(await write(first.region)).toEqual([])
  })
})

describe.each(['directory', 'db'])('processes that are all on standby, in a %s,', (location) => {
  it('divide the shards, and spare one that keeps stalling', async () => {
    const { world, first, addSecond, write } = await startSharedRegion({ location, ...ON_STANDBY })
    const second = await addSecond()
    expect(first.region.status().processes.map(({ passedOver }) => passedOver)).toEqual([undefined, undefined])
    for (let stall = 0; stall < 10; stall++, await world.after(3_000)) {
      second.host.pause()
      await world.after(1_900)
      second.host.resume()
    }
    expect(shardCounts(first, second)).toEqual([SHARDS, 0])
    expect(await write(second.region)).toEqual([])
  })
})

it('a script with more options gets no shard while a process on standby hands them all over', async () => {
  const { world, open, first } = await startSharedRegion({ location: 'directory', shards: 1, ...ON_STANDBY })
  const script = await open('eu-2', { ...ORDINARY, session: { atomic: ['/other'] } })
  const owner = await open('eu-3', ORDINARY)
  await world.after(5_000)
  expect(shardCounts(first, script, owner)).toEqual([0, 0, 1])
})

it('in a database, a short script on standby moves no shard', async () => {
  const { world, open, first } = await startSharedRegion(ON_STANDBY)
  await world.after(7_000)
  await open('eu-2')
  for (let step = 0; step < 20; step++, await world.after(200)) expect(first.region.replicas.size).toBe(SHARDS)
})

it('a process that is standing by has the health of the one that runs the shards', async () => {
  const peers = (...names: string[]) => Object.fromEntries(names.map((name) => [name, `ws://${name}:7100`]))
  const { world, open, first } = await startSharedRegion({ location: 'eu', shards: 1, peers: peers('us', 'ap') })
  const others = await Promise.all([
    world.open('us-1', { location: 'us', secret: SECRET, peers: peers('eu', 'ap') }),
    world.open('ap-1', { location: 'ap', secret: SECRET, peers: peers('eu', 'us') }),
  ])
  await world.until(() => [first, ...others].every(isHealthy))
  await others[0].region.create({}, { write: 'all' })
  const standby = await open('eu-2', ON_STANDBY)
  await world.until(() => isHealthy(standby), 1_000)
  for (const { region } of others) region.removePeer('eu')
  await world.until(() => !isHealthy(standby), 15_000)
  expect(standby.region.health()).toEqual(first.region.health())
})

describe.each([
  ['without standby', ORDINARY],
  ['on standby', ON_STANDBY],
])('processes %s', (_, options) => {
  it.each([
    [1, undefined],
    [SHARDS, { us: null }],
  ])('are unhealthy while none can open one of %i shards (peers: %j)', async (shards, peers) => {
    const { world, open, first, write } = await startSharedRegion({ location: 'directory', shards, peers })
    const processes = [first, await open('eu-2', options), await open('eu-3', options), await open('eu-4')]
    if (peers) await world.open('us-1', { location: 'us', shards, secret: SECRET, peers: { eu: 'ws://eu:7100' } })
    await world.until(() => processes.every(isHealthy))
    await world.after(5_000)
    world.opening = (shard) => {
      if (shard === 0) throw new SojournError('STORE_FAILED', 'no space left')
    }
    const owner = processes.find(({ region }) => region.replicas.has(0))!
    const rest = processes.filter((process) => process !== owner)
    world.kill(owner.host)
    await world.until(() => !rest.some(isHealthy), 10_000)
    const unhealthy = { isHealthy: false, reason: expect.stringMatching(/cannot open the shards: .*no space left/) }
    for (let step = 0; step < 200; step++, await world.after(50))
      for (const { region } of rest) expect(region.health()).toEqual(unhealthy)
    world.opening = () => {}
    await world.until(() => rest.every(isHealthy), 5_000)
    expect(await write(rest[0]!.region)).toEqual([])
  })
})

it('a region without peers stays healthy while it serves any shard', async () => {
  const { world, first, addSecond, write } = await startSharedRegion({ location: 'directory' })
  const second = await addSecond()
  world.opening = () => {
    throw new SojournError('STORE_CORRUPT', 'a damaged table')
  }
  world.kill(first.host)
  await world.after(10_000)
  expect([second.region.replicas.size, isHealthy(second)]).toEqual([SHARDS / 2, true])
  expect(await write(second.region)).not.toEqual([])
})

it('the status names a hung process without shards, and does not wait long for it', async () => {
  const { world, open, first } = await startSharedRegion({ location: 'directory' })
  const hung = await open('eu-2', ON_STANDBY)
  await world.after(2_000)
  hung.host.pause()
  const from = world.time.now
  const { wholeRegion } = AppProcess.of(first.region)
  const reports = await wholeRegion.onProcesses('report')
  const { silentProcesses } = regionStatus(reports.get(first.region.member.id)!.status, reports, wholeRegion)
  expect(silentProcesses).toEqual([expect.stringContaining(hung.region.member.id)])
  expect(world.time.now - from).toBeLessThan(6_000)
})
