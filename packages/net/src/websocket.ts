/**
 * Adapts the ws library to the `Connection` port, for both dialed and accepted WebSockets. It carries binary frames
 * only, and reports why a connection closed.
 */
import type { X509Certificate } from 'node:crypto'
import type { Socket } from 'node:net'
import type { Clock, Connection, ConnectionFault, ConnectionHandler, ErrorCode } from '@sojourn/core/internal'
import type { WebSocket } from 'ws'
import { Admission } from './admission.js'
import { verifiedCertificate } from './certificate.js'
import type { TlsOptions } from './tls.js'
import { CLOSE_TIMEOUT_MS, closeWebSocket, frameFault } from './websocket-closing.js'
import { errorText, faultOf } from './websocket-faults.js'
import { loadWs } from './websocket-library.js'

/** The code of a connection that ended without a close frame (RFC 6455, 7.1.5). */
const ABNORMAL_CLOSE = 1006

/** A connection with flow control. */
export interface SocketConnection extends Connection {
  /** Lifts the limits for unauthenticated connections. Call it once the other side has proved its identity. */
  authenticated(): void
  /** The verified certificate of the other side, while the connection is open. */
  readonly certificate?: X509Certificate | undefined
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
export const interceptClose = (handler: SocketHandler, closed: SocketHandler['closed']): Required<SocketHandler> => ({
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
  #admission: Admission | undefined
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

  /** @param url the path and query that the other side dialed, for an accepted connection */
  constructor(socket: WebSocket, clock: Clock, closeTimeoutMs = CLOSE_TIMEOUT_MS, url?: string) {
    this.#socket = socket
    this.url = url
    this.#clock = clock
    this.#closeTimeoutMs = closeTimeoutMs
    socket.on('error', (error: Error & { code?: string }) => {
      this.#failure ??= { why: errorText(error), code: frameFault(error), fault: faultOf(error) }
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
    if (this.#socket.readyState === this.#socket.OPEN)
      this.#socket.send(frame, { binary: true }, () => this.#handler?.drained())
  }

  get bufferedBytes(): number {
    return this.#socket.bufferedAmount
  }

  get certificate(): X509Certificate | undefined {
    return verifiedCertificate(this.#rawSocket)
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

  close(why: string): void {
    if (this.#socket.readyState === this.#socket.CONNECTING) this.#socket.terminate()
    else closeWebSocket(this.#socket, this.#clock, why, this.#closeTimeoutMs)
  }

  destroy(): void {
    this.#socket.terminate()
  }

  authenticated(): void {
    this.#admission?.authenticated()
  }

  /** Limits what the other side may send until it is authenticated. */
  guard(admission: Admission): void {
    this.#admission = admission
    admission.onRefused(({ message, code }) => {
      this.#failure ??= { why: message, code }
    })
  }

  /** Starts to pass events to the handler. `rawSocket` is the socket under the WebSocket, if it is already known. */
  attach(handler: SocketHandler, rawSocket?: Socket): void {
    const socket = this.#socket
    if (rawSocket) this.setRawSocket(rawSocket)
    const partialFrame =
      rawSocket &&
      handler.receiving &&
      new PartialFrameCounter(socket, rawSocket, (bytes) => handler.receiving?.(bytes))
    this.#handler = handler
    socket.on('open', () => handler.opened?.())
    socket.on('message', (data: Buffer, isBinary: boolean) => {
      partialFrame?.subtractFrame(data.length)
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
  /** Time for the other side to answer a close, milliseconds; 0 destroys the socket at once. Default 1,000. */
  readonly closeTimeoutMs?: number
  /** If true, limits what the other side may send until `authenticated` is called; see `Admission`. Default: false. */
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
  const {
    protocol,
    maxFrameBytes,
    connectTimeoutMs,
    closeTimeoutMs,
    isGuarded = false,
    isBackground = false,
    tls = {},
    clock,
  } = options
  const { ca, ...otherTlsOptions } = tls
  const socket = new (loadWs().WebSocket)(url, protocol, {
    ...otherTlsOptions,
    ...(ca !== undefined && { ca: Array.isArray(ca) ? [...ca] : (ca as string | Buffer) }),
    perMessageDeflate: false,
    // ws would queue a pong for every ping without limit; `WebSocketConnection` answers them.
    autoPong: false,
    maxPayload: maxFrameBytes,
    handshakeTimeout: connectTimeoutMs,
    followRedirects: false,
  })
  const connection = new WebSocketConnection(socket, clock, closeTimeoutMs)
  socket.once('upgrade', ({ socket: rawSocket }) => {
    connection.setRawSocket(rawSocket)
    if (isBackground) rawSocket.unref()
    // Wait for `open`, so that ws registers its data listener first and handles a frame before it is counted.
    if (isGuarded) socket.once('open', () => connection.guard(new Admission(socket, rawSocket, clock)))
  })
  connection.attach(handler)
  return connection
}

/** Size of the header and mask of a client's frame (RFC 6455, 5.2). */
const headerBytes = (length: number): number => (length < 126 ? 6 : length < 65_536 ? 8 : 14)

/** Counts the received bytes that do not form a complete frame yet, which ws buffers internally. */
class PartialFrameCounter {
  readonly #onChange: (bytes: number) => void
  #bytes = 0

  /** @param rawSocket the TCP or TLS socket under the WebSocket */
  constructor(socket: WebSocket, rawSocket: Socket, onChange: (bytes: number) => void) {
    this.#onChange = onChange
    // Counted before ws handles the bytes, so that the limit applies in time.
    rawSocket.prependListener('data', (chunk: Buffer) => this.#count(chunk.length))
    socket.on('ping', (data: Buffer) => this.subtractFrame(data.length))
    socket.on('pong', (data: Buffer) => this.subtractFrame(data.length))
  }

  /** Subtracts a complete frame. @param length the size of its payload in bytes */
  subtractFrame(length: number): void {
    this.#count(-Math.min(this.#bytes, length + headerBytes(length)))
  }

  #count(bytes: number): void {
    this.#bytes += bytes
    this.#onChange(this.#bytes)
  }
}
