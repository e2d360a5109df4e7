/**
 * The HTTP side of the identity listener, through which other services check and end sessions. It authenticates the
 * callers, parses their OAuth 2.0 form requests, and passes them to endpoints.ts.
 */
import { hash } from 'node:crypto'
import type { IncomingMessage } from 'node:http'
import { isSojournError, SojournError } from '@sojourn/core/internal'
import type { TokenScope } from '@sojourn/gateway'
import { type HttpAnswer, readBody } from '@sojourn/net'
import type { ServerContext } from '../context.js'
import { type HttpListener, type HttpRoute, listenForHttp } from '../http-listener.js'
import type { Part } from '../part.js'
import { authorizeCaller } from './callers.js'
import { introspect, logOut, revoke } from './endpoints.js'
import { type IdentityKeys, loadIdentityKeys } from './keys.js'
import { errorAnswer, toOAuthErrorAnswer } from './oauth-errors.js'

type EndpointName = 'jwks' | 'introspect' | 'revoke' | 'logout'

interface Endpoint extends HttpRoute {
  readonly name: EndpointName
}

/** How long clients may cache the key set, in seconds. It equals the default lifetime of a token. */
const JWKS_MAX_AGE_SECONDS = 300
/** RFC 7009 and Back-Channel Logout define an empty response. */
const EMPTY_ANSWER: HttpAnswer = { text: '' }

/** Runs the identity listener if `identity.port` is set. */
export class IdentityPart implements Part {
  readonly keys: IdentityKeys
  /** Undefined if the listener is disabled. */
  listener: HttpListener | undefined
  readonly #server: ServerContext
  /** True once the replica has caught up, even if peers go offline later. Before that, live sessions may be missing. */
  #isReady = false

  /** @throws INVALID_OPTION if the configured keys are invalid */
  constructor(server: ServerContext) {
    const { config, clock, metrics, throttle } = server
    this.#server = server
    this.keys = loadIdentityKeys({
      settings: config.settings.identity,
      clock,
      sessions: () => server.opened.region,
      onFetchError(file, error) {
        metrics.countReload(file, error)
        throttle.warn(
          file,
          { file, why: error.message },
          'keys of the issuer are not available. Check identity.keysFile, and the keysFile or keysUrl of identity.logout',
        )
      },
    })
  }

  /** @throws INVALID_OPTION if the address cannot be listened on */
  async start(): Promise<void> {
    const { config, tls, metrics, throttle } = this.#server
    const { host, port, limits } = config.settings.identity
    if (port === undefined) return
    this.listener = await listenForHttp({
      name: 'identity',
      host,
      port,
      createServer: tls.identity.createServer,
      limits,
      routes: this.#createRoutes(),
      answerUnmatched: (endpoint) =>
        endpoint === undefined
          ? errorAnswer(404, 'invalid_request', 'there is nothing at this path')
          : {
              ...errorAnswer(405, 'invalid_request', `this endpoint takes ${endpoint.method}`),
              headers: { allow: endpoint.method },
            },
      answerError: (error, endpoint) => {
        if (endpoint) metrics.countIdentityRequest(endpoint.name, outcomeOf(error))
        return toOAuthErrorAnswer(error, (bug) => throttle.unexpected(bug))
      },
    })
  }

  async stop(): Promise<void> {
    await this.listener?.drain()
  }

  #createRoutes(): ReadonlyMap<string, Endpoint> {
    const { config, opened, metrics } = this.#server
    const { tokens, logouts } = this.keys
    const host = { sessions: opened.sessions, tokens, issuer: config.settings.identity.issuer }
    const answerIntrospect = async (token: string) => {
      const json = await introspect(host, token)
      return { outcome: json.active ? 'active' : 'inactive', answer: { json } }
    }
    const answerRevoke = async (token: string) => ({ outcome: await revoke(host, token), answer: EMPTY_ANSWER })
    const routes = new Map([
      ['/introspect', this.#formEndpoint('introspect', 'read', 'token', answerIntrospect)],
      ['/revoke', this.#formEndpoint('revoke', 'write', 'token', answerRevoke)],
    ])
    if (tokens) {
      const answer = async (request: IncomingMessage) => {
        const keySet = answerJwks(request, tokens.jwks())
        metrics.countIdentityRequest('jwks', 'ok')
        return keySet
      }
      routes.set('/.well-known/jwks.json', { name: 'jwks', method: 'GET', answer })
    }
    if (logouts) {
      const answer = async (token: string) => ({ outcome: await logOut(host, logouts, token), answer: EMPTY_ANSWER })
      routes.set('/backchannel-logout', this.#formEndpoint('logout', undefined, 'logout_token', answer))
    }
    return routes
  }

  /** Creates an endpoint for a form with one parameter. @param scope the required scope; undefined if public */
  #formEndpoint(
    name: EndpointName,
    scope: TokenScope | undefined,
    parameter: string,
    handle: (value: string) => Promise<{ readonly outcome: string; readonly answer: HttpAnswer }>,
  ): Endpoint {
    const { config, opened, tokens, metrics } = this.#server
    const { maxBodyBytes } = config.settings.identity.limits
    const answer: Endpoint['answer'] = async (request, _url, onAuthenticated) => {
      if (scope !== undefined) {
        authorizeCaller(request.headers, tokens, scope)
        onAuthenticated()
      }
      this.#isReady ||= opened.region.readiness.mayOpen
      if (!this.#isReady)
        throw new SojournError('OVERLOADED', 'the region is catching up with the others. Try again later')
      const result = await handle(await readFormParameter(request, parameter, maxBodyBytes))
      metrics.countIdentityRequest(name, result.outcome)
      return result.answer
    }
    return { name, method: 'POST', answer }
  }
}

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
