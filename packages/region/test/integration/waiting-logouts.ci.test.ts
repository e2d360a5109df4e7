/** With several shards, the region enforces `session.maxPerSubject`, also while a logout waits for its prior read. */
import { openRegion } from '@sojourn/region'
import { expect, it } from 'vitest'
import { openProxy } from '#support/regions/proxy.js'
import { temporary } from '#support/regions/replica.js'

const COMMON = {
  shards: 2,
  secret: 'a secret of the tests',
  consistency: { read: 'all', write: 'all', timeout: '1m' },
  session: { maxPerSubject: 1, atLimit: 'refuse' },
} as const

it('a session makes room while its logout waits, and counts again if it survives', async ({ onTestFinished }) => {
  await using eu = await openRegion({
    ...COMMON,
    location: await temporary(),
    region: 'eu',
    listen: { port: 0 },
    peers: { us: null },
  })
  const proxy = await openProxy(() => eu.address!)
  onTestFinished(() => proxy.close())
  await using us = await openRegion({ ...COMMON, location: await temporary(), region: 'us', peers: { eu: proxy.url } })
  // This reaches every shard, so it waits for all links.
  await us.endSubject('bob')
  const { id } = await eu.create({}, { subject: 'ada' })
  const displaced = new Promise((resolve) => eu.on('ended', resolve))
  proxy.stall()
  // The rotation retires the id, so the logout behind it ends nothing.
  eu.rotate(id, { timeout: '2s' }).catch(() => {})
  const ending = eu.end(id, { write: 'local' })
  const next = await eu.create({}, { subject: 'ada', write: 'local' })
  expect(await ending).toBe(false)
  expect(await displaced).toMatchObject({ handle: next.handle, reason: 'displaced' })
  proxy.flow()
})
