/** A session and its cookie last as long as the app has asked, on every way to the store. */
import type { AnyData } from '@sojourn/core'
import { SojournError, withContext } from '@sojourn/core/internal'
import { sessionCookie } from '@sojourn/identity'
import type { ReplicaOptions } from '@sojourn/replica'
import { secondaryStorage } from 'sojourn/better-auth'
import { createSojournSessionStorage } from 'sojourn/react-router'
import { sojournDriver } from 'sojourn/unstorage'
import { afterEach, describe, expect, it } from 'vitest'
import { Browser } from '#support/adapters/browser.js'
import { CONTRACT_OPTIONS } from '#support/adapters/contract.js'
import { closeOpened, serve } from '#support/adapters/express-app.js'
import { type Handler, regionOfTest, sessionApp } from '#support/adapters/session-app.js'
import { SECRET, steppedClock } from '#support/regions/region.js'
import { Opened } from '#support/regions/serve.js'
import { withRegions } from '#support/simulation/virtual-regions.js'

const MINUTE_MS = 60_000
const DAY_MS = 86_400_000
const DEFAULTS = { session: {} }
const { subject } = CONTRACT_OPTIONS

const opened = new Opened()
afterEach(() => closeOpened().then(() => opened.close()))

/** Returns the `Max-Age` of the first cookie in seconds, or undefined if it ends with the browser. */
const maxAgeIn = (cookies: string | string[]) => Number(/Max-Age=(\d+)/.exec([cookies].flat()[0]!)?.[1]) || undefined

const ROUTES: Record<string, Handler> = {
  '/': ({ session }) => session.user ?? null,
  '/cart': ({ session }) => void Object.assign(session, { cart: 1 }),
  '/login': ({ session, query }) => {
    session.user = query.user ?? 'ada'
    if (query.days) session.cookie.maxAge = query.days * DAY_MS
  },
  '/logout': ({ session }) => new Promise((resolve) => session.destroy(() => resolve(null))),
  '/id': (req) => req.sessionID,
  '/items': ({ session }) => session.cart ?? null,
  '/remember': (req) => {
    if (req.query.edit) req.session.remembers = true
    req.session.cookie.maxAge = 60 * DAY_MS
    return req.sessionID
  },
}

