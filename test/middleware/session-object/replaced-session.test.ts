/** Where a request's session differs from express-session's. random-middleware-stacks.ci.test.ts covers where they agree. */
import { createServer } from 'node:http'
import type { AnyData } from '@sojourn/core'
import { SessionMiddleware } from '@sojourn/middleware'
import fastify from 'fastify'
import { createApp, eventHandler, toNodeListener, toWebHandler } from 'h3'
import Koa from 'koa'
import { session as onFastify } from 'sojourn/fastify'
import { sessionHandler } from 'sojourn/fetch'
import { session as onKoa } from 'sojourn/koa'
import { session as onNuxt } from 'sojourn/nuxt'
import { session as onSvelteKit } from 'sojourn/sveltekit'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { serving } from '#support/adapters/answers.js'
import { Browser } from '#support/adapters/browser.js'
import { CONTRACT_OPTIONS } from '#support/adapters/contract.js'
import { type Handler, regionOfTest, sessionApp } from '#support/adapters/session-app.js'

const MINUTE_MS = 60_000
const TOO_LARGE = 'x'.repeat(530_000)

type Change = (session: AnyData, request: AnyData) => unknown

/** Returns the data after a request on a session with `start`, and the reasons of drops. */
const outcomeOf = async (start: object, route: Handler) => {
  const dropped: string[] = []
  const routes = { '/start': ({ session }: AnyData) => Object.assign(session, structuredClone(start)), '/route': route }
  const { url, sessions } = await sessionApp(routes, { onDropped: (reason) => dropped.push(reason) })
  const browser = new Browser()
  await browser.json('GET', `${url}/start`)
  await (await browser.request('GET', `${url}/route`)).text()
  return [await browser.json('GET', url), dropped, await sessions.count()]
}

const streaming =
  (change: Change): Handler =>
  async (req, res) => {
    await new Promise((resolve) => res.write('pending', resolve))
    await change(req.session, req)
    return res.end()
  }

const set = (fields: object) => (session: AnyData) => Object.assign(session, fields)

describe('session changes after the headers were sent', () => {
  it.each<[string, object, Change, object, string[], number]>([
    ['a write is saved', { a: 1 }, set({ b: 2 }), { a: 1, b: 2 }, [], 1],
    ['a logout holds', { user: 'ada' }, (session) => delete session.user, {}, [], 0],
    ['so does null', { user: 'ada' }, (_, req) => set({ session: null })(req), {}, [], 0],
    ['the data that a logout leaves', { user: 'ada', a: 1 }, (session) => delete session.user, {}, ['late'], 0],
    ["a guest's first write", {}, set({ a: 1 }), {}, ['late'], 0],
    ['a login', { a: 1 }, set({ user: 'ada' }), { a: 1 }, ['late'], 1],
    ['a login with save', { a: 1 }, (session) => set({ user: 'ada' })(session).save(), { a: 1 }, ['late'], 1],
    ["another user's login", { user: 'ada' }, set({ user: 'bob' }), {}, ['late'], 0],
    ["reading a guest's id", {}, (session) => session.id, {}, [], 0],
  ])(
    'a change after the headers were sent is applied only if it needs no new cookie: %s',
    async (_, start, change, ...outcome) => {
      expect(await outcomeOf(start, streaming(change))).toEqual(outcome)
    },
  )

  it.each<[string, object, Change]>([
    ["a guest's login", {}, set({ user: 'ada' })],
    ["another user's login", { user: 'ada' }, set({ user: 'bob' })],
    ['a logout', { user: 'ada', a: 1 }, (session) => delete session.user],
  ])('the callback of save() gets no error for a dropped change: %s', async (_, start, change) => {
    const callback = vi.fn()
    const changeAndSave: Change = (session, request) => {
      change(session, request)
      return session.save((error: AnyData) => callback(error?.code))
    }
    await outcomeOf(start, streaming(changeAndSave))
    expect(callback.mock.calls).toEqual([[undefined]])
  })

  it('a save that fails after the headers were sent aborts the body, and reaches the error handler', async () => {
    const onError = vi.fn((_error, _req, _res, _next) => {})
    const routes = { '/large': streaming(set({ large: TOO_LARGE })) }
    const { url } = await sessionApp(routes, { onError: (error, req, res, next) => onError(error, req, res, next) })
    const browser = new Browser()
    await browser.json('GET', `${url}/login`)
    await expect(browser.request('GET', `${url}/large`).then((response) => response.text())).rejects.toThrow()
    expect(onError.mock.calls.map(([error]) => error.code)).toEqual(['SESSION_TOO_LARGE'])
  })

  it("an error handler can save the session after the request's own save has failed", async () => {
    const onError = async (_error: unknown, { session }: AnyData, res: AnyData, _next: unknown) => {
      await set({ large: 'too large' })(session).save()
      res.status(413).end()
    }
    const { url } = await sessionApp({ '/large': ({ session }) => set({ large: TOO_LARGE })(session) }, { onError })
    const browser = new Browser()
    await browser.request('GET', `${url}/large`)
    expect(await browser.json('GET', url)).toEqual({ large: 'too large' })
  })

  type Answer = (session: AnyData) => Response
  type Serve = (options: AnyData, answer: Answer) => (request: Request) => Promise<Response>
  const fetching: Serve = (options, answer) => sessionHandler(options, (_, session) => answer(session))
  const svelteKit: Serve = (options, answer) => (request) =>
    onSvelteKit(options)({ event: { request, locals: {} as AnyData }, resolve: ({ locals }) => answer(locals.session) })
  const nitro: Serve = (options, answer) =>
    toWebHandler(
      createApp().use([eventHandler(onNuxt(options)), eventHandler(({ context }) => answer(context.session))]),
    )

  it.each<[string, Serve, Record<string, string>]>([
    ['without a type', fetching, {}],
    ['in chunks', fetching, { 'content-type': 'application/json', 'transfer-encoding': 'chunked' }],
    ['of SvelteKit', svelteKit, { 'content-type': 'text/html' }],
    ['of Nitro without a socket', nitro, {}],
  ])(
    'a change after the headers were sent is saved when the body ends, for a Response %s',
    async (_, serve, headers) => {
      const { sessions } = await regionOfTest()
      const { id } = await sessions.create({ a: 1 })
      const { readable, writable } = new TransformStream()
      let held: AnyData
      const handler = serve({ sessions }, (session) => {
        held = session
        return new Response(readable, { headers })
      })
      const response = await handler(new Request('http://localhost', { headers: { cookie: `__Host-sid=${id}` } }))
      held.b = 2
      await Promise.all([writable.close(), response.text()])
      expect((await sessions.get(id))?.data).toEqual({ a: 1, b: 2 })
    },
  )
})

