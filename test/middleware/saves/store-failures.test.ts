/** Edge cases of logins, logouts and cookies. simulated-browsers.ci.test.ts combines them at random. */
import { setImmediate } from 'node:timers/promises'
import { type SessionApi, SojournError } from '@sojourn/core'
import { sessionCookie } from '@sojourn/identity'
import { SessionMiddleware } from '@sojourn/middleware'
import { describe, expect, it } from 'vitest'
import { Browser } from '#support/adapters/browser.js'
import { CONTRACT_OPTIONS } from '#support/adapters/contract.js'
import { type Handler, regionOfTest, sessionApp } from '#support/adapters/session-app.js'

const MINUTE_MS = 60_000
const OTHER_SITE = { 'sec-fetch-site': 'cross-site', origin: 'https://bank.example' }

const cart: Handler = ({ session }) => Object.assign(session, { cart: { tea: 1 } })
const note: Handler = ({ session }) => Object.assign(session, { note: 'Thank you' })
const pairsOf = (response: Response) => response.headers.getSetCookie().map((line) => line.split(';')[0]!)

/** The sessions, with other results of one call. */
const replacing = (sessions: SessionApi, name: string, call: (original: () => Promise<never>) => unknown) =>
  new Proxy(sessions, {
    get(target, key) {
      const member = /Now$/.test(String(key)) ? undefined : Reflect.get(target, key, target)?.bind?.(target)
      return key === name ? (...args: unknown[]) => call(() => member(...args)) : member
    },
  })

describe("requests without the browser's current session", () => {
  it.each<[string, Handler]>([
    ['assigns the user', ({ session }) => Object.assign(session, { user: 'ada' })],
    ['regenerates', (req) => req.session.regenerate().then(() => Object.assign(req.session, { user: 'ada' }))],
  ])('a request that still has the cookie from before a login does not replace a login that %s', async (_, login) => {
    const drops: string[] = []
    const { url } = await sessionApp(
      { '/cart': cart, '/note': note, '/login': login },
      { onDropped: (why) => drops.push(why) },
    )
    const browser = new Browser()
    const [cookie] = pairsOf(await browser.request('GET', `${url}/cart`))
    const [usual] = pairsOf(await browser.request('GET', `${url}/login`))
    const [spare] = pairsOf(await fetch(`${url}/note`, { headers: { cookie: cookie! } }))
    const page = await fetch(url, { headers: { cookie: `${spare}; ${usual}` } })
    expect(await page.json()).toMatchObject({ user: 'ada' })
    expect([pairsOf(page)[1], drops]).toEqual(['sid-guest=', ['displaced']])
  })

  it('a request with the cookie of a session that has just ended starts a new session, and can log in with it', async () => {
    const { url, sessions } = await sessionApp({ '/cart': cart })
    const browser = new Browser()
    await browser.json('GET', `${url}/login`)
    await sessions.endAll()
    const [spare] = pairsOf(await browser.request('GET', `${url}/cart`))
    const found = await sessionCookie(CONTRACT_OPTIONS.cookie).find({ cookie: spare }, sessions)
    expect(found?.data).toEqual({ cart: { tea: 1 } })
    const cookies = pairsOf(await browser.request('GET', `${url}/login`))
    expect(cookies).toEqual([expect.stringMatching(/^sid=./), 'sid-guest='])
    expect(await browser.json('GET', url)).toEqual({ cart: { tea: 1 }, user: 'ada' })
  })

  it.each([
    ['a post', 'lax', 'POST', '/note', OTHER_SITE, 'sid-guest'],
    ['a post over plain HTTP', 'lax', 'POST', '/note', { origin: 'http://bank.example' }, 'sid-guest'],
    ['a frame', 'lax', 'GET', '/note', { ...OTHER_SITE, 'sec-fetch-dest': 'iframe' }, 'sid-guest'],
    ['a link', 'lax', 'GET', '/note', { 'sec-fetch-site': 'cross-site' }, 'sid'],
    ['a link', 'strict', 'GET', '/note', { 'sec-fetch-site': 'cross-site' }, 'sid-guest'],
    ['the post of a login', 'lax', 'POST', '/login', OTHER_SITE, 'sid'],
  ] as const)(
    'a new session gets a cookie that the browser can store, after %s from another site (SameSite=%s)',
    async (_, sameSite, method, path, headers, name) => {
      const { url } = await sessionApp({ '/note': note }, { cookie: { ...CONTRACT_OPTIONS.cookie, sameSite } })
      const response = await fetch(url + path, { method, headers })
      const [cookie] = pairsOf(response)
      expect(cookie!.split('=')[0]).toBe(name)
      expect(await (await fetch(url, { headers: { cookie: cookie! } })).json()).toEqual(await response.json())
    },
  )
})

