/** Delays an Express response while its session is saved, so that it leaves in one packet. */
import type { Clock } from '@sojourn/core/internal'

/** The fields that express-session adds to a session, Express to a request, and Node.js to a response. */
interface Requested {
  readonly req?: {
    readonly httpVersionMajor?: number
    readonly res?: {
      readonly headersSent?: boolean
      readonly socket?: { cork(): void; uncork(): void } | null
    }
  }
}

/**
 * express-session sends a response without its last byte, and that byte after the save: two packets and twice the
 * system calls. Most saves end within the current turn, so the socket is corked until then. Responses that have begun
 * and slower saves are not delayed.
 *
 * @param session anything but a session of express-session behind Express is ignored
 */
export const corkForTick = (session: object, clock: Clock): void => {
  const { httpVersionMajor, res } = (session as Requested).req ?? {}
  // HTTP/2 has no socket for each response.
  if (httpVersionMajor !== 1 || res?.headersSent !== false || !res.socket) return
  const { socket } = res
  socket.cork()
  // Runs after the journal's append, which was scheduled earlier. If the response has ended by then, Node.js has
  // already released the socket.
  clock.soon(() => socket.uncork())
}