describe('session objects that the app keeps', () => {
  const ADA = { user: { name: 'ada' }, cart: ['tea'] }
  const upon =
    (call: string, change: Change, ...args: unknown[]): Handler =>
    async (req) => {
      const held = req.session
      await held[call](...args)
      await change(held, req)
    }
  const copy: Change = (held, req) => Object.assign(req.session, held)
  const cloneValues: Change = (held) => Object.assign(Object.create(Object.getPrototypeOf(held)), held)
  const changeClone: Change = (held) =>
    set({ user: 'bob' })(Object.create(null, Object.getOwnPropertyDescriptors(held))).cart.push('jam')

  it.each<[string, Handler, object, string[]]>([
    ['stays readable, and passes nothing on by itself', upon('regenerate', (held) => JSON.stringify(held)), {}, []],
    ['can be copied', upon('regenerate', copy), { user: 'ada', cart: ['tea'] }, []],
    [
      'passes a write on at once',
      upon('regenerate', (held, req) => set({ b: set({ a: 1 })(held) && req.session.a })(held)),
      { a: 1, b: 1 },
      [],
    ],
    [
      'passes on a change inside a field',
      upon('regenerate', ({ cart }) => cart.push('jam')),
      { cart: ['tea', 'jam'] },
      [],
    ],
    ['passes on a deletion', upon('regenerate', (held) => delete held.cart, ['user', 'cart']), { user: 'ada' }, []],
    [
      'passes on a write through a proxy',
      upon('regenerate', (held) => set({ a: 1 })(new Proxy(held, {}))),
      { a: 1 },
      [],
    ],
    ['passes on nothing when it is cloned', upon('regenerate', cloneValues), {}, []],
    ["passes on no clone's changes", upon('regenerate', changeClone), {}, []],
    ['undoes no logout', upon('destroy', set({ user: 'ada' })), {}, ['ended']],
    ['saves after reload', upon('reload', (held) => set({ cart: [] })(held).save()), { user: 'ada', cart: [] }, []],
  ])(
    'a session object that the app keeps after regenerate, destroy or reload stays usable: it %s',
    async (_, route, ...outcome) => {
      expect((await outcomeOf({ ...ADA, user: 'ada' }, route)).slice(0, 2)).toEqual(outcome)
    },
  )

  /** The steps of a request after its first `regenerate`. */
  const STEPS: Record<string, Change> = {
    copy,
    'copy shallowly': (held, req) => set({ order: { ...held.order } })(req.session),
    rename: (held, req) => set({ draft: held.order })(req.session),
    'copy a part': (held, req) => set({ draft: { items: held.order.items } })(req.session),
    edit: (_, { session }) => (session.draft ?? session.order).items.push('jam'),
    'edit the old': (held) => held.order.items.push('jam'),
    delete: (_, { session }) => delete session.order && delete session.draft,
    save: (_, { session }) => session.save(),
    regenerate: (_, { session }) => session.regenerate(),
    destroy: (_, { session }) => session.destroy(),
    'assign to the old': set({ a: 1 }),
    'delete in the old': (held) => delete held.a,
  }
  const EDITED = { items: ['tea', 'jam'] }

  it.each<[string, object, string[]]>([
    ['copy, edit', { order: EDITED }, []],
    ['copy, edit, regenerate', {}, []],
    ['copy, save, edit, destroy', {}, []],
    ['copy, edit, delete', {}, []],
    ['copy, save, edit, delete', {}, []],
    ['rename, edit', { draft: EDITED }, []],
    ['rename, edit, delete', {}, []],
    ['copy shallowly, edit, delete', {}, ['ended']],
    ['copy a part, edit', { draft: EDITED }, ['ended']],
    ['edit the old, save, edit, regenerate', {}, []],
    ['regenerate, edit the old', {}, ['ended']],
    ['regenerate, assign to the old', { a: 1 }, []],
    ['regenerate, assign to the old, delete in the old', {}, []],
  ])('a change inside an old field brings back no data that the app has discarded: %s', async (steps, ...outcome) => {
    const route = upon('regenerate', async (held, req) => {
      for (const step of steps.split(', ')) await STEPS[step]!(held, req)
    })
    expect((await outcomeOf({ order: { items: ['tea'] } }, route)).slice(0, 2)).toEqual(outcome)
  })

  it('a change inside the user object of a replaced session does not revive the login', async () => {
    const { sessions } = await regionOfTest()
    const { id } = await sessions.create(ADA)
    const onDropped = vi.fn()
    const middleware = new SessionMiddleware({ sessions, subject: (data) => data.user?.name, onDropped })
    const visit = await middleware.open({ headers: { cookie: `__Host-sid=${id}` } }, () => {})
    const held = visit.session
    await held.regenerate()
    held.user.lastSeen = 1
    await visit.close()
    expect([await sessions.count(), onDropped.mock.calls]).toEqual([0, [['ended']]])
  })
})

