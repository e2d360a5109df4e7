/** Partitions, waits for replication, reads by handle and totals, in regions of several shards and processes. */
import type { Region, RegionOptions } from '@sojourn/region'
import { chai, describe, expect, it, onTestFinished } from 'vitest'
import { SECRET } from '#support/regions/regions.js'
import { MovingWorld, type Running } from '#support/simulation/moving-world.js'
import { LINK_PORT } from '../../../sim/src/regions/region.js'

const start = (regions = ['eu', 'us']) => {
  const world = new MovingWorld('drills')
  world.distanceMs = 40
  onTestFinished(() => world.close())
  const open = (name: string, options: Partial<RegionOptions> = {}) => {
    const others = regions.filter((region) => !name.startsWith(region))
    const peers = Object.fromEntries(others.map((peer) => [peer, `ws://${peer}:${LINK_PORT}`]))
    return world.open(name, { location: `dir-${name.slice(0, 2)}`, shards: 2, secret: SECRET, peers, ...options })
  }
  /** Opens two processes of a region, which run one shard each. */
  const openPair = async (region: string, options?: Partial<RegionOptions>): Promise<[Running, Running]> => {
    const first = await open(`${region}-1`, options)
    const second = await open(`${region}-2`, options)
    await world.until(() => first.region.replicas.size === 1 && second.region.replicas.size === 1)
    return [first, second]
  }
  return { world, open, openPair }
}

/** Enough sessions that every shard has some. */
const COUNT = 12
/** It chooses the ids, because a process would otherwise create all sessions in its own shards. */
const fill = (region: Region) =>
  Promise.all(
    Array.from({ length: COUNT }, (_, n) => region.create({ views: 0 }, { id: `the-id-of-the-session-${n}` })),
  )
const unmet = (names: string) => ({ code: 'QUORUM_UNMET', message: expect.stringContaining(`: ${names} did not`) })

describe('partitions and replication', () => {
  it.each(['dir', 'db'])('regions of two processes diverge in a partition, and agree after it (%s)', async (kind) => {
    const { world, openPair } = start()
    const [[{ region: eu }], [{ region: us }, { region: us2 }]] = await Promise.all([
      openPair('eu', { location: `${kind}1` }),
      openPair('us', { location: `${kind}2` }),
    ])
    const sessions = await fill(eu)
    const views = (region: Region) => Promise.all(sessions.map(async ({ id }) => (await region.get(id))?.data.views))
    await eu.replicated()
    for (const process of [us, us2]) process.isolate()
    await Promise.all(sessions.flatMap(({ id }) => [eu.increment(id, '/views'), us.increment(id, '/views')]))
    await world.after(3_000)
    expect([...(await views(eu)), ...(await views(us))]).toEqual(Array(2 * COUNT).fill(1))
    us.rejoin()
    await expect(us.replicated({ timeout: '2s' })).rejects.toMatchObject(unmet('"eu"'))
    us2.rejoin()
    await Promise.all([eu.replicated(), us.replicated()])
    for (const process of [us, us2]) process.isolate()
    expect([...(await views(eu)), ...(await views(us))]).toEqual(Array(2 * COUNT).fill(2))
  })

  it('a shard that an isolated process takes over has no link, and a wait outlasts the takeover', async () => {
    const { world, open, openPair } = start()
    const [{ region: eu }, second] = await openPair('eu')
    const { region: us } = await open('us-1')
    for (const process of [eu, second.region]) process.isolate()
    await fill(eu)
    const countAtEnd = eu.replicated({ timeout: '1m' }).then(() => us.status().sessions)
    await world.after(500)
    world.kill(second.host)
    await world.until(() => eu.replicas.size === 2)
    await world.after(6_000)
    expect(us.status().sessions).toBe(0)
    eu.rejoin()
    expect(await countAtEnd).toBe(COUNT)
  })

  it('an isolation and a wait outlast a move of the region', async () => {
    const { world, open } = start()
    const [old, { region: us }] = [await open('eu-1'), await open('us-1')]
    const { region: eu } = await open('eu-2', { location: 'db', movedFrom: 'dir-eu' })
    for (const process of [eu, old.region]) process.isolate()
    await fill(eu)
    const countAtEnd = eu.replicated({ timeout: '5m' }).then(() => us.status().sessions)
    await world.stop(old)
    await world.moved(2)
    await world.after(6_000)
    expect([eu.move?.state, us.status().sessions]).toEqual(['done', 0])
    eu.rejoin()
    expect(await countAtEnd).toBe(COUNT)
  })

  it('a wait fails at its timeout, and names only the regions that lack the writes', async () => {
    const { world, open } = start(['eu', 'us', 'ap'])
    const [{ region: eu }] = [await open('eu-1'), await open('us-1')]
    await fill(eu)
    const from = world.time.now
    await expect(eu.replicated()).rejects.toMatchObject({ ...unmet('"ap"'), need: 3, got: 2, regions: ['eu', 'us'] })
    expect(world.time.now - from).toBeCloseTo(10_000, -2)
  })

  it('a wait ends if the writes reach a peer only through a third region', async () => {
    const { open } = start(['eu', 'us', 'ap'])
    const hub = `ws://eu:${LINK_PORT}`
    await open('eu-1')
    const { region: us } = await open('us-1', { peers: { eu: hub, ap: null } })
    const { region: ap } = await open('ap-1', { peers: { eu: hub, us: null } })
    await fill(us)
    await us.replicated()
    expect(ap.status().sessions).toBe(COUNT)
  })

  it('a wait does not include later writes, or those of other regions', async () => {
    const { world, open } = start()
    const [{ region: eu }, { region: us }] = [await open('eu-1'), await open('us-1')]
    const { id } = await eu.create({})
    let isWaiting = true
    const waiting = eu.replicated().finally(() => {
      isWaiting = false
    })
    while (isWaiting) await Promise.all([eu.increment(id, '/views'), world.after(10)])
    await waiting
    await eu.replicated()
    us.isolate()
    await world.after(500)
    await expect(us.replicated({ timeout: '1s' })).resolves.toBeUndefined()
  })

  it('a wait fails if a process of the region is silent, if the region closes, or for a wrong option', async () => {
    const { world, openPair } = start()
    const [{ region: eu }] = await openPair('eu')
    await fill(eu)
    for (const options of [5_000, { timeout: 'soon' }, { regions: 1 }])
      await expect(eu.replicated(options as never)).rejects.toMatchObject({ code: 'INVALID_OPTION' })
    world.network.block('eu-2', 'eu-1')
    await expect(eu.replicated({ timeout: '1s' })).rejects.toMatchObject({ code: 'TIMEOUT' })
    world.network.unblock('eu-2', 'eu-1')
    await Promise.all([expect(eu.replicated()).rejects.toMatchObject({ code: 'REPLICA_CLOSED' }), eu.close()])
  })

  it('a process that runs no shards waits for the writes of the region, and refuses isolate() and rekey()', async () => {
    const { open } = start()
    await fill((await open('eu-1')).region)
    const { region } = await open('eu-2', { peers: undefined, processes: { runsShards: false } })
    await expect(region.replicated({ timeout: '1s' })).rejects.toMatchObject(unmet('"us"'))
    expect(() => region.isolate()).toThrow('Call it where the shards run')
    await expect(region.rekey()).rejects.toThrow('Call it where the shards run')
  })
})

