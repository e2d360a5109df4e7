/** The health check of a region's processes. */
import { type SharedStorage, SojournError } from '@sojourn/core/internal'
import { expect, it, onTestFinished } from 'vitest'
import { SECRET } from '#support/regions/regions.js'
import { MovingWorld, type Running } from '#support/simulation/moving-world.js'

const start = () => {
  const world = new MovingWorld('health')
  onTestFinished(() => world.close())
  const open = (name: string, peers: readonly string[] = [], secret = SECRET) =>
    world.open(name, {
      ...{ location: `db-${name.split('-')[0]}`, shards: 2, secret },
      peers: Object.fromEntries(peers.map((peer) => [peer, `ws://${peer}:7100`])),
    })
  return { world, open }
}

const HEALTHY = { isHealthy: true }
const isHealthy = ({ region }: Running) => region.health().isHealthy
const unhealthy = (reason: string) => ({ isHealthy: false, reason: expect.stringContaining(reason) })

it('a process is healthy from its opening until it closes, except while its database is away', async () => {
  const { world, open } = start()
  const [good, cut] = [await open('eu-1'), await open('eu-2')]
  expect([good.region.health(), cut.region.health()]).toEqual([HEALTHY, HEALTHY])
  expect(await cut.region.isCaughtUp()).toBe(true)
  world.network.block('eu-2', 'db-eu')
  await world.after(3_000)
  expect([good.region.health(), cut.region.health()]).toEqual([HEALTHY, unhealthy('storage')])
  expect(await cut.region.isCaughtUp()).toBe(true)
  world.network.unblock('eu-2', 'db-eu')
  await world.until(() => isHealthy(cut), 10_000)
  const closing = cut.region.close()
  expect(cut.region.health()).toEqual(unhealthy('closed'))
  await closing
})

it('a process stays healthy while another one hands over, or is killed', async () => {
  const { world, open } = start()
  const earlier = await open('eu-0')
  await earlier.region.create({})
  await world.stop(earlier)
  const [staying, closing, killed] = [
    await open('eu-1', ['us']),
    await open('eu-2', ['us']),
    await open('eu-3', ['us']),
  ]
  expect(staying.region.health()).toEqual(unhealthy('no link to "us" yet'))
  await world.after(20_000)
  void world.stop(closing)
  world.kill(killed.host)
  for (let step = 0; step < 1_200; step++, await world.after(50)) expect(staying.region.health()).toEqual(HEALTHY)
})

it.each([
  ['has another secret', ['sa'], `${SECRET}, mistyped`, 'LINK_SECRET'],
  ['does not know it', [], SECRET, 'LINK_REGION'],
])('a new region has not caught up while its peer %s, and says why', async (_, known, secret, code) => {
  const { world, open } = start()
  const alone = await open('eu-1')
  const { id } = await alone.region.create({})
  const peers = Object.fromEntries(known.map((peer) => [peer, `ws://${peer}:7100`]))
  const eu = await world.restart(alone, { ...alone.options, peers })
  await world.after(10_000)
  const added = [await open('sa-1', ['eu'], secret), await open('sa-2', ['eu'], secret)]
  await world.after(30_000)
  for (const { region, faults } of added) {
    expect([await region.isCaughtUp(), region.health()]).toEqual([false, unhealthy(code)])
    expect(faults).toEqual([expect.stringContaining(`${code}: the region cannot catch up with "eu"`)])
  }
  expect(eu.region.health()).toEqual(HEALTHY)
  await world.restart(eu, { ...eu.options, secret, peers: { sa: null } })
  await world.until(() => added.every(isHealthy))
  expect((await added[0]!.region.get(id))?.id).toBe(id)
})

it('another peer stands in for one that refuses, but only if it has sessions', async () => {
  const { world, open } = start()
  await open('eu-1')
  const [us, sa] = [await open('us-1', ['eu', 'sa']), await open('sa-1', ['eu', 'us'])]
  await world.after(30_000)
  expect([us, sa].map(isHealthy)).toEqual([false, false])
  for (let count = 0; count < 20; count++) await us.region.create({})
  await world.until(() => isHealthy(sa), 5_000)
})

it('[HEALTH-2] a region with sessions of its own adds a first peer that refuses it, and stays healthy', async () => {
  const { world, open } = start()
  const first = await open('eu-1')
  // One of the two shards stays empty.
  await first.region.create({})
  await open('us-1', ['eu'], `${SECRET}, mistyped`)
  const second = await open('eu-2', ['us'])
  await world.until(() => isHealthy(second), 10_000)
  await world.stop(first)
  const restarted = await world.restart(second, second.options)
  await world.until(() => isHealthy(restarted), 10_000)
  expect([await restarted.region.isCaughtUp(), restarted.faults]).toEqual([true, []])
})

