/** Briefly corks the socket of an Express response at its save, so that the response usually goes out in one packet. */
import type { Clock } from '@sojourn/core/internal'
import type { SessionWithRequest } from './requests.js'

/**
 * Corks the socket until the end of this tick, within which most saves finish. express-session sends the last byte of a
 * response only after the save, which would cost a second packet and system call. A slower save is not waited for.
 * @param session ignored unless it is a session of express-session behind Express, whose response has not begun
 */
export const corkForTick = (session: object, clock: Clock): void => {
  const { httpVersionMajor, res } = (session as SessionWithRequest).req ?? {}
  // In HTTP/2, a response has no socket of its own.
  if (httpVersionMajor !== 1 || res?.headersSent !== false || !res.socket) return
  const { socket } = res
  socket.cork()
  // This runs after the store's write, which was scheduled earlier. It is harmless if the response has ended by then.
  clock.soon(() => socket.uncork())
}