it('a test library prints a region without calling its `inspect`', async () => {
  const { region } = await start(['eu']).open('eu-1')
  expect(chai.util.inspect(region)).toBe("Region { region: 'eu' }")
})

it('every process reads the session that an event or a list names', async () => {
  const { world, openPair } = start(['eu'])
  const processes = (await openPair('eu')).map(({ region }) => region)
  const eu = processes[0]!
  const named: string[] = []
  for (const process of processes) process.on('created', ({ handle }) => named.push(handle))
  const data = { z: new Date(5), $ref: Uint8Array.of(1), '': [{ a: -0 }] }
  const { id, written: _, livesForMs: __, ...session } = await eu.create(data, { subject: 'ada', device: 'Phone' })
  await world.after(1_000)
  for (const process of processes) {
    for await (const { handle } of process.sessions()) named.push(handle)
    const inspected = await process.inspect(session.handle)
    expect(inspected).toEqual(session)
    expect([Object.keys(inspected!.data), Object.isFrozen(inspected!.data)]).toEqual([Object.keys(data), true])
    await expect(process.inspect(id)).rejects.toMatchObject({ code: 'INVALID_OPTION' })
  }
  expect(named).toEqual(Array(3).fill(session.handle))
  await eu.end(id)
  for (const process of processes) expect(await process.inspect(session.handle)).toBeUndefined()
})

it('the totals cover all shards, and are missing while another process runs one', async () => {
  const { world, open } = start(['eu'])
  const { region, options } = await open('eu-1', {
    session: { idleTimeout: '2s', maxLifetime: '3s' },
    purgeGrace: '2s',
  })
  const [first] = await fill(region)
  await region.end(first!.id)
  expect(region.status()).toMatchObject({ sessions: COUNT - 1, expired: 0, tombstones: 1, collected: 0 })
  await world.until(() => region.status().expired === COUNT - 1)
  await world.until(() => region.status().collected === COUNT)
  expect(region.status()).toMatchObject({ sessions: 0, expired: 0, tombstones: 0 })
  await open('eu-2', options)
  await world.until(() => region.replicas.size === 1)
  expect(region.status()).not.toHaveProperty('sessions')
})
