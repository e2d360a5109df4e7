/**
 * Adapts the ws library to the `Connection` port, for both dialed and accepted WebSockets. It carries binary frames
 * only, limits what the other side may send until it has authenticated, and reports why a connection closed.
 */
import type { X509Certificate } from 'node:crypto'
import type { Socket } from 'node:net'
import {
  type Clock,
  type Connection,
  type ConnectionFault,
  type ConnectionHandler,
  type ErrorCode,
  messageOf,
  SojournError,
} from '@sojourn/core/internal'
import type { WebSocket } from 'ws'
import { verifiedCertificate } from './certificate.js'
import { fixedLookup, sharedLookup, withLookupDelay } from './name-lookup.js'
import { mismatchOf } from './pre-shared-keys.js'
import type { TlsOptions } from './tls-targets.js'
import { errorText, faultOf, frameFault } from './websocket-faults.js'
import { loadWs } from './websocket-library.js'

/** The code of a connection that ended without a close frame (RFC 6455, 7.1.5). */
const ABNORMAL_CLOSE = 1006
/** Time for the other side to answer a close before the socket is destroyed. */
const CLOSE_TIMEOUT_MS = 1_000
/** A close code of RFC 6455's private range. The reason begins with an error code. */
const CLOSE_CODE = 4_000
/** Longest reason that RFC 6455 allows. */
const MAX_REASON_BYTES = 123
/**
 * The most bytes that are accepted before authentication: two frames of at most 2,048 bytes. Without this limit, ws
 * would buffer a frame of up to maxFrameBytes for anybody.
 */
const MAX_UNAUTHENTICATED_BYTES = 4_096
/** Batched frames are written before the end of their turn if they reach this size, so that they never fill a buffer. */
const MAX_BATCH_BYTES = 4_096

/** A connection with flow control. */
export interface SocketConnection extends Connection {
  /** Lifts the limits for unauthenticated connections. Call it once the other side has proved its identity. */
  authenticated(): void
  /** The verified certificate of the other side, while the connection is open. */
  readonly certificate?: X509Certificate | undefined
  /**
   * Makes the small frames of one turn share a system call, which costs more than encoding them. It is for protocols
   * that put each message into its own frame.
   */
  batchFrames?(): void
  /** Reads nothing until `resume`. */
  pause(): void
  resume(): void
  /** Closes at once, without a reason. */
  destroy(): void
}

export interface SocketHandler extends Omit<ConnectionHandler, 'opened'> {
  /** Called when a dialed connection is open. Accepted ones are open from the start. */
  opened?(): void
  /** Called with the buffered size of an incomplete frame, so that it can be limited. On accepted connections only. */
  receiving?(bytes: number): void
}

/**
 * Returns a handler that passes every event on, except `closed`, which it leaves to the given function.
 * @example interceptClose(handler, (...reason) => console.log(reason))
 */
export const interceptClose = (
  handler: SocketHandler,
  closed: SocketHandler['closed'],
): ConnectionHandler & SocketHandler => ({
  opened: () => handler.opened?.(),
  received: (frame) => handler.received(frame),
  receiving: (bytes) => handler.receiving?.(bytes),
  drained: () => handler.drained(),
  closed,
})

interface Failure {
  readonly why: string
  readonly code?: ErrorCode | undefined
  readonly fault?: ConnectionFault
}

export class WebSocketConnection implements SocketConnection {
  readonly #socket: WebSocket
  readonly #clock: Clock
  readonly #closeTimeoutMs: number
  /** Set by {@link guard}, until the other side has authenticated or was refused. */
  #guard: { readonly countBytes: (chunk: Buffer) => void; readonly onAuthenticated: () => void } | undefined
  readonly url: string | undefined
  /** The TCP or TLS socket under the WebSocket, once it is known. */
  #rawSocket: Socket | undefined
  /** Undefined after `closed`, the last call to the handler. */
  #handler: SocketHandler | undefined
  /** The first failure; later ones are its consequences. */
  #failure: Failure | undefined
  /** The latest ping. Its pong also answers earlier ones (RFC 6455, 5.5.3). */
  #unansweredPing: Buffer | undefined
  #isPonging = false
  #isClosing = false
  #isBatching = false

