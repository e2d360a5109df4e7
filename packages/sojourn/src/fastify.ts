/** The entry point `sojourn/fastify`: a session plugin for Fastify, and the store for @fastify/session. */
import {
  type AppSession,
  answerFailure,
  holdResponse,
  type MiddlewareOptions,
  SessionMiddleware,
} from '@sojourn/middleware'
import type { FastifyPluginCallback, FastifyRequest, Session } from 'fastify'

export { SojournStore, type SojournStoreOptions } from '@sojourn/express'
export type { AppSession, MiddlewareOptions }

/** Calls that plugins such as @fastify/passport expect of a session. */
interface SessionFields {
  get<K extends keyof Session>(key: K): Session[K] | undefined
  set<K extends keyof Session>(key: K, value: Session[K]): void
}

/** Where an app also loads @fastify/session, `request.session` has the type that it declares. */
interface SessionRequest {
  session: FastifyRequest extends { readonly sessionStore: unknown } ? unknown : AppSession<Session> & SessionFields
}

declare module 'fastify' {
  /** The fields of `request.session`. Apps add theirs. */
  interface Session {}
  interface FastifyRequest extends SessionRequest {}
}

type Fields = Record<string, unknown>

const fields = {
  get(this: Fields, key: string) {
    return Object.hasOwn(this, key) ? this[key] : undefined
  },
  set(this: Fields, key: string, value: unknown) {
    this[key] = value
  },
}

const plugin: FastifyPluginCallback<MiddlewareOptions> = (app, options, done) => {
  const middleware = new SessionMiddleware(options)
  const saves = new WeakMap<FastifyRequest, ReturnType<typeof holdResponse>>()
  app.decorateRequest('session')
  /** Sessions inherit the calls, because their own fields are data. */
  let prototype: object | undefined
  app.addHook('onRequest', async (request, reply) => {
    const visit = await middleware.open(request.raw, (session) => {
      prototype ??= Object.assign(Object.create(Object.getPrototypeOf(session)), fields) as object
      request.session = Object.setPrototypeOf(session, prototype)
    })
    // Fastify handles no errors of a request that the app has hijacked.
    const failed = (error: unknown) => {
      request.log.error(error)
      answerFailure(reply.raw, error)
    }
    saves.set(
      request,
      holdResponse(reply.raw, () => visit.close(request.session ?? null), failed),
    )
  })
  app.addHook('onSend', async (request) => saves.get(request)?.())
  done()
}

/**
 * A plugin that gives each request its session as `request.session`, and saves the changes before the response.
 *
 * @example await app.register(session, { sessions })
 */
export const session: FastifyPluginCallback<MiddlewareOptions> = Object.assign(plugin, {
  // As fastify-plugin does: the session is there for the whole app, not only for what this plugin registers.
  [Symbol.for('skip-override')]: true,
  [Symbol.for('fastify.display-name')]: 'sojourn',
  [Symbol.for('plugin-meta')]: { name: 'sojourn', fastify: '4.x || 5.x' },
})
