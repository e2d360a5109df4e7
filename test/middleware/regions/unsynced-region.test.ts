/** A new region whose peer cannot be reached. */

import { followCookieName, formatFollowCookie } from '@sojourn/identity'
import { SessionMiddleware } from '@sojourn/middleware'
import { SojournStore } from '@sojourn/middleware/express'
import { expect, it, onTestFinished } from 'vitest'
import { SECRET } from '#support/regions/regions.js'
import { MovingWorld } from '#support/simulation/moving-world.js'

it('[REGION-21] a new region without a link is unhealthy and denies no session, also after a write and a restart', async () => {
  const world = new MovingWorld('first sync')
  onTestFinished(() => world.close())
  const common = { shards: 1, secret: SECRET }
  const openEu = (peers: { us?: string }) => world.open('eu-1', { ...common, region: 'eu', location: 'eu', peers })
  const alone = await openEu({})
  const { id } = await alone.region.create({ user: 'ada' })
  const { written: position = '' } = (await alone.region.get(id))!
  const follow = formatFollowCookie(followCookieName('__Host-sid'), { id, position }, {}, 0).split(';')[0]
  await world.stop(alone)

  const first = await world.open('us-1', { ...common, region: 'us', location: 'us', peers: { eu: 'ws://eu:7100' } })
  await world.after(20_000)
  expect(first.region.health().isHealthy).toBe(false)
  await first.region.create({})
  const { region: us } = await world.restart(first, first.options)
  await world.after(70_000)
  expect(us.health().isHealthy).toBe(false)
  await expect(us.get(id)).rejects.toMatchObject({ code: 'UNAVAILABLE' })
  const request = { method: 'GET', headers: { cookie: `__Host-sid=${id}; ${follow}` } }
  await expect(new SessionMiddleware({ sessions: us, signed: false }).open(request)).rejects.toMatchObject({
    code: 'UNAVAILABLE',
  })
  const firstOf = (list: AsyncIterable<unknown>) => list[Symbol.asyncIterator]().next()
  const store = new SojournStore({ sessions: us })
  for (const call of [
    () => us.count(),
    () => firstOf(us.sessionsOf('ada')),
    () => firstOf(us.sessions()),
    () => us.endAll(),
    () => store.clear(),
  ])
    await expect(call()).rejects.toMatchObject({ code: 'UNAVAILABLE' })

  await openEu({ us: 'ws://us:7100' })
  await world.until(() => us.health().isHealthy, 30_000)
  expect((await us.get(id))?.data).toEqual({ user: 'ada' })
})
