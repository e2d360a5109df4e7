/**
 * The logic of the identity listener's endpoints: token introspection (RFC 7662), revocation (RFC 7009) and OpenID
 * Connect back-channel logout. They let services in any language check and end sessions.
 */
import { EVERY_SID, isSojournError, type Session, type SessionApi } from '@sojourn/core/internal'
import type { LogoutClaims, LogoutTokens, SessionTokens } from '@sojourn/identity'

export interface EndpointsHost {
  readonly sessions: Pick<SessionApi, 'get' | 'end' | 'isLive' | 'endHandle' | 'endSubject'>
  /** Undefined if JWTs are not configured. */
  readonly tokens: Pick<SessionTokens, 'verify' | 'claims'> | undefined
  readonly issuer: string | undefined
}

/** The response of RFC 7662, 2.2: `active`, and the token's claims. Times are in seconds since the epoch. */
export type Introspection = { readonly active: boolean; readonly [claim: string]: unknown }

const REVOKE_REASON = 'revoked'
/** A handle is the public name of a session. The `sid` claim of our own JWTs holds it. */
const HANDLE_PATTERN = /^[0-9a-f]{32}$/

/**
 * Returns the claims of a valid JWT or session id. For an invalid one, the answer is only `active: false`.
 * @throws the errors of the session API's reads
 */
export const introspect = async (host: EndpointsHost, token: string): Promise<Introspection> => {
  const claims = await claimsOf(host.tokens, 'verify', token)
  if (claims !== undefined) return { active: true, token_type: 'Bearer', ...claims }
  const session = await host.sessions.get(token)
  return session === undefined ? { active: false } : { active: true, ...claimsOfSession(session, host.issuer) }
}

/** Ends the session of a JWT or session id. @throws the errors of `end` and `endHandle` */
export const revoke = async ({ sessions, tokens }: EndpointsHost, token: string): Promise<'ended' | 'unknown'> => {
  // Check only the JWT, and not that its session is live: the session may not have been replicated here yet.
  const claims = await claimsOf(tokens, 'claims', token)
  if (claims !== undefined) {
    await sessions.endHandle(claims.sid, { reason: REVOKE_REASON })
    return 'ended'
  }
  return (await sessions.end(token, { reason: REVOKE_REASON })) ? 'ended' : 'unknown'
}

/**
 * Ends the sessions that a logout token names: the one with the handle `sid`, or those whose login has this
 * `auth.sid`. If no login gave the `sid`, it ends the sessions of `sub` that have none, to be safe.
 * @throws TOKEN_INVALID; the errors of the session API's ends
 */
export const logOut = async (
  host: EndpointsHost,
  logouts: LogoutTokens,
  token: string,
): Promise<'ended' | 'unknown'> => {
  const claims = await logouts.verify(token)
  try {
    return await endSessions(host, claims)
  } catch (error) {
    // Forget that the token was seen. Otherwise the provider's retry would be rejected as a replay.
    logouts.forget(claims)
    throw error
  }
}

const endSessions = async ({ sessions }: EndpointsHost, { sid, sub }: LogoutClaims): Promise<'ended' | 'unknown'> => {
  const options = { reason: 'logout' } as const
  // Try `sid` as a handle. Without `sub`, end it even if it is not live here, as it may exist in another region.
  if (sid !== undefined && HANDLE_PATTERN.test(sid) && (sub === undefined || (await sessions.isLive(sid)))) {
    const { ended } = await sessions.endHandle(sid, options)
    if (ended > 0 || sub !== undefined) return ended > 0 ? 'ended' : 'unknown'
  }
  const { ended } = await sessions.endSubject(sub, { ...options, sid: sid ?? EVERY_SID })
  return ended > 0 ? 'ended' : 'unknown'
}

/** Returns the claims of a JWT, or undefined if it is invalid. `verify` also checks that its session is live. */
const claimsOf = async (tokens: EndpointsHost['tokens'], method: 'verify' | 'claims', token: string) => {
  try {
    return await tokens?.[method](token)
  } catch (error) {
    if (isSojournError(error, 'TOKEN_INVALID')) return undefined
    throw error
  }
}

const claimsOfSession = ({ handle, subject, createdAt, expiresAt, auth }: Session, issuer: string | undefined) => ({
  ...(issuer !== undefined && { iss: issuer }),
  ...(subject !== undefined && { sub: subject }),
  sid: handle,
  iat: toSeconds(createdAt),
  exp: toSeconds(expiresAt),
  ...(auth !== undefined && { auth_time: toSeconds(auth.time) }),
  ...(auth?.acr !== undefined && { acr: auth.acr }),
  ...(auth?.amr?.length && { amr: auth.amr }),
})

const toSeconds = (ms: number): number => Math.floor(ms / 1_000)
