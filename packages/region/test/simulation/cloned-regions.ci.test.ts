/** A clone of `eu`, as in staging, claims its name at `us`. Each region has two shards. */
import { isLackOfData } from '@sojourn/core/internal'
import type { RegionOptions } from '@sojourn/region'
import { describe, expect, it, onTestFinished } from 'vitest'
import { SECRET } from '#support/regions/regions.js'
import { MovingWorld, type Running } from '#support/simulation/moving-world.js'

type Options = Partial<RegionOptions>

const EU = 'ws://eu:7100'
const STAGING = 'ws://staging:7100'
const DEAD = 'ws://nobody:7100'

const unlessLackOfData = (error: unknown): undefined => {
  if (!isLackOfData(error)) throw error
}
const statusesOf = ({ region }: Running) => [...region.replicas.values()].map((replica) => replica.status())
const takenAt = (process: Running) => statusesOf(process).flatMap((status) => status.takenAt)
const refusalsOf = (process: Running) =>
  statusesOf(process).flatMap(({ totals }) => Object.keys(totals.refused).filter((code) => code.includes('REGION')))

/** @param address the address of `eu` in the `peers` of `us` */
const start = async (address: string | null, usOptions: Options = {}) => {
  const world = new MovingWorld(`copies ${address}`)
  onTestFinished(() => world.close())
  world.routing = 'dns'
  const common = { shards: 2, secret: SECRET }
  const openEu = (name: string, location: string, options: Options = {}) =>
    world.open(name, { ...common, region: 'eu', location, peers: { us: 'ws://us:7100' }, ...options })
  const openUs = (name: string, options: Options = {}) =>
    world.open(name, { ...common, location: 'db-us', peers: { eu: address }, ...usOptions, ...options })
  /** Returns the share of new sessions that get from one process to another. There are enough for every shard. A refused store creates none. */
  const delivered = async (from: Running, to: Running) => {
    const created = await Promise.all(Array.from({ length: 16 }, () => from.region.create({}).catch(unlessLackOfData)))
    const sessions = created.filter((session) => session !== undefined)
    await world.after(12_000)
    return (await Promise.all(sessions.map(({ id }) => to.region.get(id)))).filter(Boolean).length / created.length
  }
  const eu = await openEu('eu-1', 'db-eu')
  const us = await openUs('us-1')
  expect(await delivered(eu, us)).toBe(1)
  world.cloneDatabase('db-eu', 'db-dump')
  expect(await delivered(eu, us)).toBe(1)
  return { world, eu, us, openEu, openUs, delivered }
}

