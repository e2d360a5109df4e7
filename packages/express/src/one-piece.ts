/** Corks the socket of an Express response while its session is saved, so that the response goes out in one packet. */
import type { Clock } from '@sojourn/core/internal'

/** The fields that express-session adds to a session, Express to a request, and Node.js to a response. */
interface SessionWithRequest {
  readonly req?: {
    readonly httpVersionMajor?: number
    readonly res?: {
      readonly headersSent?: boolean
      readonly socket?: { cork(): void; uncork(): void } | null
    }
  }
}

/**
 * express-session sends a response without its last byte, and sends that byte after the save, which costs two packets
 * and twice the system calls. Most saves finish within the current tick, so the socket is corked until then. Responses
 * that have already begun, and slower saves, are not delayed.
 *
 * @param session anything but a session of express-session behind Express is ignored
 */
export const corkForTick = (session: object, clock: Clock): void => {
  const { httpVersionMajor, res } = (session as SessionWithRequest).req ?? {}
  // In HTTP/2, a response has no socket of its own.
  if (httpVersionMajor !== 1 || res?.headersSent !== false || !res.socket) return
  const { socket } = res
  socket.cork()
  // This runs after the journal append, which was scheduled earlier. If the response has ended by then, Node.js has
  // already uncorked the socket.
  clock.soon(() => socket.uncork())
}
