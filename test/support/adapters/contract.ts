/** The contract tests that every framework adapter must pass, with the oldest and newest version that it supports. */
import type { Server } from 'node:http'
import { type SessionApi, SojournError } from '@sojourn/core/internal'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { openRegions } from '../regions/region.js'
import { type SteppedClock, steppedClock } from '../regions/regions.js'
import { Browser } from './browser.js'
import { expectMaxAge } from './max-age.js'

/** The options of the adapter that each app passes on, besides `sessions`. */
export const CONTRACT_OPTIONS = {
  subject: (session: { user?: string }) => session.user,
  counters: ['/views'],
  merge: ['/fields'],
  cookie: { url: 'http://localhost', keys: ['signs the cookies of the tests, at length'] },
}

/**
 * Starts an app with the framework that answers every path by `answer(url, session)` of `test/support/apps/routes.mjs`,
 * as JSON, and errors with their status.
 * @returns its address, and a function that stops it
 */
export type StartApp = (
  sessions: SessionApi,
) => Promise<{ readonly url: string; readonly server?: Server; stop(): Promise<unknown> }>

const MINUTE_MS = 60_000
const DAY_MS = 1_440 * MINUTE_MS

/** These need no store, and so work while it is away. */
const LOCAL_METHODS: readonly unknown[] = ['lifetimes', 'now', 'abandon']

/** A session API that a test can take away, or send to another region. */
const awayable = (sessions: SessionApi) => {
  const state = { isAway: false, region: sessions }
  const api = new Proxy(sessions, {
    get(_, name) {
      const { region } = state
      const value = Reflect.get(region, name, region)
      if (typeof value !== 'function') return value
      return (...args: unknown[]) => {
        if (state.isAway && !LOCAL_METHODS.includes(name))
          throw new SojournError('UNAVAILABLE', 'no server can be reached')
        return value.apply(region, args)
      }
    },
  })
  return { api, state }
}

/**
 * @param name the framework and its version
 * @param hasLastingCookies true if the adapter does not renew cookies
 */
