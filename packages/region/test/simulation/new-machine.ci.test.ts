/** `eu` gets a new machine, while the old one may still run. */
import type { RegionOptions } from '@sojourn/region'
import { describe, expect, it, onTestFinished } from 'vitest'
import { SECRET } from '#support/regions/regions.js'
import { MovingWorld, type Running } from '#support/simulation/moving-world.js'

const EU = 'ws://eu:7100'
const US = 'ws://us:7100'
const AP = 'ws://ap:7100'
const ON_STANDBY = { processes: { standby: true } }
const WAITING = { isHealthy: false, reason: expect.stringContaining('previous machine still runs') }
/** A machine for which the transport's `dial` throws. */
const UNDIALABLE = 'undialable'
const isHealthy = ({ region }: Running) => region.health().isHealthy

const start = async (shards = 1, oldLocation = 'old', links: RegionOptions['links'] = {}, seed = 'new machine') => {
  const world = new MovingWorld(seed)
  onTestFinished(() => world.close())
  world.routing = 'balancer'
  let machineOfEu = 'old'
  world.aroundLinks = (transport) => ({
    ...transport,
    dial: (url, ...more) => {
      if (machineOfEu === UNDIALABLE && url.includes('//eu:')) throw new Error('the transport cannot dial')
      return transport.dial(url.replace('//eu:', `//${machineOfEu}:`), ...more)
    },
  })
  const common = { shards, links, secret: SECRET }
  const openEu = (name: string, location: string, options: Partial<RegionOptions> = {}) =>
    world.open(name, { ...common, region: 'eu', location, peers: { us: US }, ...options })
  const old = await openEu('old-1', oldLocation)
  const us = await world.open('us-1', { ...common, location: 'us', peers: { eu: EU } })
  await world.until(() => [old, us].every(isHealthy))
  const sessions = await Promise.all(Array.from({ length: 12 }, () => old.region.create({}, { write: 'all' })))
  const ids = sessions.map(({ id }) => id)
  const liveAt = async ({ region }: Running) => (await Promise.all(ids.map((id) => region.get(id)))).filter(Boolean)
  const pointAt = (machine: string) => {
    machineOfEu = machine
  }
  return { world, old, us, ids, openEu, pointAt, liveAt }
}

it('[REGION-22] a second machine with its own directory fails its calls, until it has replaced the first', async () => {
  const { world, old, ids, openEu, pointAt, liveAt } = await start()
  const second = await openEu('new-1', 'new')
  await world.after(10_000)
  const refusal = { code: 'UNAVAILABLE', message: expect.stringContaining('need a server or a database') }
  await expect(second.region.get(ids[0]!)).rejects.toMatchObject(refusal)
  await expect(second.region.end(ids[0]!)).rejects.toMatchObject(refusal)
  await expect(second.region.create({})).rejects.toMatchObject(refusal)
  pointAt('new')
  await world.stop(old)
  await world.until(() => isHealthy(second), 60_000)
  expect(await liveAt(second)).toHaveLength(ids.length)
})

