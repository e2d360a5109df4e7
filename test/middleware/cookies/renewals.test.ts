/** When the middleware sends the cookie again. */
import { SessionMiddleware } from '@sojourn/middleware'
import { expect, it, vi } from 'vitest'
import { Browser, pairsOf } from '#support/adapters/browser.js'
import { CONTRACT_OPTIONS } from '#support/adapters/contract.js'
import { regionOfTest, sessionApp } from '#support/adapters/session-app.js'

const MINUTE_MS = 60_000

it.each([
  ['signed', CONTRACT_OPTIONS.cookie],
  ['unsigned', { url: 'http://localhost' }],
])('the cookie is sent again once after a background job has renewed the session (%s cookie)', async (_, cookie) => {
  const { url, sessions, clock } = await sessionApp({ '/id': (req) => req.sessionID }, { cookie })
  const browser = new Browser()
  await browser.json('GET', `${url}/login`)
  const id = await browser.json('GET', `${url}/id`)
  clock.advance(20 * MINUTE_MS)
  await sessions.touch(id)
  const sent = async () => pairsOf(await browser.request('GET', url)).length
  expect([await sent(), await sent()]).toEqual([1, 0])
})

it('a client that ignores a renewed cookie gets it again without another renewal, while its id is valid', async () => {
  const { sessions, clock } = await regionOfTest()
  const { id } = await sessions.create({ cart: 1 })
  const middleware = new SessionMiddleware({ sessions, clock })
  const open = () => middleware.open({ method: 'GET', headers: { cookie: `__Host-sid=${id}` } })
  clock.advance(20 * MINUTE_MS)
  const position = async () => (await sessions.get(id))!.written
  const sentPairs = async () => (await (await open()).close()).map((line) => line.split(';')[0])
  const renewed = await sentPairs()
  const renewedAt = await position()
  clock.advance(1)
  const touch = vi.spyOn(sessions, 'touchNow')
  expect([renewed.length, await sentPairs(), await position()]).toEqual([1, renewed, renewedAt])
  expect(touch).not.toHaveBeenCalled()
  const slow = await open()
  await sessions.elevate(id, { subject: 'ada' })
  expect(await slow.close()).toEqual([])
})