describe.each([
  ['the middleware', 'its region'],
  ['the middleware', 'a client'],
  ['SojournStore', 'its region'],
  ['SojournStore', 'a client'],
])('%s with %s', (way, place) => {
  const visitor = async (session: ReplicaOptions['session'] = {}, options: object = { subject }) => {
    const clock = steppedClock()
    const { replica, url: serverUrl } = await opened.serve({ region: { session, secret: SECRET, ports: { clock } } })
    const sessions = place === 'a client' ? await opened.connect({ url: serverUrl }) : replica
    const beforeSave = { run: (): unknown => undefined }
    const answering = (route: Handler) => async (req: AnyData, res: AnyData) => {
      await beforeSave.run()
      res.json((await route(req, res, undefined)) ?? null)
    }
    const routes = Object.fromEntries(Object.entries(ROUTES).map(([path, route]) => [path, answering(route)]))
    const { url } =
      way === 'SojournStore'
        ? await serve(sessions, routes, { clock, ...options })
        : await sessionApp(routes, { sessions, clock, subject: undefined, ...options })
    const browser = new Browser()
    const get = (path: string) => browser.json('GET', url + path)
    /** Visits every ten days, and returns the day of the first visit without a user. */
    const dayOfLogout = async (limit: number) => {
      for (let day = 10; day <= limit; day += 10) {
        clock.advance(10 * DAY_MS)
        if ((await get('/')) === null) return day
      }
      return undefined
    }
    return { get, dayOfLogout, clock, replica, beforeSave }
  }

  it.each([
    [{}, 60, undefined],
    [{}, 30, undefined],
    [{}, 14, undefined],
    [{ maxLifetime: '30d' } as const, 14, 30],
    [{ maxLifetime: '30d' } as const, 60, 30],
  ])('with the options %j, an active login for %i days ends on day %s', async (session, days, end) => {
    const { get, dayOfLogout } = await visitor(session)
    await get('/cart')
    await get(`/login?days=${days}`)
    expect(await dayOfLogout(70)).toBe(end)
  })

  it('a daily user stays logged in only if the session may be idle for over a day', async () => {
    const { get, clock } = await visitor()
    const lastDayWith = async (login: string) => {
      await get(login)
      let day = 0
      do clock.advance(DAY_MS - MINUTE_MS)
      while ((await get('/')) !== null && ++day < 35)
      return day
    }
    expect([await lastDayWith('/login?days=1'), await lastDayWith('/login?days=2')]).toEqual([30, 35])
  })

  it('a session with the usual lifetime is prolonged by the last visit before that ends', async () => {
    const { get, clock, replica } = await visitor()
    await get('/login')
    await replica.update(await get('/id'), { cookie: { originalMaxAge: 20 * DAY_MS } }, { idleTimeout: '20d' })
    for (const days of [19, 19]) {
      clock.advance(days * DAY_MS)
      expect(await get('/')).toBe('ada')
    }
  })

  it.each([
    ['/remember', { subject }],
    ['/remember?edit=1', {}],
  ])('a stored session that asks for 60 days at %s keeps its id and its login', async (path, options) => {
    const { get, dayOfLogout, clock, replica } = await visitor({}, options)
    const logins = async () => {
      const auths = []
      for await (const { auth } of replica.sessionsOf('ada')) auths.push(auth)
      return auths
    }
    await get('/login')
    const before = await logins()
    clock.advance(MINUTE_MS)
    const [id, parallelId] = await Promise.all([get(path), get(path)])
    expect(parallelId).toBe(id)
    expect(await logins()).toEqual(before)
    expect(replica.status()).toMatchObject({ sessions: 1, tombstones: 0 })
    expect(await dayOfLogout(70)).toBeUndefined()
  })

  it.each(['/', '/cart'])(
    'a long idle timeout that has only the usual lifetime gets a long one at %s',
    async (path) => {
      const { get, clock, replica } = await visitor()
      await get('/login')
      // A concurrent login, or a region that prolongs nothing, leaves such a session.
      const id = (await get('/id')) as string
      await replica.update(id, { cookie: { originalMaxAge: 60 * DAY_MS } }, { idleTimeout: '60d' })
      clock.advance(DAY_MS)
      await get(path)
      expect((await replica.get(id))!.expiresAt).toBeGreaterThanOrEqual(clock.now() + 59 * DAY_MS)
    },
  )

  it.each([
    ['/remember', '/logout', '/', null],
    ['/logout', '/remember', '/', null],
    ['/cart', '/remember', '/items', 1],
  ])('%s and %s both take effect if they overlap', async (slowPath, fastPath, path, result) => {
    const { get, replica, beforeSave } = await visitor({}, {})
    await get('/login')
    beforeSave.run = () => {
      beforeSave.run = () => undefined
      return get(fastPath)
    }
    await get(slowPath)
    expect([await replica.count(), await get(path)]).toEqual([result ? 1 : 0, result])
  })

  it.each([
    [{}, way === 'SojournStore' ? 'ada' : null],
    [{ idleTimeout: '30m' } as const, null],
  ])('with the options %j and no maxAge, the user after 23 hours is %s', async (session, user) => {
    const { get, clock } = await visitor(session)
    await get('/login')
    clock.advance(23 * 60 * MINUTE_MS)
    expect(await get('/')).toBe(user)
  })
})

describe('the cookie of the middleware', () => {
  const visitor = async (routes: Record<string, Handler> = {}) => {
    const { url, clock } = await sessionApp({ ...ROUTES, ...routes }, { region: DEFAULTS })
    const browser = new Browser()
    const cookiesOf = async (path: string) => (await browser.request('GET', url + path)).headers.getSetCookie()
    return { cookiesOf, clock, json: (path: string) => browser.json('GET', url + path) }
  }

  it('ends with the browser by default, also after a user who was remembered', async () => {
    const { cookiesOf } = await visitor()
    expect(maxAgeIn(await cookiesOf('/login'))).toBeUndefined()
    expect(maxAgeIn(await cookiesOf('/login?days=1'))).toBeGreaterThanOrEqual(86_400)
    expect(maxAgeIn(await cookiesOf('/login?user=bob'))).toBeUndefined()
  })

  it('ends at a date, although requests read and write, unless the app moves that', async () => {
    const { cookiesOf, clock, json } = await visitor({
      '/refresh': ({ session }) => {
        session.user = 'ada'
        session.cookie.expires = new Date(clock.now() + 60 * MINUTE_MS)
      },
    })
    await cookiesOf('/refresh')
    clock.advance(50 * MINUTE_MS)
    expect(maxAgeIn(await cookiesOf('/refresh'))).toBe(3_600)
    for (const path of ['/cart', '/']) {
      clock.advance(29 * MINUTE_MS)
      expect(await cookiesOf(path)).toEqual([])
    }
    expect(await json('/')).toBe('ada')
    clock.advance(2 * MINUTE_MS)
    expect(await json('/')).toBeNull()
  })
})