it('an empty region keeps waiting through a deploy, even if its refusing peer has stopped', async () => {
  const { world, open } = start()
  const eu = await open('eu-1')
  const first = await open('us-1', ['eu'])
  await world.after(10_000)
  await world.stop(eu)
  const second = await open('us-2', ['eu'])
  await world.stop(first)
  await world.after(20_000)
  expect(second.region.health()).toEqual(unhealthy('"eu"'))
})

it('a new region is not filled by a restored one, until that has the logouts of all peers', async () => {
  const { world, open } = start()
  const [eu, us] = [await open('eu-1', ['us', 'sa']), await open('us-1', ['eu'])]
  const { id } = await eu.region.create({})
  await world.after(10_000)
  await eu.region.storage.notes!.write('restored', '0')
  await world.stop(eu)
  await us.region.end(id)
  await world.stop(us)
  await open('eu-2', ['us', 'sa'])
  const sa = await open('sa-1', ['eu'])
  await world.after(20_000)
  expect(sa.region.health()).toEqual(unhealthy('restored or being filled itself'))
  await open('us-2', ['eu'])
  await world.until(() => isHealthy(sa), 20_000)
  expect(await sa.region.get(id)).toBeUndefined()
})

it('[HEALTH-2] a region that has served without peers stays healthy when its first peer has more', async () => {
  const { world, open } = start()
  world.distanceMs = 100
  const first = await open('eu-1')
  await first.region.create({})
  const us = await open('us-1')
  await Promise.all(Array.from({ length: 400 }, () => us.region.create({ token: 'x'.repeat(3_000) })))
  const eu = await world.restart(first, { ...first.options, peers: { us: null } })
  await world.until(() => isHealthy(eu))
  us.region.addPeer('eu', 'ws://eu:7100')
  await world.until(() => [...eu.region.replicas.values()].every((replica) => replica.status().sessions > 1))
  world.kill(us.host)
  await world.after(1_000)
  expect([eu.region.health(), (await eu.region.count()) < 400]).toEqual([HEALTHY, true])
})

it('[HEALTH-7] a region waits for a dead peer as long as it was away, warns, and then restarts quickly', async () => {
  const { world, open } = start()
  const [eu, us] = [await open('eu-1', ['us']), await open('us-1', ['eu'])]
  await eu.region.create({})
  await world.after(3_000)
  await Promise.all([world.stop(eu), world.stop(us)])
  await world.after(20_000)
  const returned = await open('eu-2', ['us'])
  await world.after(19_000)
  expect(returned.region.health()).toEqual(unhealthy('"us"'))
  await world.until(() => isHealthy(returned), 7_000)
  await world.after(2_000)
  expect(returned.notices).toEqual([expect.stringContaining('stopped waiting for "us"')])
  await world.stop(returned)
  await world.after(20_000)
  const survivor = await open('eu-3', ['us'])
  await world.until(() => isHealthy(survivor), 5_500)
})

it('[HEALTH-7] a long stop during the wait for a peer does not count as waiting', async () => {
  const { world, open } = start()
  const [eu, us] = [await open('eu-1', ['us']), await open('us-1', ['eu'])]
  await eu.region.create({})
  await world.after(3_000)
  await Promise.all([world.stop(eu), world.stop(us)])
  await world.stop(await open('eu-2', ['us']))
  await world.after(90_000)
  const returned = await open('eu-3', ['us'])
  await world.after(50_000)
  expect(returned.region.health()).toEqual(unhealthy('"us"'))
  await world.until(() => isHealthy(returned), 12_000)
})

it('a storage that refuses writes makes a process unhealthy only while it also refuses logouts', async () => {
  const { world, open } = start()
  let refuses: 'nothing' | 'data' | 'everything' = 'nothing'
  const refusing = (storage: SharedStorage) => {
    const openShard = storage.open.bind(storage)
    storage.open = async (shard) => {
      const opened = (await openShard(shard))!
      const append = opened.journal.append.bind(opened.journal)
      opened.journal.append = async (after, bytes, isEssential) => {
        if (refuses === 'everything' || (refuses === 'data' && !isEssential))
          throw new SojournError('STORE_FAILED', 'full')
        await append(after, bytes, isEssential)
      }
      return opened
    }
    return storage
  }
  Object.assign(world, { aroundStorage: refusing })
  const { region } = await open('eu-1')
  const states = []
  for (refuses of ['data', 'everything', 'data'] as const) {
    await expect(region.create({ n: 1 })).rejects.toThrow('full')
    await world.after(3_000)
    states.push(region.health())
  }
  expect(states).toEqual([HEALTHY, unhealthy('even renewals and logouts'), HEALTHY])
})