describe('[WEB-3] logins', () => {
  it.each([
    ['the usual limit', {}, 530_000],
    ['a small limit', { limits: { maxSessionBytes: 1_024 } }, 2_000],
  ])('a login whose data exceeds %s fails, and leaves the anonymous session as it was', async (_, region, bytes) => {
    const large: Handler = ({ session }) => void Object.assign(session, { user: 'ada', groups: 'x'.repeat(bytes) })
    const { url, sessions } = await sessionApp({ '/cart': cart, '/large': large }, { region })
    const browser = new Browser()
    await browser.json('GET', `${url}/cart`)
    expect((await browser.request('GET', `${url}/large`)).status).toBe(413)
    expect(await browser.json('GET', url)).toEqual({ cart: { tea: 1 } })
    expect([await sessions.count(), (await sessions.endSubject('ada')).ended]).toEqual([1, 0])
  })

  it('a login as another user keeps the data, but resets "remember me"', async () => {
    const { url, clock } = await sessionApp({
      '/remember': ({ session }) => session.remember('20 days'),
      '/bob': ({ session }) => Object.assign(session, { user: 'bob' }),
      '/cart': cart,
    })
    const browser = new Browser()
    for (const path of ['/cart', '/login', '/remember', '/bob']) await browser.json('GET', url + path)
    expect(await browser.json('GET', url)).toEqual({ user: 'bob', cart: { tea: 1 } })
    clock.advance(60 * MINUTE_MS)
    expect(await browser.json('GET', url)).toEqual({})
  })
})