describe('cookie.find', () => {
  const cookie = sessionCookie()

  it.each(['its region', 'a client'])('keeps an active user logged in with %s, and `get` does not', async (place) => {
    const clock = steppedClock()
    const { replica, url } = await opened.serve({ region: { session: {}, secret: SECRET, ports: { clock } } })
    const sessions = place === 'a client' ? await opened.connect({ url }) : replica
    const [found, read] = [await sessions.create({ user: 'ada' }), await sessions.create({ user: 'bob' })]
    for (let count = 0; count < 6; count++) {
      clock.advance(20 * MINUTE_MS)
      const session = await cookie.find(cookie.serialize(found, { now: found.createdAt }).split(';')[0], sessions)
      expect(session?.expiresAt).toBeGreaterThanOrEqual(clock.now() + 30 * MINUTE_MS)
      await sessions.get(read.id)
    }
    expect(await replica.get(read.id)).toBeUndefined()
  })

  it('returns the session if its renewal is refused', async () => {
    const { sessions, clock } = await regionOfTest(DEFAULTS)
    const { id } = await sessions.create({ user: 'ada' })
    clock.advance(20 * MINUTE_MS)
    const touch = () => Promise.reject(new SojournError('SCOPE_REFUSED', 'the token may only read'))
    expect((await cookie.find(id, { get: (given) => sessions.get(given), touch }))?.data).toEqual({ user: 'ada' })
  })

  it('does not renew a session past the date that the middleware has given its cookie', async () => {
    const expiring: Handler = ({ session }) => {
      session.user = 'ada'
      session.cookie.expires = new Date(clock.now() + 60 * MINUTE_MS)
    }
    const { url, clock, sessions } = await sessionApp({ '/login': expiring }, { cookie, region: DEFAULTS })
    const [header] = (await new Browser().request('GET', `${url}/login`)).headers.getSetCookie()
    const userAfter = async (minutes: number) => {
      clock.advance(minutes * MINUTE_MS)
      return (await cookie.find(header!.split(';')[0], sessions))?.data
    }
    expect([await userAfter(40), await userAfter(40)]).toEqual([{ user: 'ada' }, undefined])
  })
})

describe("React Router's storage", () => {
  const visitor = async (region: Parameters<typeof regionOfTest>[0]) => {
    const { sessions, clock } = await regionOfTest(region)
    const { getSession, commitSession } = createSojournSessionStorage({ sessions, clock, ...CONTRACT_OPTIONS })
    let cookie = ''
    const commit = async (data: object, options?: object) => {
      const session = await getSession(cookie.split(';')[0])
      for (const [name, value] of Object.entries(data)) session.set(name, value)
      cookie = await commitSession(session, options)
      return maxAgeIn(cookie)
    }
    return { commit, clock }
  }

  it('lets a cookie outlast the browser only for a login with a maxAge', async () => {
    const { commit } = await visitor(DEFAULTS)
    expect(await commit({ user: 'ada' })).toBeUndefined()
    await commit({}, { maxAge: 60 * 86_400 })
    expect(await commit({ theme: 'dark' }, { maxAge: undefined })).toBe(400 * 86_400)
    expect(await commit({ user: 'bob' })).toBeUndefined()
  })

  it("follows the region's idle timeout, unless a login has `maxAge: undefined`", async () => {
    const { commit } = await visitor({ session: { idleTimeout: '7d' } })
    expect(await commit({ cart: 1 })).toBe(400 * 86_400)
    expect(await commit({ user: 'ada' }, { maxAge: undefined })).toBeUndefined()
  })

  it('keeps a deadline at later commits', async () => {
    const { commit, clock } = await visitor(DEFAULTS)
    expect(await commit({ user: 'ada' }, { expires: new Date(clock.now() + 60 * MINUTE_MS) })).toBe(3_600)
    clock.advance(40 * MINUTE_MS)
    expect(await commit({ theme: 'dark' })).toBe(1_200)
  })
})

