/** The entry point `sojourn/fetch`: sessions for functions that take a `Request` and return a `Response`. */
import type { AnyData } from '@sojourn/core'
import { type AppSession, type MiddlewareOptions, respond, SessionMiddleware } from '@sojourn/middleware'

export type { AppSession, MiddlewareOptions }

/**
 * Gives a request handler the session of each request, and saves the changes before the response. Other arguments of
 * the server follow the session.
 *
 * @example Bun.serve({ fetch: sessionHandler({ sessions }, (request, session) => Response.json(session)) })
 * @throws INVALID_OPTION
 */
export const sessionHandler = <T extends object = { [key: string]: AnyData }, Others extends unknown[] = []>(
  options: MiddlewareOptions,
  handler: (
    request: Request,
    session: AppSession<T>,
    ...others: Others
  ) => Response | undefined | Promise<Response | undefined>,
): ((request: Request, ...others: Others) => Promise<Response>) => {
  const middleware = new SessionMiddleware(options)
  return (request, ...others) =>
    respond(middleware, request, (session) => handler(request, session as AppSession<T>, ...others))
}