describe('store failures during a request', () => {
  const opened = async (name: string, call: Parameters<typeof replacing>[2], options = {}) => {
    const { sessions } = await regionOfTest()
    const { id } = await sessions.create({ user: 'ada', views: 1 }, { subject: 'ada' })
    const { counters, subject } = CONTRACT_OPTIONS
    const middleware = new SessionMiddleware({
      sessions: replacing(sessions, name, call),
      counters,
      subject,
      ...options,
    })
    return { sessions, id, visit: await middleware.open({ method: 'GET', headers: { cookie: `__Host-sid=${id}` } }) }
  }
  const failing = (times: number) => (call: () => unknown) =>
    times-- > 0 ? Promise.reject(new SojournError('UNAVAILABLE', 'away')) : call()
  const CLEARED = [expect.stringMatching(/^__Host-sid=;/)]

  it('a request retries a failed logout before it responds', async () => {
    const { sessions, visit } = await opened('end', failing(1))
    await expect(visit.session.destroy()).rejects.toThrow('UNAVAILABLE')
    expect([await visit.close(), await sessions.count()]).toEqual([CLEARED, 0])
  })

  it('a request fails if its logout fails twice, and still clears the cookie', async () => {
    const { visit } = await opened('end', failing(2))
    visit.session.destroy()
    await expect(visit.close()).rejects.toThrow('UNAVAILABLE')
    expect(visit.failureCookies()).toEqual(CLEARED)
  })

  it('a logout ends the session even if a failed read made the request treat the user as anonymous', async () => {
    const { sessions, visit } = await opened('open', failing(1), { guestsWhenAway: true })
    await visit.session.destroy()
    expect([await visit.close(), await sessions.count()]).toEqual([CLEARED, 0])
  })

  it("[WEB-3] another user's login ends the previous session, even if the request could not read that session", async () => {
    const { sessions, id, visit } = await opened('open', failing(1), { guestsWhenAway: true })
    visit.session.user = 'bob'
    await visit.close()
    expect([await sessions.get(id), await sessions.count()]).toEqual([undefined, 1])
  })

  it('[WEB-3] the response has the cookie of a login that follows a slow renewal', async () => {
    const late = async (call: () => Promise<never>) => {
      const renewed = await call()
      for (let turns = 0; turns < 20; turns++) await setImmediate()
      return renewed
    }
    const { sessions, visit } = await opened('touch', late)
    const renewal = visit.session.save()
    visit.session.user = 'bob'
    await Promise.all([renewal, visit.session.save()])
    const cookie = (await visit.close())[0]!.split(';')[0]
    expect((await sessionCookie().find({ cookie }, sessions))?.subject).toBe('bob')
  })

  it('a request whose save fails does not renew the cookie, because a login may have replaced it', async () => {
    const { visit } = await opened('save', failing(1))
    visit.session.views++
    await expect(visit.close()).rejects.toThrow('UNAVAILABLE')
    expect(visit.failureCookies()).toEqual([])
  })

  it.each(['before the next request', 'after it', 'never'])(
    'a visitor whose login times out keeps the cart, and logs in as one device, if it applies %s',
    async (when) => {
      const { sessions } = await regionOfTest()
      let lateLogin: (() => Promise<unknown>) | undefined
      const timingOut = replacing(sessions, 'elevate', (call) => {
        if (lateLogin) return call()
        lateLogin = call
        return Promise.reject(new SojournError('TIMEOUT', 'the owner is paused', { mayHaveApplied: true }))
      })
      const drops: string[] = []
      const { url } = await sessionApp({ '/cart': cart }, { sessions: timingOut, onDropped: (why) => drops.push(why) })
      const browser = new Browser()
      await browser.json('GET', `${url}/cart`)
      expect((await browser.request('GET', `${url}/login`)).status).toBe(504)
      if (when === 'after it') expect(await browser.json('GET', url)).toEqual({ cart: { tea: 1 } })
      if (when !== 'never') await lateLogin!()
      expect(await browser.json('GET', url)).toEqual({ cart: { tea: 1 } })
      await browser.json('GET', `${url}/login`)
      expect(await browser.json('GET', url)).toEqual({ cart: { tea: 1 }, user: 'ada' })
      expect([await sessions.count(), drops]).toEqual([1, []])
    },
  )

  it.each([
    ['login', 'reaches the store', 200],
    ['login', 'reaches no server', 503],
    ['step-up', 'reaches the store', 200],
    ['step-up', 'reaches no server', 503],
  ])('a %s whose answer is lost keeps the session, as one device, if its retry %s', async (call, retry, status) => {
    const { sessions } = await regionOfTest()
    let attempts = Number.POSITIVE_INFINITY
    const losing = replacing(sessions, 'elevate', async (elevate) => {
      if (++attempts === 2 && retry === 'reaches no server') throw new SojournError('UNAVAILABLE', 'no server')
      const elevated = await elevate()
      if (attempts === 1) throw new SojournError('CONNECTION_LOST', 'the server is gone', { mayHaveApplied: true })
      return elevated
    })
    const stepUp: Handler = ({ session }) => Object.assign(session, { auth: { acr: 'mfa' } })
    const { url } = await sessionApp(
      { '/cart': cart, '/step-up': stepUp },
      { sessions: losing, auth: ({ auth }) => auth },
    )
    const browser = new Browser()
    await browser.json('GET', `${url}/cart`)
    if (call === 'step-up') await browser.json('GET', `${url}/login`)
    attempts = 0
    expect((await browser.request('GET', `${url}/${call}`)).status).toBe(status)
    expect(attempts).toBe(2)
    if (status !== 200) await browser.json('GET', `${url}/${call}`)
    const auth = call === 'step-up' ? { acr: 'mfa' } : undefined
    expect(await browser.json('GET', url)).toEqual({ cart: { tea: 1 }, user: 'ada', auth })
    expect(await sessions.count()).toBe(1)
  })

  it('an increment counts once if the request saves again after a lost reply', async () => {
    let calls = 0
    const lost = async (call: () => Promise<never>) => {
      const written = await call()
      if (++calls === 1) throw new SojournError('CONNECTION_LOST', 'the server died', { mayHaveApplied: true })
      return written
    }
    const { sessions, id, visit } = await opened('save', lost)
    visit.session.views++
    await expect(visit.session.save()).rejects.toThrow('CONNECTION_LOST')
    visit.session.theme = 'dark'
    await visit.close()
    expect((await sessions.get(id))?.data).toMatchObject({ views: 2, theme: 'dark' })
  })

  it.each([true, false])("a save whose reply is lost keeps another request's item (written: %s)", async (isWritten) => {
    let calls = 0
    const lost = async (call: () => Promise<never>) => {
      if (++calls > 1) return call()
      if (isWritten) await call()
      throw new SojournError('CONNECTION_LOST', 'the server died', { mayHaveApplied: true })
    }
    const { sessions, id, visit } = await opened('save', lost, { merge: ['/cart'] })
    await sessions.update<{ cart?: string[] }>(id, (data) => void Object.assign(data, { cart: ['theirs'] }))
    Object.assign(visit.session, { cart: ['ours'] })
    await expect(visit.close()).rejects.toThrow('CONNECTION_LOST')
    expect((await sessions.get(id))?.data.cart).toContain('theirs')
  })

  it('an increment counts once if too few regions confirm the save', async () => {
    const unmet = async (call: () => Promise<never>) => {
      throw new SojournError('QUORUM_UNMET', 'one region', { session: await call() })
    }
    const { sessions, id, visit } = await opened('save', unmet)
    visit.session.views++
    await expect(visit.session.save()).rejects.toThrow('QUORUM_UNMET')
    await visit.close()
    expect((await sessions.get(id))?.data.views).toBe(2)
  })
})

