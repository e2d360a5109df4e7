/**
 * The HTTP routes `POST /calls` and `POST /calls/<name>`, for clients that keep no connection open, such as edge
 * functions and curl. This file authenticates and validates a request, and then hands it to a `CallExchange`.
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { httpStatusOf, SojournError } from '@sojourn/core/internal'
import { parseJson, type RequestHandler, readBody } from '@sojourn/net'
import { CALLS_BODY, CALLS_PATH, checkJson, errorToJson } from '@sojourn/wire'
import { toClientError } from './answers.js'
import { CallExchange } from './call-exchange.js'
import type { ConnectionHost } from './connection-host.js'
import { overloadedError } from './limits.js'

const SINGLE_CALL_PREFIX = `${CALLS_PATH}/`

/** 421 Misdirected Request (RFC 9110): the request is a retry that was meant for another server. */
const MISDIRECTED = 421

/** Rejects the whole body if it has too many calls, because each rejection would cost an answer. @throws OVERLOADED */
const checkCallCount = (body: unknown, limit: number): void => {
  const { calls } = (body ?? {}) as { readonly calls?: unknown }
  if (!Array.isArray(calls) || calls.length <= limit) return
  throw overloadedError(
    limit,
    `the request has ${calls.length} calls, and may have ${limit} (maxInFlight). None was made`,
  )
}

/** Rejects the whole body if a call needs a later version, so that the client can adapt it. @throws LINK_VERSION */
const checkVersion = (body: unknown, limit: number): void => {
  const { version } = (body ?? {}) as { readonly version?: unknown }
  if (typeof version !== 'number' || version <= limit) return
  const message = `the request needs version ${version} of the client protocol, and the server speaks ${limit}`
  throw new SojournError('LINK_VERSION', message, { limit })
}

export const callRequests = (host: ConnectionHost): RequestHandler => ({
  maxConnections: host.limits.maxConnections,
  answer(request, response, onAuthenticated) {
    if (request.url !== CALLS_PATH && !request.url?.startsWith(SINGLE_CALL_PREFIX)) return false
    serve(host, request, response, onAuthenticated).catch((error: unknown) => refuse(host, response, error))
    return true
  },
})

const serve = async (
  host: ConnectionHost,
  request: IncomingMessage,
  response: ServerResponse,
  onAuthenticated: () => void,
): Promise<void> => {
  const { headers, method, url = '' } = request
  // Only browsers send Origin, and a web page must never hold a server token.
  if (headers.origin !== undefined)
    throw new SojournError('SCOPE_REFUSED', 'web pages cannot call a server of sessions')
  if (method !== 'POST') throw new SojournError('FRAME_INVALID', `${CALLS_PATH} takes POST requests`)
  const { limits, connections, totals } = host
  const token = /^Bearer +(\S+) *$/i.exec(headers.authorization ?? '')?.[1] ?? ''
  const principal = host.authenticate(token, 'send Authorization: Bearer and a token')
  if (connections.isDraining) throw new SojournError('UNAVAILABLE', 'the server is stopping')
  onAuthenticated()
  const exchange = connections.add(new CallExchange(host, response, principal, token))
  connections.admit(exchange)
  totals.accepted++
  const { maxFrameBytes } = limits
  // Charge the body to the memory budget before reading it.
  exchange.setReceivedBytes(Math.min(Number(headers['content-length'] ?? maxFrameBytes), maxFrameBytes))
  const text = await readBody(request, maxFrameBytes)
  exchange.setReceivedBytes(0)
  totals.bytesIn += text.length
  if (url !== CALLS_PATH) return exchange.serveSingle(url.slice(SINGLE_CALL_PREFIX.length), text)
  const json = parseJson(text, 'the body')
  checkCallCount(json, limits.maxInFlight)
  checkVersion(json, host.version)
  const body = checkJson(CALLS_BODY, json, 'FRAME_INVALID', 'the body')
  if (body.server === undefined || body.server === host.serverId) exchange.serve(body, text.length)
  else
    refuse(host, response, new SojournError('UNAVAILABLE', 'another server answers at this address now'), MISDIRECTED)
}

const refuse = (host: ConnectionHost, response: ServerResponse, cause: unknown, status?: number): void => {
  host.reportIfBug(cause)
  const error = toClientError(cause)
  host.countRefusal(error.code)
  if (response.headersSent) {
    response.destroy()
    return
  }
  response.removeHeader('keep-alive')
  response.writeHead(status ?? httpStatusOf(error.code), { 'content-type': 'application/json', connection: 'close' })
  response.end(`${JSON.stringify({ error: errorToJson(error) })}\n`)
}
