/** Overlapping requests end as if they had run one after the other: in each kind of middleware, and by each way to the owner. */
import { createServer } from 'node:http'
import { promisify } from 'node:util'
import fastifyCookie from '@fastify/cookie'
import fastifySession from '@fastify/session'
import type { AnyData, SessionApi } from '@sojourn/core'
import { openRegion } from '@sojourn/region'
import express from 'express'
import expressSession from 'express-session'
import Fastify from 'fastify'
import Koa from 'koa'
import koaSession from 'koa-session'
import { SojournStore, withLock } from 'sojourn'
import { connect as connectAtEdge } from 'sojourn/edge'
import { session } from 'sojourn/express'
import { createSojournSessionStorage } from 'sojourn/react-router'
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
const { cookie } = CONTRACT_OPTIONS

type Handler = (session: AnyData, request?: AnyData) => unknown
/** Runs the handler whose number is in the path. */
type Dispatch = (path: string, session: AnyData, request?: AnyData) => Promise<unknown>
type Mount = (options: { sessions: SessionApi }, dispatch: Dispatch) => AnyData

/** Lets a request with the query `socket` look like a long poll of Socket.IO. */
const markSocket = (request: AnyData, _: unknown, next: () => void) => {
  if ('socket' in request.query) request._query = {}
  next()
}

const inExpress = (middleware: AnyData, dispatch: Dispatch) =>
  express()
    .use(markSocket, middleware, async (request: AnyData, response: AnyData) =>
      response.json(await dispatch(request.path, request.session, request)),
    )
    .use((error: AnyData, _: unknown, response: AnyData, _next: unknown) =>
      response.status(error.status).json({ ...error.toJSON(), advice: error.cause?.message }),
    )

const MOUNTS: Record<string, Mount> = {
  middleware: (options, dispatch) => inExpress(session({ cookie, ...options }), dispatch),
  'express-session': (options, dispatch) => {
    const store = new SojournStore(options)
    return inExpress(expressSession({ store, secret: SECRET, resave: false, saveUninitialized: false }), dispatch)
  },
  '@fastify/session': async (options, dispatch) => {
    const app = Fastify().register(fastifyCookie)
    app.register(fastifySession, {
      store: new SojournStore(options) as never,
      secret: SECRET,
      cookie: { secure: false },
    })
    await app.all('/*', async (request) => dispatch(request.url, request.session)).ready()
    return app.routing
  },
  'koa-session': (options, dispatch) => {
    const app = Object.assign(new Koa({ keys: [SECRET] }), { silent: true })
    app.use(koaSession({ store: new SojournStore(options) as never }, app))
    return app.use(async (ctx) => Object.assign(ctx, { body: await dispatch(ctx.url, ctx.session, ctx) })).callback()
  },
  "React Router's storage": (options, dispatch) => {
    const { getSession, commitSession } = createSojournSessionStorage({ cookie, ...options })
    return async (request: AnyData, response: AnyData) => {
      const stored = await getSession(request.headers.cookie)
      const fields = new Proxy(stored, {
        get: (_, key: string) => stored.get(key),
        set: (_, key: string, value) => stored.set(key, value) === undefined,
        deleteProperty: (_, key: string) => stored.unset(key) === undefined,
      })
      const body = JSON.stringify(await dispatch(request.url, fields))
      await commitSession(stored).then(
        (header) => response.setHeader('set-cookie', header).end(body),
        (error) => response.writeHead(error.status).end(),
      )
    }
  },
}

const openProcess = async (location: string) => opened.add(await openRegion({ region: 'eu', location, secret: SECRET }))

const WAYS: Record<string, () => Promise<SessionApi>> = {
  'this process': () => open(),
  'another process': async () => {
    const location = await temporary()
    await openProcess(location)
    return openProcess(location)
  },
  'a server': async () => opened.connect({ url: (await opened.serve()).url }),
  'a server over fetch': async () =>
    opened.add(await connectAtEdge({ url: (await opened.serve()).url.replace('ws', 'http') })),
}

const START = { user: { name: 'ada' }, tokens: { refresh: 'old' }, cart: ['tea'], isPaid: false, views: 1, hint: 'new' }
const SHOWN = [...Object.keys(START), 'path', 'theme']

const pageViews = new WeakSet<Handler>()

/** Marks a handler as that of a GET. All others are those of a POST. */
const asPageView = (handler: Handler): Handler => {
  const marked: Handler = (...args) => handler(...args)
  pageViews.add(marked)
  return marked
}

/** Starts an app, and gives a browser a session with {@link START}. */
const shop = async (mount: string, sessions: AnyData, options: object = {}) => {
  const handlers: Handler[] = []
  const dispatch: Dispatch = async (path, ...args) => ({ value: await handlers[Number(path.slice(1))]!(...args) })
  const listener = await MOUNTS[mount]!({ sessions, ...options }, dispatch)
  const { url, stop } = await serving(createServer(listener).listen(0, '127.0.0.1'))
  onTestFinished(async () => void (await stop()))
  const browser = new Browser()
  const urlOf = (handler: Handler) => `${url}/${handlers.push(handler) - 1}`
  const visit = async (handler: Handler) => (await browser.json('POST', urlOf(handler))).value
  await visit((data) => void Object.assign(data, structuredClone(START)))
  return {
    visit,
    data: () => visit((data) => Object.fromEntries(SHOWN.map((key) => [key, data[key]]))),
    /** Starts a request that has read its session. The returned function runs its handler, and gives its response. */
    async begin(handler: Handler, first?: Handler, query = '') {
      const [arrived, resumed] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
      const paused: Handler = async (...args) => {
        await first?.(...args)
        arrived.resolve()
        await resumed.promise
        await handler(...args)
      }
      const answer = browser.request(pageViews.has(handler) ? 'GET' : 'POST', urlOf(paused) + query)
      await arrived.promise
      return async () => {
        resumed.resolve()
        const response = await answer
        return { status: response.status, text: await response.text() }
      }
    },
    /**
     * Runs requests that have all read the session before the first of them saves.
     * @returns the session's data, and as `failed` the status of a request that has failed
     */
    async overlap(...overlapping: Handler[]) {
      const ends = []
      for (const handler of overlapping) ends.push(await this.begin(handler))
      const statuses = []
      for (const end of ends) statuses.push((await end()).status)
      return { ...(await this.data()), failed: statuses.find((status) => status !== 200) }
    },
  }
}

