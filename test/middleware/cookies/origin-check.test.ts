/** The check of the origin of writes, and the writes that `checkOrigin` exempts, such as the post of a SAML login. */
import { once } from 'node:events'
import { request } from 'node:http'
import { createRequire } from 'node:module'
import { text } from 'node:stream/consumers'
import type { AnyData } from '@sojourn/core'
import { type MiddlewareOptions, SessionMiddleware } from '@sojourn/middleware'
import express from 'express'
import { session } from 'sojourn/express'
import { describe, expect, it } from 'vitest'
import { serving } from '#support/adapters/answers.js'
import { Browser } from '#support/adapters/browser.js'
import { type Handler, regionOfTest, sessionApp } from '#support/adapters/session-app.js'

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

describe('a request without the cookie', () => {
  const FORM = { origin: 'https://evil.example', 'sec-fetch-site': 'cross-site', 'sec-fetch-dest': 'document' }
  const SCRIPT = { ...FORM, 'sec-fetch-dest': 'empty', 'sec-fetch-mode': 'cors' }

  const postTo = async (handler: Handler, headers: Record<string, string>, options: object = {}, method = 'POST') => {
    const onError = (error: AnyData, _req: unknown, res: AnyData, _next: unknown) =>
      res.status(error.status ?? 500).send(error.message)
    const { url } = await sessionApp({ '/in': handler }, { ...options, onError })
    // Not `fetch`, which sets Sec-Fetch-Mode itself.
    const [response] = await once(request(`${url}/in`, { method, headers }).end(), 'response')
    return { status: response.statusCode, hasCookie: 'set-cookie' in response.headers, text: await text(response) }
  }
  const logIn: Handler = ({ session }) => Object.assign(session, { user: 'bob' })

  it.each<[string, number, Record<string, string>]>([
    ["another site's form", 403, FORM],
    ["a sibling domain's form", 403, { ...FORM, 'sec-fetch-site': 'same-site' }],
    ['a form that hides its origin', 403, { ...FORM, origin: 'null' }],
    ['a form behind Basic authentication', 403, { ...FORM, authorization: 'Basic YTpi' }],
    ['a script without a preflight', 403, { ...SCRIPT, 'content-type': 'text/plain; application/json' }],
    ['a script without CORS', 403, { ...SCRIPT, 'sec-fetch-mode': 'no-cors', 'content-type': 'application/json' }],
    ['a script with JSON', 200, { ...SCRIPT, 'content-type': 'application/json; charset=utf-8' }],
    ['a script with a file upload', 403, { ...SCRIPT, 'content-type': 'Multipart/Form-Data; boundary=a' }],
    ['a script with a form', 403, { ...SCRIPT, 'content-type': 'application/x-www-form-urlencoded' }],
    ['a script without a content type', 403, { ...SCRIPT, 'content-type': '' }],
    ['a script with GraphQL', 200, { ...SCRIPT, 'content-type': 'application/graphql' }],
    ['a script with Basic authentication', 200, { ...SCRIPT, authorization: 'Basic YTpi' }],
    ['a script with a bearer token', 200, { ...SCRIPT, authorization: 'Bearer abc' }],
    ["the app's own form without a referrer", 200, { origin: 'null', 'sec-fetch-site': 'same-origin' }],
    ["the app's own form without a referrer, over plain HTTP", 200, { origin: 'null' }],
    ['a server', 200, {}],
  ])('a login by %s gets status %d', async (_, status, headers) => {
    expect(await postTo(logIn, headers)).toMatchObject({ status, hasCookie: status === 200 })
  })

  it('logs in by a link from another site, as at the end of an OAuth flow', async () => {
    expect(await postTo(logIn, FORM, {}, 'GET')).toMatchObject({ status: 200, hasCookie: true })
  })

  it.each([
    ['a notice', 200, { notice: 'bye' }],
    ['a user', 403, { user: 'bob' }],
  ])('with subject, regenerate() and %s get status %d', async (_, status, data) => {
    const handler: Handler = (req) => req.session.regenerate().then(() => Object.assign(req.session, data))
    expect(await postTo(handler, FORM)).toMatchObject({ status, hasCookie: status === 200 })
  })

  it.each<[string, number, Handler]>([
    ['and data is a login', 403, (req) => req.session.regenerate().then(() => logIn(req, null, null))],
    ['and a read of the id is a login', 403, (req) => req.session.regenerate().then(() => req.session.id)],
    ["alone, as in Passport's logout, is no login", 200, (req) => req.session.regenerate()],
  ])('without subject, regenerate() %s', async (_, status, handler) => {
    expect(await postTo(handler, FORM, { subject: undefined })).toMatchObject({ status, hasCookie: false })
  })

  it.each([
    ['https://login.example', /page of https:\/\/login\.example .* option origins.* checkOrigin/],
    ['null', /hides its origin .* checkOrigin/],
    ['https://<script>', /page of another origin /],
  ])('the refusal of a login from %s names the remedy', async (origin, message) => {
    expect((await postTo(logIn, { ...FORM, origin })).text).toMatch(message)
  })

  it('a checkOrigin function that throws fails only a login', async () => {
    const checkOrigin = () => JSON.parse('')
    const pay: Handler = ({ session }) => Object.assign(session, { paid: true })
    expect((await postTo(logIn, FORM, { checkOrigin })).status).toBe(500)
    expect((await postTo(pay, FORM, { checkOrigin })).status).toBe(200)
  })

  it('checkOrigin sees the whole path, also if a mounted router logs the user in', async () => {
    const { sessions } = await regionOfTest()
    const checkOrigin = ({ path }: AnyData) => path !== '/saml/callback'
    const app = express()
      .use(session({ sessions, subject: ({ user }: AnyData) => user, checkOrigin }))
      .use('/saml', (req, res) => void res.json(logIn(req, res, null)))
    const { url, stop } = await serving(app.listen(0, '127.0.0.1'))
    expect((await fetch(`${url}/saml/callback`, { method: 'POST', headers: FORM }).finally(stop)).status).toBe(200)
  })
})
