/** The life of a process, for the adapters that run in this one. test/processes restarts those that need a build. */

import { AsyncLocalStorage } from 'node:async_hooks'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { AnyData } from '@sojourn/core'
import { contextOf, deferred, printUnsafe } from '@sojourn/core/internal'
import express from 'express'
import fastify from 'fastify'
import { createApp, eventHandler, toNodeListener } from 'h3'
import { Hono } from 'hono'
import Koa from 'koa'
import {
  endSignal,
  type MiddlewareOptions,
  openRegion,
  type Region,
  type RegionOptions,
  SojournError,
  SojournStore,
} from 'sojourn'
import { session as onExpress } from 'sojourn/express'
import { session as onFastify } from 'sojourn/fastify'
import { sessionHandler } from 'sojourn/fetch'
import { session as onHono } from 'sojourn/hono'
import { session as onKoa } from 'sojourn/koa'
import { session as onNuxt } from 'sojourn/nuxt'
import { session as onReactRouter } from 'sojourn/react-router'
import { session as onSvelteKit } from 'sojourn/sveltekit'
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { serving } from '#support/adapters/answers.js'
import { Browser } from '#support/adapters/browser.js'
import { serveFetch } from '#support/adapters/fetch-server.js'
import { answer, respondTo } from '#support/apps/routes.mjs'
import { until } from '#support/until.js'

afterEach(() => void vi.unstubAllEnvs())

const SECRET = 'the only secret of the app, at length'

/** The manual's options, with a region in a new directory. */
const appOptions = async (more: Partial<RegionOptions> = {}, prefix = 'sojourn-life-') => {
  const location = await mkdtemp(join(tmpdir(), prefix))
  const opened: Region[] = []
  onTestFinished(async () => {
    await Promise.all(opened.map((region) => region.close()))
    await rm(location, { recursive: true })
  })
  const sessions = vi.fn(async (overrides: Partial<RegionOptions> = {}) => {
    // As an app does that first fetches its secret.
    await Promise.resolve()
    opened.push(await openRegion({ region: 'eu', location, secret: SECRET, ...more, ...overrides }))
    return opened.at(-1)!
  })
  const subject = (session: AnyData) => session.user
  return { opened, location, options: { sessions, subject, signed: true, cookie: { url: 'http://localhost' } } }
}

const listen = (listener: AnyData) => serving(createServer(listener).listen(0, '127.0.0.1'))
const warnings = () => {
  const spy = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => spy.mockRestore())
  return () => spy.mock.calls.join('\n')
}

interface Access {
  sessions(): Promise<Region>
  drain(): void
  close(): Promise<void>
}

const ADAPTERS: Record<string, (options: MiddlewareOptions) => Promise<[Access, { url: string; stop(): unknown }]>> = {
  async Express(options) {
    const access = onExpress(options)
    return [
      access,
      await listen(express().use(access, async (req, res) => res.json(await answer(req.url, req.session)))),
    ]
  },
  async Fastify(options) {
    const app = fastify()
    await app.register(onFastify, options)
    await app.get('/*', ({ url, session }) => answer(url, session)).listen({ port: 0, host: '127.0.0.1' })
    return [app.sojourn, await serving(app.server)]
  },
  async Koa(options) {
    const access = onKoa(options)
    const app = new Koa()
      .use(access)
      .use(async (ctx) => Object.assign(ctx, { body: await answer(ctx.url, ctx.session) }))
    return [access, await listen(app.callback())]
  },
  async Hono(options) {
    const access = onHono(options)
    return [access, await serveFetch(new Hono().use(access).get('*', (c) => respondTo(c.req.url, c.var.session)).fetch)]
  },
  async Fetch(options) {
    const access = sessionHandler(options, ({ url }, session) => respondTo(url, session))
    return [access, await serveFetch(access)]
  },
  async Nuxt(options) {
    const access = onNuxt(options)
    const app = createApp().use([
      eventHandler(access),
      eventHandler(({ path, context }) => answer(path, context.session)),
    ])
    return [access, await listen(toNodeListener(app))]
  },
  async SvelteKit(options) {
    const access = onSvelteKit(options)
    const resolve = ({ request, locals }: AnyData) => respondTo(request.url, locals.session)
    return [access, await serveFetch((request) => access({ event: { request, locals: {} }, resolve }))]
  },
  async 'React Router'(options) {
    const key = {}
    const access = onReactRouter(key, options)
    const handle = (request: Request, context = new Map()) =>
      access({ request, context }, () => respondTo(request.url, context.get(key)))
    return [access, await serveFetch((request) => handle(request))]
  },
}

