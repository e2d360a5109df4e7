/** Validates the claims of a session's access token (RFC 9068), and lists the reasons to reject one. */
import { SojournError } from '@sojourn/core/internal'
import type { Audience } from './token-options.js'

/** The claims of a verified token. Times are in seconds since the epoch. */
export interface TokenClaims {
  readonly iss: string
  readonly aud: Audience
  /** The subject of the session. */
  readonly sub: string
  readonly client_id: string
  /** The handle of the session. */
  readonly sid: string
  readonly iat: number
  readonly exp: number
  readonly jti: string
  /** The time and method of the login. */
  readonly auth_time?: number
  readonly acr?: string
  readonly amr?: readonly string[]
}

/** The reasons that apply to both access tokens and logout tokens. */
export type JwtReason =
  | 'malformed'
  | 'too-long'
  | 'header'
  | 'type'
  | 'algorithm'
  | 'key'
  | 'signature'
  | 'claims'
  | 'issuer'
  | 'audience'
  | 'not-yet-valid'
  | 'expired'

export type TokenReason = JwtReason | 'ended'

const MESSAGES: { readonly [reason in TokenReason]: string } = {
  malformed: 'the token is not a signed JWT. Send the result of issue unchanged',
  'too-long': 'the token is longer than limits.maxTokenBytes',
  header: 'the header has fields other than alg, kid and typ. Keys in tokens are not accepted',
  type: 'the typ of the token is not at+jwt, so it has another purpose',
  algorithm: 'the alg of the token does not match its key',
  key: 'there is no key with the kid of the token. It may have been removed',
  signature: 'the signature is wrong',
  claims: 'a claim is missing or invalid',
  issuer: 'the token has another issuer',
  audience: 'the token is for another audience',
  'not-yet-valid': 'the token was issued in the future. Compare the clocks of both sides',
  expired: 'the token has expired. Ask for a new one',
  ended: 'the session of the token is not live in this region. It ended, or has not arrived yet',
}

/** Creates the error for a rejected token. It reveals nothing of the token, which may be valid elsewhere. */
export const tokenError = (reason: TokenReason): SojournError =>
  new SojournError('TOKEN_INVALID', `${MESSAGES[reason]} (${reason})`, { reason })

const isText = (value: unknown): value is string => typeof value === 'string' && value !== ''
const isTextList = (value: unknown): value is readonly string[] => Array.isArray(value) && value.every(isText)
const isTime = (value: unknown): value is number => Number.isSafeInteger(value) && (value as number) >= 0
const isOptional = (value: unknown, isValid: (value: unknown) => boolean): boolean =>
  value === undefined || isValid(value)

/** Returns the frozen claims of a verified payload. @throws TOKEN_INVALID for claims that `issue` would not write */
export const readClaims = (payload: { readonly [claim: string]: unknown }): TokenClaims => {
  const { iss, aud, sub, client_id, sid, iat, exp, jti, auth_time, acr, amr } = payload
  const isValid =
    [iss, sub, client_id, jti].every(isText) &&
    (isText(aud) || (isTextList(aud) && aud.length > 0)) &&
    typeof sid === 'string' &&
    /^[0-9a-f]{32}$/.test(sid) &&
    isTime(iat) &&
    isTime(exp) &&
    isOptional(auth_time, isTime) &&
    isOptional(acr, isText) &&
    isOptional(amr, isTextList)
  if (!isValid) throw tokenError('claims')
  const claims = withoutUndefined({ iss, aud, sub, client_id, sid, iat, exp, jti, auth_time, acr, amr })
  for (const list of [aud, amr]) Object.freeze(list)
  return Object.freeze(claims) as unknown as TokenClaims
}

/** Removes undefined fields, as JSON would. */
export const withoutUndefined = <T extends object>(object: T): T =>
  Object.fromEntries(Object.entries(object).filter(([, value]) => value !== undefined)) as T

/**
 * Checks the conditions that may change between two uses of a token.
 * @param audiences the token must name one of them
 * @param toleranceMs how far the issuer's clock may be ahead; it does not extend `exp`
 * @throws TOKEN_INVALID
 */
export const checkClaims = (
  { aud, iat, exp }: TokenClaims,
  audiences: Audience,
  now: number,
  toleranceMs: number,
): void => {
  if (exp * 1_000 <= now) throw tokenError('expired')
  if (iat * 1_000 > now + toleranceMs) throw tokenError('not-yet-valid')
  if (!matchesAudience(aud, audiences)) throw tokenError('audience')
}

const matchesAudience = (aud: Audience, audiences: Audience): boolean => {
  if (typeof audiences !== 'string') return audiences.some((audience) => matchesAudience(aud, audience))
  return typeof aud === 'string' ? aud === audiences : aud.includes(audiences)
}
