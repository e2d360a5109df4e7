/**
 * Guards a WebSocket until the other side has authenticated: limits how many bytes it may send, and lets the listener
 * evict it in favor of newer connections.
 */
import type { Duplex } from 'node:stream'
import { type Clock, SojournError } from '@sojourn/core/internal'
import type { WebSocket } from 'ws'
import { closeWebSocket } from './websocket-closing.js'

/**
 * The most bytes that are accepted before authentication: two frames of at most 2,048 bytes. Without this limit, ws
 * would buffer a frame of up to maxFrameBytes for anybody.
 */
const MAX_UNAUTHENTICATED_BYTES = 4_096

export class Admission {
  readonly #socket: WebSocket
  readonly #rawSocket: Duplex
  readonly #clock: Clock
  #onRefused: ((error: SojournError) => void) | undefined
  #onAuthenticated: (() => void) | undefined
  #receivedBytes = 0
  #hasEnded = false

  /** @param raw the TCP or TLS socket under the WebSocket */
  constructor(socket: WebSocket, raw: Duplex, clock: Clock) {
    this.#socket = socket
    this.#rawSocket = raw
    this.#clock = clock
    // Registered after ws's own listener, so that an authenticating frame is handled before the following bytes are
    // counted.
    raw.on('data', this.#countBytes)
  }

  /** Called once if the connection is refused; the WebSocket closes afterwards. */
  onRefused(listener: (error: SojournError) => void): void {
    this.#onRefused = listener
  }

  onAuthenticated(listener: () => void): void {
    this.#onAuthenticated = listener
  }

  authenticated(): void {
    if (this.#hasEnded) return
    this.#stopGuarding()
    this.#onAuthenticated?.()
  }

  /** Closes the connection, with a reason if it can be sent at once. */
  refuse(error: SojournError): void {
    if (this.#hasEnded) return
    this.#stopGuarding()
    this.#onRefused?.(error)
    closeWebSocket(this.#socket, this.#clock, error.message)
    this.#socket.pause()
    this.#clock.soon(() => this.#socket.terminate())
  }

  #stopGuarding(): void {
    this.#hasEnded = true
    this.#rawSocket.off('data', this.#countBytes)
  }

  readonly #countBytes = (chunk: Buffer): void => {
    this.#receivedBytes += chunk.length
    if (this.#hasEnded || this.#receivedBytes <= MAX_UNAUTHENTICATED_BYTES) return
    this.refuse(
      new SojournError('FRAME_TOO_LARGE', `more than ${MAX_UNAUTHENTICATED_BYTES} bytes before authentication`, {
        limit: MAX_UNAUTHENTICATED_BYTES,
      }),
    )
  }
}
