/**
 * The manual's examples of single tasks, marked `run: task`. Each is a part of an Express app: it adds routes to `app`,
 * or mounts the middleware with some options. Every one runs here, and must do what its section says.
 */
import { generateKeyPairSync } from 'node:crypto'
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { type AnyData, SojournError } from '@sojourn/core'
import express, { type RequestHandler } from 'express'
import { SignJWT } from 'jose'
import type { MiddlewareOptions } from 'sojourn'
import { devicesRouter } from 'sojourn/devices'
import { session } from 'sojourn/express'
import { checkCsrf, csrfToken, logoutTokens } from 'sojourn/identity'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { Browser } from '#support/adapters/browser.js'
import { regionOfTest } from '#support/adapters/session-app.js'
import { PAGES, snippetsOfPage } from '#support/pages/snippets.js'

const tasks = PAGES.flatMap(snippetsOfPage)
  .filter(({ mark }) => mark === 'run: task')
  .map(({ page, heading, code }) => [`${page}, ${heading}`, code] as const)

/** The keys of an OpenID provider. */
const provider = generateKeyPairSync('ed25519')

/** The names that an example may import, by module. */
const MODULES: { readonly [name: string]: object } = {
  'sojourn/devices': { devicesRouter },
  'sojourn/identity': { checkCsrf, csrfToken, logoutTokens },
}

/** Runs an example with these names in its scope. */
const evaluate = (code: string, scope: Record<string, unknown>): void => {
  const body = code.replace(/^import (\{.*\}) from ('.*')$/gm, 'const $1 = MODULES[$2]')
  new Function('MODULES', ...Object.keys(scope), body)(MODULES, ...Object.values(scope))
}

/** Holds the requests with the header `x-overlap` until two have read their session, so that they overlap. */
const overlapping = (): RequestHandler => {
  const waiting: (() => void)[] = []
  return (req, _res, next) => {
    if (!req.headers['x-overlap']) return next()
    if (waiting.push(next) === 2) for (const resume of waiting.splice(0)) resume()
  }
}

