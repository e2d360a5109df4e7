/** Sessions that `SojournStore` adopts from an app's previous store. */

import { sessionKey } from '@sojourn/core'
import { type LegacyStore, SojournStore } from '@sojourn/middleware/express'
import type { RequestHandler } from 'express'
import session, { MemoryStore, type SessionData } from 'express-session'
import { afterEach, describe, expect, it, vi } from 'vitest'
import { Browser } from '#support/adapters/browser.js'
import { closeOpened, login, MINUTE_MS, regionsOf, serve, show, view } from '#support/adapters/express-app.js'
import { FRAMEWORKS, type Route } from '#support/adapters/frameworks.js'
import { steppedClock } from '#support/regions/region.js'

afterEach(closeOpened)

const logout: RequestHandler = (req, res, next) => req.session.destroy((error) => (error ? next(error) : res.json({})))

/** A browser that has logged in to the app as it was. */
const loggedIn = async (legacy: MemoryStore) => {
  const { eu } = await regionsOf(['eu'])
  const { url } = await serve(
    eu,
    { '/login': login },
    { session: { store: legacy, cookie: { maxAge: 10 * MINUTE_MS } } },
  )
  const browser = new Browser()
  const { id } = await browser.json('GET', `${url}/login`)
  return { browser, id }
}