const pay: Handler = (data) => Object.assign(data, { isPaid: data.cart.length > 0 })
const add: Handler = (data) => Object.assign(data, { isPaid: data.cart.push('television') < 0 })
const refresh: Handler = (data) => Object.assign(data.tokens, { refresh: 'new' })
const page: Handler = (data) => Object.assign(data, { path: data.tokens && '/page' })
const view: Handler = (data) => data.views++
const dismiss: Handler = (data) => delete data.hint
const logOut: Handler = (data) => delete data.user
const readHint: Handler = (data) => data.hint
const both =
  (...parts: Handler[]): Handler =>
  async (...args) => {
    for (const part of parts) await part(...args)
  }
const save: Handler = (data) => promisify(data.save).call(data)

const PUBLIC_MESSAGE = 'SESSION_CONFLICT: another request has changed the session at the same time, so please try again'

const ADDED = { ...START, cart: ['tea', 'television'] }
const REFRESHED = { ...START, tokens: { refresh: 'new' } }

const SET_UPS = [
  ...Object.keys(MOUNTS).map((mount) => [mount, 'this process']),
  ...['middleware', 'express-session'].flatMap((mount) =>
    Object.keys(WAYS)
      .slice(1)
      .map((way) => [mount, way]),
  ),
] as [string, string][]

it.each(SET_UPS)(
  '[ORDER-1] with %s and %s, a save comes after, before or instead of the others',
  async (mount, way) => {
    const sessions = await WAYS[way]!()
    const overlap = async (...handlers: Handler[]) => (await shop(mount, sessions)).overlap(...handlers)
    expect(await overlap(pay, add)).toEqual(ADDED)
    expect(await overlap(refresh, page, page)).toEqual({ ...REFRESHED, path: '/page' })
    // The payment comes first, so the other request's `isPaid = false` stays, although that has changed nothing.
    expect(await overlap(add, pay)).toEqual(ADDED)
    expect(await overlap(both(view, add), both(view, pay))).toEqual({ ...START, views: 2, isPaid: true })
  },
)

it.each(SET_UPS)(
  '[ORDER-4] with %s and %s, a POST that would undo a removal fails with 409, and writes nothing',
  async (mount, way) => {
    const app = await shop(mount, await WAYS[way]!(), { merge: ['/cart'] })
    const result = await app.overlap(both(view, logOut), both(view, add, refresh))
    expect(result).toEqual({ ...START, views: 2, user: undefined, failed: 409 })
  },
)

it.each(SET_UPS.filter(([mount]) => mount !== "React Router's storage"))(
  '[ORDER-4] with %s and %s, a page view that only keeps books undoes nothing, and does not fail',
  async (mount, way) => {
    const sessions = await WAYS[way]!()
    const overlap = async (first: Handler) => (await shop(mount, sessions)).overlap(both(view, first), asPageView(view))
    expect(await overlap(logOut)).toEqual({ ...START, views: 2, user: undefined })
    expect(await overlap(add)).toEqual({ ...ADDED, views: 2 })
  },
)

it("[ORDER-4] React Router's storage does not see the method, so a page view counts as a POST", async () => {
  const app = await shop("React Router's storage", await open())
  expect(await app.overlap(both(view, logOut), asPageView(view))).toMatchObject({ failed: 409 })
})

it.each(SET_UPS)(
  '[ORDER-1] with %s and %s, a request also deletes a field that it found missing',
  async (mount, way) => {
    const darken: Handler = (data) => Object.assign(data, { path: '/night', theme: 'dark' })
    const reset: Handler = (data) => delete data.theme && Object.assign(data, { path: '/day' })
    expect(await (await shop(mount, await WAYS[way]!())).overlap(darken, reset)).toEqual({ ...START, path: '/day' })
  },
)

