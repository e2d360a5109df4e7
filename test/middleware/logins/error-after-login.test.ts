/** A handler that saves a login and then throws, for example in a call to a mail server. */
import { createServer } from 'node:http'
import type { AnyData, SessionApi } from '@sojourn/core'
import express from 'express'
import expressSession from 'express-session'
import fastify from 'fastify'
import { createApp, eventHandler, toNodeListener } from 'h3'
import { Hono } from 'hono'
import Koa from 'koa'
import { SojournStore } from 'sojourn'
import { session as onExpress } from 'sojourn/express'
import { session as onFastify } from 'sojourn/fastify'
import { sessionHandler } from 'sojourn/fetch'
import { session as onHono } from 'sojourn/hono'
import { session as onKoa } from 'sojourn/koa'
import { session as onNuxt } from 'sojourn/nuxt'
import { session as onReactRouter } from 'sojourn/react-router'
import { session as onSvelteKit } from 'sojourn/sveltekit'
import { expect, it, onTestFinished, vi } from 'vitest'
import { serving } from '#support/adapters/answers.js'
import { Browser } from '#support/adapters/browser.js'
import { serveFetch } from '#support/adapters/fetch-server.js'
import { regionOfTest } from '#support/adapters/session-app.js'

const FAILURE = new Error('the mail server is down')

const subject = (data: AnyData) => data.user
const optionsOf = (sessions: SessionApi) => ({ sessions, subject, cookie: { url: 'http://localhost' } })

/** The routes of all apps. */
const route = async (url: string, session: AnyData, thrown: unknown = FAILURE) => {
  if (url.endsWith('/cart')) session.cart = ['tea']
  if (url.endsWith('/login')) {
    session.user = 'ada'
    await new Promise((resolve) => session.save(resolve))
    throw thrown
  }
  return { user: session.user, cart: session.cart }
}

type Report = (error: unknown) => void
type FetchApp = (request: Request, ...bindings: AnyData[]) => Response | Promise<Response>
type App = (sessions: SessionApi, report: Report) => Promise<{ readonly url: string; stop(): unknown }>

const listen = (listener: AnyData) => serving(createServer(listener).listen(0, '127.0.0.1'))

const inExpress = (middleware: AnyData, report: Report) =>
  listen(
    express()
      .use(middleware, async (req: AnyData, res: AnyData) => res.json(await route(req.url, req.session)))
      .use((error: unknown, _req: unknown, res: AnyData, _next: unknown) => {
        report(error)
        res.sendStatus(500)
      }),
  )

/** A server that reports the errors of its handler, and answers them itself. */
const inFetchServer = (app: FetchApp, report: Report, showsNodeResponse = false) =>
  serveFetch(async (request, ...bindings: AnyData[]) => {
    try {
      return await (showsNodeResponse ? app(request, ...bindings) : app(request))
    } catch (error) {
      report(error)
      return new Response(null, { status: 500 })
    }
  })

const fetchHandler = (sessions: SessionApi, thrown?: unknown) =>
  sessionHandler(optionsOf(sessions), async ({ url }, session) => Response.json(await route(url, session, thrown)))

const hono = (sessions: SessionApi) =>
  new Hono().use(onHono(optionsOf(sessions))).get('*', async (c) => c.json(await route(c.req.url, c.var.session)))

const APPS: Record<string, App> = {
  Express: (sessions, report) => inExpress(onExpress(optionsOf(sessions)), report),
  'express-session': (sessions, report) => {
    const store = new SojournStore({ sessions, subject })
    return inExpress(expressSession({ store, secret: 'a secret', resave: false, saveUninitialized: false }), report)
  },
  Koa: (sessions, report) => {
    const app = new Koa().use(onKoa(optionsOf(sessions))).use(async (ctx) => {
      ctx.body = await route(ctx.url, ctx.session)
    })
    app.on('error', report)
    return listen(app.callback())
  },
  Fastify: async (sessions, report) => {
    const app = fastify()
    await app.register(onFastify, optionsOf(sessions))
    app.addHook('onError', async (_request, _reply, error) => report(error))
    app.get('/*', ({ url, session }) => route(url, session))
    await app.listen({ port: 0, host: '127.0.0.1' })
    return serving(app.server)
  },
  h3: (sessions, report) => {
    const answer = eventHandler(({ path, context }) => route(path, context.session))
    const app = createApp({ onError: ({ cause }) => report(cause) })
    return listen(toNodeListener(app.use([eventHandler(onNuxt(optionsOf(sessions))), answer])))
  },
  Hono: (sessions, report) => inFetchServer(hono(sessions).fetch, report),
  'Hono with an error handler that throws': (sessions, report) => {
    const app = hono(sessions).onError((error) => {
      throw error
    })
    return inFetchServer(app.fetch, report)
  },
  'a Fetch handler': (sessions, report) => inFetchServer(fetchHandler(sessions), report),
  'a Fetch handler on Node.js': (sessions, report) => inFetchServer(fetchHandler(sessions), report, true),
  'a hook of SvelteKit': (sessions, report) => {
    const handle = onSvelteKit(optionsOf(sessions))
    const resolve = async ({ request, locals }: AnyData) => Response.json(await route(request.url, locals.session))
    return inFetchServer((request) => handle({ event: { request, locals: {} }, resolve }), report)
  },
  'a middleware of React Router': (sessions, report) => {
    const key = {}
    const middleware = onReactRouter(key, optionsOf(sessions))
    return inFetchServer((request) => {
      const context = new Map()
      return middleware({ request, context }, async () => Response.json(await route(request.url, context.get(key))))
    }, report)
  },
}

it.each(Object.entries(APPS))(
  'in %s, the cookie of a saved login leaves with the response to a later error, which is reported',
  async (_name, start) => {
    const reported: unknown[] = []
    using _ = vi.spyOn(console, 'error').mockImplementation((error) => void reported.push(error))
    const { sessions } = await regionOfTest()
    const { url, stop } = await start(sessions, (error) => void reported.push(error))
    onTestFinished(async () => void (await stop()))
    const browser = new Browser()
    await browser.json('GET', `${url}/cart`)
    const response = await browser.request('GET', `${url}/login`)
    expect(response.status).toBe(500)
    expect(reported).toContain(FAILURE)
    expect(await browser.json('GET', url)).toEqual({ user: 'ada', cart: ['tea'] })
    expect(await sessions.count()).toBe(1)
  },
)

it('a response that a Fetch handler throws after a saved login is thrown on, with the cookie', async () => {
  const { sessions } = await regionOfTest()
  const handle = fetchHandler(sessions, Response.redirect('http://localhost/home', 302))
  const thrown = await handle(new Request('http://localhost/login')).then(
    () => undefined,
    (response: Response) => response,
  )
  expect([thrown?.status, thrown?.headers.getSetCookie()]).toEqual([302, [expect.stringMatching(/^sid=./)]])
})

it('the response to an error after a saved login has the status that the error names', async () => {
  using _ = vi.spyOn(console, 'error').mockImplementation(() => {})
  const { sessions } = await regionOfTest()
  const handle = fetchHandler(sessions, Object.assign(new Error('confirm your address'), { status: 403 }))
  const { status, headers } = await handle(new Request('http://localhost/login'))
  expect([status, headers.getSetCookie().length, headers.get('cache-control')]).toEqual([403, 1, 'private'])
})