  /**
   * @param url the path and query that the other side dialed, for an accepted connection
   * @param tls the options of a dialed connection
   */
  constructor(socket: WebSocket, clock: Clock, closeTimeoutMs = CLOSE_TIMEOUT_MS, url?: string, tls?: TlsOptions) {
    this.#socket = socket
    this.url = url
    this.#clock = clock
    this.#closeTimeoutMs = closeTimeoutMs
    socket.on('error', (error: Error & { code?: string }) => {
      const fault = faultOf(error)
      const mismatch = mismatchOf(error, tls)
      if (mismatch) this.#failure ??= { why: messageOf(mismatch), code: mismatch.code, fault }
      const why = fault === 'timeout' ? this.explainTimeout(errorText(error)) : errorText(error)
      this.#failure ??= { why, code: frameFault(error), fault }
    })
    socket.on('ping', (payload: Buffer) => {
      // Copied, because the payload is a view of a larger buffer.
      this.#unansweredPing = Buffer.from(payload)
      if (!this.#isPonging) this.#sendPong()
    })
  }

  /** Queues one pong at a time, so that a peer that sends pings and reads nothing cannot fill the memory. */
  #sendPong(): void {
    const payload = this.#unansweredPing
    this.#unansweredPing = undefined
    this.#isPonging = payload !== undefined
    if (payload) this.#socket.pong(payload, undefined, () => this.#sendPong())
  }

