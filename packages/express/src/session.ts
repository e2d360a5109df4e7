/** Sessions for Express, Connect and plain Node.js servers, without express-session. */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { types } from 'node:util'
import { attempt, refuseOption } from '@sojourn/core/internal'
import { holdResponse, type MiddlewareOptions, type RequestSession, SessionMiddleware } from '@sojourn/middleware'
import { useDictionaryMode } from './dictionary-mode.js'
import { isHandshake, isSocket } from './handshake.js'
import { ExpressSession, giveSessionId } from './members.js'
import { SojournStore } from './store.js'

type Next = (error?: unknown) => void

interface SessionRequest extends IncomingMessage {
  session?: unknown
  sessionStore?: unknown
}

/**
 * Middleware that gives each request its session as `request.session`, and saves the changes before the response.
 *
 * @example app.use(session({ sessions: await openRegion({ region: 'eu', location: './data/eu' }) }))
 * @throws INVALID_OPTION
 */
export const session = (options: MiddlewareOptions) => {
  const middleware = new SessionMiddleware(options, ExpressSession)
  const { counters, atomic, merge, subject, auth, clock, adoptFrom } = options
  const former = { adoptFrom: adoptFrom?.from, adoptTimeout: adoptFrom?.timeoutMs }
  // For apps that read or end other sessions by their ids.
  const sessionStore = new SojournStore({
    sessions: middleware.sessions,
    counters,
    atomic,
    merge,
    subject,
    auth,
    clock,
    ...former,
  })
  return (request: IncomingMessage, response: ServerResponse, next: Next): void => {
    const held: SessionRequest = request
    useDictionaryMode(request)
    if (!middleware.tagOnce(request)) {
      next()
      return
    }
    if (held.sessionStore !== undefined)
      refuseOption(
        'adoptFrom',
        'express-session has already given this request a session. Remove it, and take its sessions over with this option',
      )
    const visited = (visit: RequestSession) => {
      held.sessionStore = sessionStore
      giveSessionId(request, visit)
      const save = (isLate: boolean) => visit.close((held.session ?? null) as object | null, isLate)
      if (!isHandshake(request, response)) holdResponse(response, save, next, () => visit.failureCookies())
      next()
    }
    const give = (session: unknown) => {
      held.session = session
    }
    const opened = attempt(() => middleware.open(request, give, undefined, isSocket(request, response)))
    if (types.isPromise(opened)) opened.then(visited, next)
    else visited(opened)
  }
}