export const describeFramework = (name: string, start: StartApp, hasLastingCookies = false): void => {
  describe(name, () => {
    const clock: SteppedClock = steppedClock()
    let regions: Awaited<ReturnType<typeof openRegions<'eu'>>>
    let store: ReturnType<typeof awayable>
    let app: Awaited<ReturnType<StartApp>>

    beforeAll(async () => {
      regions = await openRegions(['eu'], { ports: { clock }, session: { idleTimeout: '30m' } })
      store = awayable(regions.eu)
      app = await start(store.api)
    })
    afterAll(async () => {
      await app?.stop()
      await regions?.close()
    })
    const get = (browser: Browser, path: string) => browser.json('GET', app.url + path)
    const loggedIn = async () => {
      const browser = new Browser()
      await get(browser, '/login?name=ada')
      return browser
    }

    it('a visitor who stores nothing gets no session record and no cookie', async () => {
      const before = await regions.eu.count()
      const response = await new Browser().request('GET', app.url)
      expect(response.status).toBe(200)
      expect(response.headers.getSetCookie()).toEqual([])
      expect(await regions.eu.count()).toBe(before)
    })

    it('a login, a change and a logout each show in the other of two linked regions on LevelDB', async () => {
      await using linked = await openRegions(['eu', 'us'], { disk: true, ports: { clock } })
      onTestFinished(() => {
        store.state.region = regions.eu
      })
      const travelTo = async (name: 'eu' | 'us') => {
        await linked.settled()
        store.state.region = linked[name]
      }
      await travelTo('eu')
      const browser = await loggedIn()
      await travelTo('us')
      await get(browser, '/add?name=tea')
      await travelTo('eu')
      expect((await get(browser, '/')).before).toEqual({ user: 'ada', fields: { tea: 1 } })
      const withOldCookie = browser.copy()
      await get(browser, '/logout')
      await travelTo('us')
      expect((await get(withOldCookie, '/')).before).toEqual({})
    })

    it('save, reload and destroy take a quorum, which a partition leaves unmet', async () => {
      await using linked = await openRegions(['eu', 'us'], { ports: { clock } })
      store.state.region = linked.eu
      onTestFinished(() => {
        store.state.region = regions.eu
      })
      const outcomes = async (timeout: string) => {
        const browser = new Browser()
        const answers = []
        for (const name of ['save', 'reload', 'destroy'])
          answers.push(await get(browser, `/quorum?name=${name}&timeout=${timeout}`))
        expect(answers.at(-1).before).toEqual({ paid: true })
        return answers.map(({ code }) => code)
      }
      await linked.settled()
      expect(await outcomes('20s')).toEqual([undefined, undefined, undefined])
      await linked.cut('eu', 'us')
      expect(await outcomes('5ms')).toEqual(['QUORUM_UNMET', 'QUORUM_UNMET', 'QUORUM_UNMET'])
      expect(await linked.eu.count()).toBe(0)
    })

    it('three concurrent requests that each write one field keep all three fields', async () => {
      const browser = await loggedIn()
      await Promise.all(['a', 'b', 'c'].map((field) => get(browser.copy(), `/add?name=${field}&of=3`)))
      expect((await get(browser, '/')).before).toMatchObject({ user: 'ada', fields: { a: 1, b: 1, c: 1 } })
    })

    it('increments of a counter by concurrent requests add up', async () => {
      const browser = await loggedIn()
      await Promise.all([1, 2, 3].map(() => get(browser.copy(), '/count?of=3')))
      expect((await get(browser, '/')).before.views).toBe(3)
    })

    it('two requests that each assign an object leave one complete object, not a mixture', async () => {
      const browser = await loggedIn()
      await Promise.all(['x', 'y'].map((by) => get(browser.copy(), `/assign?name=${by}&of=2`)))
      const { profile } = (await get(browser, '/')).before
      expect(profile).toEqual({ [profile.by]: profile.by, by: profile.by })
    })

    it('[WEB-3] a login gives the session a new id, and binds the session to the user', async () => {
      const browser = new Browser()
      await get(browser, '/add?name=tea')
      const guest = browser.copy()
      await get(browser, '/login?name=grace')
      const { before, handle } = await get(browser, '/')
      expect(before).toMatchObject({ user: 'grace', fields: { tea: 1 } })
      expect((await get(guest, '/')).before).toEqual({})
      const handles: string[] = []
      for await (const each of regions.eu.sessionsOf('grace')) handles.push(each.handle)
      expect(handles).toEqual([handle])
    })

    it('regenerate keeps the fields that the app lists, under a new id', async () => {
      const browser = await loggedIn()
      await get(browser, '/add?name=tea')
      const old = browser.copy()
      await get(browser, '/regenerate?name=fields')
      expect((await get(browser, '/')).before).toEqual({ fields: { tea: 1 } })
      expect((await get(old, '/')).before).toEqual({})
    })

    it('a write to the previous session object is saved after regenerate, even if it sets the same value', async () => {
      const browser = await loggedIn()
      await get(browser, '/add?name=tea')
      for (const name of ['ada', 'grace']) {
        await get(browser, `/enter?name=${name}`)
        expect((await get(browser, '/')).before).toEqual({ user: name, since: name })
      }
    })

    it('reading the session id after a logout starts no new session', async () => {
      const browser = await loggedIn()
      const before = await regions.eu.count()
      await get(browser, '/logout-logged')
      await get(browser, '/logout-logged')
      expect(await regions.eu.count()).toBe(before - 1)
    })

    it('a logout is not undone by a concurrent slow request', async () => {
      const browser = await loggedIn()
      const { handle } = await get(browser, '/')
      const slow = get(browser.copy(), '/add?name=late&of=2&gate=here,go')
      await get(new Browser(), '/?of=2&gate=here')
      await get(browser, '/logout')
      await get(new Browser(), '/?of=2&gate=go')
      await slow
      expect(await regions.eu.isLive(handle)).toBe(false)
      expect((await get(browser, '/')).before).toEqual({})
    })

    it('an idle session expires, unless "remember me" has extended it', async () => {
      const [browser, remembered] = [await loggedIn(), new Browser()]
      const response = await remembered.request('GET', `${app.url}/remember`)
      // A cookie that is never renewed must outlast a session that is in use.
      expectMaxAge(response.headers.getSetCookie().join(), ((hasLastingCookies ? 400 : 30) * DAY_MS) / 1_000)
      clock.advance(DAY_MS)
      expect((await get(browser, '/')).before).toEqual({})
      expect((await get(remembered, '/')).before).toEqual({ user: 'ada' })
    })

    it('a response that sets or renews the cookie is marked as private for caches', async () => {
      const browser = new Browser()
      const responses = [await browser.request('GET', `${app.url}/login?name=ada`)]
      clock.advance(10 * MINUTE_MS)
      if (!hasLastingCookies) responses.push(await browser.request('GET', app.url))
      for (const { headers } of responses)
        expect([headers.has('set-cookie'), headers.get('cache-control')]).toEqual([
          true,
          expect.stringMatching(/private/),
        ])
    })

    it("a user's page is private without a cookie, and a visitor's is not", async () => {
      const browser = await loggedIn()
      // The first use renews the cookie.
      await get(browser, '/')
      const { headers } = await browser.request('GET', app.url)
      expect([headers.has('set-cookie'), headers.get('cache-control')]).toEqual([
        false,
        expect.stringMatching(/private/),
      ])
      expect((await fetch(app.url)).headers.get('cache-control')).toBeNull()
    })

    it.each([
      ['GET with CORS', { 'sec-fetch-site': 'same-site', origin: 'https://www.shop.test' }],
      ["POST that a server makes with the headers of a link's request", { 'sec-fetch-site': 'cross-site' }],
    ])('a %s gets the session', async (kind, headers) => {
      const method = kind.split(' ')[0]!
      // With JSON, because SvelteKit 3 itself refuses a POST that has neither an origin nor a content type.
      const response = await (await loggedIn()).request(method, app.url, method === 'POST' ? {} : undefined, headers)
      expect(await response.json()).toMatchObject({ before: { user: 'ada' } })
    })

    it('an active user stays logged in for longer than the idle timeout', async () => {
      const browser = new Browser()
      const login = await browser.request('GET', `${app.url}/login?name=ada`)
      expectMaxAge(login.headers.getSetCookie().join(), hasLastingCookies ? 2_592_000 : 1_800)
      for (let visit = 0; visit < 3; visit++) {
        clock.advance(20 * MINUTE_MS)
        const response = await browser.request('GET', app.url)
        expect(response.headers.has('set-cookie')).toBe(!hasLastingCookies)
        expect(await response.json()).toMatchObject({ before: { user: 'ada' } })
      }
    })

    it('[WEB-6] a slow request from before a login does not bring the previous cookie back', async () => {
      const browser = new Browser()
      await get(browser, '/add?name=tea')
      clock.advance(10 * MINUTE_MS)
      const slow = get(browser, '/?of=2&gate=here,go')
      await get(new Browser(), '/?of=2&gate=here')
      await get(browser, '/login?name=ada')
      await get(new Browser(), '/?of=2&gate=go')
      await slow
      expect((await get(browser, '/')).before).toEqual({ user: 'ada', fields: { tea: 1 } })
    })

    it('a flash message is shown once', async () => {
      const browser = await loggedIn()
      await get(browser, '/tell?name=Saved')
      expect((await get(browser, '/hear')).heard).toEqual(['Saved'])
      expect((await get(browser, '/hear')).heard).toEqual([])
    })

    it('while the store is unavailable, anonymous visitors are served and logged-in users get status 503', async () => {
      const browser = await loggedIn()
      store.state.isAway = true
      try {
        expect((await new Browser().request('GET', app.url)).status).toBe(200)
        expect((await browser.request('GET', app.url)).status).toBe(503)
      } finally {
        store.state.isAway = false
      }
      expect((await get(browser, '/')).before).toEqual({ user: 'ada' })
    })

    it('a page of another site can store data for a visitor, but cannot log the browser in', async () => {
      const headers = { 'sec-fetch-site': 'cross-site', origin: 'https://evil.example' }
      const post = (path: string) => new Browser().request('POST', app.url + path, {}, headers)
      const before = await regions.eu.count()
      // Next.js answers every error of a route handler with 500.
      const status = name.startsWith('Next.js') ? 500 : 403
      for (const path of ['/login?name=bob', '/enter?name=bob']) {
        const response = await post(path)
        expect([response.status, response.headers.getSetCookie()]).toEqual([status, []])
      }
      expect(await regions.eu.count()).toBe(before)
      expect((await post('/add?name=paid')).status).toBe(200)
    })

    it("a page of another site cannot change the session with the user's cookie", async () => {
      const browser = await loggedIn()
      const response = await browser.request('POST', `${app.url}/add?name=evil`, undefined, {
        'sec-fetch-site': 'cross-site',
        origin: 'https://evil.example',
      })
      expect(response.status).toBe(403)
      expect((await get(browser, '/')).before).toEqual({ user: 'ada' })
    })
  })
}