describe('SojournStore with adoptFrom', () => {
  it('adoptFrom moves a login from the previous store at its first request, with its id, data, user and idle timeout', async () => {
    const legacy = new MemoryStore()
    const { browser, id } = await loggedIn(legacy)
    const clock = steppedClock()
    const { eu } = await regionsOf(['eu'], { ports: { clock } })
    const store = new SojournStore({ sessions: eu, adoptFrom: legacy, subject: ({ user }) => user, clock })
    const { url } = await serve(eu, { '/': show, '/view': view }, { session: { store } })
    const get = vi.spyOn(legacy, 'get')
    await new Browser().json('GET', `${url}/view`)
    expect(get).not.toHaveBeenCalled()

    expect(await browser.json('GET', url)).toEqual({ user: 'ada', id })
    await browser.json('GET', `${url}/view`)
    expect(await browser.json('GET', url)).toEqual({ user: 'ada', views: 1, id })
    expect(get).toHaveBeenCalledTimes(1)
    expect(store.adoption).toMatchObject({ adopted: 1, failed: 0 })
    const listed = await eu.sessionsOf('ada')[Symbol.asyncIterator]().next()
    expect(listed.value).toMatchObject({ handle: sessionKey(id) })

    clock.advance(9 * MINUTE_MS)
    expect(await browser.json('GET', url)).toMatchObject({ user: 'ada' })
    clock.advance(11 * MINUTE_MS)
    expect(await browser.json('GET', url)).not.toHaveProperty('user')
  })

  it('a user stays logged out although the previous store still has the session', async () => {
    const legacy = new MemoryStore()
    const { browser, id } = await loggedIn(legacy)
    const { eu } = await regionsOf(['eu'])
    const store = new SojournStore({ sessions: eu, adoptFrom: legacy })
    const { url } = await serve(eu, { '/': show, '/logout': logout }, { session: { store } })
    const thief = browser.copy()
    await browser.json('GET', `${url}/logout`)
    expect(await thief.json('GET', url)).not.toHaveProperty('user')
    expect(legacy).toHaveProperty(['sessions', id])
    expect(store.adoption).toMatchObject({ adopted: 1, failed: 0 })
  })

  it('`destroy` ends a session that is still in the previous store, so that an import cannot bring it back', async () => {
    const legacy = new MemoryStore()
    const { id } = await loggedIn(legacy)
    const { eu } = await regionsOf(['eu'])
    const store = new SojournStore({ sessions: eu, adoptFrom: legacy })
    await Promise.all([store.destroy(id), store.destroy(id)])
    expect([await store.get(id), await eu.count()]).toEqual([null, 0])
    await expect(eu.create({}, { id })).rejects.toMatchObject({ code: 'SESSION_EXISTS', state: 'ended' })
  })

  it('`clear` ends the sessions that only the previous store has, or fails', async () => {
    const legacy = new MemoryStore()
    const { id } = await loggedIn(legacy)
    const { eu } = await regionsOf(['eu'])
    await eu.create({})
    const lacksClear = new SojournStore({ sessions: eu, adoptFrom: { get: legacy.get.bind(legacy) } })
    await expect(lacksClear.clear()).rejects.toThrow('Delete them there')
    expect(await eu.count()).toBe(0)
    const store = new SojournStore({ sessions: eu, adoptFrom: legacy })
    await store.clear()
    expect(await store.get(id)).toBeNull()
  })

  it('logging a user out everywhere also ends sessions that are still in the previous store', async () => {
    const legacy = new MemoryStore()
    const { browser } = await loggedIn(legacy)
    const { eu } = await regionsOf(['eu'])
    const store = new SojournStore({ sessions: eu, adoptFrom: legacy, subject: ({ user }) => user })
    const { url } = await serve(eu, { '/': show, '/login': login }, { session: { store } })
    await eu.endSubject('ada')
    expect(await browser.json('GET', url)).not.toHaveProperty('user')
    await browser.json('GET', `${url}/login`)
    expect(await browser.json('GET', url)).toMatchObject({ user: 'ada' })
    expect(store.adoption).toMatchObject({ adopted: 0, failed: 0 })
  })

  it('two processes that request a session concurrently adopt it only once, and both receive it', async () => {
    const legacy = new MemoryStore()
    const { id } = await loggedIn(legacy)
    const { eu } = await regionsOf(['eu'])
    const stores = [1, 2].map(() => new SojournStore({ sessions: eu, adoptFrom: legacy }))
    const get = vi.spyOn(legacy, 'get')
    const found = await Promise.all(stores.flatMap((store) => [store.get(id), store.get(id), store.get(id)]))
    for (const data of found) expect(data).toMatchObject({ user: 'ada' })
    expect(get).toHaveBeenCalledTimes(2)
    expect(stores.reduce((sum, { adoption }) => sum + adoption.adopted, 0)).toBe(1)
  })

  it('a region does not adopt a session that another region has just adopted', async () => {
    const { eu, us } = await regionsOf(['eu', 'us'])
    const storeWith = (views: number) => ({ get: async () => ({ cookie: new session.Cookie(), views }) })
    await new SojournStore({ sessions: eu, adoptFrom: storeWith(2) }).get('a')
    // As long as it has not arrived, only a read that asks other regions finds it.
    const late = new Proxy(us, {
      get(target, name) {
        if (name === 'getNow') return undefined
        if (name === 'get') return async (id: string, options?: object) => options && target.get(id, options)
        const value: unknown = Reflect.get(target, name, target)
        return typeof value === 'function' ? value.bind(target) : value
      },
    })
    const store = new SojournStore({ sessions: late, adoptFrom: storeWith(1) })
    expect(await store.get('a')).toMatchObject({ views: 2 })
    expect(store.adoption.adopted).toBe(0)
  })

  it('adoptFrom adopts a session whose stored cookie looks expired, as stores do not update it at a renewal', async () => {
    const { eu } = await regionsOf(['eu'])
    const cookie = { originalMaxAge: MINUTE_MS, expires: '2020-01-01T00:00:00.000Z', path: '/' }
    const store = new SojournStore({ sessions: eu, adoptFrom: { get: async () => ({ cookie, user: 'ada' }) } })
    expect(await store.get('a')).toMatchObject({ user: 'ada', cookie: { originalMaxAge: MINUTE_MS } })
  })

  it.each(FRAMEWORKS)(
    'a login made with %s is adopted from the previous store, and the user can then log out',
    async (_, framework) => {
      const [{ eu: before }, { eu }] = [await regionsOf(['eu']), await regionsOf(['eu'])]
      const routes: Record<string, Route> = {
        '/login': ({ fields }) => {
          fields.user = 'ada'
        },
        '/': ({ fields }) => ({ user: fields.user ?? null }),
        '/logout': (held) => held.destroy(),
      }
      const legacy = await framework(before, routes)
      const moved = await framework(eu, routes, { adoptFrom: new SojournStore({ sessions: before }) })
      const browser = new Browser()
      await browser.json('GET', `${legacy}/login`)
      const copy = browser.copy()
      expect(await browser.json('GET', `${moved}/`)).toEqual({ user: 'ada' })
      expect(await eu.count()).toBe(1)
      await browser.json('GET', `${moved}/logout`)
      expect(await copy.json('GET', `${moved}/`)).toEqual({ user: null })
      expect(await before.count()).toBe(1)
    },
  )

  it.each<[string, LegacyStore['get']]>([
    ['never answers', () => undefined],
    ['throws', () => expect.fail('away')],
    ['rejects', async () => expect.fail('away')],
    ['calls back with an error', (_, done) => done(new Error('away'))],
    [
      'has lost its socket',
      (_, done) => done(Object.assign(new Error('away'), { code: 'ENOENT', syscall: 'connect' })),
    ],
  ])(
    'a request fails if the previous store %s, and the login is found again once that store is back',
    async (_, get) => {
      const legacy = new MemoryStore()
      const { browser } = await loggedIn(legacy)
      const { eu } = await regionsOf(['eu'])
      const data = JSON.parse(Object.values<string>(Reflect.get(legacy, 'sessions'))[0]!)
      const adoptFrom = { get: vi.fn<LegacyStore['get']>(async () => data).mockImplementationOnce(get) }
      const store = new SojournStore({ sessions: eu, adoptFrom, adoptTimeout: '20ms' })
      const { url } = await serve(eu, { '/': show, '/view': view }, { session: { store } })
      const failed = await browser.request('GET', `${url}/view`)
      expect([failed.ok, failed.headers.getSetCookie()]).toEqual([false, []])
      expect(await browser.json('GET', url)).toMatchObject({ user: 'ada' })
      expect(store.adoption).toMatchObject({ adopted: 1, failed: 1 })
    },
  )

  it.each<[string, LegacyStore['get'], number]>([
    ['has no file for the session', (_, done) => done(Object.assign(new Error('no file'), { code: 'ENOENT' })), 0],
    ['promises nothing', async (_id) => undefined, 0],
    ['promises nothing, and ignores its callback', async (_id, _done) => undefined, 0],
    ['has a damaged session', async () => JSON.parse('{'), 1],
    ['has a session that does not fit', async () => ({ cookie: new session.Cookie(), user: 'x'.repeat(530_000) }), 1],
  ])('the visitor is treated as anonymous if the previous store %s', async (_, get, failed) => {
    const { eu } = await regionsOf(['eu'])
    const store = new SojournStore({ sessions: eu, adoptFrom: { get }, adoptTimeout: '20ms' })
    expect(await store.get('a')).toBeNull()
    expect(store.adoption).toMatchObject({ adopted: 0, failed })
    await store.set('a', { cookie: new session.Cookie(), user: 'bob' } as SessionData)
    expect(await store.get('a')).toMatchObject({ user: 'bob' })
  })
})
