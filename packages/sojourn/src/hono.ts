/** The entry point `sojourn/hono`: a middleware for Hono. */
import type { AnyData } from '@sojourn/core'
import { type AppSession, checkPeer, type MiddlewareOptions, respond, SessionMiddleware } from '@sojourn/middleware'
import type { Context, MiddlewareHandler } from 'hono'
import { HTTPException } from 'hono/http-exception'
import { type RegionAccess, withRegion } from './region-access.js'

export type * from './adapter-types.js'

checkPeer('hono')

/**
 * The Hono variables that this middleware sets.
 * @example new Hono<{ Variables: SessionVariables<{ user?: string }> }>()
 */
export interface SessionVariables<T extends object = { [key: string]: AnyData }> {
  session: AppSession<T>
}

const throwHttpException = (c: Context, res: Response, cause: Error): never => {
  // The app's error handler may build its own response, which gets only the headers of the context.
  for (const cookie of res.headers.getSetCookie()) c.header('set-cookie', cookie, { append: true })
  res.headers.delete('set-cookie')
  throw new HTTPException(res.status as 403 | 503, { res, message: cause.message, cause })
}

/**
 * Middleware that gives each request its session as `c.var.session`, and saves the changes before the response.
 *
 * @example app.use(session({ sessions }))
 * @throws INVALID_OPTION
 */
export const session = <T extends object = { [key: string]: AnyData }>(
  options: MiddlewareOptions<NoInfer<T>>,
): MiddlewareHandler<{ Variables: SessionVariables<T> }> & RegionAccess => {
  const middleware = new SessionMiddleware(options)
  return withRegion<MiddlewareHandler<{ Variables: SessionVariables<T> }>>(middleware, async (c, next) => {
    const response = await respond(
      middleware,
      c.req.raw,
      async (session) => {
        c.set('session', session as AppSession<T>)
        await next()
        return c.res
      },
      {
        context: c,
        finalSession: () => c.get('session'),
        refused: (res, cause) => throwHttpException(c, res, cause),
        server: c.env,
      },
    )
    if (response === c.res) return
    // Clear it first. Otherwise, Hono copies the headers of the old response into the new one.
    c.res = undefined
    c.res = response
  })
}