describe('a logout everywhere', () => {
  it.each([
    ['long sessions', {}],
    ['only short sessions', { maxLifetime: '30d' } as const],
  ])('of a region with %s outlasts a partition of 100 days', async (_, session) => {
    const clock = steppedClock()
    await withRegions(['eu', 'us', 'ap'], { seed: 1, ports: { clock }, each: { eu: { session } } }, async (regions) => {
      await regions.cutOff('ap')
      const { id } = await regions.ap.create({}, { subject: 'ada', idleTimeout: '300d' })
      await regions.eu.endSubject('ada')
      await regions.settled('eu', 'us')
      await regions.cutAll()
      clock.advance(100 * DAY_MS)
      await regions.reopen('eu', { session })
      await regions.reopen('us')
      regions.heal('eu', 'us')
      await regions.settled('eu', 'us')
      regions.healAll()
      await regions.settled()
      expect(await regions.ap.get(id)).toBeUndefined()
    })
  })
})

describe('a session that is prolonged during a partition', () => {
  const prolonging = withContext({ idleTimeout: '60d' } as const, { prolongs: true })

  it.each([{ subject: 'ada' }, {}])('keeps the edits of other regions, and is no login, with %j', async (login) => {
    const clock = steppedClock()
    await withRegions(['eu', 'us'], { seed: 1, ports: { clock } }, async (regions) => {
      const { id } = await regions.eu.create({}, login)
      await regions.settled()
      const events: string[] = []
      for (const name of ['elevated', 'rotated'] as const) regions.us.on(name, () => events.push(name))
      await regions.cutAll()
      await regions.eu.touch(id, prolonging)
      await regions.us.update(id, { cart: 1 }, { touch: false })
      regions.healAll()
      await regions.settled()
      clock.advance(50 * DAY_MS)
      for (const region of [regions.eu, regions.us])
        expect((await region.get(id, { read: 'local' }))?.data).toEqual({ cart: 1 })
      expect(events).toEqual([])
    })
  })

  it('keeps a rotation and a correction of the user in other regions, and its lifetime', async () => {
    const clock = steppedClock()
    await withRegions(['eu', 'us'], { seed: 1, ports: { clock } }, async (regions) => {
      const { eu, us } = regions
      const [user, visitor] = [await eu.create({}, { subject: 'ada' }), await eu.create({})]
      await regions.settled()
      await regions.cutAll()
      const rotated = await us.rotate(user.id)
      await us.elevate(visitor.id, { subject: 'bob', rebind: true, write: 'local' })
      await eu.touch(user.id, prolonging)
      expect((await eu.touch(visitor.id, prolonging))!.auth).toBeUndefined()
      regions.healAll()
      await regions.settled()
      clock.advance(50 * DAY_MS)
      const found = await Promise.all([rotated, visitor, user].map(({ id }) => us.get(id, { read: 'local' })))
      expect(found.map((session) => session?.subject)).toEqual(['ada', 'bob', undefined])
    })
  })

  it("is listed, and ends with its provider's logout, also after the usual lifetime", async () => {
    const clock = steppedClock()
    await withRegions(['eu'], { seed: 1, ports: { clock } }, async (regions) => {
      const { id } = await regions.eu.create({}, { subject: 'ada', auth: { sid: 'op-1' } })
      await regions.settled()
      const { expiresAt } = (await regions.eu.touch(id, prolonging))!
      await regions.settled()
      clock.advance(50 * DAY_MS)
      await regions.reopen('eu')
      await regions.settled()
      const expiries = []
      for await (const listed of regions.eu.sessionsOf('ada')) expiries.push(listed.expiresAt)
      expect(expiries).toEqual([expiresAt])
      expect(await regions.eu.endSubject(undefined, { sid: 'op-1' })).toMatchObject({ ended: 1 })
    })
  })

  it.each(['8h', '30d', '45d'] as const)('never exceeds its own maxLifetime of %s', async (maxLifetime) => {
    const { sessions } = await regionOfTest(DEFAULTS)
    const own = { subject: 'ada', maxLifetime, idleTimeout: '60d' } as const
    const loggedIn = async (options: object) => sessions.elevate((await sessions.create({}, options)).id, own)
    for (const { id, expiresAt } of [
      await sessions.create({}, own),
      await loggedIn({}),
      await loggedIn({ id: 'x'.repeat(32) }),
    ])
      expect((await sessions.touch(id, prolonging))!.expiresAt).toBe(expiresAt)
  })

  it.each(['end', 'endSubject'] as const)('ends with an earlier %s in another region', async (call) => {
    const clock = steppedClock()
    await withRegions(['eu', 'us'], { seed: 1, ports: { clock } }, async (regions) => {
      const { id } = await regions.eu.create({}, { subject: 'ada' })
      await regions.settled()
      await regions.cutAll()
      clock.advance(MINUTE_MS)
      await regions.us[call](call === 'end' ? id : 'ada')
      clock.advance(MINUTE_MS)
      expect(await regions.eu.touch(id, prolonging)).toBeDefined()
      regions.healAll()
      await regions.settled()
      expect(await regions.eu.get(id)).toBeUndefined()
    })
  })
})

