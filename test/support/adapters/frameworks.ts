/**
 * Fastify and Koa with a region, in the oldest and newest version of each major version of their session middleware
 * that is still in use.
 */
import { once } from 'node:events'
import type { Server } from 'node:http'
import type { AddressInfo } from 'node:net'
// Loads the types of a request's session.
import type {} from '@fastify/session'
import type { AnyData, SessionApi } from '@sojourn/core'
import { SojournStore, type SojournStoreOptions } from '@sojourn/middleware/express'
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify'
import Koa from 'koa'
import type koaSession from 'koa-session'
import { onTestFinished } from 'vitest'
import { MINUTE_MS } from './express-app.js'
import { specifierOf, withOldVersions } from './old-versions.js'

// The tests put several session libraries and Passport on a context, each with its own members.
declare module 'koa' {
  interface DefaultContext {
    [member: string]: AnyData
  }
}

export type Fields = Record<string, unknown>

/** A request's session in any framework. */
export interface Held {
  /** The fields of the current session. */
  readonly fields: Fields
  destroy(): Promise<void>
  regenerate(): Promise<void>
}

export type Route = (held: Held) => unknown

export interface AppOptions extends Omit<SojournStoreOptions, 'sessions'> {
  readonly maxAge?: number | 'session'
  readonly rolling?: boolean
}

export type Framework = (sessions: SessionApi, routes: Record<string, Route>, options?: AppOptions) => Promise<string>

const MAX_AGE_MS = 60 * MINUTE_MS

/** Older versions are installed under other names and have no types here. */
const load = async (name: string) => (await import(specifierOf(name))).default

export interface FastifyVersions {
  readonly fastify: string
  readonly cookie: string
  readonly session: string
}

export const FASTIFY_5: FastifyVersions = { fastify: 'fastify', cookie: '@fastify/cookie', session: '@fastify/session' }
const FASTIFY_4 = { fastify: 'fastify-4', cookie: 'fastify-cookie-9' }

/** A Fastify app with a session store, not listening yet. */
export const fastifyApp = async (store: SojournStore, options: object, versions = FASTIFY_5) => {
  const [fastify, cookie, session] = await Promise.all([versions.fastify, versions.cookie, versions.session].map(load))
  const app: FastifyInstance = fastify()
  await app.register(cookie)
  const secret = 'signs the cookies of the tests, at length'
  await app.register(session, { secret, store, ...options })
  onTestFinished(async () => {
    app.server.closeAllConnections()
    await app.close()
  })
  return app
}

export const listening = async (app: FastifyInstance): Promise<string> => {
  await app.listen({ port: 0, host: '127.0.0.1' })
  return `http://127.0.0.1:${(app.server.address() as AddressInfo).port}`
}

const underFastify =
  (versions: FastifyVersions): Framework =>
  async (sessions, routes, { maxAge = MAX_AGE_MS, rolling = true, ...storeOptions } = {}) => {
    const store = new SojournStore({ sessions, ...storeOptions })
    const options = { saveUninitialized: false, rolling, cookie: { secure: false, maxAge } }
    const app = await fastifyApp(store, options, versions)
    for (const [path, route] of Object.entries(routes))
      app.get(path, async (request: FastifyRequest, _reply: FastifyReply) => {
        const result = await route({
          get fields() {
            return request.session as unknown as Fields
          },
          destroy: () => request.session.destroy(),
          regenerate: () => request.session.regenerate(),
        })
        return result ?? {}
      })
    return listening(app)
  }

export const underKoa =
  (version = 'koa-session'): Framework =>
  async (sessions, routes, { maxAge = MAX_AGE_MS, rolling = true, ...storeOptions } = {}) => {
    const session: typeof koaSession = await load(version)
    const app = new Koa()
    app.keys = ['signs the cookies of the tests']
    app.use(session({ store: new SojournStore({ sessions, ...storeOptions }), maxAge, rolling }, app as never))
    app.use(async (context) => {
      const held: Held = {
        get fields() {
          return context.session as unknown as Fields
        },
        async destroy() {
          context.session = null
        },
        async regenerate() {
          await context.session!.regenerate()
        },
      }
      context.body = (await routes[context.path]!(held)) ?? {}
    })
    const server: Server = app.listen(0, '127.0.0.1')
    await once(server, 'listening')
    onTestFinished(async () => {
      server.closeAllConnections()
      server.close()
      await once(server, 'close')
    })
    return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  }

/** The newest versions, which support everything that the tests need. */
export const FRAMEWORKS: readonly (readonly [name: string, framework: Framework])[] = [
  ['@fastify/session', underFastify(FASTIFY_5)],
  ['koa-session', underKoa()],
]

/** Other versions that are still in use. */
export const OLDER_FRAMEWORKS: readonly (readonly [name: string, framework: Framework])[] = withOldVersions(
  ['@fastify/session 10.0', underFastify({ ...FASTIFY_4, session: 'fastify-session-10.0' })],
  ['@fastify/session 10.9', underFastify({ ...FASTIFY_4, session: 'fastify-session-10.9' })],
  ['@fastify/session 11.0', underFastify({ ...FASTIFY_5, session: 'fastify-session-11.0' })],
  ['koa-session 5.0', underKoa('koa-session-5.0')],
  ['koa-session 5.13', underKoa('koa-session-5.13')],
  ['koa-session 6.0', underKoa('koa-session-6.0')],
  ['koa-session 6.4', underKoa('koa-session-6.4')],
)
