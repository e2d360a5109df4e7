/** Regions get further machines, each with its own directory, or lose their place in the cluster. */
import type { RegionOptions } from '@sojourn/region'
import { describe, expect, it, onTestFinished } from 'vitest'
import { SECRET } from '#support/regions/regions.js'
import { MovingWorld, type Running } from '#support/simulation/moving-world.js'

const REMEDY = expect.stringContaining('need a server or a database')
const isHealthy = ({ region }: Running) => region.health().isHealthy
const reportsClusters = ({ faults }: Running) => faults.some((fault) => fault.includes('LINK_CLUSTER: two clusters'))

/** A sticky balancer, which leads each caller to the machine with the given number, or to that with its own. */
const sticky =
  (numbers: { readonly [caller: string]: number } = {}) =>
  (caller: string, machines: readonly string[]) =>
    `${machines[0]!.split('-')[0]}-${numbers[caller] ?? caller.split('-')[1]}`

const start = (routing: MovingWorld['routing'], seed = 'extra machines', regions = ['eu', 'us']) => {
  const world = new MovingWorld(seed)
  onTestFinished(() => world.close())
  world.routing = routing
  const open = (name: string, options: Partial<RegionOptions> = {}) => {
    const others = regions.filter((region) => !name.startsWith(region))
    const peers = Object.fromEntries(others.map((peer) => [peer, `ws://${peer}:7100`]))
    return world.open(name, { location: name, shards: 2, secret: SECRET, peers, ...options })
  }
  /** Starts the machine with this number in each region. */
  const openAll = (number: number) => Promise.all(regions.map((region) => open(`${region}-${number}`)))
  const openCluster = async (number: number) => {
    const machines = await openAll(number)
    await world.until(() => machines.every(isHealthy))
    const { id } = await machines[0]!.region.create({}, { write: 'all' })
    await world.after(5_000)
    return { machines, id }
  }
  /** Checks the health of machines all the time. */
  const watch = async (ms: number, healthy: readonly Running[], unhealthy: readonly Running[] = []) => {
    for (let passed = 0; passed < ms; passed += 100, await world.after(100))
      expect(
        [...healthy.filter((each) => !isHealthy(each)), ...unhealthy.filter(isHealthy)].map(({ name }) => name),
      ).toEqual([])
  }
  return { world, open, openAll, openCluster, watch }
}

const expectShutOut = async (machines: readonly Running[], id: string) => {
  for (const { region } of machines) {
    expect(region.health()).toEqual({ isHealthy: false, reason: REMEDY })
    for (const call of [() => region.get(id), () => region.end(id), () => region.create({})])
      await expect(call()).rejects.toMatchObject({ code: 'UNAVAILABLE', message: REMEDY })
  }
}

describe('[RIVAL-1] empty machines beside filled ones', () => {
  it.each<[string, MovingWorld['routing'], string[]]>([
    ['a name with all addresses', 'dns', ['eu', 'us']],
    ['a name with all addresses, in three regions', 'dns', ['eu', 'us', 'ap']],
    ['a balancer', 'balancer', ['eu', 'us']],
    ['a sticky balancer that leads one of them to a filled one', sticky({ 'us-2': 1, 'us-3': 1 }), ['eu', 'us']],
  ])('never become healthy, and fail their calls, behind %s', async (_, routing, regions) => {
    const { openAll, openCluster, watch } = start(routing, 'extra machines', regions)
    const { machines, id } = await openCluster(1)
    const extra = (await Promise.all([openAll(2), openAll(3)])).flat()
    await watch(25_000, machines, extra)
    await expectShutOut(extra, id)
  })

  it.each(['a', 'b', 'c'])('do not take the place of one that restarts (%s)', async (seed) => {
    const { world, openAll, openCluster, watch } = start('dns', seed)
    const { machines, id } = await openCluster(1)
    const extra = (await Promise.all([openAll(2), openAll(3)])).flat()
    await world.after(1_000)
    const restarted = await world.restart(machines[1]!, machines[1]!.options)
    await watch(25_000, [machines[0]!], extra)
    expect([isHealthy(restarted), (await restarted.region.get(id))?.id]).toEqual([true, id])
  })

  it('take over with all sessions once the old ones have stopped, one region after the other', async () => {
    const { world, openAll, openCluster } = start('dns')
    const { machines, id } = await openCluster(1)
    const next = await openAll(2)
    await world.after(10_000)
    for (const [index, old] of machines.entries()) {
      await world.stop(old)
      await world.until(() => isHealthy(next[index]!), 40_000)
    }
    for (const { region } of next) expect((await region.get(id))?.id).toBe(id)
  })
})

it('[RIVAL-1] a first deploy with two machines in each region forms no cluster, until only one is left', async () => {
  const { world, openAll, watch } = start('dns')
  const [first, second] = await Promise.all([openAll(1), openAll(2)])
  await watch(10_000, [], [...first, ...second])
  for (const { region } of first) await expect(region.create({})).rejects.toMatchObject({ message: REMEDY })
  for (const machine of second) await world.stop(machine)
  await world.until(() => first.every(isHealthy), 25_000)
})

it('[HEALTH-2] a region with sessions keeps serving if its first peer finds a second machine beside it', async () => {
  const { world, open, watch } = start('dns')
  const eu = await open('eu-1', { peers: {} })
  const { id } = await eu.region.create({})
  const filled = await world.restart(eu, { ...eu.options, peers: { us: 'ws://us:7100' } })
  await open('eu-2')
  await world.until(() => isHealthy(filled))
  await open('us-1')
  await watch(15_000, [filled])
  expect((await filled.region.get(id))?.id).toBe(id)
})

