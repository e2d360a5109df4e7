/**
 * The HTTP routes `POST /calls` and `POST /calls/<name>`, for clients that keep no connection open, such as edge
 * functions and curl, and their description. This file authenticates a request, and then hands it to its
 * route.
 */

import type { IncomingMessage, ServerResponse } from 'node:http'
import { httpStatusOf, SojournError } from '@sojourn/core/internal'
import { BEARER_CHALLENGE, type RequestHandler, readBodyBytes, sendHttpResponse } from '@sojourn/net'
import { CALLS_PATH, errorToJson, PATIENCE_HEADER } from '@sojourn/wire'
import { toClientError } from './answers.js'
import { BatchCalls, parseBatch } from './batch.js'
import { CallExchange } from './call-exchange.js'
import type { ConnectionHost } from './connection-host.js'
import { describeHttpApi, OPENAPI_PATH } from './openapi.js'
import { serveSingleCall } from './single-call.js'

const SINGLE_CALL_PREFIX = `${CALLS_PATH}/`

const UNAUTHORIZED = 401
const METHOD_NOT_ALLOWED = 405
/** 421 Misdirected Request (RFC 9110): the request is a retry that was meant for another server. */
const MISDIRECTED = 421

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
  if (url !== CALLS_PATH) return serveSingleCall(exchange, url.slice(SINGLE_CALL_PREFIX.length), body, key)
  const batch = parseBatch(host, body, key, headers[PATIENCE_HEADER]?.toString())
  if (batch.server === undefined || batch.server === host.serverId) new BatchCalls(exchange).serve(batch)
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
