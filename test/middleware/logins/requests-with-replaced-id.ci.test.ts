/** Requests that still have the id which a login has just replaced: from the user's own browser, or from a cheat. */
import { createServer } from 'node:http'
import { promisify } from 'node:util'
import type { AnyData, SessionApi } from '@sojourn/core'
import { systemClock } from '@sojourn/core/internal'
import { openRegion } from '@sojourn/region'
import express from 'express'
import expressSession from 'express-session'
import { SojournStore } from 'sojourn'
import { connect as connectAtEdge } from 'sojourn/edge'
import { session } from 'sojourn/express'
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { serving } from '#support/adapters/answers.js'
import { Browser } from '#support/adapters/browser.js'
import { CONTRACT_OPTIONS } from '#support/adapters/contract.js'
import { closeOpened, open, temporary } from '#support/regions/replica.js'
import { Opened } from '#support/regions/serve.js'

const opened = new Opened()
// Hooks run in reverse order, so the regions close before their directories are removed.
afterEach(closeOpened)
afterEach(() => opened.close())

const SECRET = 'a secret of more than thirty-two characters'

type Handler = (session: AnyData, request: AnyData) => unknown

const MOUNTS: Record<string, (options: AnyData) => AnyData> = {
  middleware: (options) => session({ cookie: CONTRACT_OPTIONS.cookie, ...options }),
  SojournStore: (options) =>
    expressSession({ store: new SojournStore(options), secret: SECRET, resave: false, saveUninitialized: true }),
}

const openProcess = async (location: string) => opened.add(await openRegion({ region: 'eu', location, secret: SECRET }))

const WAYS: Record<string, () => Promise<SessionApi>> = {
  'this process': () => open({ secret: SECRET }),
  'another process': async () => {
    const location = await temporary()
    await openProcess(location)
    return openProcess(location)
  },
  'a server': async () => opened.connect({ url: (await opened.serve({ region: { secret: SECRET } })).url }),
  'a server over fetch': async () =>
    opened.add(
      await connectAtEdge({ url: (await opened.serve({ region: { secret: SECRET } })).url.replace('ws', 'http') }),
    ),
}

const set =
  (fields: object): Handler =>
  (data) =>
    void Object.assign(data, structuredClone(fields))
const logIn = set({ user: 'ada' })
const addJam: Handler = (data) => Object.assign(data, { isPaid: data.cart.push('jam') < 0 }) && undefined
const pay: Handler = (data) => void Object.assign(data, { isPaid: data.cart.length > 0 })
const view: Handler = (data) => data.views++
const both =
  (...parts: Handler[]): Handler =>
  async (...args) => {
    for (const part of parts) await part(...args)
  }

const nameOf = (cookie: string) => cookie.split('=')[0]

const VISITOR = { cart: ['tea'], isPaid: false, views: 1 }
const ADA = { ...VISITOR, user: 'ada' }

/** Starts an app, and gives a browser a visitor's session. */
const shop = async (mount: string, way = 'this process', options: object = {}) => {
  const sessions = await WAYS[way]!()
  const handlers: Handler[] = []
  const app = express()
    .use(MOUNTS[mount]!({ sessions, subject: (data: AnyData) => data.user, ...options }))
    .use(async (request: AnyData, response: AnyData) =>
      response.json({ value: await handlers[Number(request.path.slice(1))]!(request.session, request) }),
    )
    .use((error: AnyData, _: unknown, response: AnyData, _next: unknown) => response.status(error.status).json(error))
  const { url, stop } = await serving(createServer(app).listen(0, '127.0.0.1'))
  onTestFinished(async () => void (await stop()))
  const ada = new Browser()
  const send = async (handler: Handler, browser = ada, method = 'POST') => {
    const response = await browser.request(method, `${url}/${handlers.push(handler) - 1}`)
    return {
      status: response.status,
      cookies: response.headers.getSetCookie(),
      ...((await response.json()) as AnyData),
    }
  }
  await send(set(VISITOR))
  return {
    sessions,
    ada,
    send,
    data: async (browser = ada) => (await send((data) => ({ ...data, cookie: undefined }), browser, 'GET')).value,
    async devices() {
      let count = 0
      for await (const _ of sessions.sessionsOf('ada')) count++
      return count
    },
    /** Starts a request that has read its session. The returned function runs its handler, and gives its answer. */
    async begin(handler: Handler, browser = ada, method = 'POST') {
      const [arrived, resumed] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
      const answer = send(
        both(arrived.resolve as Handler, () => resumed.promise, handler),
        browser,
        method,
      )
      await arrived.promise
      return () => {
        resumed.resolve()
        return answer
      }
    },
  }
}