describe.each(Object.entries(ADAPTERS))('the region of an app on %s', (_name, start) => {
  const startApp = async (options: MiddlewareOptions) => {
    const [access, { url, stop }] = await start(options)
    onTestFinished(async () => void (await stop()))
    return { access, get: (browser: Browser, path = '/') => browser.json('GET', url + path), url }
  }

  it('a request without a cookie opens the region, which the adapter hands out and closes', async () => {
    const { options, opened } = await appOptions()
    const { access, get } = await startApp(options)
    expect(options.sessions).not.toHaveBeenCalled()
    await get(new Browser())
    const region = await until(() => opened[0], 'the opening')
    expect(await access.sessions()).toBe(region)
    await access.close()
    await expect(region.count()).rejects.toThrow('REPLICA_CLOSED')
    await get(new Browser())
    expect(options.sessions).toHaveBeenCalledTimes(1)
  })

  it('of two apps with one region, only the last drains it, and only the last closes it', async () => {
    const { options } = await appOptions()
    const [shop, admin] = [await startApp(options), await startApp(options)]
    const [region] = await Promise.all([shop.access.sessions(), admin.access.sessions()])
    admin.access.drain()
    await Promise.all([admin.access.close(), admin.access.close()])
    expect([region.health().isHealthy, await region.count()]).toEqual([true, 0])
    shop.access.drain()
    expect([region.health().isHealthy, await region.count()]).toEqual([false, 0])
    await shop.access.close()
    await expect(region.count()).rejects.toThrow('REPLICA_CLOSED')
  })

  it('with `signed`, the first request after a restart needs a cookie that the secret has signed', async () => {
    const { options } = await appOptions()
    const [before, browser] = [await startApp(options), new Browser()]
    const login = await browser.request('GET', `${before.url}/login?name=ada`)
    await before.access.close()
    expect((await (await startApp(options)).get(browser)).before).toEqual({ user: 'ada' })
    const cookie = login.headers.getSetCookie()[0]!.split('!')[0]!
    const unsigned = await fetch((await startApp(options)).url, { headers: { cookie } })
    expect(await unsigned.json()).toEqual({ before: {}, handle: null })
  })
})

