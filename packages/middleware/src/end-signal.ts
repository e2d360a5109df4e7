/** Gives the socket of a request a signal for the end of its session, and releases it with the socket (ADR 66). */
import { type Clock, type MaybePromise, refuseOption, type SessionKey, SojournError } from '@sojourn/core/internal'
import { EndWatch } from './end-watch.js'
import type { SessionCalls } from './sessions.js'

/** One request's session, in the middleware or in the store. */
export interface Watchable {
  readonly sessions: () => MaybePromise<SessionCalls>
  readonly clock: Clock
  /** Undefined if the session is not stored. */
  readonly handle: SessionKey | undefined
  readonly request: object | undefined
}

class EndController extends AbortController {
  readonly handle: SessionKey
  /** The holder's controller for another session. */
  readonly earlier: EndController | undefined

  constructor(handle: SessionKey, earlier: EndController | undefined) {
    super()
    this.handle = handle
    this.earlier = earlier
  }
}

/** By region or client. */
const watches = new WeakMap<object, EndWatch>()

/** The only strong references to controllers, by socket and by request. */
const held = new WeakMap<object, EndController>()

/** @param session undefined if no store has seen it yet @throws INVALID_OPTION */
export const signalOf = (session: Watchable | undefined, socket?: object): AbortSignal => {
  if (socket !== undefined && Object(socket) !== socket)
    refuseOption('socket', 'is not an object. Give the socket or stream that the signal closes, or nothing')
  if (session?.handle === undefined)
    return AbortSignal.abort(new SojournError('SESSION_NOT_FOUND', 'the session has ended, or has not been saved yet'))
  const { sessions, clock, handle, request } = session
  const opened = sessions()
  const watch = watches.get(opened) ?? new EndWatch(sessions, clock)
  watches.set(opened, watch)
  const connection = socket ?? (request as { readonly socket?: object } | undefined)?.socket
  if (!connection) return watch.lasting(handle)
  // Socket.IO keeps the request after its connection has closed, and `ws` keeps the connection without the request.
  const holder = socket ?? request!
  for (let known = held.get(holder); known; known = known.earlier) if (known.handle === handle) return known.signal
  const controller = new EndController(handle, held.get(holder))
  held.set(holder, controller).set(connection, controller)
  watch.add(handle, controller)
  return controller.signal
}
