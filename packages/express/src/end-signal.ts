/**
 * The public `endSignal`, which lets an app close a WebSocket or stream when its session ends. It accepts sessions of
 * Sojourn's own middleware, and of other middleware that uses a `SojournStore`.
 */
import { refuseOption } from '@sojourn/core/internal'
import { BaseSession, type RequestSession, signalOf, type Watchable } from '@sojourn/middleware'
import { attachedRead } from './store/reads.js'
import { requestOf } from './store/requests.js'
import { SojournStore } from './store/sojourn-store.js'

/**
 * Returns a signal that aborts within a second after the session has ended or expired, in any process or region. It is
 * aborted already if the session is not stored.
 * @param socket the signal is released with it. Default: the connection of the request, if the framework shows it
 * @example endSignal(request.session).addEventListener('abort', () => socket.close())
 * @throws INVALID_OPTION
 */
export const endSignal = (session: object, socket?: object): AbortSignal =>
  signalOf(toWatchable(Object(session)), socket)

/** Returns the store and the handle of a session object, or undefined if it is not stored. @throws INVALID_OPTION */
const toWatchable = (session: object): Watchable | undefined => {
  const requestSession = BaseSession.ownerOf(session) as RequestSession | undefined
  if (requestSession) {
    const { sessions, settings, handle, request } = requestSession
    return { sessions, clock: settings.clock, handle, request }
  }
  const sessionRead = attachedRead(session)
  // Fastify's request wraps that of Node.js.
  const request: { readonly sessionStore?: object; readonly raw?: object } | undefined = requestOf(session)
  if (sessionRead) {
    const { sessions, settings, saver } = sessionRead
    return { sessions, clock: settings.clock, handle: saver.live?.handle, request: request?.raw ?? request }
  }
  // The session is not stored yet if its request uses our store, or, with koa-session, if it has `isNew`.
  if (request ? request.sessionStore instanceof SojournStore : 'isNew' in session && session.isNew) return undefined
  return refuseOption(
    'session',
    "is not a request's session. Give endSignal that of Sojourn's middleware, or of middleware with a SojournStore",
  )
}