/** Starts an app with an example. Its own route `/data` shows the session, and stores the fields that are posted. */
const startApp = async (code: string) => {
  // A replica stands in for the region, which also has `cookieKeys`.
  const sessions = Object.assign((await regionOfTest()).sessions, { cookieKeys: ['k'.repeat(32)] })
  const options: MiddlewareOptions = { sessions, subject: (data) => data.user }
  const app = express().use(express.json())
  // An example that has no middleware gets the default one.
  if (!/\bsession\((?:\{|\s|options)/.test(code)) app.use(session(options), overlapping())
  const sessionOfExample = (given: MiddlewareOptions) => [session(given), overlapping()]
  const providerKeys = { keys: [{ ...provider.publicKey.export({ format: 'jwk' }), alg: 'EdDSA' }] }
  evaluate(code, { app, express, options, providerKeys, session: sessionOfExample, sessions })
  app.use(['/data', '/saml/callback'], (req, res) => void res.json(Object.assign(req.session, req.body)))
  const server = app.listen(0, '127.0.0.1')
  await once(server, 'listening')
  onTestFinished(() => void server.close().closeAllConnections())
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`

  const browser = new Browser()
  const send = (line: string, body?: object, headers: Record<string, string> = {}, from = browser) => {
    const [method, path] = line.split(' ')
    return from.request(method!, url + path, body, headers)
  }
  return {
    url,
    sessions,
    browser,
    send,
    data: (from = browser): Promise<AnyData> => from.json('GET', `${url}/data`),
    store: (fields: object, from = browser) => send('POST /data', fields, {}, from),
    overlap: (...requests: (readonly [line: string, body?: object])[]) =>
      Promise.all(requests.map(([line, body]) => send(line, body, { 'x-overlap': '1' }))),
  }
}

type App = Awaited<ReturnType<typeof startApp>>

const cookieOf = (response: Response): string => response.headers.getSetCookie().join()

/** What each example must do, by its page and heading. */
const CHECKS: { readonly [name: string]: (app: App) => Promise<void> } = {
  'docs/guide/handlers.md, Read and write': async ({ send, data }) => {
    await send('POST /settings', { theme: 'dark' })
    expect(await data()).toEqual({ settings: { theme: 'dark' } })
  },
  'docs/guide/handlers.md, Log in and out': async ({ send, store, data, browser }) => {
    await store({ cart: ['tea'] })
    const visitor = browser.copy()
    await send('POST /login', { user: 'ada' })
    expect([await data(), await data(visitor)]).toEqual([{ cart: ['tea'], user: 'ada' }, {}])
    expect((await send('POST /login', {})).status).toBe(400)
    await send('POST /login', { user: 'bob' })
    expect(await data()).toEqual({ user: 'bob' })
    const user = browser.copy()
    expect(await (await send('POST /logout')).json()).toEqual({ goodbye: 'bob' })
    expect(await data(user)).toEqual({})
  },
  'docs/guide/handlers.md, Remember me': async ({ send }) => {
    const logIn = async (rememberMe: boolean) =>
      cookieOf(await send('POST /login', { user: 'ada', rememberMe }, {}, new Browser()))
    expect(Number(/Max-Age=(\d+)/.exec(await logIn(true))?.[1])).toBeGreaterThan(29 * 86_400)
    expect(await logIn(false)).toMatch(/^sid=(?!.*Max-Age)/)
  },
  'docs/guide/handlers.md, Flash messages': async ({ url, browser }) => {
    await browser.request('POST', `${url}/order`, undefined, {}, 'manual')
    expect(await browser.json('GET', url)).toEqual({ messages: ['Your order is on its way'] })
    expect(await browser.json('GET', url)).toEqual({ messages: [] })
  },
  'docs/guide/handlers.md, Posts from other sites': async ({ send, store }) => {
    await store({ user: 'ada' })
    const statusOf = async (line: string, origin: string, from?: Browser) =>
      (await send(line, {}, { origin, 'sec-fetch-site': 'same-site' }, from)).status
    expect(await statusOf('POST /data', 'https://blog.shop.example')).toBe(403)
    const logInFrom = async (origin: string, path = '/data') =>
      (await send(`POST ${path}`, { user: 'bob' }, { origin, 'sec-fetch-site': 'cross-site' }, new Browser())).status
    expect(await logInFrom('https://evil.example')).toBe(403)
    expect(await logInFrom('https://login.provider.example')).toBe(200)
    expect(await logInFrom('null', '/saml/callback')).toBe(200)
    expect(await statusOf('POST /data', 'https://blog.shop.example', new Browser())).toBe(200)
    expect(await statusOf('POST /data', 'https://admin.shop.example')).toBe(200)
    expect(await statusOf('POST /saml/callback', 'null')).toBe(200)
  },
  'docs/guide/handlers.md, Locking': async ({ send, store }) => {
    await store({ user: 'ada' })
    const responses = await Promise.all([send('POST /coupon/a'), send('POST /coupon/b')])
    expect(responses.map(({ status }) => status).sort()).toEqual([204, 409])
  },
  'docs/guide/handlers.md, Streams': async ({ send, data }) => {
    expect(await (await send('POST /chat')).text()).toBe('Hello')
    expect(await data()).toEqual({ chat: ['Hello'] })
  },
  'docs/guide/handlers.md, Handle failures': async ({ store, data, sessions }) => {
    await store({ user: 'ada' })
    await sessions.close()
    expect(await data()).toEqual({})
  },

  'docs/guide/conflicts.md, Count': async ({ send, overlap, data }) => {
    await send('POST /view')
    await overlap(['POST /view'], ['POST /view'])
    expect(await data()).toEqual({ views: 3 })
    await overlap(['POST /reset'], ['POST /reset'])
    expect(await data()).toEqual({})
  },
  'docs/guide/conflicts.md, Objects and arrays': async ({ store, overlap, data }) => {
    await store({ user: 'ada' })
    await overlap(['POST /cart/tea'], ['POST /cart/honey'])
    await overlap(['DELETE /cart/tea'], ['POST /cart/milk'])
    expect((await data()).cart).toEqual(['honey', 'milk'])
  },
  'docs/guide/quorums.md, In a handler': async ({ send, data, store, sessions }) => {
    const [connected, partitioned, lagging] = [new Browser(), new Browser(), new Browser()]
    for (const browser of [connected, partitioned, lagging]) await store({ order: 1 }, browser)
    const pay = async (browser: Browser) => (await send('POST /pay', undefined, {}, browser)).status
    expect([await pay(connected), await pay(connected)]).toEqual([200, 409])
    expect(await data(connected)).toEqual({ order: 1, paid: true })

    const save = sessions.save.bind(sessions)
    vi.spyOn(sessions, 'save').mockImplementationOnce(async (...args) => {
      throw new SojournError('QUORUM_UNMET', 'too few regions answered', { session: await save(...args) })
    })
    expect(await pay(partitioned)).toBe(202)
    expect(await data(partitioned)).toEqual({ order: 1, paid: true })

    // Another region has taken the payment, and only a majority read brings it here.
    const get = sessions.getNow.bind(sessions)
    vi.spyOn(sessions, 'getNow').mockImplementation(async (id, options) => {
      if (options?.read === 'majority') await sessions.update(id, { paid: true })
      return get(id, options)
    })
    expect(await pay(lagging)).toBe(409)
  },

  'docs/guide/logins.md, CSRF tokens': async ({ send }) => {
    const { csrf } = (await (await send('GET /form')).json()) as { csrf: string }
    const statusOf = async (body: object, from?: Browser) => (await send('POST /form', body, {}, from)).status
    expect(await statusOf({ csrf })).toBe(200)
    expect([await statusOf({}), await statusOf({ csrf: 'wrong' })]).toEqual([403, 403])
    expect(await statusOf({ csrf }, new Browser())).toBe(403)
  },
  'docs/guide/logins.md, Devices': async ({ send, store }) => {
    await send('POST /data', { user: 'ada' }, { 'user-agent': 'A phone' }, new Browser())
    await store({ user: 'ada' })
    expect(await (await send('GET /devices')).text()).toContain('A phone')
  },
  'docs/guide/logins.md, Log out everywhere': async ({ send, store, data }) => {
    const phone = new Browser()
    await Promise.all([store({ user: 'ada' }), store({ user: 'ada' }, phone)])
    expect(await (await send('POST /logout-everywhere')).json()).toEqual({ ended: 2, regions: { eu: 'held' } })
    expect([await data(), await data(phone)]).toEqual([{}, {}])
  },
  'docs/guide/logins.md, Back-channel logout': async ({ url, store, data }) => {
    await store({ user: 'ada' })
    const events = { 'http://schemas.openid.net/event/backchannel-logout': {} }
    const token = await new SignJWT({ iss: 'https://login.example', aud: 'shop', sub: 'ada', jti: 'first', events })
      .setProtectedHeader({ alg: 'EdDSA' })
      .setIssuedAt()
      .sign(provider.privateKey)
    const body = new URLSearchParams({ logout_token: token })
    expect((await fetch(`${url}/backchannel-logout`, { method: 'POST', body })).status).toBe(200)
    expect(await data()).toEqual({})
  },
  'docs/guide/handlers.md, The cookie': async ({ store }) => {
    expect(cookieOf(await store({ user: 'ada' }))).toMatch(/^__Secure-sid=.*Domain=shop\.example/)
  },
}

describe("[README-1] the manual's examples of tasks", () => {
  it('every example of a task has one check', () => {
    expect(tasks.map(([name]) => name).sort()).toEqual(Object.keys(CHECKS).sort())
  })

  it.each(tasks)('the example does what its section says: %s', async (name, code) =>
    CHECKS[name]!(await startApp(code)),
  )
})