describe.each(Object.keys(MOUNTS))('with %s', (mount) => {
  describe.each(Object.keys(WAYS))('and %s', (way) => {
    it("[ORDER-5] a second login of the same user gets the visitor's data under its own id, and the first stays", async () => {
      const app = await shop(mount, way)
      const first = app.ada.copy()
      await app.send(logIn, first)
      await app.send(logIn)
      await app.send(addJam, first)
      expect([await app.data(), await app.data(first)]).toEqual([ADA, { ...ADA, cart: ['tea', 'jam'] }])
    })

    it('[ORDER-5] a request that has read the session before a login takes its place before it', async () => {
      const app = await shop(mount, way)
      const tab = app.ada.copy()
      const end = await app.begin(addJam, tab)
      await app.send(logIn)
      expect(await end()).toEqual({ status: 200, cookies: [] })
      expect(await app.data()).toEqual({ ...ADA, cart: ['tea', 'jam'] })
      expect(await app.data(tab)).toEqual({})
    })

    it('[ORDER-5] of two logins and a change that are saved at the same moment, either login keeps all that is confirmed', async () => {
      const app = await shop(mount, way)
      const tabs = [app.ada.copy(), app.ada.copy(), app.ada.copy()]
      const ends = await Promise.all([logIn, logIn, addJam].map((handler, index) => app.begin(handler, tabs[index])))
      const [first, second, added] = await Promise.all(ends.map(async (end) => (await end()).status))
      expect([first, second, added]).toEqual([200, 200, expect.toBeOneOf([200, 409])])
      const expected = { ...ADA, cart: added === 200 ? ['tea', 'jam'] : ['tea'] }
      expect([await app.data(tabs[0]), await app.data(tabs[1])]).toEqual([expected, expected])
    })

    it('[ORDER-1] the later of two requests wins, even if the earlier has stored the only value that it changes', async () => {
      const app = await shop(mount, way)
      const end = await app.begin(set({ isPaid: false, views: 2 }))
      await app.send(set({ isPaid: true, views: 2 }))
      expect((await end()).status).toBe(200)
      expect(await app.data()).toEqual({ ...VISITOR, views: 2 })
    })

    it('[ORDER-5] a request from before a login fails once the user has seen the session', async () => {
      const app = await shop(mount, way)
      const end = await app.begin(addJam, app.ada.copy())
      await app.send(logIn)
      await app.data()
      expect(await end()).toMatchObject({ status: 409, code: 'SESSION_CONFLICT' })
      expect(await app.data()).toEqual(ADA)
    })
  })

  it('[ORDER-5] a request fails if the login has read what it writes', async () => {
    const app = await shop(mount)
    const end = await app.begin(addJam)
    await app.send(both(logIn, pay))
    expect(await end()).toMatchObject({ status: 409, code: 'SESSION_CONFLICT' })
    expect(await app.data()).toEqual({ ...ADA, isPaid: true })
  })

  it('[ORDER-5] a page view is left out if the login has read what it writes', async () => {
    const app = await shop(mount)
    const end = await app.begin(set({ returnTo: '/account' }), app.ada.copy(), 'GET')
    await app.send(both((data) => data.returnTo, logIn))
    expect([await end(), await app.data()]).toEqual([{ status: 200, cookies: [] }, ADA])
  })

  it('[ORDER-5] a login hides no earlier change from a slow request', async () => {
    const app = await shop(mount)
    const end = await app.begin(pay)
    await app.send(addJam)
    await app.send(logIn)
    expect((await end()).status).toBe(409)
    expect(await app.data()).toEqual({ ...ADA, cart: ['tea', 'jam'] })
  })

  it('[ORDER-5] a request under a planted id overwrites nothing that the login has written', async () => {
    const app = await shop(mount)
    const end = await app.begin(set({ role: 'admin', theme: 'dark' }), app.ada.copy())
    await app.send(set({ user: 'ada', role: 'member' }))
    expect(await end()).toEqual({ status: 200, cookies: [] })
    expect(await app.data()).toEqual({ ...ADA, role: 'member', theme: 'dark' })
  })

  it('[ORDER-5] a request under a planted id adds nothing to a declared field that the login has reset', async () => {
    const app = await shop(mount, undefined, { merge: ['/cart'] })
    const end = await app.begin(addJam, app.ada.copy())
    await app.send(set({ user: 'ada', cart: ['saved'] }))
    await end()
    expect(await app.data()).toEqual({ ...ADA, cart: ['saved'] })
  })

  it('[ORDER-5] a refused request sends no cookie, although it has changed its lifetime', async () => {
    const app = await shop(mount)
    const prolong: Handler = (data) => void Object.assign(data.cookie, { maxAge: 600_000 })
    const end = await app.begin(both(prolong, addJam))
    await app.send(both(logIn, pay))
    expect(await end()).toMatchObject({ status: 409, cookies: [] })
  })

  it('[ORDER-5] a second login under a planted id gets nothing that the first login or the user has written', async () => {
    for (const isInLogin of [true, false]) {
      const app = await shop(mount)
      const cheat = app.ada.copy()
      const secondFactor = set({ hasSecondFactor: true })
      await app.send(isInLogin ? both(logIn, secondFactor) : logIn)
      if (!isInLogin) await app.send(secondFactor)
      await app.send(logIn, cheat)
      expect(await app.data(cheat)).toEqual(isInLogin ? ADA : { user: 'ada' })
    }
  })

  it("[ORDER-5] a browser that has lost the answer to its login soon gets a visitor's session", async () => {
    let skippedMs = 0
    const app = await shop(mount, undefined, { clock: { ...systemClock, now: () => systemClock.now() + skippedMs } })
    await app.send(logIn, app.ada.copy())
    skippedMs = 2_000
    await app.send(set({ csrf: 'token' }), app.ada, 'GET')
    expect(await app.data()).toEqual({ csrf: 'token' })
  })

  it('`subject` is not called for the empty session of an unknown cookie', async () => {
    const subject = vi.fn((data: AnyData) => data.user)
    const app = await shop(mount, undefined, { subject })
    await app.send((data) => promisify(data.destroy).call(data), app.ada.copy())
    subject.mockImplementation((data) => data.user.id)
    expect((await app.send(() => {}, app.ada, 'GET')).status).toBe(200)
  })

  it('[ORDER-5] a request under a planted id cannot add a factor to the login', async () => {
    const app = await shop(mount, undefined, { auth: (data: AnyData) => ({ amr: data.amr ?? ['pwd'] }) })
    const end = await app.begin(set({ amr: ['pwd', 'otp'] }), app.ada.copy())
    await app.send(logIn)
    expect((await end()).status).toBe(409)
    expect(await app.data()).toEqual(ADA)
  })

  it("[ORDER-5] a request with the first login's id leaves the second login's cookie alone", async () => {
    const app = await shop(mount)
    const first = app.ada.copy()
    await app.send(logIn, first)
    const [loginCookie] = (await app.send(logIn)).cookies
    const { cookies } = await app.send(set({ seen: 1 }), first, 'GET')
    expect(cookies.map(nameOf)).not.toContain(nameOf(loginCookie))
  })

  it('[ORDER-5] a request under a planted id cannot change the user', async () => {
    const subject = (data: AnyData) => data.user && (data.actingAs ?? data.user)
    const app = await shop(mount, undefined, { subject })
    const end = await app.begin(set({ actingAs: 'root' }), app.ada.copy())
    await app.send(logIn)
    expect((await end()).status).toBe(409)
    expect(await app.data()).toEqual(ADA)
  })

  it('[ORDER-5] a page view that only keeps books does not fail beside a login', async () => {
    const app = await shop(mount)
    const end = await app.begin(view, app.ada, 'GET')
    await app.send(both(view, logIn))
    expect((await end()).status).toBe(200)
    expect(await app.data()).toEqual({ ...ADA, views: 2 })
  })

  it('[ORDER-2] [ORDER-5] declared fields keep the edits of both', async () => {
    const app = await shop(mount, undefined, { merge: ['/cart'], counters: ['/views'] })
    const end = await app.begin(both(view, addJam))
    await app.send(both(view, logIn, (data) => data.cart.unshift('saved')))
    expect((await end()).status).toBe(200)
    expect(await app.data()).toEqual({ ...ADA, views: 3, cart: ['saved', 'tea', 'jam'] })
  })

  it('[ORDER-5] a request that has saved before the login can save twice after it', async () => {
    const app = await shop(mount)
    const save: Handler = (data) => promisify(data.save).call(data)
    const login: Handler = () => app.send(logIn)
    expect((await app.send(both(view, save, login, addJam, save, view), app.ada.copy())).status).toBe(200)
    expect(await app.data()).toEqual({ ...ADA, views: 3, cart: ['tea', 'jam'] })
  })

  it('[ORDER-5] the replaced id opens nothing for a visitor, or for another user', async () => {
    const app = await shop(mount)
    const cheat = app.ada.copy()
    await app.send(logIn)
    expect(await app.data(cheat)).toEqual({})
    await app.send(set({ user: 'eve' }), cheat)
    expect([await app.data(cheat), await app.data()]).toEqual([{ user: 'eve' }, ADA])
  })

  it('[ORDER-5] a login with fewer factors does not continue the session', async () => {
    const app = await shop(mount, undefined, { auth: (data: AnyData) => ({ amr: data.amr }) })
    const cheat = app.ada.copy()
    await app.send(set({ user: 'ada', amr: ['pwd', 'otp'] }))
    await app.send(set({ user: 'ada', amr: ['pwd'] }), cheat)
    expect(await app.data(cheat)).toEqual({ user: 'ada', amr: ['pwd'] })
  })

  it('[ORDER-5] a request takes its place before a step-up, but no login continues one', async () => {
    const app = await shop(mount, undefined, { auth: (data: AnyData) => ({ acr: data.acr }) })
    await app.send(set({ user: 'ada', acr: 'low' }))
    const thief = app.ada.copy()
    const end = await app.begin(addJam)
    await app.send(set({ acr: 'high' }))
    await end()
    await app.send(set({ user: 'ada', acr: 'high' }), thief)
    expect(await app.data()).toEqual({ ...ADA, acr: 'high', cart: ['tea', 'jam'] })
    expect(await app.data(thief)).toEqual({ user: 'ada', acr: 'high' })
  })

  it('[ORDER-5] no request beside a login undoes the logout that has followed', async () => {
    const app = await shop(mount)
    const late = app.ada.copy()
    const end = await app.begin(addJam, late)
    await app.send(logIn)
    await app.send((data) => promisify(data.destroy).call(data))
    await end()
    expect(await app.devices()).toBe(0)
    await app.send(logIn, late)
    expect(await app.data(late)).toEqual({ user: 'ada' })
  })

  it('[ORDER-5] a second login keeps its changes, and gets no data that would contradict them', async () => {
    const loginWith = async (further: Handler) => {
      const app = await shop(mount)
      await app.send(both(logIn, set({ token: 'first' })), app.ada.copy())
      await app.send(both(logIn, set({ token: 'second' }), further))
      return app.data()
    }
    expect(await loginWith(() => {})).toEqual({ ...ADA, token: 'second' })
    expect(await loginWith((data) => Object.assign(data, { isPaid: !data.cart }))).toEqual({
      user: 'ada',
      token: 'second',
      isPaid: true,
    })
  })

  it.each([false, true])('[ORDER-5] a second login keeps the id that its app has read (saved: %s)', async (saves) => {
    const app = await shop(mount)
    await app.send(logIn, app.ada.copy())
    const { value: id } = await app.send(async (data) => {
      const { id } = Object.assign(data, { user: 'ada' })
      if (saves) await promisify(data.save).call(data)
      return id
    })
    expect([await app.data(), await app.devices()]).toEqual([ADA, 2])
    expect((await app.send((data) => data.id)).value).toBe(id)
  })

  it('[ORDER-5] a second login that saves by itself keeps the data at its next save', async () => {
    const app = await shop(mount)
    const first = app.ada.copy()
    await app.send(logIn, first)
    await app.send(both(logIn, (data) => promisify(data.save).call(data), set({ theme: 'dark' })))
    const expected = { ...ADA, theme: 'dark' }
    expect([await app.data(), await app.data(first)]).toEqual([expected, ADA])
  })

  it('[ORDER-5] after a failed login, the id takes saves again', async () => {
    const app = await shop(mount)
    const end = await app.begin(addJam)
    const { promise: ended, resolve } = Promise.withResolvers<AnyData>()
    const fail = async () => {
      resolve(end())
      throw Object.assign(new Error('the store is down'), { status: 503 })
    }
    vi.spyOn(app.sessions, mount === 'middleware' ? 'elevate' : 'create').mockImplementationOnce(fail)
    expect([(await app.send(logIn)).status, (await ended).status]).toEqual([503, 200])
    expect(await app.data()).toEqual({ ...VISITOR, cart: ['tea', 'jam'] })
  })

  describe.each<[string, Handler]>([
    ['only sets the user', logIn],
    [
      'calls regenerate',
      async (data, request) => {
        await promisify(data.regenerate).call(data)
        Object.assign(request.session, { user: 'ada' })
      },
    ],
  ])('after a login that %s', (_, login) => {
    it.each<[string, string, Handler, number]>([
      ['a page view', 'GET', () => {}, 200],
      ['a page view that writes', 'GET', set({ seen: 1 }), 200],
      ['a POST', 'POST', set({ seen: 1 }), mount === 'middleware' ? 200 : 409],
    ])("[ORDER-5] %s with the previous id leaves the login's cookie alone", async (_, method, handler, status) => {
      const app = await shop(mount)
      const late = app.ada.copy()
      const [loginCookie] = (await app.send(login)).cookies
      const answer = await app.send(handler, late, method)
      expect(answer.cookies.map(nameOf)).not.toContain(nameOf(loginCookie))
      expect(answer.status).toBe(status)
    })
  })

  it("[ORDER-5] after a logout, a visitor's session is stored at once", async () => {
    const app = await shop(mount)
    await app.send(logIn)
    await app.send((data) => promisify(data.destroy).call(data))
    await app.send(set({ theme: 'dark' }))
    expect(await app.data()).toEqual({ theme: 'dark' })
  })
})
