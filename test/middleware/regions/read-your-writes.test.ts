/** Apps without options in two regions, whose link is slower than the browser. */
import { SojournStore, session as sojournSession } from '@sojourn/middleware/express'
import type { Replica } from '@sojourn/replica'
import express, { type RequestHandler } from 'express'
import session from 'express-session'
import { expect, it, onTestFinished } from 'vitest'
import { serving } from '#support/adapters/answers.js'
import { Browser } from '#support/adapters/browser.js'
import { view } from '#support/adapters/express-app.js'
import { openRegions } from '#support/regions/region.js'
import { until } from '#support/until.js'

const subject = (data: object) => Object(data).user
const withMiddleware = (sessions: Replica) => sojournSession({ sessions, subject }) as RequestHandler
const withStore = (sessions: Replica) =>
  session({
    store: new SojournStore({ sessions, subject }),
    secret: 'of the test',
    resave: false,
    saveUninitialized: false,
  })

const openShops = async (middlewareFor: (sessions: Replica) => RequestHandler, options = {}) => {
  const regions = await openRegions(['eu', 'us'], options)
  onTestFinished(() => regions.close())
  const start = async (sessions: Replica) => {
    const app = express().use(middlewareFor(sessions))
    app.get('/', (req, res) => res.json(req.session.views)).get('/view', view)
    app.get('/login', (req, _res, next) => req.session.regenerate(next), view)
    const { url, stop } = await serving(app.listen(0, '127.0.0.1'))
    onTestFinished(async () => void (await stop()))
    return url
  }
  const [eu, us, browser] = [await start(regions.eu), await start(regions.us), new Browser()]
  await browser.json('GET', `${eu}/view`)
  /** Waits until `us` has all writes of `eu`. */
  const replicated = () => regions.eu.create({}, { write: 'all', timeout: '1m' })
  await replicated()
  regions.stall('eu', 'us')
  return { regions, eu, us, browser, replicated }
}

it("[QUO-8] the middleware follows a write by default, and does not send the session's cookie for it", async () => {
  const { regions, eu, us, browser } = await openShops(withMiddleware)
  // This write also renews the session, and so its cookie.
  await browser.json('GET', `${eu}/view`)
  const { headers } = await browser.request('GET', `${eu}/view`)
  expect(headers.getSetCookie()).toEqual([expect.stringMatching(/^follow\./)])
  const views = browser.json('GET', us)
  await until(() => regions.us.runtime.reads.pending > 0, 'the question')
  regions.flow('eu', 'us')
  expect(await views).toBe(3)
})

it('without store.follow, a response begins only when the linked regions have its save', async () => {
  const { regions, eu, us, browser } = await openShops(withStore)
  let hasBegun = false
  const answer = browser.request('GET', `${eu}/view`).then(() => {
    hasBegun = true
  })
  await until(() => regions.eu.runtime.writes.pending > 0, 'the wait')
  await browser.json('GET', eu)
  expect(hasBegun).toBe(false)
  regions.flow('eu', 'us')
  await answer
  expect(await browser.json('GET', us)).toBe(2)
})

it.each([
  ['the middleware', withMiddleware],
  ['SojournStore', withStore],
])("[QUO-30] with %s, a visitor's regenerate waits for no other region", async (_, middlewareFor) => {
  const { eu, browser } = await openShops(middlewareFor)
  await browser.json('GET', `${eu}/login`)
  expect(await browser.json('GET', eu)).toBe(1)
})

it('[CATCH-11] a login that a short stall holds up gets status 503 in the other region, and keeps its cookie', async () => {
  // With rare heartbeats, the peer does not count as silent.
  const { regions, eu, us, replicated } = await openShops(withStore, {
    consistency: { timeout: 100 },
    links: { heartbeat: '20s' },
  })
  const browser = new Browser()
  await browser.json('GET', `${eu}/view`)
  const { status, headers } = await browser.request('GET', `${us}/view`)
  expect([status, headers.getSetCookie()]).toEqual([503, []])
  regions.flow('eu', 'us')
  await replicated()
  expect(await browser.json('GET', us)).toBe(1)
})
