/** Each framework with the same stack of middleware: once with its adapter, and once with express-session. */
import type { RequestListener, Server } from 'node:http'
import { createRequire } from 'node:module'
import { PassThrough, Readable } from 'node:stream'
import { getRequestListener } from '@hono/node-server'
import type { AnyData } from '@sojourn/core'
import type { MiddlewareOptions } from '@sojourn/middleware'
import express from 'express'
import fastify from 'fastify'
import { createApp, eventHandler, send, toNodeListener } from 'h3'
import { Hono } from 'hono'
import Koa from 'koa'
import { createContext, RouterContextProvider } from 'react-router'
import { session as onExpress } from 'sojourn/express'
import { session as onFastify } from 'sojourn/fastify'
import { sessionHandler } from 'sojourn/fetch'
import { session as onHono } from 'sojourn/hono'
import { session as onKoa } from 'sojourn/koa'
import { session as onNuxt } from 'sojourn/nuxt'
import { session as onRouter } from 'sojourn/react-router'
import { session as onSvelteKit } from 'sojourn/sveltekit'

const require = createRequire(import.meta.url)

export type Middleware = (request: AnyData, response: AnyData, next: (error?: unknown) => void) => void

/** A request as its handler sees it. */
export interface Context {
  readonly request: AnyData
  /** Its field `session` is the current one. */
  readonly holder: AnyData
  /** Returns the response of Node.js, or a stand-in, and tells the framework that the handler writes it. */
  raw(): AnyData
  /** Answers as the framework's users do. */
  send(status: number, body: string): unknown
}

/** The parts of an app, in their order. */
export interface Parts {
  /** Without `options`, it ends with express-session. */
  readonly before: Middleware
  readonly options: MiddlewareOptions | undefined
  readonly after: Middleware
  /** Returns true if it has answered. */
  guard(context: Context): boolean
  handle(context: Context): Promise<void>
  connected(socket: AnyData, holder: AnyData): void
}

export interface Host {
  readonly protocols: readonly ('HTTP/1.1' | 'HTTP/2')[]
  readonly hasSockets?: boolean | undefined
  /** The handler returns a `Response`. */
  readonly isFetch?: true
  mount(server: Server, parts: Parts): unknown
}

const BOTH = ['HTTP/1.1', 'HTTP/2'] as const

/** Resolves to false if the middleware has answered. */
const passes = (middleware: Middleware, request: AnyData, response: AnyData) =>
  new Promise<boolean>((resolve, reject) => {
    response.once('close', () => resolve(false))
    middleware(request, response, (error) => (error ? reject(error) : resolve(true)))
  })

const routed = (app: AnyData, { before, options, after, guard, handle }: Parts, answer: AnyData) => {
  const context = (request: AnyData, response: AnyData): Context => ({
    request,
    holder: request,
    raw: () => response,
    send: (status, body) => answer(response, status, body),
  })
  const guarding: Middleware = (request, response, next) => guard(context(request, response)) || next()
  const handling: Middleware = (request, response, next) => (request.ws ? next() : handle(context(request, response)))
  return app.use(before, options ? onExpress(options) : [], after, guarding, handling)
}

/** A `Response` that begins at the first write, behind the calls of a response of Node.js. `begun` awaits its headers. */
const fetchAnswer = (parts: Parts, { incoming: request, outgoing }: AnyData, holder: AnyData) =>
  new Promise<Response>((resolve) => {
    // The adapter sees only the headers of the `Response`.
    const [body, headers] = [new PassThrough(), { ...outgoing.getHeaders() }]
    const { writeHead } = outgoing
    const begun = new Promise((resolve) => {
      outgoing.writeHead = (...args: unknown[]) => resolve(writeHead.apply(outgoing, args))
    })
    const raw = Object.assign(body, {
      headersSent: false,
      begun,
      setHeader() {},
      flushHeaders: () => begin(),
      writeHead: () => begin(),
    })
    const begin = () => {
      if (raw.headersSent) return
      raw.headersSent = true
      resolve(
        new Response(Readable.toWeb(body) as never, { headers: { ...headers, 'content-type': 'text/event-stream' } }),
      )
    }
    for (const name of ['write', 'end'] as const)
      raw[name] = (...args: unknown[]) => {
        begin()
        return Reflect.apply(PassThrough.prototype[name], body, args)
      }
    const send = (status: number, text: string) => resolve(new Response(text, { status, headers }))
    const context = { request, holder, raw: () => raw, send }
    if (!parts.guard(context)) void parts.handle(context)
  })

type Answer = (holder: object) => Promise<Response>

/** All other middleware is the server's, and so comes first. */
const fetchHost = (adapter: (options: MiddlewareOptions) => (request: Request, answer: Answer) => AnyData): Host => ({
  protocols: BOTH,
  isFetch: true,
  mount(server, parts) {
    const withSession = parts.options && adapter(parts.options)
    const listener = getRequestListener(
      (request, node) => {
        const answer: Answer = (holder) => fetchAnswer(parts, node, holder)
        return withSession ? withSession(request, answer) : answer(node.incoming)
      },
      // Over HTTP/2, its cleanup of an unread upload cuts the response off.
      { overrideGlobalObjects: false, autoCleanupIncoming: false },
    )
    server.on('request', (request, response) =>
      parts.before(request, response, () => parts.after(request, response, () => listener(request, response))),
    )
  },
})