describe('the session cookie', () => {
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
    expect([renewed.length, await sentPairs(), await position()]).toEqual([1, renewed, renewedAt])
    const slow = await open()
    await sessions.elevate(id, { subject: 'ada' })
    expect(await slow.close()).toEqual([])
  })

  const cached =
    (then: Handler): Handler =>
    (req, res, next) => {
      then(req, res, next)
      res.writeHead(200, JSON.parse(req.query.headers)).end()
    }

  it.each([
    [{}, 'private', true],
    [{ 'cache-control': 'no-store' }, 'no-store', true],
    [{ 'cache-control': 'no-cache' }, 'private, no-cache', true],
    [{ 'cache-control': 'private="a, b", max-age=5' }, 'private, max-age=5', true],
    [{ 'Cache-Control': 'Public, max-age=9, immutable' }, 'private, max-age=9, immutable', false],
    [{ 'cache-control': 's-maxage=60' }, 'private', false],
    [{ 'cdn-cache-control': 'max-age=60' }, 'private', false],
    [{ 'akamai-cache-control': 'max-age=60' }, 'private', false],
    [{ 'edge-control': 'cache-maxage=60s' }, 'private', false],
    [{ 'x-litespeed-cache-control': 'public,max-age=60' }, 'private', false],
    [{ 'cache-control': 'public, max-age=0' }, 'private, max-age=0', true],
    [{ 'cache-control': 'public, no-cache' }, 'private, no-cache', true],
    [{ 'cache-control': 'public, max-age=0, s-maxage=60' }, 'private, max-age=0', false],
  ])(
    'the cookie is never sent in a response that a shared cache may store: %j',
    async (headers, control, isRenewed) => {
      const { url, clock } = await sessionApp({ '/cart': cached(cart), '/file': cached(() => {}) })
      const browser = new Browser()
      const get = (path: string) => browser.request('GET', `${url + path}?headers=${JSON.stringify(headers)}`)
      const first = await get('/cart')
      const shown = [...first.headers].filter(([name]) => name.endsWith('-control'))
      expect([pairsOf(first).length, shown]).toEqual([1, [['cache-control', control]]])
      clock.advance(10 * MINUTE_MS)
      const file = await get('/file')
      expect(pairsOf(file)).toHaveLength(Number(isRenewed))
      if (!isRenewed) for (const [name, value] of Object.entries(headers)) expect(file.headers.get(name)).toBe(value)
      expect(pairsOf(await get('/'))).toHaveLength(Number(!isRenewed))
    },
  )

  it('writes from the origin in cookie.url are allowed behind a proxy that changes Host', async () => {
    const { url } = await sessionApp({}, { cookie: { url: 'https://shop.example/app' } })
    const browser = new Browser()
    await browser.json('GET', `${url}/login`)
    const post = async (origin: string) => (await browser.request('POST', url, undefined, { origin })).status
    expect([await post('https://shop.example'), await post('https://evil.example')]).toEqual([200, 403])
  })
})
