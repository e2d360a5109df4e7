/**
 * Verifies the logout tokens that an OpenID provider sends when a user logs out there (Back-Channel Logout 1.0), so
 * that the app can end that user's sessions.
 */
import {
  type EndReceipt,
  EVERY_SID,
  type SessionApi,
  type SettingsOf,
  settingsReader,
  sleep,
  systemClock,
  type WriteOptions,
} from '@sojourn/core/internal'
import { type errors, jwtVerify } from 'jose'
import { type IssuerKeys, type Jwks, readIssuerKeys } from './issuer-keys.js'
import { parseJwtHeader, sanitizeJoseError } from './jwt-faults.js'
import { type LogoutClaims, logoutTokenError, readLogoutClaims } from './logout-claims.js'
import { LOGOUT_OPTIONS } from './logout-options.js'
import type { LogoutTokensOptions } from './options.generated.js'
import { SeenTokens } from './seen-tokens.js'
import { ALGORITHMS, type TokenAlgorithm } from './token-algorithms.js'

const COMPACT_JWT = /^[\w-]+\.[\w-]+\.[\w-]+$/
/** Providers need not set `typ`, but tokens of another type, such as access tokens, are rejected. */
const ACCEPTED_TYPES: readonly unknown[] = [undefined, 'jwt', 'logout+jwt']
/**
 * Header parameters that ask for unsupported features. Those that offer keys (`jwk`, `jku`, `x5u`, `x5c`) are ignored:
 * some providers always send them, and only the configured keys verify a token.
 */
const FORBIDDEN_HEADERS = ['crit', 'b64', 'zip']

/** A timer may fire a little before the wall clock shows its time. */
const TIMER_ERROR_MS = 10

const readOptions = settingsReader(LOGOUT_OPTIONS, 'logoutTokens')

interface Header {
  readonly alg: TokenAlgorithm
  readonly kid: unknown
}

/** Verifies and carries out the logout tokens of one provider. Create it with `logoutTokens`. */
export class LogoutTokens {
  readonly #settings: SettingsOf<typeof LOGOUT_OPTIONS>
  readonly #seen: SeenTokens
  /** Caches the latest key set, so that it is parsed only once. */
  #parsedKeys: { readonly jwks: Jwks; readonly keys: IssuerKeys } | undefined

  /** @internal */
  constructor(options: LogoutTokensOptions) {
    this.#settings = readOptions(options)
    this.#seen = new SeenTokens(this.#settings.limits.maxRememberedIds)
    const { keys } = this.#settings
    if (typeof keys !== 'function') this.#parseKeySet(keys)
  }

