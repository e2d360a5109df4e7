/** The default way in which a client dials a server. Tests and the simulator replace it through `ports.dial`. */
import { type Connection, type ConnectionHandler, systemClock } from '@sojourn/core/internal'
import { dialWebSocket as dial, type TlsOptions } from '@sojourn/net'
import { CLIENT_PROTOCOL } from '@sojourn/wire'

export type { TlsOptions } from '@sojourn/net'

export interface DialOptions {
  readonly maxFrameBytes: number
  /** How long connecting may take, in milliseconds. */
  readonly connectTimeoutMs: number
  readonly tls: TlsOptions
}

/** See `Transport` in @sojourn/core. */
export type Dial = (url: string, handler: ConnectionHandler, options: DialOptions) => Connection

/** After a close, the client destroys the socket without waiting for the server's reply. */
const CLOSE_TIMEOUT_MS = 0

export const dialWebSocket: Dial = (url, handler, options) =>
  dial(url, handler, {
    ...options,
    protocol: CLIENT_PROTOCOL,
    closeTimeoutMs: CLOSE_TIMEOUT_MS,
    clock: systemClock,
  })
