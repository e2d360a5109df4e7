/** The middleware in a region that the latest write of a browser has not reached. */
import { SessionMiddleware } from '@sojourn/middleware'
import { expect, it } from 'vitest'
import { all, browse, twoRegions } from '#support/adapters/visits.js'

it('with `follow`, a request sees the write that the previous request made in another region', async () => {
  const { eu, us } = await twoRegions()
  const browser = browse({ sessions: eu, follow: true })
  for (const tea of [1, 2, 3]) {
    browser.move(tea % 2 === 1 ? eu : us)
    await browser.visit((session) => {
      expect(session.cart?.tea ?? 0).toBe(tea - 1)
      session.cart = { tea }
    })
  }
})

it('[QUO-8] with `follow`, a request fails while a linked region does not answer, and is served without a link', async () => {
  const regions = await twoRegions({ each: { us: { consistency: { timeout: 100 } } } })
  const browser = browse({ sessions: regions.eu, follow: true })
  await browser.visit((session) => Object.assign(session, { cart: { tea: 1 } }))
  await regions.settled()
  regions.stall('eu', 'us')
  await browser.visit((session) => Object.assign(session, { cart: { tea: 2 } }))
  browser.move(regions.us)
  await expect(browser.visit(all)).rejects.toMatchObject({ code: 'QUORUM_UNMET', status: 503 })
  await regions.cut('eu', 'us')
  expect(await browser.visit(all)).toEqual({ cart: { tea: 1 } })
})

it('[CATCH-11] a login survives a write in a region that cannot get it, and that write is reported as `away`', async () => {
  const regions = await twoRegions({ consistency: { timeout: 100 } })
  const dropped: string[] = []
  const browser = browse({ sessions: regions.eu, onDropped: (reason) => dropped.push(reason) })
  await regions.cut('eu', 'us')
  await browser.visit((session) => Object.assign(session, { user: 'ada' }))
  browser.move(regions.us)
  await browser.visit((session) => Object.assign(session, { theme: 'dark' }))
  expect(await browser.visit(all)).toEqual({ theme: 'dark' })
  regions.heal('eu', 'us')
  await regions.settled()
  expect([await browser.visit(all), dropped]).toEqual([{ user: 'ada' }, ['away']])
})

it('`regenerate`, with which Passport logs out, ends a session that has not arrived', async () => {
  const { eu, us, cut, heal, settled } = await twoRegions()
  const browser = browse({ sessions: eu })
  await cut('eu', 'us')
  await browser.visit((session) => Object.assign(session, { user: 'ada' }))
  browser.move(us)
  await browser.visit((session) => session.regenerate())
  heal('eu', 'us')
  await settled()
  expect(await eu.count()).toBe(0)
})

it('[QUO-8] with `follow`, a logout is stored although the region of the login has fallen silent', async () => {
  const regions = await twoRegions({ each: { us: { consistency: { timeout: 100 } } } })
  const { eu, us } = regions
  const guest = await eu.create({})
  await regions.settled()
  regions.stall('eu', 'us')
  const { id, written } = await eu.elevate(guest.id, { subject: 'ada' })
  const middleware = new SessionMiddleware({ sessions: us, follow: true })
  const cookie = `${middleware.cookieName}=${id}!${written}`
  await expect(async () => middleware.open({ method: 'GET', headers: { cookie } })).rejects.toThrow('QUORUM_UNMET')
  await (await middleware.open({ method: 'POST', headers: { cookie } })).destroy()
  expect(us.status().cutoffs).toBe(1)
})
