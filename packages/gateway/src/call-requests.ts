/**
 * The HTTP routes `POST /calls` and `POST /calls/<name>`, for clients that keep no connection open, such as edge
 * functions and curl, and their description. This file authenticates and validates a request, and then hands it to a
 * `CallExchange`.
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { httpStatusOf, SojournError } from '@sojourn/core/internal'
import {
  BEARER_CHALLENGE,
  decodeBody,
  parseJsonBatch,
  type RequestHandler,
  readBodyBytes,
  sendHttpResponse,
} from '@sojourn/net'
import { CALLS_BODY, CALLS_PATH, checkJson, errorToJson } from '@sojourn/wire'
import { toClientError } from './answers.js'
import { CallExchange, type ParsedBatch } from './call-exchange.js'
import type { ConnectionHost } from './connection-host.js'
import { overloadedError } from './limits.js'
import { describeHttpApi, OPENAPI_PATH } from './openapi.js'

const SINGLE_CALL_PREFIX = `${CALLS_PATH}/`

const UNAUTHORIZED = 401
const METHOD_NOT_ALLOWED = 405
/** 421 Misdirected Request (RFC 9110): the request is a retry that was meant for another server. */
const MISDIRECTED = 421

/** Every version of our `fetch` client begins a body like this. The released ones have no other sign. */
const CLIENT_BODY_START = /^\{"name":"[\da-f]{32}",/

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

/** @throws FRAME_INVALID, INVALID_DATA, OVERLOADED, LINK_VERSION */
const parseBatch = ({ limits, version }: ConnectionHost, body: Buffer, key: string | undefined): ParsedBatch => {
  const text = decodeBody(body)
  const { json, faultOf } = parseJsonBatch(text)
  checkCallCount(json, limits.maxInFlight)
  checkVersion(json, version)
  const fields = checkJson(CALLS_BODY, json, 'FRAME_INVALID', 'the body')
  return {
    ...fields,
    key,
    bytes: body.length,
    faultOf,
    isFromClient: CLIENT_BODY_START.test(text),
  }
}

/** Returns the methods of a route, or undefined if there is no such route. */
const methodsAt = (url: string): readonly string[] | undefined => {
  if (url === CALLS_PATH || url.startsWith(SINGLE_CALL_PREFIX)) return ['POST']
  return url === OPENAPI_PATH ? ['GET', 'HEAD'] : undefined
}

export const callRequests = (host: ConnectionHost): RequestHandler => ({
  maxConnections: host.limits.maxConnections,
  answer(request, response, onAuthenticated) {
    const { headers, method = '', url = '' } = request
    const methods = methodsAt(url)
    if (methods === undefined) return false
    // Only browsers send Origin, and a web page must never hold a server token.
    if (headers.origin !== undefined) {
      refuse(host, response, new SojournError('SCOPE_REFUSED', 'web pages cannot call a server of sessions'))
    } else if (!methods.includes(method)) {
      response.setHeader('allow', methods.join(', '))
      const error = new SojournError('FRAME_INVALID', `this route takes ${methods[0]} requests`)
      refuse(host, response, error, METHOD_NOT_ALLOWED)
    } else {
      serve(host, request, response, onAuthenticated).catch((error: unknown) => refuse(host, response, error))
    }
    return true
  },
})

const serve = async (
  host: ConnectionHost,
  request: IncomingMessage,
  response: ServerResponse,
  onAuthenticated: () => void,
): Promise<void> => {
  const { headers, url = '' } = request
  const { limits, connections, totals } = host
  const token = /^Bearer +(\S+) *$/i.exec(headers.authorization ?? '')?.[1] ?? ''
  const principal = host.authenticate(token, 'send Authorization: Bearer and a token')
  if (connections.isDraining) throw new SojournError('UNAVAILABLE', 'the server is stopping')
  onAuthenticated()
  if (url === OPENAPI_PATH) return sendHttpResponse(response, { json: describeHttpApi() }, request.method === 'HEAD')
  const exchange = connections.add(new CallExchange(host, response, principal, token))
  connections.admit(exchange)
  totals.accepted++
  const body = await readBodyBytes(request, limits.maxFrameBytes, (bytes) => exchange.setReceivedBytes(bytes))
  exchange.setReceivedBytes(0)
  totals.bytesIn += body.length
  const key = headers['idempotency-key']?.toString() || undefined
  if (url !== CALLS_PATH) return exchange.serveSingle(url.slice(SINGLE_CALL_PREFIX.length), body, key)
  const batch = parseBatch(host, body, key)
  if (batch.server === undefined || batch.server === host.serverId) exchange.serve(batch)
  else
    refuse(host, response, new SojournError('UNAVAILABLE', 'another server answers at this address now'), MISDIRECTED)
}

const refuse = (host: ConnectionHost, response: ServerResponse, cause: unknown, givenStatus?: number): void => {
  host.reportIfBug(cause)
  const error = toClientError(cause)
  host.countRefusal(error.code)
  if (response.headersSent) {
    response.destroy()
    return
  }
  const status = givenStatus ?? httpStatusOf(error.code)
  const challenge = status === UNAUTHORIZED && BEARER_CHALLENGE
  response.removeHeader('keep-alive')
  response.writeHead(status, { 'content-type': 'application/json', connection: 'close', ...challenge })
  response.end(`${JSON.stringify({ error: errorToJson(error) })}\n`)
}