describe('cookie renewals', () => {
  const cached: Handler = (req, res) => res.writeHead(200, JSON.parse(req.query.headers)).end()

  it.each<[Record<string, string>, boolean]>([
    [{ 'surrogate-control': 'no-store' }, true],
    [{ 'surrogate-control': 'content="ESI/1.0"' }, true],
    [{ 'cloudflare-cdn-cache-control': 'max-age=0' }, true],
    [{ 'cdn-cache-control': 'private, max-age=60' }, true],
    [{ 'x-accel-expires': '0' }, true],
    [{ 'cache-control': 'public, s-maxage=0' }, true],
    [{ 'cache-control': 'public, no-store' }, true],
    [{ 'x-accel-expires': '60' }, false],
    [{ 'x-accel-expires': '@1900000000' }, false],
    [{ 'cache-control': 'no-store', 'surrogate-control': 'max-age=600' }, false],
    [{ 'cache-control': 'public', 'cdn-cache-control': 'no-store' }, false],
  ])(
    'the cookie is renewed only if no shared cache may store the response: the headers %j give %s',
    async (headers, isRenewed) => {
      const { url, clock } = await sessionApp({ '/page': cached })
      const browser = new Browser()
      await browser.json('GET', `${url}/login`)
      clock.advance(10 * MINUTE_MS)
      const response = await browser.request('GET', `${url}/page?headers=${JSON.stringify(headers)}`)
      expect(response.headers.has('set-cookie')).toBe(isRenewed)
    },
  )

  it('the middleware skips cookie renewals, with a warning, if all responses are publicly cacheable', async () => {
    const warned = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
    onTestFinished(() => warned.mockRestore())
    // The warning comes once, and another file in this process may have caused it.
    vi.resetModules()
    const fresh = await import('#support/adapters/session-app.js')
    const { url, clock } = await fresh.sessionApp({ '/page': cached })
    const browser = new Browser()
    await browser.json('GET', `${url}/login`)
    const counts = []
    for (const minutes of [20, 2, 2]) {
      clock.advance(minutes * MINUTE_MS)
      await browser.request('GET', `${url}/page?headers={"cache-control":"public"}`)
      counts.push(warned.mock.calls.filter(([message]) => /all responses were public/.test(String(message))).length)
    }
    expect(counts).toEqual([0, 1, 1])
  })
})

