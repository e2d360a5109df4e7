/** An app for each adapter that runs in a process, and for express-session. None opens a socket. */
import { createServer, type Server } from 'node:http'
import { createRequire } from 'node:module'
import { Duplex } from 'node:stream'
import type { AnyData, Clock, SessionApi } from '@sojourn/core'
import express from 'express'
import expressSession, { type Store } from 'express-session'
import fastify from 'fastify'
import { createApp, eventHandler, type App as H3, setResponseHeaders, toNodeListener, toWebHandler } from 'h3'
import { Hono } from 'hono'
import Koa from 'koa'
import { createContext, RouterContextProvider } from 'react-router'
import { session as onExpress, SojournStore } from 'sojourn/express'
import { session as onFastify } from 'sojourn/fastify'
import { sessionHandler } from 'sojourn/fetch'
import { session as onHono } from 'sojourn/hono'
import { session as onKoa } from 'sojourn/koa'
import { session as onNuxt } from 'sojourn/nuxt'
import { createSojournSessionStorage, session as onRouter } from 'sojourn/react-router'
import { session as onSvelteKit } from 'sojourn/sveltekit'
import { CONTRACT_OPTIONS } from '../adapters/contract.js'
import { createApp as createNest } from '../apps/nest/app.mjs'
import type { Handled } from './handler.js'
import { FIELDS, IDLE_MS } from './history.js'

/** The checks expect every write to stay. Each handler reads all these fields, so overlapping writes have no order. */
/** The other site of a `return` is listed, because it also posts logins. */
const APP_OPTIONS = {
  ...CONTRACT_OPTIONS,
  origins: ['https://bank.invalid'],
  merge: FIELDS.map((field) => `/${field}`),
}

export interface Asked {
  readonly method: string
  readonly path: string
  readonly headers: Record<string, string>
}

export interface Answer {
  readonly status: number
  readonly cacheControl: string
  readonly cookies: readonly string[]
  readonly body: string
}

export type App = (request: Asked) => Promise<Answer>

/** The handler of all paths. A reply without a body is that of a beacon. */
export type Route = (path: string, session: Handled) => Promise<{ headers: Record<string, string>; body?: string }>

interface Options {
  readonly sessions: SessionApi
  readonly clock: Clock
  readonly guestsWhenAway: boolean
  readonly lock?: boolean
}

/** Limits that the manual states for an adapter. */
export interface Limits {
  /** The response leaves before the save has ended, so its status does not tell if the save failed. */
  readonly answersEarly?: true
  /** express-session decides which cookie to send, and takes no part in flash messages. */
  readonly foreignCookies?: true
  /** The adapter sees only the Cookie header of the request, and nothing of the response. */
  readonly seesOnlyCookie?: true
  /** A request reads its session only when the saves of earlier responses are over. */
  readonly readsLate?: true
  /** The requests of a session take its lock. */
  readonly lock?: boolean
}

interface Adapter extends Limits {
  start(options: Options, route: Route): App | Promise<App>
}

export const overHttp =
  (server: Server): App =>
  ({ method, path, headers }) =>
    new Promise((resolve) => {
      let text = ''
      const socket = new Duplex({
        read() {},
        write(chunk, _encoding, done) {
          text += chunk
          done()
        },
      })
      const over = () => {
        const [head = '', body = ''] = text.split('\r\n\r\n')
        const values = (name: string) => [...head.matchAll(new RegExp(`^${name}: (.*)`, 'gim'))].map(([, v]) => v!)
        const status = Number(head.slice(9, 12))
        resolve({ status, cacheControl: values('cache-control').join(), cookies: values('set-cookie'), body })
        socket.destroy()
      }
      server.emit('connection', socket.once('finish', over).once('close', over))
      const lines = Object.entries(headers).map(([name, value]) => `${name}: ${value}\r\n`)
      socket.push(`${method} ${path} HTTP/1.0\r\nhost: localhost\r\n${lines.join('')}\r\n`)
    })

export const overFetch =
  (handler: (request: Request) => Response | Promise<Response>): App =>
  async ({ method, path, headers }) => {
    try {
      const response = await handler(new Request(`http://localhost${path}`, { method, headers }))
      const [cacheControl, cookies] = [response.headers.get('cache-control') ?? '', response.headers.getSetCookie()]
      const body = await response.text().catch(() => undefined)
      return { status: body === undefined ? 0 : response.status, cacheControl, cookies, body: body ?? '' }
    } catch {
      return { status: 500, cacheControl: '', cookies: [], body: '' }
    }
  }