describe('[RIVAL-2] two clusters that a sticky balancer has kept apart', () => {
  const split = async () => {
    const parts = start(sticky())
    return { ...parts, older: await parts.openCluster(1), younger: await parts.openCluster(2) }
  }

  it('the younger one gives way when its address leads to the older one, and stays so', async () => {
    const { world, older, younger, watch } = await split()
    world.routing = sticky({ 'eu-2': 1 })
    await watch(45_000, older.machines)
    await expectShutOut(younger.machines, older.id)
    expect([reportsClusters(younger.machines[0]!), reportsClusters(older.machines[1]!)]).toEqual([true, true])
    world.routing = sticky()
    await watch(20_000, older.machines, younger.machines)
  })

  it('both report it when the older one calls the younger one, and no caller stops a region', async () => {
    const { world, older, younger, watch } = await split()
    world.routing = sticky({ 'eu-1': 2 })
    await watch(45_000, [...older.machines, ...younger.machines])
    expect([reportsClusters(older.machines[0]!), reportsClusters(younger.machines[1]!)]).toEqual([true, true])
  })

  it('a cluster that has restarted since its founding reports the other one, and keeps serving', async () => {
    const { world, older, younger, watch } = await split()
    const restarted = await world.restart(younger.machines[0]!, younger.machines[0]!.options)
    await world.after(5_000)
    world.routing = sticky({ 'eu-2': 1 })
    await watch(45_000, [...older.machines, restarted, younger.machines[1]!])
    expect(reportsClusters(restarted)).toBe(true)
  })
})

it('[RIVAL-2] deploys and crashes of regions in databases never look like a second cluster', async () => {
  const { world, open } = start('dns', 'deploys', ['eu', 'us', 'ap'])
  const all: Running[] = []
  for (const number of [1, 2, 3]) {
    const previous = [...world.running]
    const openIn = (region: string) => open(`${region}-${number}`, { location: `db-${region}` })
    all.push(...(await Promise.all(['eu', 'us', 'ap'].map(openIn))))
    await world.after(5_000)
    for (const machine of previous) if (number === 2) await world.stop(machine)
    for (const machine of previous) if (number === 3) machine.host.kill(false)
    await world.after(15_000)
  }
  expect(all.filter(reportsClusters)).toEqual([])
  expect(all.slice(-3).map(isHealthy)).toEqual([true, true, true])
})

describe('[RIVAL-3] a region that its peers have removed', () => {
  const REMOVED = { code: 'UNAVAILABLE', message: expect.stringContaining('have removed') }
  const expectRemoved = async ({ region }: Running, id: string) => {
    expect(region.health()).toEqual({ isHealthy: false, reason: expect.stringContaining('was removed') })
    await expect(region.end(id)).rejects.toMatchObject(REMOVED)
    await expect(region.get(id)).rejects.toMatchObject(REMOVED)
  }

  it('fails its calls while its peer says so, until it is added again', async () => {
    const { world, openCluster } = start('dns')
    const { machines, id } = await openCluster(1)
    const [eu, us] = machines as [Running, Running]
    us.region.removePeer('eu')
    await world.after(10)
    await expectRemoved(eu, id)
    for (let round = 0; round < 12; round++) {
      await world.after(5_000)
      await expectRemoved(eu, id)
    }
    us.region.addPeer('eu', 'ws://eu:7100')
    await world.until(() => isHealthy(eu), 5_000)
    expect((await eu.region.get(id))?.id).toBe(id)
  })

  it.each([
    ['dials', 'ws://us:7100'],
    ['does not dial', null],
  ])('serves again once a peer that it %s is gone, also if that returns with other peers', async (_, url) => {
    const { world, openCluster, watch } = start('dns')
    const { machines, id } = await openCluster(1)
    const [eu, us] = machines as [Running, Running]
    eu.region.addPeer('us', url)
    await world.after(5_000)
    us.region.removePeer('eu')
    await world.after(10)
    await expectRemoved(eu, id)
    await world.stop(us)
    await world.until(() => isHealthy(eu), 30_000)
    await world.open(us.name, { ...us.options, peers: {} })
    await watch(10_000, [eu])
    expect((await eu.region.get(id))?.id).toBe(id)
  })

  it('learns of it when it returns', async () => {
    const { world, open, openCluster } = start('dns')
    const { machines, id } = await openCluster(1)
    await world.stop(machines[0]!)
    machines[1]!.region.removePeer('eu')
    const returned = await open('eu-1')
    await world.after(1_000)
    await expectRemoved(returned, id)
  })

  it('only fails its health check if none of several peers lists it, because they may share a typo', async () => {
    const { world, openCluster } = start('dns', 'removed', ['eu', 'us', 'ap'])
    const { machines, id } = await openCluster(1)
    const [eu, us, ap] = machines as [Running, Running, Running]
    await world.restart(us, { ...us.options, peers: { ap: 'ws://ap:7100' } })
    await world.stop(ap)
    await world.after(10_000)
    expect([isHealthy(eu), (await eu.region.get(id))?.id]).toEqual([true, id])
    await world.open(ap.name, { ...ap.options, peers: { us: 'ws://us:7100' } })
    await world.after(10_000)
    expect([isHealthy(eu), (await eu.region.get(id))?.id]).toEqual([false, id])
  })

  it.each([
    ['has lost its list of peers', { peers: {} }],
    ['has another secret', { secret: `${SECRET}, mistyped` }],
  ])('is not one whose only peer %s', async (_, mistake) => {
    const { world, openCluster, watch } = start('dns')
    const { machines, id } = await openCluster(1)
    const [eu, us] = machines as [Running, Running]
    await world.restart(us, { ...us.options, ...mistake })
    await watch(10_000, [eu])
    expect(await eu.region.end(id)).toBe(true)
  })
})