describe('a store that has run beside the real one', () => {
  it.each([
    [EU, 'db-dump', 4_000],
    [EU, 'db-empty', 4_000],
    [null, 'db-dump', 75_000],
    [null, 'db-empty', 75_000],
    [DEAD, 'db-dump', 75_000],
  ])('stays refused after all have restarted (address %s, %s)', async (address, location, overlapMs) => {
    const { world, eu, us, openEu, openUs, delivered } = await start(address)
    const others = [await openEu('eu-2', 'db-eu'), await openUs('us-2')]
    await world.after(10_000)
    let staging = await openEu('staging-1', location)
    await world.until(() => staging.region.replicas.size === 2)
    await world.after(overlapMs)
    for (const { host } of [eu, us, ...others]) world.kill(host)
    const nextUs = await openUs('us-3')
    await world.until(() => nextUs.region.replicas.size === 2)
    staging = await world.restart(staging, staging.options)
    await world.until(() => takenAt(staging).length === 2, 500)
    expect(await delivered(staging, nextUs)).toBe(0)
    expect([(await staging.region.health()).isHealthy, (await nextUs.region.health()).isHealthy]).toEqual([false, true])

    const nextEu = await openEu('eu-3', 'db-eu')
    expect(await delivered(nextEu, nextUs)).toBe(1)
    expect([...refusalsOf(nextEu), ...takenAt(nextUs)]).toEqual([])
  })

  it('stays refused after the peer has replaced its key and moved, and after 40 restarts of its own', async () => {
    const keys = { old: Buffer.alloc(32, 1), next: Buffer.alloc(32, 2) }
    const { world, eu, us, openEu, delivered } = await start(EU, { encryption: { keys, active: 'old' } })
    let staging = await openEu('staging-1', 'db-dump')
    await world.after(15_000)
    await world.stop(eu)
    const encryption = { keys, active: 'next' }
    await us.region.rekey(encryption)
    const moved = await world.restart(us, { ...us.options, encryption, location: 'db-new', movedFrom: 'db-us' })
    await world.moved(2)
    for (let count = 0; count < 40; count++) {
      staging = await world.restart(staging, staging.options)
      await world.after(100)
    }
    expect(await delivered(staging, moved)).toBe(0)
  })

  it('is accepted for good once it answers at the address, and the linked one has closed', async () => {
    const { world, eu, us, openEu, delivered } = await start(EU)
    const takeover = await openEu('staging-1', 'db-dump')
    expect(await delivered(takeover, us)).toBe(0)
    us.region.addPeer('eu', STAGING)
    expect([await delivered(takeover, us), await delivered(eu, us)]).toEqual([0, 1])
    await world.stop(eu)
    await world.until(() => takeover.region.health().isHealthy, 20_000)
    expect(await delivered(takeover, us)).toBe(1)
    us.region.addPeer('eu', null)
    expect(await delivered(await world.restart(takeover, takeover.options), us)).toBe(1)
  })

  it('is accepted once the operator has removed the region and added it again', async () => {
    const { world, eu, us, openEu, delivered } = await start(null)
    const takeover = await openEu('staging-1', 'db-dump')
    await world.after(80_000)
    await world.stop(eu)
    expect(await delivered(takeover, us)).toBe(0)
    us.region.removePeer('eu')
    us.region.addPeer('eu', null)
    await world.until(() => takenAt(takeover).length === 0)
    expect(await delivered(takeover, us)).toBe(1)
  })
})

describe('two stores with one name', () => {
  it('the one at the address takes the link from a dump that linked first, and sees no refusal', async () => {
    const { world, eu, us, openEu, delivered } = await start(EU)
    await world.stop(eu)
    const staging = await openEu('staging-1', 'db-dump')
    expect(await delivered(staging, us)).toBe(1)
    const real = await openEu('eu-1', 'db-eu')
    expect([await delivered(real, us), refusalsOf(real)]).toEqual([1, []])
    await world.stop(real)
    expect(await delivered(staging, us)).toBe(0)
  })

  it('a new dump that dials a starting peer before the real region does gets no link', async () => {
    const { world, us, openEu, openUs, delivered } = await start(EU)
    await world.stop(us)
    const staging = await openEu('staging-1', 'db-dump', { links: { maxReconnectDelay: 50 } })
    await world.after(10_000)
    const { id } = await staging.region.create({})
    world.network.setWire('eu-1', 'us-1', { ...world.network.wire('eu-1', 'us-1'), latencyMs: 150 })
    const nextUs = await openUs('us-1')
    expect([await delivered(staging, nextUs), await nextUs.region.get(id)]).toEqual([0, undefined])
  })

  it('an address that leads to both leaves the link with the first, and the second gets it afterwards', async () => {
    const { world, eu, us, openEu, delivered } = await start(EU)
    const peer = await world.restart(us, us.options)
    await world.after(1_000)
    const second = await openEu('eu-2', 'db-dump')
    await world.after(60_000)
    expect([await delivered(eu, peer), await delivered(second, peer)]).toEqual([1, 0])
    await world.stop(eu)
    await world.until(() => takenAt(second).length === 0)
    expect(await delivered(second, peer)).toBe(1)
  })

  it.each(['db-dump', 'db-empty'])(
    'without an address, the real region links once %s has stopped',
    async (location) => {
      const { world, eu, us, openEu, delivered } = await start(null)
      await world.stop(eu)
      const staging = await openEu('staging-1', location)
      await world.after(10_000)
      const real = await openEu('eu-1', 'db-eu')
      await world.after(80_000)
      await world.stop(staging)
      await world.until(() => takenAt(real).length === 0)
      expect(await delivered(real, us)).toBe(1)
    },
  )
})

