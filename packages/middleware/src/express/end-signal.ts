/**
 * The public `endSignal`, which lets an app close a WebSocket or stream when its session ends. It accepts sessions of
 * Sojourn's own middleware, and of other middleware that uses a `SojournStore`.
 */
import { refuseOption } from '@sojourn/core/internal'
import type { MiddlewareCarrier } from '../carriers/middleware-carrier.js'
import { signalOf, type Watchable } from '../end-signals/end-signal.js'
import { BaseSession } from '../session-object/app-session.js'
import { requestOf } from '../store/requests.js'
import { SojournStore } from '../store/sojourn-store.js'
import { storeCarrierOf } from '../store/tracker.js'

/**
 * Returns a signal that aborts within a second after the session has ended or expired, in any process or region. It is
 * aborted already if the session is not stored.
 * @param socket the signal is released with it. Default: the connection of the request, if the framework shows it
 * @example endSignal(request.session).addEventListener('abort', () => socket.close())
 * @throws INVALID_OPTION
 */
export const endSignal = (session: object, socket?: object): AbortSignal =>
  signalOf(toWatchable(Object(session)), socket)

/**
 * Returns the store and the handle of a session object. For a session that is not stored, the result is undefined or
 * has no handle, and `signalOf` treats both alike.
 * @throws INVALID_OPTION if the object is not the session of a request
 */
const toWatchable = (session: object): Watchable | undefined => {
  const own = BaseSession.ownerOf(session) as MiddlewareCarrier | undefined
  if (own) {
    const { sessions, settings, handle, request } = own
    return { sessions, clock: settings.clock, handle, request }
  }
  const carrier = storeCarrierOf(session)
  // Fastify's request wraps that of Node.js.
  const request: { readonly sessionStore?: object; readonly raw?: object } | undefined = requestOf(session)
  if (carrier) {
    const { settings, sessionRequest } = carrier
    return {
      sessions: settings.source.get,
      clock: settings.clock,
      handle: sessionRequest.live?.handle,
      request: request?.raw ?? request,
    }
  }
  // Our store has neither read nor saved this object, so it is either a new session or not one of ours.
  const isNewInOurStore = request?.sessionStore instanceof SojournStore
  // The objects of koa-session do not show their request.
  const isNewKoaSession = !request && 'isNew' in session && session.isNew
  if (isNewInOurStore || isNewKoaSession) return undefined
  return refuseOption(
    'session',
    "is not a request's session. Give endSignal that of Sojourn's middleware, or of middleware with a SojournStore",
  )
}
