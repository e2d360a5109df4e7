/** The check of the origin of writes, and the writes that `checkOrigin` exempts, such as the post of a SAML login. */
import { createRequire } from 'node:module'
import type { AnyData } from '@sojourn/core'
import { type MiddlewareOptions, SessionMiddleware } from '@sojourn/middleware'
import express from 'express'
import { session } from 'sojourn/express'
import { expect, it } from 'vitest'
import { serving } from '#support/adapters/answers.js'
import { Browser } from '#support/adapters/browser.js'
import { regionOfTest, sessionApp } from '#support/adapters/session-app.js'

/** What a browser sends from a page with `Referrer-Policy: no-referrer`. */
const FROM_PROVIDER = { origin: 'null', 'sec-fetch-site': 'same-site' }

/** Returns a function that posts from another site with a session's cookie. */
const poster = async (options: Partial<MiddlewareOptions>) => {
  const onError = (error: AnyData, _req: unknown, res: AnyData, _next: unknown) =>
    res.status(error.status ?? 500).send(error.message)
  const { url } = await sessionApp({ '/saml': () => 'in', '/pay': () => 'paid' }, { ...options, onError })
  const browser = new Browser()
  await browser.json('GET', `${url}/login`)
  return (path: string) => browser.request('POST', url + path, {}, FROM_PROVIDER)
}

it('a function exempts requests from the check of their origin, and the error names it', async () => {
  const post = await poster({ checkOrigin: (req) => req.path !== '/saml' })
  const [saml, pay] = [await post('/saml'), await post('/pay')]
  expect([saml.status, pay.status, await pay.text()]).toEqual([200, 403, expect.stringContaining('checkOrigin')])
})

it('a function that returns nothing or throws exempts no request', async () => {
  expect((await (await poster({ checkOrigin: (() => {}) as never }))('/pay')).status).toBe(403)
  const checkOrigin = () => {
    throw new Error('a mistake')
  }
  expect((await (await poster({ checkOrigin, guestsWhenAway: true }))('/pay')).ok).toBe(false)
})

it('a link from another site opens the session also if the method is unknown, as in Next.js', async () => {
  const { sessions } = await regionOfTest()
  const { id } = await sessions.create({ user: 'ada' })
  const middleware = new SessionMiddleware({ sessions })
  const headers = { cookie: `__Host-sid=${id}`, 'sec-fetch-site': 'cross-site' }
  expect((await middleware.open({ headers })).session.user).toBe('ada')
  const post = middleware.open({ headers: { ...headers, origin: 'https://other.invalid' } })
  await expect(post).rejects.toMatchObject({ code: 'CSRF_REFUSED' })
})

it.each([
  ['GET', 'cross-site', 403],
  ['HEAD', 'same-site', 403],
  ['GET', 'same-origin', 200],
  ['POST', 'cross-site', 200],
])('a %s without Origin (%s) that method-override makes a DELETE gets status %d', async (method, site, status) => {
  const { sessions } = await regionOfTest()
  const methodOverride = createRequire(import.meta.url)('method-override')
  const app = express()
    .set('env', 'test')
    .use(methodOverride('_method', { methods: [method] }), session({ sessions }))
  const { url, stop } = await serving(app.delete('/', (_req, res) => res.end()).listen(0, '127.0.0.1'))
  const headers = { cookie: `__Host-sid=${(await sessions.create({})).id}`, 'sec-fetch-site': site }
  expect((await fetch(`${url}/?_method=DELETE`, { method, headers }).finally(stop)).status).toBe(status)
})

it.each([
  ['http://shop.test', 'sid', {}, true],
  ['http://shop.test', 'sid-guest', {}, true],
  ['http://shop.test', 'sid', { 'sec-fetch-site': 'same-site' }, false],
  ['http://shop.test', 'sid', { origin: 'http://blog.shop.test' }, false],
  // The cookie of a previous middleware may have no SameSite.
  ['http://shop.test', 'connect.sid', {}, false],
  ['https://shop.test', '__Host-sid', {}, false],
])('at %s, a form with `Origin: null`, the cookie %s and %j passes: %s', async (url, name, more, passes) => {
  const { sessions } = await regionOfTest()
  const session = await sessions.create({})
  const adoptFrom = { idIn: () => session.id, find: async () => session } as never
  const middleware = new SessionMiddleware({ sessions, cookie: { url }, adoptFrom })
  const headers = { host: 'shop.test', origin: 'null', cookie: `theme=dark; ${name}=${session.id}`, ...more }
  const outcome = await Promise.resolve(middleware.open({ method: 'POST', headers })).catch((error) => error.code)
  expect(outcome).toEqual(passes ? expect.objectContaining({ id: session.id }) : 'CSRF_REFUSED')
})

it('writes from the origin in cookie.url are allowed behind a proxy that changes Host', async () => {
  const { url } = await sessionApp({}, { cookie: { url: 'https://shop.example/app' } })
  const browser = new Browser()
  await browser.json('GET', `${url}/login`)
  const post = async (origin: string) => (await browser.request('POST', url, undefined, { origin })).status
  expect([await post('https://shop.example'), await post('https://evil.example')]).toEqual([200, 403])
})
