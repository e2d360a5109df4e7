/** With several shards, the region itself reads the session of `endOthers`, and must do so as a shard would. */
import { openRegion } from '@sojourn/region'
import { expect, it } from 'vitest'
import { openProxy } from '#support/regions/proxy.js'
import { temporary } from '#support/regions/replica.js'
import { Opened } from '#support/regions/serve.js'

/** Opens two linked regions. They use directories, because a region in memory has only one shard. */
const openPair = async (level: 'local' | 'all') => {
  const opened = new Opened()
  const consistency = { read: level, write: level, timeout: '1m' } as const
  const common = { shards: 2, secret: 'a secret of the tests', consistency, links: { timeout: '5m' } } as const
  const eu = opened.add(
    await openRegion({
      ...common,
      location: await temporary(),
      region: 'eu',
      listen: { port: 0 },
      peers: { us: null },
    }),
  )
  const proxy = opened.add(await openProxy(() => eu.address!))
  const us = opened.add(
    await openRegion({ ...common, location: await temporary(), region: 'us', peers: { eu: proxy.url } }),
  )
  // This reaches every shard, so it waits for all links.
  await us.endSubject('bob', { write: 'all' })
  return { eu, us, proxy, [Symbol.asyncDispose]: () => opened.close() }
}

it('at local, endOthers fetches a new session from another region, and delays no other call', async () => {
  await using pair = await openPair('local')
  const { eu, us, proxy } = pair
  proxy.stall()
  const { id } = await eu.create({}, { subject: 'ada' })
  const [receipt] = await Promise.all([us.endOthers(id), us.create({}).then(() => proxy.flow())])
  expect(receipt.ended).toBe(0)
})

it('[QUO-10] at a quorum, endOthers refuses an id that an earlier, waiting call ends', async () => {
  await using pair = await openPair('all')
  const { us } = pair
  const bob = await us.create({}, { subject: 'bob' })
  const [kept, other] = [await us.create({}, { subject: 'ada' }), await us.create({}, { subject: 'ada' })]
  const calls = [us.endOthers(bob.id), us.end(kept.id), us.endOthers(kept.id)]
  await expect(calls[2]).rejects.toMatchObject({ code: 'SESSION_NOT_FOUND' })
  await Promise.allSettled(calls)
  expect(await us.get(other.id)).toBeDefined()
})

it('[QUO-10] at a quorum, endOthers refuses an id that another region has just ended', async () => {
  await using pair = await openPair('all')
  const { eu, us, proxy } = pair
  const { id } = await eu.create({}, { subject: 'ada' })
  proxy.stall()
  await eu.end(id, { write: 'local' })
  const ending = us.endOthers(id)
  proxy.flow()
  await expect(ending).rejects.toMatchObject({ code: 'SESSION_NOT_FOUND' })
})

it('at a quorum, endOthers does not delay other calls for the whole of a long consistency.timeout', async () => {
  await using pair = await openPair('all')
  const { eu, us, proxy } = pair
  const { id } = await eu.create({}, { subject: 'ada' })
  proxy.stall()
  const started = performance.now()
  const [receipt] = await Promise.all([us.endOthers(id), us.create({}, { write: 'local' }).then(() => proxy.flow())])
  expect(performance.now() - started).toBeLessThan(50_000)
  expect(receipt.ended).toBe(0)
})

it('the quorum reads of many endOthers overlap, so their waits do not add up for other calls', async () => {
  await using pair = await openPair('all')
  const { us, proxy } = pair
  const sessions = await Promise.all(Array.from({ length: 15 }, (_, user) => us.create({}, { subject: `${user}` })))
  proxy.stall()
  const started = performance.now()
  const ends = sessions.map(({ id }) => us.endOthers(id))
  await Promise.all([...ends, us.create({}, { write: 'local' }).then(() => proxy.flow())])
  // One after another, the reads would take 30 seconds.
  expect(performance.now() - started).toBeLessThan(25_000)
})