  send(frame: Uint8Array): void {
    if (this.#socket.readyState !== this.#socket.OPEN) return
    if (this.#isBatching && this.#rawSocket?.writableCorked === 0) {
      this.#rawSocket.cork()
      this.#clock.endOfTurn(this.#writeBatch)
    }
    this.#socket.send(frame, { binary: true }, this.#onWritten)
    if (this.bufferedBytes >= MAX_BATCH_BYTES) this.#writeBatch()
  }

  batchFrames(): void {
    this.#isBatching = true
  }

  readonly #writeBatch = (): void => this.#rawSocket?.uncork()
  readonly #onWritten = (): void => this.#handler?.drained()

  get bufferedBytes(): number {
    return this.#socket.bufferedAmount
  }

  get certificate(): X509Certificate | undefined {
    return verifiedCertificate(this.#rawSocket)
  }

  explainTimeout(message: string): string {
    return this.#rawSocket ? message : withLookupDelay(message, [new URL(this.#socket.url).hostname])
  }

  setRawSocket(rawSocket: Socket): void {
    this.#rawSocket = rawSocket
  }

  pause(): void {
    this.#socket.pause()
  }

  resume(): void {
    this.#socket.resume()
  }

  /** Destroys the socket if the other side does not answer in time. */
  close(why: string): void {
    const socket = this.#socket
    if (socket.readyState === socket.CONNECTING) return void socket.terminate()
    // One timer is enough, however many invalid frames arrive.
    if (this.#isClosing) return
    this.#isClosing = true
    this.#writeBatch()
    // Truncating may split a character, which would decode to U+FFFD and exceed the limit again.
    const reason = Buffer.from(why).subarray(0, MAX_REASON_BYTES).toString()
    socket.close(CLOSE_CODE, reason.replace(/\uFFFD+$/, ''))
    if (this.#closeTimeoutMs === 0) return void socket.terminate()
    const timer = this.#clock.after(this.#closeTimeoutMs, () => socket.terminate())
    socket.once('close', () => timer.cancel())
  }

  destroy(): void {
    this.#writeBatch()
    this.#socket.terminate()
  }

  /** Limits what the other side may send until it is authenticated. Call it once the raw socket is known. */
  guard(onAuthenticated = () => {}): void {
    const limit = MAX_UNAUTHENTICATED_BYTES
    let receivedBytes = 0
    const countBytes = (chunk: Buffer) => {
      receivedBytes += chunk.length
      if (this.#guard && receivedBytes > limit)
        this.refuse(new SojournError('FRAME_TOO_LARGE', `more than ${limit} bytes before authentication`, { limit }))
    }
    this.#guard = { countBytes, onAuthenticated }
    // Added after ws's own listener, so that a chunk with the authenticating frame ends the guard before it is counted.
    this.#rawSocket!.on('data', countBytes)
  }

  /** Returns the guard that has ended, or undefined if there was none. */
  #endGuard() {
    const guard = this.#guard
    this.#guard = undefined
    if (guard) this.#rawSocket!.off('data', guard.countBytes)
    return guard
  }

  authenticated(): void {
    this.#endGuard()?.onAuthenticated()
  }

  /** Closes a connection that has not authenticated, with a reason if that can be sent at once. */
  refuse({ message, code }: SojournError): void {
    if (!this.#endGuard()) return
    this.#failure ??= { why: message, code }
    this.close(message)
    this.pause()
    this.#clock.soon(() => this.destroy())
  }

  /** Starts to pass events to the handler. */
  attach(handler: SocketHandler): void {
    const socket = this.#socket
    const subtractFrame = this.#rawSocket && handler.receiving && countPartialFrames(socket, this.#rawSocket, handler)
    this.#handler = handler
    socket.on('open', () => handler.opened?.())
    socket.on('message', (data: Buffer, isBinary: boolean) => {
      subtractFrame?.(data)
      if (isBinary) handler.received(data)
      else {
        this.#failure ??= { why: 'a text frame', code: 'FRAME_INVALID' }
        this.close('FRAME_INVALID: a text frame')
      }
    })
    socket.on('close', (closeCode: number, reason: Buffer) => {
      this.#handler = undefined
      if (closeCode === ABNORMAL_CLOSE) this.#failure ??= { why: 'the connection was cut', fault: 'reset' }
      handler.closed(this.#failure?.why ?? reason.toString(), this.#failure?.code, this.#failure?.fault)
    })
  }
}

export interface WebSocketDialOptions {
  /** The subprotocol that the listener must accept. */
  readonly protocol: string
  /** A longer frame from the other side closes the connection with `FRAME_TOO_LARGE`. */
  readonly maxFrameBytes: number
  /** Time to establish the connection, milliseconds. */
  readonly connectTimeoutMs: number
  /** The IP address to connect to. The URL still names the host for HTTP and TLS. Default: any address of that host. */
  readonly address?: string | undefined
  /** Time for the other side to answer a close, milliseconds; 0 destroys the socket at once. Default 1,000. */
  readonly closeTimeoutMs?: number
  /** If true, limits what the other side may send until `authenticated` is called. Default: false. */
  readonly isGuarded?: boolean
  /** For `wss://`. Default: the authorities that Node.js trusts, and no client certificate. */
  readonly tls?: TlsOptions | undefined
  /** If true, the connection does not keep the process alive. Default: false. */
  readonly isBackground?: boolean
  readonly clock: Clock
}

/**
 * Dials a WebSocket listener. Network errors are not thrown but passed to `handler.closed`.
 *
 * @example
 * const connection = dialWebSocket('wss://eu.example.net:7400', handler, {
 *   protocol: 'sojourn-link', maxFrameBytes: 1024 * 1024, connectTimeoutMs: 3_000, clock: systemClock,
 * })
 * @throws SyntaxError if the address is not `ws:` or `wss:`
 */
export const dialWebSocket = (
  url: string,
  handler: ConnectionHandler,
  options: WebSocketDialOptions,
): SocketConnection => {
  const { protocol, maxFrameBytes, connectTimeoutMs, closeTimeoutMs, isGuarded, isBackground, tls = {} } = options
  const { ca, ...otherTlsOptions } = tls
  const socket = new (loadWs().WebSocket)(url, protocol, {
    // ws passes this on to the socket, although its types omit it.
    ...{ lookup: options.address === undefined ? sharedLookup : fixedLookup(options.address) },
    ...otherTlsOptions,
    ...(ca !== undefined && { ca: Array.isArray(ca) ? [...ca] : (ca as string | Buffer) }),
    perMessageDeflate: false,
    // ws would queue a pong for every ping without limit; `WebSocketConnection` answers them.
    autoPong: false,
    maxPayload: maxFrameBytes,
    handshakeTimeout: connectTimeoutMs,
    followRedirects: false,
  })
  const connection = new WebSocketConnection(socket, options.clock, closeTimeoutMs, undefined, tls)
  socket.once('upgrade', ({ socket: rawSocket }) => {
    connection.setRawSocket(rawSocket)
    if (isBackground) rawSocket.unref()
    // Wait for `open`, so that ws registers its data listener first and handles a frame before it is counted.
    if (isGuarded) socket.once('open', () => connection.guard())
  })
  connection.attach(handler)
  return connection
}

/** Size of the header and mask of a client's frame (RFC 6455, 5.2). */
const headerBytes = (length: number): number => (length < 126 ? 6 : length < 65_536 ? 8 : 14)

/**
 * Tells the handler how many received bytes do not form a complete frame yet, which ws buffers internally.
 * @returns a function to call with the payload of each complete message
 */
const countPartialFrames = (socket: WebSocket, rawSocket: Socket, handler: SocketHandler) => {
  let partialBytes = 0
  const count = (bytes: number) => {
    partialBytes += bytes
    handler.receiving?.(partialBytes)
  }
  const subtractFrame = ({ length }: Buffer) => count(-Math.min(partialBytes, length + headerBytes(length)))
  // Counted before ws handles the bytes, so that the limit applies in time.
  rawSocket.prependListener('data', (chunk: Buffer) => count(chunk.length))
  socket.on('ping', subtractFrame).on('pong', subtractFrame)
  return subtractFrame
}