describe('a new machine', () => {
  it.each([
    ['after', 0, 1],
    ['before', 10_000, 2],
  ])('that starts %s the address leads to it waits until the old one has closed', async (_, earlyMs, shards) => {
    const { world, old, us, ids, openEu, pointAt, liveAt } = await start(shards)
    if (earlyMs === 0) pointAt('new')
    const next = [await openEu('new-1', 'new'), await openEu('new-2', 'new'), await openEu('new-3', 'new', ON_STANDBY)]
    await world.after(earlyMs)
    pointAt('new')
    for (let step = 0; step < 70; step++, await world.after(1_000)) expect(next.some(isHealthy)).toBe(false)
    for (const { region } of next) expect(region.health()).toEqual(WAITING)
    expect([old, us].map(isHealthy)).toEqual([true, true])

    for (const id of ids) await old.region.end(id)
    await world.stop(old)
    await world.until(() => next.every(isHealthy), 20_000)
    expect([await liveAt(us), await liveAt(next[0]!)]).toEqual([[], []])
  })

  it('keeps waiting while the peer restarts, and the instances of the old machine stop one by one', async () => {
    const { world, old, us, ids, openEu, pointAt, liveAt } = await start(2)
    const others = [await openEu('old-2', 'old', ON_STANDBY), await openEu('old-3', 'old', ON_STANDBY)]
    await world.after(2_000)
    pointAt('new')
    const next = await openEu('new-1', 'new', { links: { maxReconnectDelay: 250 } })
    await world.after(6_000)
    const peer = await world.restart(us, us.options)
    await world.after(3_000)
    world.kill(old.host)
    await world.after(3_000)
    await world.stop(others[0]!)
    await world.after(3_000)
    expect(next.region.health()).toEqual(WAITING)
    for (const id of ids) await others[1]!.region.end(id)
    await world.stop(others[1]!)
    await world.until(() => isHealthy(next), 20_000)
    expect([await liveAt(peer), await liveAt(next)]).toEqual([[], []])
  })

  it('keeps waiting if the peer restarts after three seconds, before the next dial', async () => {
    const { world, old, us, openEu, pointAt } = await start()
    pointAt('new')
    const next = await openEu('new-1', 'new')
    await world.after(3_300)
    await world.restart(us, us.options)
    await world.after(20_000)
    expect([isHealthy(old), next.region.health()]).toEqual([true, WAITING])
  })

  it.each([0, 1_500, 10_000])(
    'that starts before the address leads to it keeps waiting if the peer restarts after %i ms',
    async (delayMs) => {
      const { world, old, us, openEu, pointAt } = await start()
      const next = await openEu('new-1', 'new')
      await world.after(delayMs)
      const peer = await world.restart(us, us.options)
      await world.after(15_000)
      pointAt('new')
      await world.restart(peer, peer.options)
      await world.after(20_000)
      expect([isHealthy(old), next.region.health()]).toEqual([true, WAITING])
    },
  )

  it.each(['a', 'c'])('waits for the backoff of the old one after a downtime of the peer (%s)', async (seed) => {
    const { world, old, us, openEu, pointAt } = await start(1, 'old', { maxReconnectDelay: '30s' }, seed)
    const next = await openEu('new-1', 'new')
    await world.after(10_000)
    pointAt('new')
    await world.after(70_000)
    await world.stop(us)
    await world.after(60_000)
    await world.open('us-1', us.options)
    await world.after(40_000)
    expect([old, next].map(isHealthy)).toEqual([true, false])
  })

  it('is not only called a clone, before the address leads to it', async () => {
    const { world, us, openEu } = await start()
    const next = await openEu('new-1', 'new')
    await world.after(30_000)
    for (const { notices } of [us, next]) expect(notices.join()).toContain('new machine')
  })

  it('keeps waiting after a pause of the peer, although it answers sooner than the old one', async () => {
    const { world, old, us, openEu, pointAt } = await start()
    world.network.setWire('old-1', 'us-1', { ...world.network.wire('old-1', 'us-1'), latencyMs: 150 })
    pointAt('new')
    const next = await openEu('new-1', 'new')
    await world.after(20_000)
    us.host.pause()
    await world.after(8_000)
    us.host.resume()
    await world.after(20_000)
    expect([isHealthy(old), next.region.health()]).toEqual([true, WAITING])
  })

  it("is still told to wait after the peer's transport has thrown at a probe", async () => {
    const { world, us, openEu, pointAt } = await start()
    pointAt(UNDIALABLE)
    const next = await openEu('new-1', 'new')
    await world.after(2_000)
    pointAt('new')
    await world.after(20_000)
    expect(next.region.health()).toEqual(WAITING)
    expect(us.faults.splice(0).join()).toContain('the transport cannot dial')
  })

  it.each<[string, (peer: Running) => void]>([
    ['has crashed', ({ host }) => host.kill(true)],
    ['hangs', ({ host }) => host.pause()],
  ])('becomes healthy although a second peer that has refused it %s', async (_, fail) => {
    const { world, old, us, openEu, pointAt } = await start()
    const ap = await world.open('ap-1', { ...us.options, location: 'ap', peers: { eu: EU, us: US } })
    for (const { region } of [old, us]) region.addPeer('ap', AP)
    await world.until(() => isHealthy(ap))
    await world.after(5_000)
    pointAt('new')
    const next = await openEu('new-1', 'new', { peers: { us: US, ap: AP } })
    await world.after(20_000)
    fail(ap)
    await world.after(20_000)
    expect(next.region.health()).toEqual(WAITING)
    await world.stop(old)
    await world.until(() => isHealthy(next), 30_000)
  })
})

it.each([
  ['of its current run', false],
  ['that was made at its last restart', true],
])('a new machine with a copy %s waits for the old one, too', async (_, isCold) => {
  const { world, us, ids, openEu, pointAt, liveAt, ...first } = await start(1, 'db-old')
  if (isCold) await world.stop(first.old)
  world.cloneDatabase('db-old', 'db-new')
  const old = isCold ? await openEu('old-1', 'db-old') : first.old
  await world.after(70_000)
  pointAt('new')
  const next = await openEu('new-1', 'db-new')
  await world.after(20_000)
  expect(next.region.health()).toEqual(WAITING)
  for (const id of ids) await old.region.end(id)
  await world.stop(old)
  await world.until(() => isHealthy(next), 20_000)
  expect([await liveAt(us), await liveAt(next)]).toEqual([[], []])
})

