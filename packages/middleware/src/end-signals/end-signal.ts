/**
 * Creates the AbortSignal behind `endSignal`, which aborts when a request's session ends. A signal is tied to
 * the request's socket, so it is garbage collected with it, and its session is then no longer watched.
 */
import { type Clock, captureContext, refuseOption, type SessionKey, SojournError } from '@sojourn/core/internal'
import type { OpenSessions } from '../source/store-calls.js'
import { EndWatch } from './end-watch.js'

/** The session to watch, whether it comes from Sojourn's middleware or from `SojournStore`. */
export interface Watchable {
  readonly sessions: OpenSessions
  readonly clock: Clock
  /** Undefined if the session is not stored. */
  readonly handle: SessionKey | undefined
  readonly request: object | undefined
}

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

/** Returns a signal that aborts when the session ends, or at once if it is not stored. @throws INVALID_OPTION */
export const signalOf = (session: Watchable | undefined, socket?: object): AbortSignal => {
  if (socket !== undefined && Object(socket) !== socket)
    refuseOption('socket', 'is not an object. Give the socket or stream that the signal closes, or nothing')
  if (session?.handle === undefined)
    return AbortSignal.abort(new SojournError('SESSION_NOT_FOUND', 'the session has ended, or has not been saved yet'))
  const { sessions, clock, handle, request } = session
  const openedSessions = sessions()
  const watch = watches.get(openedSessions) ?? new EndWatch(sessions, clock)
  watches.set(openedSessions, watch)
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