describe('the status of a refused save', () => {
  const region = { session: { maxPerSubject: 1, atLimit: 'refuse' } } as const
  const REFUSED: [string, object, number][] = [
    ['SUBJECT_LIMIT', { user: 'ada' }, 409],
    ['SESSION_TOO_LARGE', { large: TOO_LARGE }, 413],
  ]

  it.each(REFUSED)('a call of save() that fails with %s gives Express its status', async (_, fields, status) => {
    const { url, sessions } = await sessionApp({ '/save': ({ session }) => set(fields)(session).save() }, { region })
    await sessions.create({}, { subject: 'ada' })
    expect((await new Browser().request('GET', `${url}/save`)).status).toBe(status)
  })

  it.each(REFUSED)('a Fetch handler rejects with %s and its status', async (code, fields, status) => {
    const { sessions } = await regionOfTest(region)
    await sessions.create({}, { subject: 'ada' })
    const handler = sessionHandler({ sessions, ...CONTRACT_OPTIONS }, (_, session) => {
      set(fields)(session)
      return new Response()
    })
    await expect(handler(new Request('http://localhost'))).rejects.toMatchObject({ code, status })
  })
})

describe('failed saves behind status 500', () => {
  const fail = (session: AnyData, response: AnyData) => {
    session.large = TOO_LARGE
    response.writeHead(500).end('the fault of the app')
  }
  type Start = (options: AnyData, report: (error: unknown) => void) => Promise<AnyData> | AnyData

  it.each<[string, Start]>([
    [
      'Koa',
      (options, report) =>
        new Koa()
          .use(onKoa(options))
          .use((ctx) => fail(ctx.session, Object.assign(ctx, { respond: false }).res))
          .on('error', report)
          .callback(),
    ],
    [
      'Fastify',
      async (options, report) => {
        const app = fastify().register(onFastify, options)
        await app
          .get('/', (request, reply) => {
            request.log = { ...request.log, error: report }
            fail(request.session, reply.hijack().raw)
          })
          .ready()
        return app.routing
      },
    ],
    [
      'Nitro',
      (options, report) => {
        const logged = vi.spyOn(console, 'error').mockImplementation(report)
        onTestFinished(() => logged.mockRestore())
        const handler = eventHandler(({ context, node }) => fail(context.session, node.res))
        return toNodeListener(createApp().use([eventHandler(onNuxt(options)), handler]))
      },
    ],
  ])('%s reports a failed save even if the app already responds with status 500', async (_, start) => {
    const report = vi.fn()
    const listener = await start({ sessions: (await regionOfTest()).sessions, ...CONTRACT_OPTIONS }, report)
    const { url, stop } = await serving(createServer(listener).listen(0, '127.0.0.1'))
    onTestFinished(async () => void (await stop()))
    expect(await (await fetch(url)).text()).toBe('the fault of the app')
    expect(report.mock.calls.map(([error]) => error.code)).toEqual(['SESSION_TOO_LARGE'])
  })
})

it.each<[string, object, number]>([
  ['a WebSocket', { method: 'GET' }, 0],
  ['a post', { method: 'POST' }, 1],
  ['a request that Node.js serves as any other', { method: 'GET', upgrade: false }, 1],
])(
  'only a WebSocket handshake skips the session lock, not every request with an Upgrade header: %s',
  async (_, request, locks) => {
    const { sessions } = await regionOfTest()
    const { id } = await sessions.create({ a: 1 })
    const lock = vi.fn(() => false)
    await new SessionMiddleware({ sessions, lock }).open({
      ...request,
      headers: { cookie: `__Host-sid=${id}`, upgrade: 'WebSocket' },
    })
    expect(lock).toHaveBeenCalledTimes(locks)
  },
)
