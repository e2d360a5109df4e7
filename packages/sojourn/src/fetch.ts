/** The entry point `sojourn/fetch`: sessions for functions that take a `Request` and return a `Response`. */
import type { AnyData } from '@sojourn/core'
import { type AppSession, type MiddlewareOptions, respond, SessionMiddleware } from '@sojourn/middleware'
import { type RegionAccess, withRegion } from './region-access.js'

export type * from './adapter-types.js'

/**
 * Wraps a request handler so that it receives each request's session, and saves the changes before the response. Any
 * further arguments from the server are passed after the session.
 *
 * @example Bun.serve({ fetch: sessionHandler({ sessions }, (request, session) => Response.json(session)) })
 * @throws INVALID_OPTION
 */
export const sessionHandler = <T extends object = { [key: string]: AnyData }, ExtraArgs extends unknown[] = []>(
  options: MiddlewareOptions<NoInfer<T>>,
  handler: (
    request: Request,
    session: AppSession<T>,
    ...extraArgs: ExtraArgs
  ) => Response | undefined | Promise<Response | undefined>,
): ((request: Request, ...extraArgs: ExtraArgs) => Promise<Response>) & RegionAccess => {
  const middleware = new SessionMiddleware(options)
  return withRegion(middleware, (request: Request, ...extraArgs: ExtraArgs) =>
    respond(middleware, request, (session) => handler(request, session as AppSession<T>, ...extraArgs), {
      server: extraArgs[0],
    }),
  )
}
