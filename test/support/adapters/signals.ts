/** Sockets of requests without a server, for tests of `endSignal`. */
import type { SessionApi } from '@sojourn/core'
import { type Clock, systemClock } from '@sojourn/core/internal'
import { SessionMiddleware } from '@sojourn/middleware'
import { endSignal } from 'sojourn/express'

/** Shortens the pauses between the questions to the store. */
export const hasty: Clock = { ...systemClock, after: (_ms, callback) => systemClock.after(2, callback) }

/** Returns a function that opens a socket with the cookie of a session. Keep its result, or the signal is released. */
export const socketsOf = (sessions: SessionApi, clock = hasty) => {
  const middleware = new SessionMiddleware({ sessions, clock, signed: false })
  return async (id: string, socket: object | null = {}) => {
    const request = { method: 'GET', headers: { cookie: `__Host-sid=${id}` }, socket }
    const { session } = await middleware.open(request)
    return { request, session, signal: endSignal(session) }
  }
}

export const aborted = (signal: AbortSignal): Promise<unknown> =>
  new Promise((resolve) => (signal.aborted ? resolve(undefined) : signal.addEventListener('abort', resolve)))

/** Resolves when the store has been asked twice more, so that all earlier ends have been handled. */
export const settled = async (sessions: SessionApi, open: ReturnType<typeof socketsOf>): Promise<void> => {
  for (const _ of 'ab') {
    const { id } = await sessions.create({})
    const socket = await open(id)
    await sessions.end(id)
    await aborted(socket.signal)
    // Keeps the socket until here.
    void socket.request
  }
}
