/**
 * The WebSocket server that accepts both links from other regions and clients. It limits the number, time and bytes of
 * connections that have not authenticated, and can also serve plain HTTP requests on the same port.
 */
import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { type Clock, SojournError } from '@sojourn/core/internal'
import type { WebSocketServer } from 'ws'
import { AdmittedConnections } from './admitted-connections.js'
import { ConnectionBudget, type ConnectionBudgetOptions, type UnauthenticatedStatus } from './connection-budget.js'
import { loadHttp } from './http-module.js'
import { type ListeningAddress, listenOn } from './listening.js'
import type { CreateServer } from './tls.js'
import { type SocketConnection, type SocketHandler, WebSocketConnection } from './websocket.js'
import { loadWs } from './websocket-library.js'

/** Handles the plain HTTP requests to a WebSocket listener. */
export interface RequestHandler {
  /** The most connections with a valid token. Beyond it, the least recently used idle one is closed. */
  readonly maxConnections: number
  /**
   * Returns false if it does not handle the request.
   * @param authenticated call it once the caller has presented a valid token, so that the connection stays open for
   * further requests. It throws OVERLOADED if the limit is reached and no connection is idle
   */
  answer(request: IncomingMessage, response: ServerResponse, authenticated: () => void): boolean
}

export interface WebSocketListenerOptions extends ListeningAddress {
  /** The subprotocol. Clients that offer only others get none. */
  readonly protocol: string
  /** The response body for requests that are not WebSocket upgrades. */
  readonly notice: string
  /** Handles requests that are not upgrades. Those that it declines get the notice. Default: none. */
  readonly requests?: RequestHandler | undefined
  readonly maxFrameBytes: number
  /** Time for a connection to become a WebSocket, milliseconds. */
  readonly upgradeTimeoutMs: number
  /** Limits of unauthenticated connections. */
  readonly unauthenticated: ConnectionBudgetOptions
  /** Origins of web pages that may connect, such as `https://app.example.net`. Only browsers send an origin. */
  readonly allowedOrigins: readonly string[]
  /** If true, the listener and its connections do not keep the process alive. Default: false. */
  readonly isBackground?: boolean
  readonly clock: Clock
  /** Default: the plain `createServer` of `node:http`. */
  readonly createServer?: CreateServer | undefined
}

export interface WebSocketListener {
  readonly address: { readonly host: string; readonly port: number }
  readonly unauthenticated: UnauthenticatedStatus
  /** Accepts no more connections, and keeps the open ones. */
  stop(): void
  /** Closes all connections, and resolves when they have ended. */
  close(): Promise<void>
}

const EVICTION_MESSAGE = 'too many unauthenticated connections (maxHandshakes, maxHandshakesPerAddress)'

/**
 * Listens for WebSockets. Messages are not compressed: they are small, and compression takes memory per connection.
 * @example const listener = await listenForWebSockets(options, (connection) => new EchoHandler(connection))
 * @param accept returns the handler of a new, open connection. The handler calls `authenticated` once it has verified
 * the other side
 * @throws INVALID_OPTION if the process cannot listen on the address
 */
export const listenForWebSockets = async (
  options: WebSocketListenerOptions,
  accept: (connection: SocketConnection) => SocketHandler,
): Promise<WebSocketListener> => {
  const budget = new ConnectionBudget(options.unauthenticated)
  const http = createHttpServer(options, budget)
  // Close the connection after a plain request, so that no load balancer reuses it. A valid token keeps it open.
  http.prependListener('request', (_request, response) => response.setHeader('connection', 'close'))
  budget.watch(http)
  const server = createWebSocketServer(http, options)
  server.on('connection', (socket, { socket: rawSocket, url }) => {
    const connection = new WebSocketConnection(socket, options.clock, undefined, url)
    connection.setRawSocket(rawSocket)
    connection.guard(() => budget.authenticated(rawSocket))
    budget.refuseWith(rawSocket, (error) =>
      connection.refuse(error ?? new SojournError('OVERLOADED', EVICTION_MESSAGE)),
    )
    connection.attach(accept(connection))
  })
  // The HTTP server does not know a connection before its first byte, or during its TLS handshake.
  const rawSockets = new Set<Socket>()
  http.on('connection', (rawSocket: Socket) => {
    rawSockets.add(rawSocket)
    rawSocket.once('close', () => rawSockets.delete(rawSocket))
  })
  const address = await listenOn(http, options)
  if (options.isBackground) {
    http.unref()
    http.on('connection', (rawSocket) => rawSocket.unref())
  }
  const closed = new Promise<void>((resolve) => http.once('close', resolve))
  const stop = () => {
    if (!http.listening) return
    server.close()
    http.close()
    http.closeIdleConnections()
  }
  return {
    address,
    get unauthenticated() {
      return budget.status
    },
    stop,
    async close() {
      stop()
      for (const socket of server.clients) socket.terminate()
      http.closeAllConnections()
      for (const rawSocket of rawSockets) rawSocket.destroy()
      await closed
    },
  }
}

/** Load balancers and `fetch` keep idle connections for up to ten minutes, and fail if the server closes one first. */
const IDLE_TIMEOUT_MS = 620_000

const createHttpServer = (
  { notice, upgradeTimeoutMs, requests, createServer = loadHttp().createServer }: WebSocketListenerOptions,
  budget: ConnectionBudget,
): Server => {
  const busySockets = new Set<Socket>()
  const isIdle = (socket: Socket) => !busySockets.has(socket)
  const admitted = requests && new AdmittedConnections(budget, requests.maxConnections, 'maxConnections', isIdle)
  return createServer(
    {
      // Java's HttpClient and `curl --http2` offer `Upgrade: h2c` with every request. A server may ignore that.
      shouldUpgradeCallback: ({ headers }) => headers.upgrade?.toLowerCase() === 'websocket',
      headersTimeout: upgradeTimeoutMs,
      requestTimeout: upgradeTimeoutMs,
      keepAliveTimeout: requests ? IDLE_TIMEOUT_MS : upgradeTimeoutMs,
      connectionsCheckingInterval: Math.ceil(upgradeTimeoutMs / 2),
    },
    (request, response) => {
      const { socket } = request
      busySockets.add(socket)
      response.once('close', () => busySockets.delete(socket))
      const onAuthenticated = () => {
        admitted!.add(socket)
        response.removeHeader('connection')
        response.setHeader('keep-alive', `timeout=${IDLE_TIMEOUT_MS / 1_000}`)
      }
      if (requests?.answer(request, response, onAuthenticated)) return
      response.writeHead(426, { 'content-type': 'text/plain', upgrade: 'websocket' })
      response.end(notice)
    },
  )
}

const createWebSocketServer = (
  http: Server,
  { protocol, maxFrameBytes, allowedOrigins }: WebSocketListenerOptions,
): WebSocketServer => {
  const server = new (loadWs().WebSocketServer)({
    server: http,
    perMessageDeflate: false,
    // ws would queue a pong for every ping without limit; `WebSocketConnection` answers them.
    autoPong: false,
    maxPayload: maxFrameBytes,
    handleProtocols: (protocols) => (protocols.has(protocol) ? protocol : false),
    // Browsers let any web page open WebSockets to any address that they can reach.
    verifyClient: ({ origin }, done) => {
      if (origin === undefined || allowedOrigins.includes(origin)) done(true)
      else done(false, 403, 'the origin of this web page is not in allowedOrigins')
    },
  })
  // `http` reports its own errors. Without a listener, ws would throw its copies.
  server.on('error', () => {})
  return server
}