describe('an empty store that does not answer at the address', () => {
  it('links if the old machine has stopped, and loses the link if that one returns', async () => {
    const { world, eu, us, openEu, delivered } = await start(EU)
    await world.stop(eu)
    const peer = await world.restart(us, us.options)
    const empty = await openEu('staging-1', 'db-empty')
    expect([await delivered(empty, peer), ...refusalsOf(empty)]).toEqual([1])
    const real = await openEu('eu-1', 'db-eu')
    expect([await delivered(real, peer), await delivered(empty, peer)]).toEqual([1, 0])
  })

  it('waits while the old machine runs or restarts, says to stop that, and links when it has stopped', async () => {
    const { world, eu, us, openEu, delivered } = await start(EU)
    const empty = await openEu('staging-1', 'db-empty')
    await world.after(20_000)
    await world.stop(eu)
    await world.after(3_000)
    const restarted = await openEu('eu-1', 'db-eu')
    expect([await delivered(empty, us), await delivered(restarted, us)]).toEqual([0, 1])
    expect(empty.region.health()).toEqual({ isHealthy: false, reason: expect.stringContaining('stop it first') })
    await world.stop(restarted)
    await world.until(() => empty.region.health().isHealthy, 30_000)
    expect(await delivered(empty, us)).toBe(1)
  })

  it('stays refused if the machine beside which it has run crashes', async () => {
    const { world, eu, us, openEu, delivered } = await start(EU)
    const empty = await openEu('staging-1', 'db-empty')
    await world.after(20_000)
    world.kill(eu.host)
    await world.after(60_000)
    expect(await delivered(empty, us)).toBe(0)
  })
})

describe('a real region is not refused', () => {
  it.each([EU, null, DEAD])('in deploys, crashes, a restore, a move and a split (address %s)', async (address) => {
    const { world, openEu, delivered, ...regions } = await start(address)
    let { eu, us } = regions
    const check = async () => expect([await delivered(eu, us), ...refusalsOf(eu), ...refusalsOf(us)]).toEqual([1])
    for (const [index, how] of ['stop', 'power cut', 'pause'].entries()) {
      const previous = eu
      eu = await openEu(`eu-${index + 2}`, 'db-eu')
      if (how === 'power cut') previous.host.kill(false)
      if (how === 'pause') previous.host.pause()
      await world.after(15_000)
      if (how === 'pause') previous.host.resume()
      await world.after(5_000)
      if (how === 'power cut') world.kill(previous.host)
      else await world.stop(previous)
      await check()
    }
    eu = await world.restart(eu, { ...eu.options, location: 'db-dump' })
    await check()
    eu = await world.restart(eu, { ...eu.options, location: 'db-new', movedFrom: 'db-dump' })
    await world.moved(2)
    await check()
    eu = await world.restart(eu, { ...eu.options, movedFrom: undefined, shards: 4 })
    us = await world.restart(us, { ...us.options, shards: 4 })
    await world.moved(4)
    await check()
  })

  it.each([EU, null])('after the loss of its disk, and serves a session at once (address %s)', async (address) => {
    const { world, eu, us, openEu, delivered } = await start(address)
    const { id } = await us.region.create({})
    world.kill(eu.host)
    await world.after(30_000)
    const empty = await openEu('eu-2', 'db-empty')
    expect(await empty.region.get(id)).toBeDefined()
    expect([await delivered(empty, us), ...refusalsOf(empty), ...refusalsOf(us)]).toEqual([1])
  })

  it('at a new address, after more restarts without a link than its lineage holds', async () => {
    const { world, eu, us, openEu, delivered } = await start(EU)
    await world.stop(eu)
    for (let count = 0; count < 34; count++) await world.stop(await openEu('eu-1', 'db-eu', { peers: { us: DEAD } }))
    const real = await openEu('elsewhere-1', 'db-eu')
    expect([await delivered(real, us), ...refusalsOf(real)]).toEqual([1])
  })
})