/** Sojourn's session, as the field `session` of an object. */
export const heldIn = (holder: AnyData): Handled => ({
  data: () => holder.session,
  flash: (message) => holder.session.flash('info', message),
  take: () => holder.session.flash('info'),
  remember: (ms) => ms && holder.session.remember(ms),
  save: () => holder.session.save(),
  destroy: () => holder.session.destroy(),
  regenerate: () => holder.session.regenerate(),
  drop: () => Object.assign(holder, { session: null }),
})

const through = (get: () => unknown, set: (session: null) => void): Handled =>
  heldIn(Object.defineProperty({}, 'session', { get, set }))

/** Returns the handler's `Response`. All beacons get the same object. */
const responder = (route: Route) => {
  const constant = new Response(null, { status: 204 })
  return async (request: Request, session: Handled) => {
    const { headers, body } = await route(request.url, session)
    return body === undefined ? constant : new Response(body, { headers })
  }
}

const expressApp = (middleware: AnyData[], handled: (request: AnyData) => Handled, route: Route) => {
  const app = express().set('env', 'test').set('etag', false)
  app.use(middleware, async (request: AnyData, response: AnyData) => {
    const { headers, body } = await route(request.url, handled(request))
    response.set(headers).send(body)
  })
  // Ignores errors that express-session reports after the response.
  app.use((error: AnyData, _request: AnyData, response: AnyData, _next: AnyData) => {
    if (!response.headersSent) response.status(error.status ?? 500).end()
  })
  return overHttp(createServer(app))
}

/** The app that all others are compared with, if its store is the one in memory. */
export const expressSessionApp = (store: Store, route: Route, around = <M>(middleware: M) => middleware): App => {
  const options = { secret: 'a secret', resave: false, saveUninitialized: false, rolling: true }
  const cookie = { maxAge: IDLE_MS, sameSite: 'lax' } as const
  const flash = createRequire(import.meta.url)('connect-flash')
  const handled = (request: AnyData): Handled => {
    let remembered = IDLE_MS
    const call = (name: string) => () => {
      const done = new Promise((resolve, reject) =>
        request.session[name]((error: unknown) => (error ? reject(error) : resolve(undefined))),
      )
      // Without a callback, express-session ignores the error.
      done.catch(() => {})
      return done
    }
    return {
      ...heldIn(request),
      flash: (message) => request.flash('info', message),
      take: () => request.flash('info'),
      remember(ms) {
        remembered = ms ?? remembered
        request.session.cookie.maxAge = remembered
      },
      save: call('save'),
      destroy: call('destroy'),
      // In Sojourn, `remember` holds for the whole request.
      regenerate: () => call('regenerate')().then(() => Object.assign(request.session.cookie, { maxAge: remembered })),
      drop: call('destroy'),
    }
  }
  // express-session sends its cookie with any response, so nothing behind it may be public.
  const privately: Route = async (path, session) => ({ ...(await route(path, session)), headers: {} })
  return expressApp([around(expressSession({ ...options, store, cookie })), flash()], handled, privately)
}

const h3App = (options: Options, route: Route): H3 =>
  createApp()
    .use(eventHandler(onNuxt({ ...APP_OPTIONS, ...options })))
    .use(
      eventHandler(async (event) => {
        const { headers, body = null } = await route(event.path, heldIn(event.context))
        setResponseHeaders(event, headers)
        return body
      }),
    )

