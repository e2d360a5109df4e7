/** Tests replicas on an engine that always reads asynchronously, as a remote database does. */
import { levelEngine } from '@sojourn/store'
import { expect, it } from 'vitest'
import { openRegions } from '#support/regions/region.js'
import { lateEngine } from '#support/stores/late-engine.js'

it("a region that reads its rows asynchronously applies peers' changes to records that are not cached", async () => {
  await using regions = await openRegions(['eu', 'us'], {
    disk: true,
    limits: { maxCacheEntries: 1 },
    ports: { storage: lateEngine(levelEngine) },
  })
  const ids: string[] = []
  for (let n = 0; n < 10; n++) ids.push((await regions.eu.create({ n })).id)
  await regions.settled()
  // After reopening, all sessions are in the rows and none in memory.
  for (const name of regions.names) await regions.reopen(name)
  await regions.settled()
  for (const id of ids) await regions.us.update(id, { by: 'us' })
  await regions.settled()
  for (const [n, id] of ids.entries()) expect((await regions.eu.get(id))!.data).toEqual({ n, by: 'us' })
  expect(regions.faults).toEqual([])
})

it('[NET-16] all calls work and keep their order when rows are read asynchronously', async () => {
  await using regions = await openRegions(['eu', 'us'], {
    disk: true,
    subjectKey: 'a key for subjects, of the tests',
    limits: { maxCacheEntries: 1 },
    ports: { storage: lateEngine(levelEngine) },
  })
  const made = await Promise.all(
    ['phone', 'laptop', 'tablet'].map((on) => regions.eu.create({ on }, { subject: 'ada' })),
  )
  const guest = await regions.eu.create({ cart: { tea: 1 } })
  await regions.settled()
  for (const name of regions.names) await regions.reopen(name)
  await regions.settled()
  const { eu, us } = regions
  const [phone, laptop, tablet] = made.map(({ id }) => id)
  const calls = await Promise.all([
    us.update(guest.id, { cart: { tea: 2 } }),
    us.increment(guest.id, '/cart/tea', 1),
    us.elevate(guest.id, { subject: 'bob' }),
    us.touch(tablet!),
    us.get(guest.id, { read: 'all' }),
  ])
  expect(calls[1].data).toEqual({ cart: { tea: 3 } })
  const rotated = await us.rotate(phone!)
  await regions.settled()
  expect((await eu.get(calls[2].id))!.data).toEqual({ cart: { tea: 3 } })
  expect(await eu.endOthers(rotated.id)).toMatchObject({ ended: 2 })
  await regions.settled()
  for (const id of [laptop!, tablet!]) expect(await us.get(id)).toBeUndefined()
  expect((await us.get(rotated.id))!.data).toEqual({ on: 'phone' })
  expect(await us.endAll()).toBe(2)
  await regions.settled()
  expect(await eu.get(rotated.id)).toBeUndefined()
  expect(regions.faults).toEqual([])
})

it('endAll ends the sessions whose creation a slow database has not confirmed yet', async () => {
  await using regions = await openRegions(['eu'], { disk: true, ports: { storage: lateEngine(levelEngine) } })
  const created = Array.from({ length: 100 }, (_, n) => regions.eu.create({}, { id: `id ${n}` }))
  expect(await regions.eu.endAll()).toBe(100)
  await Promise.all(created)
  expect(await regions.eu.count()).toBe(0)
})
