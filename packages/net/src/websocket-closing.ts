/** Closes WebSockets with a reason and a timeout, and maps the ws library's frame errors to Sojourn's error codes. */
import type { Clock, ErrorCode } from '@sojourn/core/internal'
import type { WebSocket } from 'ws'

/** Time for the other side to answer a close before the socket is destroyed. */
export const CLOSE_TIMEOUT_MS = 1_000
/** A close code of RFC 6455's private range. The reason begins with an error code. */
const CLOSE_CODE = 4_000
/** Longest reason that RFC 6455 allows. */
const MAX_REASON_BYTES = 123

const closingSockets = new WeakSet<WebSocket>()

/** Closes with a reason, and destroys the socket if the other side does not answer in time. Later calls do nothing. */
export const closeWebSocket = (socket: WebSocket, clock: Clock, why: string, timeoutMs = CLOSE_TIMEOUT_MS): void => {
  // One timer is enough, however many invalid frames arrive.
  if (closingSockets.has(socket)) return
  closingSockets.add(socket)
  // Truncating may split a character, which would decode to U+FFFD and exceed the limit again.
  const reason = Buffer.from(why)
    .subarray(0, MAX_REASON_BYTES)
    .toString()
    .replace(/\uFFFD+$/, '')
  socket.close(CLOSE_CODE, reason)
  if (timeoutMs === 0) {
    socket.terminate()
    return
  }
  const timer = clock.after(timeoutMs, () => socket.terminate())
  socket.once('close', () => timer.cancel())
}

/** Returns the error code for an invalid frame, or undefined for other errors. */
export const frameFault = ({ code }: Error & { code?: string }): ErrorCode | undefined => {
  if (code === 'WS_ERR_UNSUPPORTED_MESSAGE_LENGTH') return 'FRAME_TOO_LARGE'
  return code?.startsWith('WS_ERR_') ? 'FRAME_INVALID' : undefined
}
