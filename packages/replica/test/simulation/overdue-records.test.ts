/** Tests records that arrive in a region when their purge is already due. */
import { type LiveRecord, sessionKey } from '@sojourn/core/internal'
import { describe, expect, it } from 'vitest'
import { TrafficWatch } from '#support/simulation/traffic-watch.js'
import { type Machines, type Regions, withRegions } from '#support/simulation/virtual-regions.js'
import { FORGET_AFTER_MS, MAX_REMEMBERED_RECORDS, OverdueRecords } from '../../src/peering/receiving/overdue-records.js'

const HEARTBEAT_MS = 1_000
const options = {
  seed: 1,
  session: { idleTimeout: 10_000, maxLifetime: 3_000_000 },
  purgeGrace: 5_000,
  links: { heartbeat: HEARTBEAT_MS, timeout: 3_000, maxReconnectDelay: 1_000 },
}
/** A session that is not renewed is overdue after this time. */
const OVERDUE_MS = 16_000

describe('[CONV-5] a session that expires during a partition', () => {
  const NAMES = ['eu', 'us', 'ap', 'sa'] as const
  const RING = NAMES.map((name, index) => [name, NAMES[(index + 1) % NAMES.length]!] as const)

  it('passes each region of a ring once, and the links fall silent', () => {
    const traffic = new TrafficWatch()
    return withRegions(NAMES, { ...options, pairs: RING, wrapTransport: traffic.wrap }, async (regions, { time }) => {
      await regions.eu.create({}, { write: 'all' })
      await regions.cutOff('eu')
      const { id } = await regions.eu.create({})
      await regions.eu.update(id, { edited: true })
      await time.sleep(OVERDUE_MS)
      regions.healAll()
      await regions.settled()
      await traffic.expectSilence(regions.all, time, HEARTBEAT_MS)
      // Besides the first session: this one, before and after the edit.
      for (const region of regions.all) expect(region.status().totals.collected).toBeLessThanOrEqual(3)
    })
  })

  it('is not stored by regions that have the commits of all others', () =>
    withRegions(['eu', 'us', 'ap'], options, async (regions, { time }) => {
      await regions.eu.create({}, { write: 'all' })
      await regions.cutOff('eu')
      await regions.eu.create({})
      await time.sleep(OVERDUE_MS)
      regions.healAll()
      await regions.settled()
      for (const region of [regions.us, regions.ap]) expect(region.status().head).toBe(1)
    }))

  it('does not hide another one, whose creation is as old, but which was renewed', () =>
    withRegions(['eu', 'us'], options, async (regions, { time }) => {
      await regions.eu.create({}, { write: 'all' })
      await regions.cutAll()
      const { id } = await regions.eu.create({ kept: true })
      await regions.eu.touch(id, { idleTimeout: '1m' })
      await time.sleep(OVERDUE_MS)
      regions.healAll()
      await regions.settled()
      expect((await regions.us.get(id))?.data).toEqual({ kept: true })
    }))
})

describe('[CONV-5] a late edit reaches the region that has renewed its session', () => {
  /** A write that deletes all these fields is sent as a whole record, because that is shorter than its delta. */
  const DATA = Object.fromEntries(Array.from({ length: 50 }, (_, index) => [`field number ${index}`, index]))
  const NAMES = ['eu', 'us', 'ap', 'sa'] as const
  const CHAIN = NAMES.slice(1).map((name, index) => [NAMES[index]!, name] as const)

  /** Separates all regions. `eu` edits a session and `sa` renews it, so it becomes overdue everywhere but in `sa`. */
  const editAndRenewApart = async (regions: Regions<(typeof NAMES)[number]>, time: Machines<string>['time']) => {
    const { id } = await regions.eu.create(DATA, { write: 'all' })
    await time.sleep(2_000)
    await regions.cutAll()
    await regions.eu.replace(id, { edited: true })
    await regions.sa.touch(id, { idleTimeout: '5m' })
    await time.sleep(OVERDUE_MS)
    return id
  }

  it.each([
    ['through two relays', { pairs: CHAIN }],
    ['through regions that it reaches first', {}],
  ])('%s, although they have all purged the session', (_, links) =>
    withRegions(NAMES, { ...options, ...links }, async (regions, { time }) => {
      const id = await editAndRenewApart(regions, time)
      for (const pair of CHAIN) {
        regions.heal(...pair)
        await time.sleep(3_000)
      }
      await regions.settled('ap', 'sa')
      for (const region of regions.all) expect((await region.get(id))?.data).toEqual({ edited: true })
    }),
  )

  it('through a relay whose disk is full when the edit first arrives', () =>
    withRegions(NAMES, { ...options, pairs: CHAIN }, async (regions, { time, disks }) => {
      const id = await editAndRenewApart(regions, time)
      disks.get('us')!.fullParts.add('journal')
      regions.heal('eu', 'us')
      await time.sleep(5_000)
      disks.get('us')!.fullParts.clear()
      await time.sleep(15_000)
      regions.healAll()
      await time.sleep(20_000)
      expect((await regions.sa.get(id))?.data).toEqual({ edited: true })
    }))
})

it('[BOUND-1] [CONV-5] a relay passes on more overdue records than it can remember, and they all stop circling', () =>
  withRegions(['eu', 'us', 'ap'], options, async (regions, { time }) => {
    const { runtime } = regions.eu
    const { handle } = await regions.eu.create({})
    const { record } = (await runtime.store.read(handle)) as { record: LiveRecord }
    await regions.cut('eu', 'ap')
    await time.sleep(OVERDUE_MS)
    const overdue = new OverdueRecords(runtime)
    const admit = (n: number) => overdue.admit('us', sessionKey(`session ${n}`), record, runtime.clock.now())
    const written = Promise.resolve()
    // Each record that is admitted comes back for another lap.
    let circling = Array.from({ length: MAX_REMEMBERED_RECORDS + 10 }, (_, n) => n)
    const lap = async () => {
      circling = circling.filter(admit)
      for (const n of circling) overdue.onCommit(sessionKey(`session ${n}`), record, runtime.clock.now(), written)
      await written
      return circling.length
    }
    expect([await lap(), await lap()]).toEqual([MAX_REMEMBERED_RECORDS + 10, 10])
    await time.sleep(FORGET_AFTER_MS - 1_000)
    expect([admit(0), await lap()]).toEqual([false, 10])
    await time.sleep(1_001)
    expect([await lap(), await lap()]).toEqual([10, 0])
  }))
