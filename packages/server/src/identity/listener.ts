/**
 * The HTTP side of the identity listener, through which other services check and end sessions. It authenticates the
 * callers, parses their OAuth 2.0 form requests, and passes them to endpoints.ts.
 */
import { hash } from 'node:crypto'
import type { IncomingMessage } from 'node:http'
import { isSojournError, SojournError } from '@sojourn/core/internal'
import { type CreateServer, type HttpAnswer, readBody } from '@sojourn/net'
import type { TokenBook, TokenScope } from '@sojourn/region/clients'
import { type HttpListener, type HttpRoute, listenForHttp } from '../http-listener.js'
import { authorizeCaller } from './callers.js'
import type { Endpoints } from './endpoints.js'
import type { IdentityLimits } from './limits.js'
import { errorAnswer, toOAuthErrorAnswer } from './oauth-errors.js'

export interface IdentityListenerOptions {
  readonly host: string
  readonly port: number
  readonly createServer: CreateServer
  readonly limits: IdentityLimits
  /** The server tokens with which callers authenticate. */
  readonly tokens: TokenBook
  readonly endpoints: Endpoints
  /** Returns the public keys; undefined if JWTs are not configured. */
  readonly jwks: (() => object) | undefined
  readonly acceptsLogouts: boolean
  /** Returns true once the replica has caught up with its peers. Before that, live sessions may be missing. */
  readonly isReady: () => boolean
  /** Called with the outcome of each request, for the metrics. */
  readonly onAnswered: (endpoint: EndpointName, outcome: string) => void
  /** Called with unexpected errors. */
  readonly onError: (error: unknown) => void
}

export type EndpointName = 'jwks' | 'introspect' | 'revoke' | 'logout'

interface EndpointResult {
  readonly outcome: string
  readonly answer: HttpAnswer
}

interface Endpoint extends HttpRoute {
  readonly name: EndpointName
}

/** How long clients may cache the key set, in seconds. It equals the default lifetime of a token. */
const JWKS_MAX_AGE_SECONDS = 300
/** RFC 7009 and Back-Channel Logout define an empty response. */
const EMPTY_ANSWER: HttpAnswer = { text: '' }

/** @throws INVALID_OPTION if the address cannot be listened on */
export const listenForIdentity = (options: IdentityListenerOptions): Promise<HttpListener> => {
  const { host, port, createServer, limits, onAnswered, onError } = options
  return listenForHttp({
    name: 'identity',
    host,
    port,
    createServer,
    limits,
    routes: createEndpoints(options),
    answerUnmatched: (endpoint) =>
      endpoint === undefined
        ? errorAnswer(404, 'invalid_request', 'there is nothing at this path')
        : {
            ...errorAnswer(405, 'invalid_request', `this endpoint takes ${endpoint.method}`),
            headers: { allow: endpoint.method },
          },
    answerError: (error, endpoint) => {
      if (endpoint) onAnswered(endpoint.name, outcomeOf(error))
      return toOAuthErrorAnswer(error, onError)
    },
  })
}

const createEndpoints = (options: IdentityListenerOptions): ReadonlyMap<string, Endpoint> => {
  const { endpoints, jwks, acceptsLogouts, limits } = options
  /** Creates an endpoint that accepts a form with one parameter. */
  const formEndpoint = (
    name: EndpointName,
    scope: TokenScope | undefined,
    parameter: string,
    handle: (value: string) => Promise<EndpointResult>,
  ) =>
    createEndpoint(options, name, 'POST', scope, async (request) =>
      handle(await readFormParameter(request, parameter, limits.maxBodyBytes)),
    )
  const routes: [path: string, endpoint: Endpoint][] = [
    [
      '/introspect',
      formEndpoint('introspect', 'read', 'token', async (token) => {
        const json = await endpoints.introspect(token)
        return { outcome: json.active ? 'active' : 'inactive', answer: { json } }
      }),
    ],
    [
      '/revoke',
      formEndpoint('revoke', 'write', 'token', async (token) => ({
        outcome: await endpoints.revoke(token),
        answer: EMPTY_ANSWER,
      })),
    ],
  ]
  if (jwks) {
    const answer = async (request: IncomingMessage) => ({ outcome: 'ok', answer: answerJwks(request, jwks()) })
    routes.push(['/.well-known/jwks.json', createEndpoint(options, 'jwks', 'GET', undefined, answer)])
  }
  if (acceptsLogouts) {
    const logOut = async (token: string) => ({ outcome: await endpoints.logout(token), answer: EMPTY_ANSWER })
    routes.push(['/backchannel-logout', formEndpoint('logout', undefined, 'logout_token', logOut)])
  }
  return new Map(routes)
}

/** Wraps a handler with authentication and metrics. @param scope the required scope; undefined if public */
const createEndpoint = (
  { tokens, isReady, onAnswered }: IdentityListenerOptions,
  name: EndpointName,
  method: 'GET' | 'POST',
  scope: TokenScope | undefined,
  handle: (request: IncomingMessage) => Promise<EndpointResult>,
): Endpoint => ({
  name,
  method,
  async answer(request, _url, onAuthenticated) {
    if (scope !== undefined) {
      authorizeCaller(request.headers, tokens, scope)
      onAuthenticated()
    }
    if (method === 'POST' && !isReady())
      throw new SojournError('OVERLOADED', 'the region is catching up with the others. Try again later')
    const { outcome, answer } = await handle(request)
    onAnswered(name, outcome)
    return answer
  },
})

/** Reads one form parameter. @throws FRAME_INVALID, FRAME_TOO_LARGE */
const readFormParameter = async (request: IncomingMessage, name: string, maxBytes: number): Promise<string> => {
  const { 'content-type': type = '' } = request.headers
  if (!/^application\/x-www-form-urlencoded *(;|$)/i.test(type))
    throw new SojournError('FRAME_INVALID', 'send a form: Content-Type: application/x-www-form-urlencoded')
  const values = new URLSearchParams(await readBody(request, maxBytes)).getAll(name)
  if (values.length === 1 && values[0] !== '') return values[0]!
  throw new SojournError('FRAME_INVALID', `the form must have the parameter ${name} once`)
}

const answerJwks = ({ headers }: IncomingMessage, jwks: object): HttpAnswer => {
  const text = JSON.stringify(jwks)
  const etag = `"${hash('sha256', text, 'base64url')}"`
  const cacheHeaders = { 'cache-control': `public, max-age=${JWKS_MAX_AGE_SECONDS}`, etag }
  const isCached = headers['if-none-match']?.split(',').some((tag) => tag.trim().replace(/^W\//, '') === etag)
  return isCached
    ? { status: 304, text: '', headers: cacheHeaders }
    : { text, type: 'application/jwk-set+json', headers: cacheHeaders }
}

/** Returns the error code, or why a token is invalid. The result is a metric label, so it never quotes the caller. */
const outcomeOf = (error: unknown): string => {
  if (!isSojournError(error)) return 'BUG'
  return error.code === 'TOKEN_INVALID' && error.reason !== undefined ? error.reason : error.code
}