describe('the values of unstorage and Better Auth', () => {
  it('need a ttl that a session can have, unless they are sessions', async () => {
    const { sessions } = await regionOfTest()
    const driver = sojournDriver({ sessions })
    const refusal = { code: 'INVALID_OPTION', option: 'ttl' }
    await expect(driver.setItem('user:1', '1')).rejects.toMatchObject(refusal)
    await expect(driver.setItem('user:1', '1', { ttl: 401 * 86_400 })).rejects.toMatchObject(refusal)
    await expect(secondaryStorage({ sessions }).set('api-key:nightly', 'key')).rejects.toMatchObject(refusal)
    expect(await sessions.count()).toBe(0)
    await driver.setItem('3b241101-e2bb-4255-8caf-4136c566a962', '1')
    await sojournDriver({ sessions, deletedFor: '1h' }).setItem('login', '1')
    await secondaryStorage({ sessions, ttl: 60 }).set('api-key:nightly', 'key')
  })

  it('need none for the rate limits of Better Auth 1.2, which only production has', async () => {
    const storage = secondaryStorage({ sessions: (await regionOfTest()).sessions })
    const key = '127.0.0.1/sign-in/email'
    const counter = JSON.stringify({ key, count: 1, lastRequest: 1 })
    await storage.set(key, counter)
    expect(await storage.get(key)).toBe(counter)
  })

  it("last for 90 days, also a key that had less, and a user's list of logins", async () => {
    const { sessions, clock } = await regionOfTest()
    const storage = secondaryStorage({ sessions })
    for (const days of [1, 90]) {
      await storage.set('key', 'value', days * 86_400)
      const list = [{ token: `for-${days}-days`, expiresAt: clock.now() + days * DAY_MS }]
      await storage.set('active-sessions-ada', JSON.stringify(list), days * 86_400)
    }
    clock.advance(89 * DAY_MS)
    expect(await storage.get('key')).toBe('value')
    expect(await storage.get('active-sessions-ada')).toContain('for-90-days')
  })

  it.each([false, true])('clear deletes only those of its driver, with listed: %s', async (listed) => {
    const { sessions } = await regionOfTest()
    const driver = sojournDriver({ sessions, ttl: 60, listed })
    const other = sojournDriver({ sessions, ttl: 60, listed, base: 'unstorage:other' })
    const { id } = await sessions.create({ base: 'unstorage' })
    await other.setItem('key', '1')
    await Promise.all([driver.setItem('key', '2'), driver.clear()])
    expect([await driver.getItem('key'), await other.getItem('key')]).toEqual([null, '1'])
    expect(await sessions.get(id)).toBeDefined()
    await driver.setItem('key', '3')
    expect(await driver.getItem('key')).toBe('3')
  })
})