describe.each(['middleware', 'express-session', '@fastify/session', 'koa-session'])('with %s', (mount) => {
  it.each<[string, Handler]>([
    ['in', (data) => 'theme' in data],
    ['Object.hasOwn', (data) => Object.hasOwn(data, 'theme')],
    ['Object.keys', (data) => Object.keys(data).includes('theme')],
  ])('[ORDER-1] %s reads a missing field', async (_, hasTheme) => {
    const once =
      (fields: object): Handler =>
      (data) =>
        hasTheme(data) || Object.assign(data, { theme: 'dark' }, fields)
    const result = await (await shop(mount, await open())).overlap(once({ views: 9 }), once({ path: '/' }))
    expect(result).toEqual({ ...START, theme: 'dark', path: '/' })
  })

  it('[ORDER-1] listing the fields, as loggers do, makes no conflict', async () => {
    const list: Handler = (data) => Object.keys(data)
    const darken: Handler = (data) => Object.assign(data, { theme: 'dark' })
    const result = await (await shop(mount, await open())).overlap(
      both(list, darken),
      both(list, page),
      both(list, view),
    )
    expect(result).toEqual({ ...START, theme: 'dark', path: '/page', views: 2 })
  })

  it('[ORDER-1] a request that empties the session also deletes a field that it never saw', async () => {
    const empty: Handler = (data) => {
      for (const key of Object.keys(data)) if (SHOWN.includes(key)) delete data[key]
    }
    const theme: Handler = (data) => Object.assign(data, { theme: data.hint })
    expect(await (await shop(mount, await open())).overlap(theme, empty)).toEqual({})
  })

  it('[ORDER-1] a request that decides from a JSON copy has read every field', async () => {
    const sessions = await open()
    const payFromCopy: Handler = (data) =>
      Object.assign(data, { isPaid: true, path: `/paid/${JSON.parse(JSON.stringify(data)).cart.length}` })
    const addUnlessPaid: Handler = (data) => data.isPaid || add(data)
    const overlap = async (...handlers: Handler[]) => (await shop(mount, sessions)).overlap(...handlers)
    expect(await overlap(add, payFromCopy)).toEqual({ ...ADDED, path: '/paid/1' })
    expect(await overlap(payFromCopy, addUnlessPaid)).toEqual(ADDED)
    expect(await overlap(both(dismiss, addUnlessPaid), payFromCopy)).toEqual({ ...ADDED, hint: undefined, failed: 409 })
    const noteInPlace: Handler = (data) => {
      const { user } = data
      user.items = JSON.parse(JSON.stringify(data)).cart.length
    }
    const result = await overlap((data) => data.user.items ?? add(data), noteInPlace)
    expect(result).toEqual({ ...START, user: { name: 'ada', items: 1 } })
  })

  it('[ORDER-1] a request that only answers with its session has not read it', async () => {
    const answer: Handler = (data) => [JSON.stringify(data), data.user.name]
    const result = await (await shop(mount, await open())).overlap(
      both(view, answer),
      both(pay, (data) => data.views),
    )
    expect(result).toEqual({ ...START, views: 2, isPaid: true })
  })

  it('[ORDER-1] a logger that serializes each session costs no request its change, and hides no read', async () => {
    const sessions = await open()
    for (const shown of [undefined, ['user']]) {
      const log: Handler = (data) => JSON.stringify(data, shown)
      const overlap = async (...handlers: Handler[]) =>
        (await shop(mount, sessions)).overlap(...handlers.map((handler) => both(log, handler)))
      expect(await overlap(dismiss, both(readHint, pay), view)).toEqual({
        ...START,
        hint: undefined,
        isPaid: true,
        views: 2,
      })
      expect(await overlap(add, pay)).toEqual(ADDED)
    }
  })

  it("[ORDER-1] the hashes with which the app's library looks for changes read nothing", async () => {
    const saveEarly: Handler = (data) => (mount === 'koa-session' ? data.manuallyCommit() : save(data))
    const result = await (await shop(mount, await open())).overlap(
      both(view, saveEarly, saveEarly),
      both(pay, saveEarly, page),
      refresh,
    )
    expect(result).toEqual({ ...REFRESHED, views: 2, isPaid: true, path: '/page' })
  })

  it('[ORDER-1] defining a field assigns it, even with the value that it had', async () => {
    const unpay: Handler = (data) => Object.defineProperty(data, 'isPaid', { value: false })
    expect(await (await shop(mount, await open())).overlap(pay, both(view, unpay))).toEqual({ ...START, views: 2 })
  })
})

it.each(['@fastify/session', 'koa-session'])(
  '[ORDER-4] with %s and subject, no overlap refuses a logout',
  async (mount) => {
    const app = await shop(mount, await open({ secret: SECRET }), { subject: (data: AnyData) => data.user?.name })
    const { user, failed } = await app.overlap(both(view, dismiss), both(view, readHint, logOut))
    expect([user, failed]).toEqual([undefined, undefined])
  },
)

it.each(['@fastify/session', 'koa-session'])(
  '[ORDER-4] with %s and subject, a logout holds even if another request has replaced the object that it edits',
  async (mount) => {
    const app = await shop(mount, await open({ secret: SECRET }), { subject: (data: AnyData) => data.user?.name })
    const reloadUser: Handler = (data) => Object.assign(data, { user: { ...data.user, role: 'member' } })
    expect((await app.overlap(reloadUser, (data) => delete data.user.name)).user?.name).toBeUndefined()
  },
)

it('[ORDER-4] a login fails if its user is in a field of which another request has removed a part', async () => {
  const app = await shop('middleware', await open({ secret: SECRET }), {
    subject: (data: AnyData) => data.tokens?.user,
  })
  const result = await app.overlap(
    (data) => delete data.tokens.refresh,
    (data) => Object.assign(data.tokens, { user: 'ada' }),
  )
  expect(result).toEqual({ ...START, tokens: {}, failed: 409 })
})

it.each(['middleware', 'koa-session'])(
  '[ORDER-1] with %s, a new session object deletes all other fields',
  async (mount) => {
    const theme: Handler = (data) => Object.assign(data, { theme: data.hint })
    const replace: Handler = (_, request) => Object.assign(request, { session: { hint: 'other' } })
    expect(await (await shop(mount, await open())).overlap(theme, replace)).toEqual({ hint: 'other' })
  },
)

