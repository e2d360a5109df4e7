/** With several shards, the region itself reads the session of `endOthers`, and must do so as a shard would. */
import { openRegion } from '@sojourn/region'
import { expect, it } from 'vitest'
import { openProxy } from '#support/regions/proxy.js'

it.each([
  ['[QUO-12] at local, endOthers finds a session that another region has just created', 'local', 'done'],
  ['[QUO-10] at a quorum, endOthers refuses an id that another region has just ended', 'all', 'SESSION_NOT_FOUND'],
] as const)('%s', async (_, level, outcome) => {
  const consistency = { read: level, write: level, timeout: '1m' } as const
  const common = { location: ':memory:', shards: 2, secret: 'a secret of the tests', consistency }
  await using eu = await openRegion({ ...common, region: 'eu', listen: { port: 0 }, peers: { us: null } })
  const proxy = await openProxy(() => eu.address!)
  await using _proxy = { [Symbol.asyncDispose]: () => proxy.close() }
  await using us = await openRegion({ ...common, region: 'us', peers: { eu: proxy.url } })
  // This reaches every shard, so it waits for all links.
  await us.endSubject('bob', { write: 'all' })
  if (level === 'local') proxy.stall()
  const { id } = await eu.create({}, { subject: 'ada' })
  if (level === 'all') {
    proxy.stall()
    await eu.end(id, { write: 'local' })
  }
  const ending = us.endOthers(id).then(
    () => 'done',
    ({ code }) => code,
  )
  proxy.flow()
  expect(await ending).toBe(outcome)
})
