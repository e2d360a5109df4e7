/** The default way in which a client dials a server. Tests and the simulator replace it through `ports.dial`. */
import { type Connection, type ConnectionHandler, systemClock } from '@sojourn/core/internal'
import { dialWebSocket as dial, interceptClose, type TlsOptions, tokenDialTarget } from '@sojourn/net'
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

/** Dials the address as it is, so that `ws://` gives a plain connection. */
export const dialWebSocket: Dial = (url, handler, options) =>
  dial(url, handler, {
    ...options,
    protocol: CLIENT_PROTOCOL,
    closeTimeoutMs: CLOSE_TIMEOUT_MS,
    clock: systemClock,
  })

const dialWithKeyOf =
  (token: string): Dial =>
  (url, handler, options) => {
    const target = tokenDialTarget(url, token, options.tls)
    return dialWebSocket(target.url, handler, { ...options, tls: target.tls })
  }

/**
 * Dials with TLS from the token. A token that was read from a file ends with a line break, which is usually no part of
 * the server's entry. But that entry may be the hash of the whole file, and a handshake can offer only one key. So if
 * the server refuses the key of the bare token, the client dials again with that of the whole text.
 */
export const dialWithToken = (token: string): Dial => {
  if (!token.endsWith('\n')) return dialWithKeyOf(token)
  return (url, handler, options) => {
    const redialIfRefused = interceptClose(handler, (why, code, fault) => {
      if (code === 'TOKEN_REFUSED') connection = dialWithKeyOf(token)(url, handler, options)
      else handler.closed(why, code, fault)
    })
    let connection = dialWithKeyOf(token.trimEnd())(url, redialIfRefused, options)
    return {
      send: (frame) => connection.send(frame),
      close: (why) => connection.close(why),
      explainTimeout: (message) => connection.explainTimeout!(message),
      get bufferedBytes() {
        return connection.bufferedBytes
      },
    }
  }
}
