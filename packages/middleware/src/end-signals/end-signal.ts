/**
 * The public `endSignal`, which lets an app close a WebSocket or stream when its session ends. It accepts sessions of
 * Sojourn's own middleware, and of other middleware that uses a `SojournStore`.
 *
 * A signal is tied to the request's socket, so it is garbage collected with it, and its session is then no longer watched.
 */
import { captureContext, refuseOption, type SessionKey, SojournError } from '@sojourn/core/internal'
import { BaseSession } from '../session-object/app-session.js'
import { requestOf } from '../store/requests.js'
import { SojournStore } from '../store/sojourn-store.js'
import { storeCarrierOf } from '../store/tracker.js'
import { EndWatch } from './end-watch.js'

/** The controller of one signal, for one session and one connection. */
class EndController extends AbortController {
  readonly handle: SessionKey
  /** The previous controller of the same socket or request. They form a linked list, with one entry per session. */
  readonly previous: EndController | undefined
  readonly #context = captureContext()

  constructor(handle: SessionKey, previous: EndController | undefined) {
    super()
    this.handle = handle
    this.previous = previous
  }

  /** Runs the listeners in the async context of the request that asked for the signal. */
  override abort(reason?: unknown): void {
    this.#context.runInAsyncScope(() => super.abort(reason))
  }
}

/** One watch for each region or client. */
const watches = new WeakMap<object, EndWatch>()

/** The only strong references to the controllers, keyed by socket and by request. */
const controllers = new WeakMap<object, EndController>()

/**
 * Returns a signal that aborts within a second after the session has ended or expired, in any process or region. It is
 * aborted already if the session is not stored.
 * @param socket the signal is released with it. Default: the connection of the request, if the framework shows it
 * @example endSignal(request.session).addEventListener('abort', () => socket.close())
 * @throws INVALID_OPTION
 */
export const endSignal = (session: object, socket?: object): AbortSignal => {
  const watched = toWatchable(Object(session))
  if (socket !== undefined && Object(socket) !== socket)
    refuseOption('socket', 'is not an object. Give the socket or stream that the signal closes, or nothing')
  if (watched?.handle === undefined)
    return AbortSignal.abort(new SojournError('SESSION_NOT_FOUND', 'the session has ended, or has not been saved yet'))
  const { sessions, settings, handle, request } = watched
  const watch = watches.getOrInsertComputed(sessions(), () => new EndWatch(sessions, settings.clock))
  // Fetch requests have no socket. Their callers share one signal, which is kept until the session ends.
  const connection = socket ?? (request as { readonly socket?: object } | undefined)?.socket
  if (!connection) return watch.sharedSignal(handle)
  // Socket.IO keeps the request after its connection closes, and `ws` keeps only the connection, so use both as keys.
  const lookupKey = socket ?? request!
  for (let existing = controllers.get(lookupKey); existing; existing = existing.previous)
    if (existing.handle === handle) return existing.signal
  const controller = new EndController(handle, controllers.get(lookupKey))
  controllers.set(lookupKey, controller).set(connection, controller)
  watch.add(handle, controller)
  return controller.signal
}

/**
 * Returns the store and the handle of a session object. If it is not stored, the result is undefined or has no handle.
 * @throws INVALID_OPTION if the object is not the session of a request
 */
const toWatchable = (session: object) => {
  const owner = BaseSession.ownerOf(session)
  if (owner) return owner
  const carrier = storeCarrierOf(session)
  // Fastify's request wraps that of Node.js.
  const request: { readonly sessionStore?: object; readonly raw?: object } | undefined = requestOf(session)
  if (carrier) {
    const { settings, sessionRequest } = carrier
    return {
      sessions: settings.source.get,
      settings,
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