export const HOSTS: Record<string, Host> = {
  Express: {
    protocols: ['HTTP/1.1'],
    hasSockets: true,
    mount(server, parts) {
      const app: AnyData = express().set('etag', false)
      require('express-ws')(app, server, { leaveRouterUntouched: true })
      routed(app, parts, (response: AnyData, status: number, body: string) => response.status(status).send(body))
      server.on('request', app.ws('/socket', parts.connected))
    },
  },
  // An Express app does not run on HTTP/2, but its router does.
  "Express's router": {
    protocols: ['HTTP/2'],
    mount(server, parts) {
      const router = routed(express.Router(), parts, (response: AnyData, status: number, body: string) => {
        response.writeHead(status, { 'content-type': 'text/plain', 'content-length': Buffer.byteLength(body) })
        response.end(body)
      })
      server.on('request', (request, response) => router(request, response, (error: Error) => response.destroy(error)))
    },
  },
  Fastify: {
    protocols: BOTH,
    hasSockets: true,
    async mount(server, { before, options, after, guard, handle, connected }) {
      const app: AnyData = fastify({ serverFactory: (listener: RequestListener) => server.on('request', listener) })
      const hook = (middleware: Middleware) => (request: AnyData, reply: AnyData, done: () => void) =>
        middleware(request.raw, reply.raw, done)
      const holder = (request: AnyData) => (options ? request : request.raw)
      const context = (request: AnyData, reply: AnyData): Context => ({
        request: request.raw,
        holder: holder(request),
        raw: () => reply.hijack().raw,
        send: (status, body) => reply.code(status).send(body),
      })
      await app.register(require('@fastify/websocket'))
      app.addHook('onRequest', hook(before))
      if (options) await app.register(onFastify, options)
      app.addHook('onRequest', hook(after))
      app.addContentTypeParser('*', async () => {})
      app.addHook('preHandler', async (request: AnyData, reply: AnyData) => guard(context(request, reply)) && reply)
      app.get('/socket', { websocket: true }, (socket: AnyData, request: AnyData) => connected(socket, holder(request)))
      app.all('/*', (request: AnyData, reply: AnyData) => void handle(context(request, reply)))
      await app.ready()
    },
  },
  Koa: {
    protocols: BOTH,
    mount(server, { before, options, after, guard, handle }) {
      const layer = (middleware: Middleware) => async (ctx: AnyData, next: () => unknown) => {
        if (await passes(middleware, ctx.req, ctx.res)) await next()
      }
      const app = new Koa().use(layer(before))
      if (options) app.use(onKoa(options))
      app.use(layer(after)).use(async (ctx) => {
        const context: Context = {
          request: ctx.req,
          holder: options ? ctx : ctx.req,
          raw: () => Object.assign(ctx, { respond: false }).res,
          send: (status, body) => Object.assign(ctx, { status, body }),
        }
        ctx.status = 200
        if (!guard(context)) await handle(context)
      })
      server.on('request', app.callback())
    },
  },
  Nitro: {
    protocols: BOTH,
    mount(server, { before, options, after, guard, handle }) {
      const layer = (middleware: Middleware) => async (event: AnyData) =>
        void (await passes(middleware, event.node.req, event.node.res))
      const context = (event: AnyData): Context => ({
        request: event.node.req,
        holder: options ? event.context : event.node.req,
        raw: () => event.node.res,
        send(status, body) {
          event.node.res.statusCode = status
          event.context.sent = send(event, body, 'text/plain')
        },
      })
      // h3 itself decides if a handler has answered.
      const step = (run: (context: Context) => unknown) => async (event: AnyData) => {
        await run(context(event))
        await event.context.sent
      }
      const handlers = [layer(before), ...(options ? [onNuxt(options)] : []), layer(after), step(guard), step(handle)]
      server.on('request', toNodeListener(createApp().use(handlers.map((each) => eventHandler(each)))))
    },
  },
  Fetch: fetchHost((options) => sessionHandler(options, (_request, session, answer: Answer) => answer({ session }))),
  Hono: fetchHost((options) => new Hono().use(onHono(options)).all('*', (c: AnyData) => c.env(c.var)).fetch),
  SvelteKit: fetchHost((options) => {
    const hook = onSvelteKit(options)
    return (request, answer) => hook({ event: { request, locals: {} }, resolve: ({ locals }) => answer(locals) })
  }),
  'React Router': fetchHost((options) => {
    const key = createContext<AnyData>()
    const middleware = onRouter(key, options)
    return (request, answer) => {
      const context = new RouterContextProvider()
      return middleware({ request, context }, () => answer({ session: context.get(key) }))
    }
  }),
}