describe.each(['middleware', 'express-session'])('with %s', (mount) => {
  it.each<[string, Handler, object]>([
    ['a deleted field', (data) => delete data.user, { user: undefined }],
    ['a field that was set to null', (data) => Object.assign(data, { user: null }), { user: null }],
    ['a field that was cleared', (data) => Object.assign(data, { hint: '' }), { hint: '' }],
    ['a flag that was turned off', (data) => Object.assign(data, { hint: false }), { hint: false }],
    ['a field that was deleted inside an object', (data) => delete data.user.name, { user: {} }],
    ['a flag inside an object', (data) => Object.assign(data.user, { name: false }), { user: { name: false } }],
    ['a replaced object', (data) => Object.assign(data, { user: { name: 'bob' } }), { user: { name: 'bob' } }],
  ])('[ORDER-4] a save that would bring back %s is refused, and with subject it wins', async (_, change, fields) => {
    const overlap = async (options: object) =>
      (await shop(mount, await open({ secret: SECRET }), options)).overlap(both(view, change), both(view, pay))
    expect(await overlap({})).toEqual({ ...START, views: 2, ...fields, failed: 409 })
    expect(await overlap({ subject: (data: AnyData) => data.cart && 'ada' })).toEqual({
      ...START,
      views: 2,
      isPaid: true,
    })
  })

  it('[ORDER-4] of two page views that change the same fields, the later wins', async () => {
    const token = (refresh: string) => asPageView(both(view, (data) => Object.assign(data.tokens, { refresh })))
    const result = await (await shop(mount, await open())).overlap(token('spent'), token('new'))
    expect(result).toEqual({ ...REFRESHED, views: 2 })
  })

  it('[ORDER-4] a page view that keeps books inside an object undoes no other change, except a key that a page view has added', async () => {
    const sessions = await open()
    const overlap = async (...handlers: Handler[]) => (await shop(mount, sessions)).overlap(...handlers)
    const setInUser = (fields: object) => (data: AnyData) => Object.assign(data.user, fields)
    const see = asPageView(setInUser({ seen: 2 }))
    expect((await overlap(setInUser({ team: 'own' }), see)).user).toEqual({ name: 'ada', team: 'own' })
    expect((await overlap(setInUser({ name: 'a' }), asPageView(setInUser({ name: 'b' })))).user).toEqual({ name: 'b' })
    const orTheme = (theme: unknown) => (data: AnyData) => Object.assign(data, { theme: data.theme ?? theme })
    expect((await overlap(orTheme('chosen'), asPageView(orTheme('default')))).theme).toBe('chosen')
    expect((await overlap(asPageView(orTheme('first')), asPageView(orTheme('last')))).theme).toBe('last')
    expect((await overlap(asPageView(setInUser({ state: 1 })), see)).user).toEqual({ name: 'ada', seen: 2 })
    for (const [chosen, empty] of [
      [{ colors: ['red'] }, { colors: [] }],
      [{ isDark: true }, { isDark: false }],
    ])
      expect((await overlap(asPageView(orTheme(chosen)), asPageView(orTheme(empty)))).theme).toEqual(chosen)
    const touch = asPageView((data) => Object.assign(data.tokens, { refresh: 'used' }))
    expect(
      (
        await overlap(
          asPageView((data) => Object.assign(data.tokens, { id: 7 })),
          touch,
        )
      ).tokens,
    ).toEqual({ refresh: 'old', id: 7 })
    const withSubject = await shop(mount, await open({ secret: SECRET }), {
      subject: (data: AnyData) => data.cart && 'ada',
    })
    const result = await withSubject.overlap((data) => data.user && delete data.user, see)
    expect(result).toEqual({ ...START, user: undefined })
    const rename = asPageView((data) => data.cart.splice(0, 1, 'Tea'))
    expect((await overlap((data) => data.cart.push('jam'), rename)).cart).toEqual(['tea', 'jam'])
  })

  it.each<[string, object, object, number | undefined]>([
    ['two other users', { id: 2, admin: true }, { id: 3, name: 'bob' }, undefined],
    ['two other users, the other way round', { id: 3, name: 'bob' }, { id: 2, admin: true }, undefined],
    ['a logout that keeps the id', { id: 3, name: 'bob' }, { id: 1, admin: true }, 409],
    ['a logout that clears the name', { id: 3, name: 'bob' }, { id: 2, name: null, admin: true }, 409],
    ['a logout that leaves a flag', { id: 3, name: 'bob' }, { admin: true }, 409],
  ])(
    '[ORDER-4] a page view with an object of another shape is left out only if both are new: %s',
    async (_, first, last, failed) => {
      const assign = (user: object) => asPageView((data) => data.user && Object.assign(data, { user }))
      const app = await shop(mount, await open())
      await app.visit((data) => void Object.assign(data, { user: { id: 1, name: 'ada', admin: true } }))
      expect(await app.overlap(assign(first), assign(last))).toEqual({ ...START, user: first, failed })
    },
  )

  it.each<[string, Handler]>([
    ['turns a flag off', (data) => Object.assign(data.user, { showsTour: false })],
    ['replaces the object', (data) => Object.assign(data, { user: { ...data.user, role: 'member' } })],
  ])('[ORDER-4] a logout by a link is not left out beside a request that %s', async (_, edit) => {
    const app = await shop(mount, await open())
    await app.visit((data) => void Object.assign(data.user, { showsTour: true }))
    const link = asPageView((data) => Object.assign(data.user, { name: null }))
    expect(await app.overlap(edit, link)).toMatchObject({ failed: 409 })
  })

  it.each<[string, Handler]>([
    ['removes another field', both(readHint, logOut)],
    ['removes a field inside an object', (data) => delete data.user.name],
    [
      'removes the same field, and fills it again',
      both(readHint, dismiss, (data) => Object.assign(data, { hint: 'next' })),
    ],
    ['assigns the removed field without a read', (data) => Object.assign(data, { hint: 'next' })],
  ])('[ORDER-4] a refused save leaves nothing, even if it %s', async (_, change) => {
    const result = await (await shop(mount, await open())).overlap(both(view, dismiss), both(view, pay, change))
    expect(result).toEqual({ ...START, views: 2, hint: undefined, failed: 409 })
  })

  it('[ORDER-4] of two removals from a cart, one is refused, so that the total stays right', async () => {
    const app = await shop(mount, await open())
    await app.visit((data) => void Object.assign(data, { cart: { tea: 1, tv: 100 }, views: 101 }))
    const remove =
      (item: string): Handler =>
      (data) => {
        data.views -= data.cart[item]
        delete data.cart[item]
      }
    expect(await app.overlap(remove('tea'), remove('tv'))).toEqual({
      ...START,
      cart: { tv: 100 },
      views: 100,
      failed: 409,
    })
  })

  it('[ORDER-4] a save wins whole if it has removed the same field as the other', async () => {
    const result = await (await shop(mount, await open())).overlap(both(view, dismiss, add), both(view, dismiss, pay))
    expect(result).toEqual({ ...START, views: 2, isPaid: true, hint: undefined })
  })

  it('[ORDER-4] a save that wins whole keeps its value of a field that others have set and deleted meanwhile', async () => {
    const app = await shop(mount, await open())
    const end = await app.begin(both(view, (data) => Object.assign(data, { theme: { name: 'slow' } })))
    await app.visit(both(view, (data) => void Object.assign(data, { theme: data.theme ?? { name: 'quick' } })))
    await app.visit((data) => delete data.theme)
    expect([(await end()).status, (await app.data()).theme]).toEqual([200, { name: 'slow' }])
  })

  it('[ORDER-4] a page view that changes a field of its own counts like a POST', async () => {
    const overlap = async (first: Handler) =>
      (await shop(mount, await open())).overlap(both(view, first), asPageView(both(view, refresh)))
    expect(await overlap(add)).toEqual({ ...REFRESHED, views: 2 })
    expect(await overlap(dismiss)).toEqual({ ...START, views: 2, hint: undefined, failed: 409 })
  })

  it('[ORDER-4] a logout by a link wins over a request that has changed the same field', async () => {
    const seeUser: Handler = (data) => Object.assign(data.user, { seen: 1 })
    const result = await (await shop(mount, await open())).overlap(both(view, seeUser), asPageView(both(view, logOut)))
    expect(result).toEqual({ ...START, views: 2, user: undefined })
  })

  it('[ORDER-4] a logout by a link that would undo a removal fails, and is not confirmed and left out', async () => {
    const seeUser: Handler = (data) => Object.assign(data.user, { seen: 1 })
    const link = asPageView(both((data) => data.user, logOut))
    const result = await (await shop(mount, await open())).overlap(both(dismiss, seeUser), link)
    expect(result).toEqual({ ...START, user: { name: 'ada', seen: 1 }, hint: undefined, failed: 409 })
  })

  it.each<[string, Handler, Handler, string]>([
    ['/views', both(view, dismiss), both(view, pay), "declare merge: ['/views'], or counters: ['/views']"],
    ['/hint', both(dismiss, (data) => data.path), (data) => Object.assign(data, { path: data.hint }), 'use `lock`'],
  ])(
    '[ORDER-4] the refusal names the field that both requests have used, %s, and its option',
    async (path, first, last, remedy) => {
      const app = await shop(mount, await WAYS['a server']!())
      const end = await app.begin(last)
      await app.visit(first)
      const error = JSON.parse((await end()).text)
      expect(error).toMatchObject({ code: 'SESSION_CONFLICT', path, message: PUBLIC_MESSAGE })
      expect(error.advice).toContain(
        `change of /hint. Both requests have used ${path}. Give the middleware or store the option \`subject\`, without which any removal may be a logout. Or give the requests an order: ${remedy}`,
      )
    },
  )

  it('[ORDER-4] the refusal names no field that may be a secret', async () => {
    const app = await shop(mount, await open())
    const key = 'state:f3a9c1d27b'
    await app.visit((data) => void Object.assign(data, { [key]: { uses: 0 } }))
    const end = await app.begin((data) => data[key].uses++)
    await app.visit((data) => data[key] && delete data[key])
    expect(JSON.parse((await end()).text).advice).toContain('change of /state:*. Both requests have used /state:*.')
  })

  it('[ORDER-4] the refusal does not advise a declaration of every field', async () => {
    const app = await shop(mount, await open())
    const count: Handler = (data) => data['views:f3a9c1d27b']++
    await app.visit((data) => void Object.assign(data, { 'views:f3a9c1d27b': 0 }))
    const end = await app.begin(both(count, pay))
    await app.visit(both(count, dismiss))
    expect(JSON.parse((await end()).text).advice).toContain("declare merge: ['/<that field>']")
  })

  it('[ORDER-4] a handler that saves by itself gets the refusal', async () => {
    const app = await shop(mount, await open())
    let refusal: unknown
    const trySave: Handler = (data) => new Promise((resolve) => data.save(resolve)).then((error) => (refusal = error))
    await app.overlap(both(view, dismiss), both(view, pay, trySave))
    expect(refusal).toMatchObject({ code: 'SESSION_CONFLICT', status: 409 })
    expect(await app.data()).toEqual({ ...START, views: 2, hint: undefined })
  })

  it("[ORDER-4] Passport's logout is never refused, also without subject", async () => {
    const app = await shop(mount, await open())
    await app.visit((data) => void Object.assign(data, { passport: { user: 'ada' } }))
    const result = await app.overlap(
      both(view, dismiss),
      both(view, (data) => delete data.passport.user, save),
    )
    expect([result, await app.visit((data) => data.passport)]).toEqual([{ ...START, views: 2, hint: undefined }, {}])
  })

  it("[ORDER-4] Passport's logout holds even if another request has replaced its object", async () => {
    const app = await shop(mount, await open())
    const logIn: Handler = (data) => void Object.assign(data, { passport: { user: `${data.passport?.user}!` } })
    await app.visit(logIn)
    const { failed } = await app.overlap(logIn, (data) => delete data.passport.user)
    expect([failed, await app.visit((data) => data.passport?.user)]).toEqual([undefined, undefined])
  })

  it('[ORDER-1] a logger stays one beside a request that changes only declared fields', async () => {
    const app = await shop(mount, await open(), { counters: ['/views'] })
    const log: Handler = (data) => JSON.stringify(data)
    const result = await app.overlap(both(log, add), both(log, view), both(log, refresh))
    expect(result).toEqual({ ...ADDED, tokens: REFRESHED.tokens, views: 2 })
  })

  it('[ORDER-1] saves that are not awaited read no field', async () => {
    const hurry: Handler = (data) => {
      for (const handler of [view, save, view, save, refresh]) handler(data)
    }
    const result = await (await shop(mount, await WAYS['a server']!())).overlap(
      both((data) => data.views, add),
      hurry,
    )
    expect(result).toEqual({ ...ADDED, tokens: REFRESHED.tokens, views: 3 })
  })

  it('[ORDER-4] withLock does not run its function after a refusal of the earlier changes', async () => {
    const app = await shop(mount, await open())
    const work = vi.fn()
    const locked: Handler = (data) => withLock(data, work)
    const result = await app.overlap(both(view, dismiss), both(view, pay, locked))
    expect([result.failed, work.mock.calls]).toEqual([409, []])
  })

  it('[ORDER-4] a save under a lock that cannot win whole still undoes the changes that it has not read', async () => {
    const app = await shop(mount, await open())
    const end = await app.begin(
      () => {},
      (data) => withLock(data, async () => both(view, () => app.visit(both(view, add, dismiss)), pay)(data)),
    )
    await end()
    expect(await app.data()).toEqual({ ...START, views: 2, isPaid: true, hint: undefined })
  })

  it('[ORDER-2] a message of connect-flash outlasts a request that has shown all earlier ones', async () => {
    const app = await shop(mount, await open(), mount === 'middleware' ? { fields: ['flash'] } : {})
    await app.visit((data) => void Object.assign(data, { flash: { info: ['saved'] } }))
    const showAll: Handler = (data) => Object.assign(data, { flash: {} })
    await app.overlap(showAll, (data) => Object.assign(data.flash, { error: ['declined'] }))
    expect(await app.visit((data) => data.flash)).toEqual({ error: ['declined'] })
  })

  it.each(['this process', 'a server'])(
    '[ORDER-2] every message of connect-flash that overlapping requests add is shown, and none that one has taken, in %s',
    async (way) => {
      const sessions = await WAYS[way]!()
      const take: Handler = (data) => delete data.flash.error
      const takeAll: Handler = (data) => Object.assign(data, { flash: {} })
      const say =
        (text: string): Handler =>
        (data) =>
          data.flash.error?.push(text) ?? Object.assign(data.flash, { error: [text] })
      const messagesAfter = async (...handlers: Handler[]) => {
        const app = await shop(mount, sessions, mount === 'middleware' ? { fields: ['flash'] } : {})
        await app.visit((data) => void Object.assign(data, { flash: { error: ['old'] } }))
        expect((await app.overlap(...handlers)).failed).toBeUndefined()
        return app.visit((data) => data.flash.error)
      }
      for (const show of [take, takeAll])
        for (const post of [say('new'), both(show, say('new'))]) {
          expect(await messagesAfter(show, post)).toEqual(['new'])
          expect(await messagesAfter(post, show)).toEqual(['new'])
        }
      expect(await messagesAfter(both(take, say('a')), both(take, say('b')))).toEqual(['a', 'b'])
      expect(await messagesAfter(say('twice'), say('twice'))).toEqual(['old', 'twice'])
      expect(await messagesAfter(say('a'), (data) => data.flash.error.pop())).toEqual(['a'])
      expect(await messagesAfter(view, (data) => data.flash.error.pop())).toEqual([])
    },
  )

  it("[ORDER-2] a request that deletes connect-flash's field makes no other fail", async () => {
    const app = await shop(mount, await open(), mount === 'middleware' ? { fields: ['flash'] } : {})
    await app.visit((data) => void Object.assign(data, { flash: { info: ['saved'] } }))
    const showAll: Handler = (data) => data.flash && delete data.flash
    const result = await app.overlap(
      both(view, (data) => data.flash.info.pop()),
      both(showAll, page),
    )
    expect(result).toEqual({ ...START, views: 2, path: '/page' })
  })

  it('two equal edits inside an object are reported, because both may have counted', async () => {
    const sessions = await open()
    const reported = new Promise((resolve) => sessions.on('conflict', resolve))
    await (await shop(mount, sessions)).overlap(add, add)
    expect(await reported).toMatchObject({ pointer: '/cart', option: 'merge' })
  })

  it('[ORDER-2] with its field in merge, a message that two requests have shown does not make a checkout fail', async () => {
    const app = await shop(mount, await open(), { merge: ['/hint'] })
    const show = both(readHint, dismiss)
    const thank: Handler = (data) => Object.assign(data, { hint: 'thanks' })
    expect(await app.overlap(show, both(show, pay, thank))).toEqual({ ...START, isPaid: true, hint: 'thanks' })
  })

  it('[ORDER-4] with subject, a save under a lock does not bring back a token that another has replaced', async () => {
    const app = await shop(mount, await open({ secret: SECRET }), { subject: (data: AnyData) => data.user?.name })
    const finishRefresh = await app.begin((data) => data.cart && Object.assign(data, { tokens: { refresh: 'new' } }))
    await app.visit((data) =>
      withLock(data, async () => {
        await finishRefresh()
        if (data.tokens.refresh) data.cart.push('tv')
      }),
    )
    expect(await app.data()).toEqual({ ...START, tokens: { refresh: 'new' }, cart: ['tea', 'tv'] })
  })

  it('[ORDER-4] an edit inside an object does not undo a write of the session API to that object', async () => {
    const sessions = await open()
    const app = await shop(mount, sessions)
    const end = await app.begin((data) => Object.assign(data.user, { seen: 1 }))
    await sessions.update(await app.visit((data) => data.id), { user: { name: 'demoted' } })
    expect((await end()).status).toBe(409)
    expect(await app.data()).toEqual({ ...START, user: { name: 'demoted' } })
  })

  it('[ORDER-4] a save that wins whole leaves the writes of the session API', async () => {
    const sessions = await open()
    const app = await shop(mount, sessions)
    const end = await app.begin(both(view, pay))
    await app.visit(view)
    await sessions.update(await app.visit((data) => data.id), { hint: 'by an operator' })
    await end()
    expect(await app.data()).toEqual({ ...START, views: 2, isPaid: true, hint: 'by an operator' })
  })

  it('a lost edit is reported with the option that would have kept it, and a kept one is not', async () => {
    const sessions = await open()
    const reports: string[] = []
    sessions.on('conflict', ({ pointer, option }) => reports.push(`${pointer} ${option}`))
    await (await shop(mount, sessions)).overlap(refresh, page, pay, add)
    expect(reports).toEqual([])
    const addJam: Handler = (data) => data.cart.push('jam')
    await (await shop(mount, sessions)).overlap(both(view, add, page), both(view, addJam))
    expect(reports.sort()).toEqual(['/cart merge', '/path lock', '/views counters'])
  })

  it('[ORDER-1] copying a session reads all its fields', async () => {
    const copy: Handler = (data) => ({ ...data })
    const whole = await (await shop(mount, await open())).overlap(both(copy, view), both(copy, pay))
    expect(whole).toEqual({ ...START, isPaid: true })
  })

  it.each(['this process', 'a server'])('the saves of a request count as one, in %s', async (way) => {
    const sessions = await WAYS[way]!()
    const paying = await shop(mount, sessions)
    const charge: Handler = (data) => Object.assign(data, { path: `/charged/${data.cart.length}` })
    const end = await paying.begin((data) => Object.assign(data, { isPaid: true }), both(charge, save))
    await paying.visit(add)
    await end()
    expect(await paying.data()).toEqual({ ...ADDED, path: '/charged/1' })
    const slow = both(page, save, view, save, (data) => Object.assign(data, { path: '/last' }))
    expect(await (await shop(mount, sessions)).overlap(refresh, slow)).toEqual({
      ...REFRESHED,
      views: 2,
      path: '/last',
    })
  })

  it.each(['this process', 'a server'])(
    "a save that has written nothing does not take another request's save for its own, in %s",
    async (way) => {
      const app = await shop(mount, await WAYS[way]!())
      const thank: Handler = (data) => Object.assign(data, { path: '/thanks' })
      expect(await app.overlap(add, both(pay, save, thank))).toEqual({ ...ADDED, path: '/thanks' })
    },
  )

  it("a socket's saves merge with the requests that overlap them", async () => {
    const app = await shop(mount, await open())
    const end = await app.begin((data) => Object.assign(data.user, { seen: 1 }), undefined, '?socket')
    await app.visit((data) => Object.assign(data.user, { name: 'Ada' }))
    await end()
    expect(await app.data()).toEqual({ ...START, user: { name: 'Ada', seen: 1 } })
  })

  it('a request begins afresh at a reload', async () => {
    const reload: Handler = (data) => promisify(data.reload).call(data)
    const again = both(view, reload, (_, request) => view(request.session))
    expect(await (await shop(mount, await open())).overlap(view, again)).toEqual({ ...START, views: 3 })
  })

  it('no later save undoes withLock, and withLock does not excuse the edits before it', async () => {
    const sessions = await open()
    const locked =
      (handler: Handler): Handler =>
      (data) =>
        withLock(data, () => handler(data))
    const refreshing = await shop(mount, sessions)
    expect(await refreshing.overlap(locked(both(view, refresh)), both(view, page))).toEqual({
      ...REFRESHED,
      views: 2,
      failed: 409,
    })
    const paying = await shop(mount, sessions)
    expect(await paying.overlap(add, both(pay, locked(view)))).toEqual({ ...ADDED, views: 2 })
  })

  it('a login takes its place in the order, and is never refused', async () => {
    const options = { subject: (data: AnyData) => data.theme }
    const logIn: Handler = (data) => Object.assign(data, { theme: 'dark' })
    const overlap = async (...handlers: Handler[]) =>
      (await shop(mount, await open({ secret: SECRET }), options)).overlap(...handlers)
    expect(await overlap(add, logIn)).toEqual({ ...ADDED, theme: 'dark' })
    const paid = { ...START, views: 2, isPaid: true, theme: 'dark' }
    expect(await overlap(both(view, add), both(view, pay, logIn))).toEqual(paid)
    expect(await overlap(both(view, dismiss), both(view, pay, logIn))).toEqual({ ...paid, hint: undefined })
  })

  it('after a handover, a save is refused unless it can come after the others, or has their fields', async () => {
    const location = await temporary()
    const first = await openProcess(location)
    const second = await openProcess(location)
    const apps = await Promise.all(
      [pay, page, view, pay].map(async (last) => ({ last, app: await shop(mount, second) })),
    )
    const ends = await Promise.all(apps.map(({ last, app }) => app.begin(last)))
    for (const [at, earlier] of [add, refresh, view, refresh].entries()) await apps[at]!.app.visit(earlier)
    await first.close()
    const answers = await Promise.all(ends.map((end) => end()))
    expect(answers.map(({ status }) => status)).toEqual([409, 409, 200, 200])
    const results = await Promise.all(apps.map(({ app }) => app.data()))
    expect(results).toEqual([ADDED, REFRESHED, { ...START, views: 2 }, { ...REFRESHED, isPaid: true }])
  })
})