  /**
   * Verifies a logout token, and ends the sessions that it names. The provider can repeat the call: after a failure it
   * tries again, and after a success this process does nothing, so that a replay ends no later login.
   * @example await logouts.end(new URLSearchParams(body).get('logout_token'), sessions)
   * @returns the receipt of `endSubject`, or undefined for a repetition
   * @throws TOKEN_INVALID, with a `reason`; the errors of a `keys` function, and of `endSubject`
   */
  async end(
    jwt: string | null | undefined,
    sessions: Pick<SessionApi, 'endSubject'>,
    options: WriteOptions = {},
  ): Promise<EndReceipt | undefined> {
    const claims = await this.#claimsOf(jwt)
    if (this.#seen.has(claims.jti, this.#now)) return undefined
    const { subject: subjectOf } = this.#settings
    const subject = subjectOf && claims.sub !== undefined ? await subjectOf(claims.sub) : claims.sub
    const receipt = await sessions.endSubject(subject, { ...options, sid: claims.sid ?? EVERY_SID })
    this.#remember(claims)
    return receipt
  }

  /**
   * Only verifies a logout token, and returns its claims. Each token is accepted once: this process remembers it until
   * it expires.
   * @example const { sub, sid } = await logouts.verify(new URLSearchParams(body).get('logout_token'))
   * @throws TOKEN_INVALID, with a `reason`; the errors of a `keys` function
   */
  async verify(jwt: string | null | undefined): Promise<LogoutClaims> {
    const claims = await this.#claimsOf(jwt)
    if (!this.#remember(claims)) throw logoutTokenError('replayed')
    return claims
  }

  get #now(): number {
    return (this.#settings.clock ?? systemClock).now()
  }

  /** Returns false for a replay. */
  #remember({ jti, exp, iat }: LogoutClaims): boolean {
    const { maxAge, clockTolerance } = this.#settings
    const expiresAt = Math.min(exp * 1_000, iat * 1_000 + maxAge) + clockTolerance
    // The times of a token are compared in whole seconds, so remember it for one second more.
    return this.#seen.add(jti, expiresAt + 1_000, this.#now)
  }

  async #claimsOf(jwt: string | null | undefined): Promise<LogoutClaims> {
    const { issuer, audience, maxAge, clock, clockTolerance, limits } = this.#settings
    if (typeof jwt !== 'string') throw logoutTokenError('malformed')
    if (jwt.length > limits.maxTokenBytes) throw logoutTokenError('too-long')
    const header = this.#checkHeader(jwt)
    const key = await this.#findKey(header)
    if (key === undefined) throw logoutTokenError('key')
    const { payload } = await jwtVerify(jwt, key, {
      algorithms: [header.alg],
      issuer,
      audience: typeof audience === 'string' ? audience : [...audience],
      currentDate: new Date(this.#now),
      clockTolerance: clockTolerance / 1_000,
      maxTokenAge: maxAge / 1_000,
      requiredClaims: ['iat', 'jti'],
    }).catch((error: unknown) => {
      throw sanitizeJoseError(error, logoutTokenError, claimError)
    })
    // The first edition of the standard had no `exp`, and some providers still send none.
    const claims = readLogoutClaims({ exp: payload.iat! + maxAge / 1_000, ...payload })
    // A logout covers the ID tokens up to its own time, so wait for a provider whose clock is ahead.
    const aheadMs = claims.iat * 1_000 - this.#now
    if (aheadMs > 0) await sleep(clock?.after ? clock : systemClock, aheadMs + TIMER_ERROR_MS, true)
    return claims
  }

  /**
   * Makes a verified token acceptable again. Call it if the logout failed, so that the provider can retry.
   * @example await sessions.endSubject(claims.sub, { sid: claims.sid }).catch(() => logouts.forget(claims))
   */
  forget({ jti }: LogoutClaims): void {
    this.#seen.delete(jti)
  }

  /**
   * Returns the number of token ids that are remembered to detect replays.
   * @example logouts.status().rememberedIds
   */
  status(): { readonly rememberedIds: number } {
    return { rememberedIds: this.#seen.size }
  }

  /** @throws TOKEN_INVALID */
  #checkHeader(jwt: string): Header {
    const { alg, kid, typ, ...otherParameters } = parseJwtHeader(jwt, COMPACT_JWT, logoutTokenError)
    if (FORBIDDEN_HEADERS.some((name) => Object.hasOwn(otherParameters, name))) throw logoutTokenError('header')
    const type = typeof typ === 'string' ? typ.toLowerCase().replace(/^application\//, '') : typ
    if (!ACCEPTED_TYPES.includes(type)) throw logoutTokenError('type')
    const { algorithms = ALGORITHMS } = this.#settings
    if (!algorithms.includes(alg as TokenAlgorithm)) throw logoutTokenError('algorithm')
    return { alg: alg as TokenAlgorithm, kid }
  }

  async #findKey({ alg, kid }: Header) {
    const { keys } = this.#settings
    if (typeof keys !== 'function') return this.#parseKeySet(keys).find(kid, alg)
    const found = this.#parseKeySet(await keys({ fresh: false })).find(kid, alg)
    return found ?? this.#parseKeySet(await keys({ fresh: true })).find(kid, alg)
  }

  #parseKeySet(jwks: Jwks): IssuerKeys {
    if (this.#parsedKeys?.jwks !== jwks) this.#parsedKeys = { jwks, keys: readIssuerKeys(jwks, 'keys') }
    return this.#parsedKeys.keys
  }
}

/**
 * Verifies logout tokens of an OpenID provider (Back-Channel Logout 1.0): signature, issuer, audience, times and logout
 * event.
 *
 * @example
 * const logouts = logoutTokens({ issuer: 'https://login.example', audience: 'shop', keys: jwks })
 * await logouts.end(token, sessions)
 * @throws INVALID_OPTION
 */
export const logoutTokens = (options: LogoutTokensOptions): LogoutTokens => new LogoutTokens(options)

const claimError = ({ claim, reason }: errors.JWTClaimValidationFailed): Error => {
  if (claim === 'iss') return logoutTokenError('issuer')
  if (claim === 'aud') return logoutTokenError('audience')
  const isEarly = reason === 'check_failed' && (claim === 'iat' || claim === 'nbf')
  return logoutTokenError(isEarly ? 'not-yet-valid' : 'claims')
}
