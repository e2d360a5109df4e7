/**
 * The HTTP server behind the admin and identity listeners. It routes requests by path, enforces timeouts, and rejects
 * requests from web pages. Authenticated and unauthenticated connections have separate limits, so strangers cannot lock
 * out callers that have a token.
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { SojournError } from '@sojourn/core/internal'
import {
  AdmittedConnections,
  ConnectionBudget,
  type CreateServer,
  type HttpAnswer,
  listenOn,
  sendHttpResponse,
  type UnauthenticatedStatus,
} from '@sojourn/net'
import type { HttpLimits } from './http-limits.js'

export interface HttpRoute {
  readonly method: 'GET' | 'POST'
  /** Also accepts `OPTIONS`, with which some load balancers probe. */
  readonly acceptsOptions?: boolean
  /** Accepts requests from web pages, so it must check their origin itself. */
  readonly acceptsWebPages?: boolean
  /**
   * Handles a request.
   * @param onAuthenticated call it once the caller has presented a valid token; it may throw OVERLOADED
   * @param closeSignal returns a signal that aborts when the response or connection ends; call it before any `await`
   */
  answer(
    request: IncomingMessage,
    url: URL,
    onAuthenticated: () => void,
    closeSignal: () => AbortSignal,
  ): Promise<HttpAnswer>
}

export interface HttpListenerOptions<R extends HttpRoute> {
  /** The listener's name, which prefixes its settings: `admin` or `identity`. */
  readonly name: string
  readonly host: string
  readonly port: number
  readonly createServer: CreateServer
  readonly limits: HttpLimits
  /** The routes, by path. */
  readonly routes: ReadonlyMap<string, R>
  /** Answers a request with an unknown path (`route` is undefined) or the wrong method. */
  readonly answerUnmatched: (route: R | undefined, request: IncomingMessage) => HttpAnswer
  readonly answerError: (error: unknown, route: R | undefined) => HttpAnswer
}

export interface HttpListener {
  readonly address: { readonly host: string; readonly port: number }
  /** Connections that have not presented a valid token. */
  readonly unauthenticated: UnauthenticatedStatus
  /** Refuses new requests and aborts those in progress. */
  close(): Promise<void>
  /** Refuses new requests, and lets those in progress finish. */
  drain(): Promise<void>
}

/** The interval at which Node.js checks for connections that exceed their time. */
const CHECK_INTERVAL_MS = 1_000

/** @throws INVALID_OPTION if it cannot listen on the address */
export const listenForHttp = async <R extends HttpRoute>(options: HttpListenerOptions<R>): Promise<HttpListener> => {
  const { name, createServer, host, port, limits } = options
  const { maxHeadersMs, maxRequestMs, maxIdleMs, maxUnauthenticated, maxUnauthenticatedPerAddress } = limits
  const budget = new ConnectionBudget({ max: maxUnauthenticated, maxPerAddress: maxUnauthenticatedPerAddress })
  /** The responses in progress, with their connections. A connection without one is idle. */
  const openResponses = new Map<ServerResponse, Socket>()
  const isIdle = (socket: Socket) => ![...openResponses.values()].includes(socket)
  const authenticated = new AdmittedConnections(budget, limits.maxConnections, `${name}.limits.maxConnections`, isIdle)
  let isDraining = false
  const server = createServer(
    {
      headersTimeout: maxHeadersMs,
      requestTimeout: Math.max(maxHeadersMs, maxRequestMs),
      keepAliveTimeout: maxIdleMs,
      connectionsCheckingInterval: CHECK_INTERVAL_MS,
    },
    (request, response) => {
      openResponses.set(response, request.socket)
      response.once('close', () => openResponses.delete(response))
      if (isDraining) closeConnectionAfter(response)
      respond(options, authenticated, request, () => createCloseSignal(response))
        .then((answer) => sendHttpResponse(response, answer, request.method === 'HEAD'))
        // The caller has disconnected, or a stream failed midway. A partial response must not look complete.
        .catch(() => response.destroy())
    },
  )
  budget.watch(server)
  const address = await listenOn(server, { name, option: `${name}.port`, host, port })
  const closeServer = () => new Promise<void>((resolve) => void server.close(() => resolve()))
  return {
    address,
    get unauthenticated() {
      return budget.status
    },
    close() {
      const closing = closeServer()
      server.closeAllConnections()
      return closing
    },
    drain() {
      isDraining = true
      const closing = closeServer()
      for (const response of openResponses.keys()) closeConnectionAfter(response)
      server.closeIdleConnections()
      return closing
    },
  }
}

const respond = async <R extends HttpRoute>(
  { name, routes, answerUnmatched, answerError }: HttpListenerOptions<R>,
  authenticated: AdmittedConnections,
  request: IncomingMessage,
  closeSignal: () => AbortSignal,
): Promise<HttpAnswer> => {
  let route: R | undefined
  try {
    const url = parseTarget(request.url)
    route = routes.get(url.pathname)
    if (route === undefined || !acceptsMethod(route, request.method)) return answerUnmatched(route, request)
    // A web page can send requests to any address that the browser reaches. Browsers add an Origin header to those,
    // while services and the command line do not.
    if (request.headers.origin !== undefined && !route.acceptsWebPages)
      throw new SojournError('SCOPE_REFUSED', `the ${name} listener refuses requests from web pages`)
    return await route.answer(request, url, () => authenticated.add(request.socket), closeSignal)
  } catch (error) {
    return answerError(error, route)
  }
}

const createCloseSignal = (response: ServerResponse): AbortSignal => {
  const controller = new AbortController()
  const { socket } = response.req
  const onClose = () => {
    socket.off('close', onClose)
    controller.abort()
  }
  response.once('close', onClose)
  // A pipelined response that waits behind another one gets no event when the connection closes.
  socket.once('close', onClose)
  return controller.signal
}

const acceptsMethod = ({ method, acceptsOptions }: HttpRoute, requested: string | undefined): boolean =>
  requested === method ||
  (method === 'GET' && (requested === 'HEAD' || (acceptsOptions === true && requested === 'OPTIONS')))

const closeConnectionAfter = (response: ServerResponse): void => {
  if (!response.headersSent) response.setHeader('connection', 'close')
}

const BASE_URL = 'http://listener'

/** Parses the target of a request. @throws FRAME_INVALID if it is not a path on this listener */
const parseTarget = (target = ''): URL => {
  const url = target.startsWith('/') && URL.canParse(target, BASE_URL) ? new URL(target, BASE_URL) : undefined
  // `//name/path` would name another host.
  if (url?.origin === BASE_URL) return url
  throw new SojournError('FRAME_INVALID', 'the target of the request is not a path')
}