describe('one region for each process', () => {
  const handlerOf = (options: MiddlewareOptions) =>
    sessionHandler(options, ({ url }, session) => respondTo(url, session))

  it('handlers and stores with the same function join the region once, and another location stays apart', async () => {
    const [{ options, opened }, other] = [await appOptions(), await appOptions()]
    const handlers = [options, options, other.options].map(handlerOf)
    const [first, second, third] = await Promise.all(handlers.map(({ sessions }) => sessions()))
    await new SojournStore({ sessions: options.sessions }).length()
    expect([second === first, third === first, new Set(opened).size]).toEqual([true, false, 1])
    expect(first!.roster.members).toHaveLength(1)
    expect(await options.sessions(), 'outside an adapter').not.toBe(first)
  })

  it('regions in memory stay apart', async () => {
    const { options } = await appOptions({ location: ':memory:' })
    expect(await handlerOf(options).sessions()).not.toBe(await handlerOf(options).sessions())
  })

  it('other options are not ignored: the process joins again, with a warning', async () => {
    const [{ options }, warned] = [await appOptions(), warnings()]
    const edited = { ...options, sessions: () => options.sessions({ processes: { timeout: '9s' } }) }
    expect(await handlerOf(options).sessions()).not.toBe(await handlerOf(edited).sessions())
    expect(warned()).toContain('is open with other options')
  })

  it('Fastify closes the region with the last app that uses it, and never one that the app opened', async () => {
    const { options } = await appOptions()
    const own = await options.sessions()
    const apps = [fastify(), fastify(), fastify()]
    for (const [index, app] of apps.entries())
      await app.register(onFastify, index < 2 ? options : { sessions: () => own })
    const [region] = await Promise.all(apps.map((app) => app.sojourn.sessions()))
    await Promise.all([apps[0]!.close(), apps[2]!.close()])
    expect([await region!.count(), await own.count()]).toEqual([0, 0])
    await apps[1]!.close()
    await expect(region!.count()).rejects.toThrow('REPLICA_CLOSED')
  })

  it('a region that the app has opened closes with the last of its middlewares, or else before the exit', async () => {
    const { options } = await appOptions()
    const [region, forgotten] = [await options.sessions(), await options.sessions()]
    const [first, second] = [onExpress({ sessions: region }), onKoa({ sessions: region })]
    await first.close()
    expect(await region.count()).toBe(0)
    await second.close()
    await expect(region.count()).rejects.toThrow('REPLICA_CLOSED')
    onKoa({ sessions: forgotten })
    await onExpress({ sessions: forgotten }).close()
    const closeAtExit = process.listeners('beforeExit').at(-1)!
    closeAtExit(0)
    await expect(forgotten.count()).rejects.toThrow('REPLICA_CLOSED')
  })

  it('a region that opens after the stop has begun is drained', async () => {
    const handler = handlerOf((await appOptions()).options)
    handler.drain()
    expect((await handler.sessions()).health().isHealthy).toBe(false)
  })

  it('Fastify drains the region before it waits for an open request', async () => {
    const app = fastify()
    const [entered, released] = [deferred(), deferred<string>()]
    await app.register(onFastify, (await appOptions()).options)
    app.get('/', () => {
      entered.resolve()
      return released.promise
    })
    const [region, url] = [await app.sojourn.sessions(), await app.listen({ port: 0, host: '127.0.0.1' })]
    const response = fetch(url, { headers: { connection: 'close' } })
    await entered.promise
    const closing = app.close()
    await until(() => !region.health().isHealthy, 'the drain')
    expect(await region.count()).toBe(0)
    released.resolve('done')
    await Promise.all([(await response).text(), closing])
  })

  it('the read of a session can tell when its request has gone', async () => {
    const handler = handlerOf((await appOptions()).options)
    const cookie = (await handler(new Request('http://localhost/login?name=ada'))).headers.getSetCookie()[0]!
    const [open, browser] = [vi.spyOn(await handler.sessions(), 'open'), new AbortController()]
    const request = new Request('http://localhost', {
      headers: { cookie: cookie.split(';')[0]! },
      signal: browser.signal,
    })
    await handler(request)
    const isAborted = contextOf(open.mock.calls[0]![1]).isAborted!
    expect(isAborted()).toBe(false)
    browser.abort()
    expect(isAborted()).toBe(true)
  })

  it.each(['SVELTEKIT_FORK', 'IS_RR_BUILD_REQUEST'])('a build with %s opens nothing', async (variable) => {
    vi.stubEnv(variable, 'yes')
    const { options } = await appOptions()
    const handler = handlerOf(options)
    expect((await handler(new Request('http://localhost'))).status).toBe(200)
    await expect(handler.sessions()).rejects.toThrow('does not open during a build')
    expect(options.sessions).not.toHaveBeenCalled()
  })

  it('visitors are served while the region does not open, and do not each try again', async () => {
    const warned = warnings()
    const sessions = vi.fn(() => Promise.reject(new Error('no database')))
    // A process prints each warning only once.
    vi.resetModules()
    const handler = (await import('sojourn/fetch')).sessionHandler({ sessions, signed: true }, () => new Response())
    for (let n = 0; n < 20; n++) expect((await handler(new Request('http://localhost'))).status).toBe(200)
    expect(sessions.mock.calls.length).toBeLessThan(10)
    expect(warned()).toContain('no database')
  })

  it('`signed` names the missing secret, and refuses other keys', async () => {
    const { options } = await appOptions({ secret: undefined })
    await expect(handlerOf(options)(new Request('http://localhost/login?name=ada'))).rejects.toThrow(
      /signed.*`secret` is undefined/,
    )
    await expect(handlerOf(options).sessions()).rejects.toMatchObject({ option: 'signed', status: 500 })
    expect(() => handlerOf({ ...options, cookie: { keys: [SECRET] } })).toThrow(/signed.*only one/)
  })

  it.each([
    ['the middleware', (options: MiddlewareOptions) => onExpress(options)],
    ['SojournStore', ({ sessions }: MiddlewareOptions) => new SojournStore({ sessions })],
  ])('in production, a health check that never reaches %s opens the region', async (_, make) => {
    vi.stubEnv('NODE_ENV', 'production')
    // Otherwise, a timer would print this warning during the next file of this process.
    onTestFinished(printUnsafe)
    const { options, opened } = await appOptions()
    make(options)
    const { url, stop } = await listen(express().get('/health', (_req, res) => res.end()))
    onTestFinished(async () => void (await stop()))
    expect(options.sessions).not.toHaveBeenCalled()
    await fetch(`${url}/health`)
    await until(() => opened.length === 1, 'the region')
  })

  it('a handler that outlasts the closing warns that its changes are dropped', async () => {
    const warned = warnings()
    const handler = sessionHandler((await appOptions()).options, async (_, session) => {
      await (await handler.sessions()).close()
      session.cart = ['tea']
      return new Response()
    })
    expect((await handler(new Request('http://localhost'))).status).toBe(503)
    expect(warned()).toContain('still running when the sessions were closed')
  })

  it.each([
    new SojournError('UNAVAILABLE', 'no database'),
    new SojournError('STORE_FAILED', 'no database', { reason: 'unanswered' }),
  ])('[LIVE-3] a logout that fails with $code in an outage has the status 503', async (error) => {
    const middleware = onExpress((await appOptions()).options)
    const app = express().use(middleware)
    app.get('/login', (req: AnyData, res) => res.json(Object.assign(req.session, { user: 'ada' })))
    app.get('/logout', (req: AnyData, _res, next) => req.session.destroy().catch(next))
    const { url, stop } = await listen(app)
    onTestFinished(async () => void (await stop()))
    const cookie = (await fetch(`${url}/login`)).headers.getSetCookie()[0]!.split(';')[0]!
    vi.spyOn(await middleware.sessions(), 'end').mockRejectedValueOnce(error)
    expect((await fetch(`${url}/logout`, { headers: { cookie } })).status).toBe(503)
  })
})

it("listeners of signals and of the region never run in another request's async context", async () => {
  const user = new AsyncLocalStorage<string>()
  const { options } = await appOptions()
  const signals = new Map<string, AbortSignal>()
  const handler = sessionHandler(options, async (request, session) => {
    const name = user.getStore()!
    Object.assign(session, { user: name })
    await session.save()
    signals.set(name, endSignal(session, request))
    return new Response()
  })
  const requests = ['ada', 'bob'].map((name) => ({ name, request: new Request('http://localhost') }))
  for (const { name, request } of requests) await user.run(name, () => handler(request))
  const [region, seen] = [await handler.sessions(), [] as unknown[]]
  region.on('ended', () => seen.push(user.getStore()))
  signals.get('bob')!.addEventListener('abort', () => seen.push(user.getStore()))
  const aborted = once(signals.get('bob')!, 'abort')
  await Promise.all([user.run('eve', () => region.create({})), region.endSubject('bob'), aborted])
  expect([seen, requests.length]).toEqual([[undefined, 'bob'], 2])
})
