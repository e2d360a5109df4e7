/** The entry point `sojourn/koa`: sessions for Koa, and the store for koa-session. */
import type { ServerResponse } from 'node:http'
import { type AnyData, SojournError } from '@sojourn/core'
import {
  type AppSession,
  checkPeer,
  holdResponse,
  inspecting,
  isUpgrade,
  type MiddlewareCarrier,
  type MiddlewareOptions,
  SessionMiddleware,
} from '@sojourn/middleware'
import type { DefaultState, Middleware, Next } from 'koa'
import { type RegionAccess, withRegion } from './region-access.js'

export { SojournStore, type SojournStoreOptions } from '@sojourn/middleware/express'
export type * from './adapter-types.js'

checkPeer('koa')

const STATE = Symbol('sojourn.session')

interface ContextState {
  readonly carrier: MiddlewareCarrier
  /** True after `ctx.session = null`, which logs out. */
  isUnset: boolean
}

/** As in koa-session, assigning an object replaces the data, and keeps the methods. All requests share this accessor. */
const SESSION: PropertyDescriptor & ThisType<{ readonly [STATE]: ContextState }> = {
  configurable: true,
  enumerable: true,
  get() {
    return this[STATE].isUnset ? null : this[STATE].carrier.session
  },
  set(value: object | null | undefined) {
    const state = this[STATE]
    state.isUnset = !value
    if (value && value !== state.carrier.session) state.carrier.assign(value)
  },
}

/** A shorter `maxAge`, in milliseconds, is more likely the app's own data than a lifetime. */
const MIN_MAX_AGE_MS = 1_000

/**
 * Applies the field `maxAge` as koa-session does, if the request has set it: as the session's idle timeout.
 * @throws INVALID_DATA
 */
const applyMaxAge = (carrier: MiddlewareCarrier): void => {
  const { session, found, id, settings } = carrier
  const maxAge: unknown = inspecting(() => session.maxAge)
  if (maxAge === undefined || settings.fields.includes('maxAge')) return
  if (found && id === found.id && maxAge === found.data.maxAge) return
  if (maxAge !== 'session' && !(typeof maxAge === 'number' && maxAge >= MIN_MAX_AGE_MS)) {
    delete session.maxAge
    const message = `session.maxAge sets the session's lifetime. Give at least ${MIN_MAX_AGE_MS} milliseconds, or 'session'. If it is your own data, give the middleware the option fields: ['maxAge']`
    throw new SojournError('INVALID_DATA', message, { path: '/maxAge' })
  }
  carrier.remember(maxAge === 'session' ? false : maxAge)
}

type WithSession<T extends object> = Middleware<DefaultState, { session: AppSession<T> }>

/** Up to Koa 3, `use` adds the session to the type of the context. Koa 4 takes only what fits the context of its app. */
type ForAnyApp = (ctx: object, next: Next) => Promise<unknown>

/**
 * Middleware that gives each request its session as `ctx.session`, and saves the changes before the response.
 *
 * @example const app = new Koa().use(session({ sessions }))
 * @throws INVALID_OPTION
 */
export const session = <T extends object = { [key: string]: AnyData }>(
  options: MiddlewareOptions<NoInfer<T>>,
): ForAnyApp & WithSession<T> & RegionAccess => {
  const middleware = new SessionMiddleware(options)
  const handler: WithSession<T> = async (ctx, next) => {
    // Skip a request that already has a session, as when the middleware is mounted twice.
    if (!middleware.tagOnce(ctx.req)) return next()
    let state: ContextState | undefined
    const carrier = await middleware.open(ctx.req, () => {
      if (state) state.isUnset = false
    })
    state = { carrier, isUnset: false }
    Object.defineProperty(Object.assign(ctx, { [STATE]: state }), 'session', SESSION)
    if (isUpgrade(ctx.req)) carrier.withoutResponse()
    // koa-websocket makes a context without a response.
    if (!ctx.res) return next()
    // Delays the response until the session is saved. `isLate` is true if the headers have already been sent.
    const save = holdResponse(
      ctx.res as ServerResponse,
      (isLate) => carrier.close(ctx.session ?? null, isLate),
      (error) => ctx.onerror(error as Error),
      () => carrier.failureCookies(),
      (error) => ctx.app.emit('error', error as Error, ctx),
      middleware.cacheControl,
    )
    await next()
    if (!state.isUnset) applyMaxAge(carrier)
    await save()
  }
  return withRegion(middleware, handler as ForAnyApp & WithSession<T>)
}
