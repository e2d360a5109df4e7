/** Sessions for Express, Connect and plain Node.js servers, without express-session. */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { types } from 'node:util'
import { attempt, refuseOption } from '@sojourn/core/internal'
import { holdResponse, type MiddlewareOptions, SessionMiddleware, type Visit } from '@sojourn/middleware'

type Next = (error?: unknown) => void

interface SessionRequest extends IncomingMessage {
  session?: unknown
  /** Set by express-session. */
  sessionStore?: unknown
}

/** Socket.IO and users of `ws` pass a stand-in for the response, which can neither wait nor carry a later cookie. */
const isHandshake = (request: IncomingMessage, response: Partial<ServerResponse>): boolean =>
  response.flushHeaders === undefined && request.headers.upgrade !== undefined

/**
 * Middleware that gives each request its session as `request.session`, and saves the changes before the response.
 *
 * @example app.use(session({ sessions: await openRegion({ region: 'eu', location: './data/eu' }) }))
 * @throws INVALID_OPTION
 */
export const session = (options: MiddlewareOptions) => {
  const middleware = new SessionMiddleware(options)
  return (request: IncomingMessage, response: ServerResponse, next: Next): void => {
    const held: SessionRequest = request
    if (held.sessionStore !== undefined)
      refuseOption(
        'adoptFrom',
        'express-session has already given this request a session. Remove it, and take its sessions over with this option',
      )
    if (!middleware.claim(request)) {
      next()
      return
    }
    const visited = (visit: Visit) => {
      const save = () => visit.close((held.session ?? null) as object | null)
      if (!isHandshake(request, response)) holdResponse(response, save, next)
      next()
    }
    const opened = attempt(() =>
      middleware.open(request, (session) => {
        held.session = session
      }),
    )
    if (types.isPromise(opened)) opened.then(visited, next)
    else visited(opened)
  }
}