it('[ORDER-4] after the response has begun, SojournStore gives the refusal to onSaveError', async () => {
  const { promise: failure, resolve: onSaveError } = Promise.withResolvers()
  const app = await shop('express-session', await open(), { onSaveError })
  const stream: Handler = (_, { res }) => new Promise((resolve) => res.write('{', resolve))
  const finish: Handler = (_, { res }) => new Promise(() => res.end('}'))
  const end = await app.begin(both(view, pay, finish), stream)
  await app.visit(both(view, dismiss))
  await Promise.allSettled([end()])
  expect(await failure).toMatchObject({ error: { code: 'SESSION_CONFLICT' } })
  expect(await app.data()).toEqual({ ...START, views: 2, hint: undefined })
})

describe.each(['middleware', 'express-session'])('a refused call of save() with %s', (mount) => {
  const overtaken = async (handler: Handler, first?: Handler) => {
    const app = await shop(mount, await open())
    const end = await app.begin(both(view, pay, handler), first)
    await app.visit(both(view, dismiss))
    return end()
  }

  const throwIt = (error: unknown) => {
    throw error
  }

  it.each([throwIt, async (error: unknown) => throwIt(error)])(
    '[ORDER-4] reaches the error handler, and ends no process, if the callback throws it (%#)',
    async (callback) => {
      const { status, text } = await overtaken((data) => new Promise(() => data.save(callback)))
      expect([status, JSON.parse(text).message]).toEqual([409, PUBLIC_MESSAGE])
    },
  )

  it('[ORDER-4] is logged if the callback throws it after the response', async () => {
    const app = await shop(mount, await open())
    const { promise: logged, resolve: log } = Promise.withResolvers()
    const spy = vi.spyOn(console, 'error').mockImplementation(log)
    onTestFinished(() => spy.mockRestore())
    let session: AnyData
    await app.visit((data) => {
      session = data
    })
    await app.visit(both(view, dismiss))
    await both(view, pay, (data) => void data.save(throwIt))(session)
    expect(await logged).toMatchObject({ code: 'SESSION_CONFLICT' })
  })

  it.each<[string, (done: (error?: unknown) => void) => (error: unknown) => void]>([
    ['takes no argument', (done) => () => done()],
    ["is a promise's resolve", (done) => done],
    ["passes the error to one that ignores it, as in Passport's logout", (done) => (error) => done(error)],
  ])('[ORDER-4] fails the response if the callback %s', async (_, callbackOf) => {
    const { status } = await overtaken((_, { session }) => new Promise((done) => session.save(callbackOf(done))))
    expect(status).toBe(409)
  })

  it('[ORDER-4] fails the response if its error status is never sent', async () => {
    const { status } = await overtaken(async (_, { session, res }) => {
      await new Promise((resolve) => session.save(resolve))
      res.status(404).writeHead(200).end('{}')
      await new Promise(() => {})
    })
    expect(status).toBe(409)
  })

  it('[ORDER-4] aborts a response that has begun', async () => {
    const stream: Handler = (_, { res }) => new Promise((resolve) => res.write('{', resolve))
    const answer = overtaken(async (_, { session, res }) => {
      await new Promise((resolve) => session.save(resolve))
      await new Promise(() => res.end('}'))
    }, stream)
    await expect(answer).rejects.toThrow(/aborted|terminated|ECONNRESET|hang up/)
  })

  it('[ORDER-4] does not fail a request that then takes its changes back', async () => {
    const { status } = await overtaken(async (data, { session }) => {
      await new Promise((resolve) => session.save(resolve))
      Object.assign(data, { views: START.views, isPaid: START.isPaid })
    })
    expect(status).toBe(200)
  })

  it('[ORDER-4] leaves the answer to an app that reloads its session', async () => {
    const { status } = await overtaken(async (_, { session }) => {
      await new Promise((resolve) => session.save(resolve))
      await new Promise((resolve) => session.reload(resolve))
    })
    expect(status).toBe(200)
  })

  it("[ORDER-4] leaves the app's own answer with that status alone", async () => {
    const answer = await overtaken(async (_, { session, res }) => {
      const error = await new Promise<AnyData>((resolve) => session.save(resolve))
      res.status(error.status)
    })
    expect(answer).toEqual({ status: 409, text: '{}' })
  })
})