it.each([
  ['has led to nobody for a moment', 20_000, 'old'],
  ['led to the new one, which had not started, at a handover', 0, 'new'],
])('the old machine keeps its link if its address %s', async (_, downMs, machine) => {
  const { world, old, openEu, pointAt } = await start()
  pointAt('new')
  await world.stop(old)
  await world.after(downMs)
  const restarted = await openEu('old-1', 'old')
  await world.after(200)
  pointAt(machine)
  await world.after(3_000)
  pointAt('new')
  const next = await openEu('new-1', 'new')
  await world.after(10_000)
  expect([isHealthy(restarted), next.region.health()]).toEqual([true, WAITING])
})

it('the real region takes the link from an exact copy that has never answered at its address', async () => {
  const { world, old, us, openEu } = await start(1, 'db-old')
  await world.stop(old)
  world.cloneDatabase('db-old', 'db-staging')
  await openEu('staging-1', 'db-staging')
  await world.after(20_000)
  const real = await openEu('old-1', 'db-old')
  await world.until(() => isHealthy(real), 5_000)
  const { id } = await real.region.create({}, { write: 'all' })
  expect(await us.region.get(id)).toBeDefined()
})

it('the real region takes the link from a dump, also after losing its disk', async () => {
  const { world, old, us, openEu, liveAt, ids } = await start(1, 'db-old')
  world.cloneDatabase('db-old', 'db-staging')
  await world.stop(old)
  await openEu('staging-1', 'db-staging')
  await world.after(20_000)
  await world.restart(us, us.options)
  await world.after(10_000)
  const real = await openEu('old-1', 'empty')
  await world.until(() => isHealthy(real), 5_000)
  expect(await liveAt(real)).toHaveLength(ids.length)
})

it.each([
  ['is empty', 'empty'],
  ['has an older backup', 'db-backup'],
])('the real region takes the link from a dump if its address follows late, and it %s', async (_, location) => {
  const { world, old, us, openEu, pointAt } = await start(1, 'db-old')
  for (const clone of ['db-backup', 'db-staging']) {
    world.cloneDatabase('db-old', clone)
    await old.region.create({}, { write: 'all' })
  }
  await world.stop(old)
  await world.after(70_000)
  const staging = await openEu('staging-1', 'db-staging')
  await world.after(20_000)
  const real = await openEu('new-1', location)
  await world.after(90_000)
  pointAt('new')
  await world.until(() => isHealthy(real), 20_000)
  const { id } = await us.region.create({}, { write: 'all' })
  await world.after(3_000)
  await expect(staging.region.get(id)).rejects.toMatchObject({ code: 'UNAVAILABLE' })
})

it('a waiting machine outlasts a short silence of the old one, and replaces it after a long one', async () => {
  const { world, old, openEu, pointAt } = await start()
  pointAt('new')
  const next = await openEu('new-1', 'new', { links: { maxReconnectDelay: 250 } })
  await world.after(6_000)
  old.host.pause()
  await world.after(11_000)
  old.host.resume()
  await world.after(10_000)
  expect([isHealthy(old), next.region.health()]).toEqual([true, WAITING])
  old.host.kill(false)
  await world.until(() => isHealthy(next), 20_000)
})

it.each<[string, (old: Running) => void]>([
  ['has lost its power', ({ host }) => host.kill(false)],
  ['hangs', ({ host }) => host.pause()],
])('a new machine replaces one that %s without a refusal', async (_, fail) => {
  const { world, old, ids, openEu, pointAt, liveAt } = await start()
  await world.after(70_000)
  fail(old)
  await world.after(2_100)
  pointAt('new')
  const next = await openEu('new-1', 'new')
  await world.until(() => isHealthy(next), 500)
  expect(await liveAt(next)).toHaveLength(ids.length)
  expect(next.region.replicas.get(0)!.status().totals.refused).toEqual({})
})

it('a new machine keeps its link if the old one, which hung, wakes up within a minute', async () => {
  const { world, old, openEu, pointAt } = await start()
  const next = await openEu('new-1', 'new')
  await world.after(7_000)
  pointAt('new')
  await world.after(6_000)
  old.host.pause()
  await world.until(() => isHealthy(next), 30_000)
  old.host.resume()
  for (let step = 0; step < 90; step++, await world.after(1_000)) expect(isHealthy(next)).toBe(true)
  expect(isHealthy(old)).toBe(false)
})
