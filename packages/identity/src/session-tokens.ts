/**
 * Issues and verifies JWT access tokens for sessions. Any service can verify the signature. One that also has the
 * sessions rejects a token as soon as its session has ended, without a revocation list.
 */
import {
  Cache,
  checkId,
  checkOptions,
  isThenable,
  type Options,
  optionTable,
  refuseOption,
  type SettingsOf,
  sessionNotFound,
  settingsReader,
  systemClock,
  systemRandom,
  withContext,
} from '@sojourn/core/internal'
import { type JWTPayload, jwtVerify, SignJWT } from 'jose'
import { parseJwtHeader, sanitizeJoseError } from './jwt-faults.js'
import type { IssueOptions, RefreshOptions, SessionTokensOptions, VerifyOptions } from './options.generated.js'
import type { TokenSession, TokenSessions } from './sessions.js'
import { isSameAlgorithm } from './token-algorithms.js'
import { checkClaims, readClaims, type TokenClaims, tokenError, withoutUndefined } from './token-claims.js'
import { type PublicJwk, type TokenKeys, TokenRing } from './token-keys.js'
import { ISSUE_OPTIONS, REFRESH_OPTIONS, TOKENS_OPTIONS, VERIFY_OPTIONS } from './token-options.js'

/** The type of access tokens (RFC 9068), so that other tokens signed with the same keys are refused. */
const ACCESS_TOKEN_TYPE = 'at+jwt'
/** Decoders tolerate spaces and padding, which would let endless variants of one valid token fill the cache. */
const COMPACT_JWT = /^[\w-]+\.[\w-]+\.[\w-]*$/
const ALLOWED_HEADERS = ['alg', 'kid', 'typ']
const JTI_BYTES = 16
/** The options of the calls that present a refresh token. */
const AS_REFRESH = withContext({}, { isRefresh: true })

const readOptions = settingsReader(TOKENS_OPTIONS, 'sessionTokens', {
  algorithms: 'Each of the keys has its `alg`, and no other is taken',
  secret: 'Give key pairs as `keys`: whoever verifies must not be able to sign',
})
const readIssueOptions = settingsReader(ISSUE_OPTIONS, 'issue')
const readRefreshOptions = settingsReader(REFRESH_OPTIONS, 'refresh')
const VERIFY_TABLE = optionTable<Options>(VERIFY_OPTIONS)

export interface Refreshed<S> {
  /** The session with its new id, which serves as the next refresh token. */
  readonly session: S
  readonly token: string
}

/** The options of `sessionTokens`, typed with the store's own kind of session. */
export type TokensOf<S extends TokenSession> = SessionTokensOptions & { readonly sessions: TokenSessions<S> }

/** Issues, verifies and refreshes the access tokens of sessions. Create it with `sessionTokens`. */
export class SessionTokens<S extends TokenSession = TokenSession> {
  readonly #settings: SettingsOf<typeof TOKENS_OPTIONS>
  readonly #verifiedTokens: Cache<TokenClaims>
  #keyRing: TokenRing

  /** @internal */
  constructor(options: TokensOf<S>) {
    this.#settings = readOptions(options)
    this.#keyRing = this.#settings.keys
    this.#verifiedTokens = new Cache(
      { maxEntries: this.#settings.limits.maxRememberedTokens, maxBytes: Infinity },
      systemClock,
    )
  }

  /**
   * Issues a token for a session. It is valid for `ttl`, and at most until the session's current deadline.
   * @example
   * const token = await tokens.issue(id, { ttl: '1m' })
   * @throws SESSION_NOT_FOUND; INVALID_OPTION if nobody is logged in to the session
   */
  async issue(id: string, options: IssueOptions = {}): Promise<string> {
    const settings = readIssueOptions(options)
    return this.#sign(await this.#getLoggedInSession(id), settings, this.#keyRing.active)
  }

