/** The entry point `sojourn/koa`: sessions for Koa, and the store for koa-session. */
import type { AnyData } from '@sojourn/core'
import {
  type AppSession,
  checkPeer,
  holdResponse,
  type MiddlewareOptions,
  SessionMiddleware,
  warnOfMaxAge,
} from '@sojourn/middleware'
import type { DefaultState, Middleware } from 'koa'
import { type RegionAccess, withRegion } from './region-access.js'

export { SojournStore, type SojournStoreOptions } from '@sojourn/express'
export type { AppSession, MiddlewareOptions }

checkPeer('koa')

/**
 * Middleware that gives each request its session as `ctx.session`, and saves the changes before the response.
 *
 * @example const app = new Koa().use(session<{ user?: string }>({ sessions }))
 * @throws INVALID_OPTION
 */
export const session = <T extends object = { [key: string]: AnyData }>(
  options: MiddlewareOptions<NoInfer<T>>,
): Middleware<DefaultState, { session: AppSession<T> }> & RegionAccess => {
  const middleware = new SessionMiddleware(options)
  return withRegion<Middleware<DefaultState, { session: AppSession<T> }>>(middleware, async (ctx, next) => {
    // Skip a request that already has a session, as when the middleware is mounted twice.
    if (!middleware.tagOnce(ctx.req)) return next()
    const requestSession = await middleware.open(ctx.req, (session) => {
      ctx.session = session as AppSession<T>
    })
    // Delays the response until the session is saved. `isLate` is true if the headers have already been sent.
    const save = holdResponse(
      ctx.res,
      (isLate) => requestSession.close(ctx.session ?? null, isLate),
      (error) => ctx.onerror(error as Error),
      () => requestSession.failureCookies(),
      (error) => ctx.app.emit('error', error, ctx),
    )
    await next()
    warnOfMaxAge(ctx.session as object)
    await save()
  })
}
