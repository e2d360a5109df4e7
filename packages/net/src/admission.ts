/**
 * Guards a WebSocket until the other side has authenticated: it limits how many bytes that side may send, and lets the
 * listener evict the connection in favor of newer ones.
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
  #isGuardOver = false

  /** @param rawSocket the TCP or TLS socket under the WebSocket */
  constructor(socket: WebSocket, rawSocket: Duplex, clock: Clock) {
    this.#socket = socket
    this.#rawSocket = rawSocket
    this.#clock = clock
    // Added after ws's own listener, so that a chunk with the authenticating frame ends the guard before it is counted.
    rawSocket.on('data', this.#countBytes)
  }

  /** Called once if the connection is refused; the WebSocket closes afterwards. */
  onRefused(listener: (error: SojournError) => void): void {
    this.#onRefused = listener
  }

  onAuthenticated(listener: () => void): void {
    this.#onAuthenticated = listener
  }

  /** Lifts the limit. Call it once the other side has proved its identity. */
  authenticated(): void {
    if (this.#isGuardOver) return
    this.#stopGuarding()
    this.#onAuthenticated?.()
  }

  /** Closes the connection, with a reason if it can be sent at once. */
  refuse(error: SojournError): void {
    if (this.#isGuardOver) return
    this.#stopGuarding()
    this.#onRefused?.(error)
    closeWebSocket(this.#socket, this.#clock, error.message)
    this.#socket.pause()
    this.#clock.soon(() => this.#socket.terminate())
  }

  #stopGuarding(): void {
    this.#isGuardOver = true
    this.#rawSocket.off('data', this.#countBytes)
  }

  readonly #countBytes = (chunk: Buffer): void => {
    this.#receivedBytes += chunk.length
    if (this.#isGuardOver || this.#receivedBytes <= MAX_UNAUTHENTICATED_BYTES) return
    this.refuse(
      new SojournError('FRAME_TOO_LARGE', `more than ${MAX_UNAUTHENTICATED_BYTES} bytes before authentication`, {
        limit: MAX_UNAUTHENTICATED_BYTES,
      }),
    )
  }
}