  /**
   * Verifies a token's signature and claims, and that its session is live in this region. No network is used.
   * @example
   * const { sub, sid } = await tokens.verify(request.headers.authorization.replace(/^Bearer /i, ''))
   * @throws TOKEN_INVALID, with a `reason`
   */
  async verify(jwt: string, options?: VerifyOptions): Promise<TokenClaims> {
    const claimsOrPromise = this.#verifyClaims(jwt, options)
    const claims = isThenable(claimsOrPromise) ? await claimsOrPromise : claimsOrPromise
    if (!(await this.#settings.sessions.isLive(claims.sid))) throw tokenError('ended')
    return claims
  }

  /**
   * Verifies a token's signature and claims only. Use it to end a session, which may not have reached this region yet.
   * @example
   * const { sid, sub } = await tokens.claims(token)
   * await sessions.endHandle(sid, { subject: sub })
   * @throws TOKEN_INVALID, with a `reason`
   */
  async claims(jwt: string, options?: VerifyOptions): Promise<TokenClaims> {
    return this.#verifyClaims(jwt, options)
  }

  /** Verifies signature and claims. Returns synchronously if the signature is cached. @throws TOKEN_INVALID */
  #verifyClaims(jwt: string, options: VerifyOptions | undefined): TokenClaims | Promise<TokenClaims> {
    if (options !== undefined) checkOptions(options, VERIFY_TABLE, 'verify')
    if (typeof jwt !== 'string') throw tokenError('malformed')
    if (jwt.length > this.#settings.limits.maxTokenBytes) throw tokenError('too-long')
    const cached = this.#verifiedTokens.get(jwt)
    return cached
      ? this.#checkValidity(jwt, cached, options)
      : this.#verifySignature(jwt).then((claims) => this.#checkValidity(jwt, claims, options))
  }

  /** Checks the times and the audience, which can differ for each use of a cached token. @throws TOKEN_INVALID */
  #checkValidity(jwt: string, claims: TokenClaims, options: VerifyOptions | undefined): TokenClaims {
    const { audience, clockTolerance } = this.#settings
    const now = this.#now()
    if (claims.exp * 1_000 <= now) this.#verifiedTokens.delete(jwt)
    checkClaims(claims, options?.audience ?? audience, now, clockTolerance)
    return claims
  }

  /**
   * Rotates the session's id, which serves as the refresh token, and issues an access token. The old id stays valid for
   * `grace`, so that a client that lost the response can retry. A later refresh with it ends the session, which may be stolen.
   * @example
   * const { session, token } = await tokens.refresh(id)
   * @throws SESSION_NOT_FOUND; INVALID_OPTION if nobody is logged in to the session
   */
  async refresh(id: string, options: RefreshOptions = {}): Promise<Refreshed<S>> {
    const { grace, ...settings } = readRefreshOptions(options)
    // Check everything before the rotation, because a failure must leave the client with a valid id.
    const key = this.#keyRing.active
    await this.#getLoggedInSession(id, AS_REFRESH)
    const sessions = this.#settings.sessions as TokenSessions<S>
    const session = await sessions.rotate(id, { ...AS_REFRESH, ...(grace > 0 && { grace }) })
    return { session, token: await this.#sign(session, settings, key) }
  }

  /**
   * Returns the public keys, for services that verify tokens themselves (RFC 7517).
   * @example response.end(JSON.stringify(tokens.jwks()))
   */
  jwks(): { readonly keys: readonly PublicJwk[] } {
    return this.#keyRing.jwks()
  }

  /**
   * Replaces the keys. Publish a new key first, activate it when all services have it, and remove the old one when its
   * last token has expired.
   * @example tokens.replaceKeys({ active: '2026-12', keys: [december, november] })
   * @throws INVALID_OPTION; the old keys then stay in use
   */
  replaceKeys(keys: TokenKeys): void {
    this.#keyRing = new TokenRing(keys)
    this.#verifiedTokens.clear()
  }

  /**
   * Returns the number of verified tokens in the cache.
   * @example tokens.status().rememberedTokens
   */
  status(): { readonly rememberedTokens: number } {
    return { rememberedTokens: this.#verifiedTokens.count }
  }

  /** Prefers the clock by which sessions expire, so that a token and its session expire together. */
  #now(): number {
    const { clock, sessions } = this.#settings
    return clock?.now() ?? sessions.now?.() ?? systemClock.now()
  }

  /** Returns the session if it is live, has a logged-in user, and lasts beyond the current second. */
  async #getLoggedInSession(id: string, options?: object): Promise<TokenSession> {
    checkId(id)
    const session = await this.#settings.sessions.get(id, options)
    if (session === undefined || deadlineInSeconds(session) <= toSeconds(this.#now())) throw sessionNotFound()
    if (session.subject === undefined)
      refuseOption('id', 'the session has no subject. Log the user in with elevate first')
    return session
  }

  #sign(
    session: TokenSession,
    { audience, ttl }: SettingsOf<typeof ISSUE_OPTIONS>,
    { kid, alg, privateKey }: TokenRing['active'],
  ): Promise<string> {
    const settings = this.#settings
    const { issuer, random = systemRandom } = settings
    const now = this.#now()
    const { subject, handle, auth } = session
    const claims = {
      iss: issuer,
      aud: audience ?? settings.audience,
      sub: subject,
      client_id: settings.clientId ?? issuer,
      sid: handle,
      iat: toSeconds(now),
      exp: Math.min(Math.ceil((now + (ttl ?? settings.ttl)) / 1_000), deadlineInSeconds(session)),
      jti: Buffer.from(random.bytes(JTI_BYTES)).toString('base64url'),
      auth_time: auth && toSeconds(auth.time),
      acr: auth?.acr,
      amr: auth?.amr?.length ? auth.amr : undefined,
    }
    return new SignJWT(withoutUndefined(claims) as JWTPayload)
      .setProtectedHeader({ alg, kid, typ: ACCESS_TOKEN_TYPE })
      .sign(privateKey)
  }

  /** Verifies the signature, and caches the claims. @throws TOKEN_INVALID */
  async #verifySignature(jwt: string): Promise<TokenClaims> {
    const { issuer, clockTolerance } = this.#settings
    const keyRing = this.#keyRing
    const { kid, alg } = checkHeader(jwt)
    const key = typeof kid === 'string' ? keyRing.find(kid) : undefined
    if (key === undefined) throw tokenError('key')
    if (!isSameAlgorithm(alg, key.alg)) throw tokenError('algorithm')
    try {
      const { payload } = await jwtVerify(jwt, key.publicKey, {
        algorithms: [alg as string],
        typ: ACCESS_TOKEN_TYPE,
        issuer,
        currentDate: new Date(this.#now()),
        clockTolerance: clockTolerance / 1_000,
      })
      const claims = readClaims(payload)
      // Do not cache the token if the keys were replaced meanwhile, because its key may be gone.
      if (keyRing === this.#keyRing) this.#verifiedTokens.set(jwt, claims)
      return claims
    } catch (error) {
      throw safeErrorOf(error)
    }
  }
}

/**
 * Issues and verifies JWTs for sessions (RFC 9068). A service with a replica refuses the tokens of ended sessions,
 * without a revocation list.
 *
 * @example
 * const tokens = sessionTokens({ sessions, issuer: 'https://shop.example', audience: 'https://api.shop.example', keys })
 * const token = await tokens.issue(id)
 * const { sub } = await tokens.verify(token)
 * @throws INVALID_OPTION
 */
export const sessionTokens = <S extends TokenSession>(options: TokensOf<S>): SessionTokens<S> =>
  new SessionTokens(options)

const toSeconds = (ms: number): number => Math.floor(ms / 1_000)

/** The session's deadline in whole seconds. No token is valid beyond it. */
const deadlineInSeconds = ({ expiresAt }: TokenSession): number => toSeconds(expiresAt)

/**
 * Allows only `alg`, `kid` and `typ`. Other parameters supply their own keys (`jwk`, `jku`, `x5u`, `x5c`), or ask for
 * unsupported features (`crit`, `zip`).
 */
const checkHeader = (jwt: string): { readonly kid?: unknown; readonly alg?: unknown } => {
  const header = parseJwtHeader(jwt, COMPACT_JWT, tokenError)
  if (Object.keys(header).some((name) => !ALLOWED_HEADERS.includes(name))) throw tokenError('header')
  const type = typeof header.typ === 'string' ? header.typ.toLowerCase().replace(/^application\//, '') : undefined
  if (type !== ACCESS_TOKEN_TYPE) throw tokenError('type')
  return header
}

const safeErrorOf = (error: unknown): unknown =>
  sanitizeJoseError(error, tokenError, ({ claim }) =>
    tokenError(claim === 'iss' ? 'issuer' : claim === 'nbf' ? 'not-yet-valid' : 'claims'),
  )