/** Commits only if the handler has changed something, as apps of React Router do. */
const routerStorageApp = (options: Options, route: Route): App => {
  // This app's use of `session.data` reads every field, and each of its messages is one.
  const storage = createSojournSessionStorage({ ...APP_OPTIONS, merge: ['/*'], ...options })
  return overFetch(async (request) => {
    const session = await storage.getSession(request.headers.get('cookie'))
    let [committed, cookie, maxAge] = [JSON.stringify(session.data), '', undefined as number | undefined]
    const sent = (header: string) => {
      cookie = header || cookie
    }
    const fields = new Proxy(
      {},
      {
        get: (_, name: string) => session.get(name),
        set: (_, name: string, value) => session.set(name, value) === undefined,
      },
    )
    // The app needs the result of each call for its response, so it awaits them all.
    let calls = Promise.resolve()
    const call = (make: () => Promise<string>) => () => {
      calls = Promise.all([calls, make().then(sent)]).then(() => {})
      calls.catch(() => {})
      committed = JSON.stringify(session.data)
      return calls
    }
    const [save, destroy] = [
      call(() => storage.commitSession(session, { maxAge })),
      call(() => storage.destroySession(session)),
    ]
    const { headers, body } = await route(request.url, {
      data: () => fields,
      flash: (message) => session.set(`message ${message}`, 1),
      take() {
        const keys = Object.keys(session.data).filter((key) => key.startsWith('message '))
        for (const key of keys) session.unset(key)
        return keys.map((key) => key.slice('message '.length))
      },
      remember(ms) {
        if (ms) maxAge = ms / 1_000
      },
      save,
      destroy,
      regenerate: destroy,
      drop: destroy,
    })
    await calls
    if (committed !== JSON.stringify(session.data)) await save()
    return new Response(body, { headers: cookie ? { 'set-cookie': cookie } : headers })
  })
}

export const ADAPTERS: Record<string, Adapter> = {
  Express: { start: (options, route) => expressApp([onExpress({ ...APP_OPTIONS, ...options })], heldIn, route) },
  Fastify: {
    async start(options, route) {
      const app = fastify()
      await app.register(onFastify, { ...APP_OPTIONS, ...options })
      app.all('/*', async (request, reply) => {
        const { headers, body } = await route(request.url, heldIn(request))
        reply.headers(headers).send(body)
      })
      await app.ready()
      return overHttp(app.server)
    },
  },
  Koa: {
    start(options, route) {
      const app = new Koa().use(onKoa({ ...APP_OPTIONS, ...options })).use(async (ctx) => {
        const { headers, body = null } = await route(ctx.url, heldIn(ctx))
        ctx.set(headers)
        ctx.body = body
      })
      app.silent = true
      return overHttp(createServer(app.callback()))
    },
  },
  Nest: {
    async start(options, route) {
      const answer = async (url: string, _session: unknown, request: AnyData) => {
        const { headers, body } = await route(url, heldIn(request))
        request.res.set(headers)
        return body
      }
      const app = await createNest(answer, { ...APP_OPTIONS, ...options })
      return overHttp((await app.init()).getHttpServer())
    },
  },
  Nitro: { start: (options, route) => overHttp(createServer(toNodeListener(h3App(options, route)))) },
  'Nitro without a socket': {
    answersEarly: true,
    readsLate: true,
    start: (options, route) => overFetch(toWebHandler(h3App(options, route))),
  },
  Fetch: {
    start(options, route) {
      const respond = responder(route)
      return overFetch(
        sessionHandler({ ...APP_OPTIONS, ...options }, (request, session) =>
          respond(request, { ...heldIn({ session }), drop: () => session.destroy() }),
        ),
      )
    },
  },
  Hono: {
    start(options, route) {
      const respond = responder(route)
      const app = new Hono().use(onHono({ ...APP_OPTIONS, ...options }))
      app.all('*', (c: AnyData) =>
        respond(
          c.req.raw,
          through(
            () => c.get('session'),
            (none) => c.set('session', none),
          ),
        ),
      )
      return overFetch(app.fetch)
    },
  },
  SvelteKit: {
    start(options, route) {
      const [hook, respond] = [onSvelteKit({ ...APP_OPTIONS, ...options }), responder(route)]
      return overFetch((request) =>
        hook({ event: { request, locals: {} }, resolve: ({ locals }) => respond(request, heldIn(locals)) }),
      )
    },
  },
  'React Router': {
    start(options, route) {
      const key = createContext<AnyData>()
      const [middleware, respond] = [onRouter(key, { ...APP_OPTIONS, ...options }), responder(route)]
      return overFetch((request) => {
        const context = new RouterContextProvider()
        const session = through(
          () => context.get(key),
          (none) => context.set(key, none),
        )
        return middleware({ request, context }, () => respond(request, session))
      })
    },
  },
  "React Router's storage": { seesOnlyCookie: true, start: routerStorageApp },
  SojournStore: {
    answersEarly: true,
    foreignCookies: true,
    start({ sessions, clock, lock }, route) {
      const { subject, counters, merge } = APP_OPTIONS
      const store = new SojournStore({ sessions, clock, subject, counters, merge })
      return expressSessionApp(store, route, lock ? (middleware) => store.lock(middleware) : undefined)
    },
  },
}
