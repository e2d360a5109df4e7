/**
 * Validates the claims of a logout token, and lists the reasons to reject one (OpenID Connect Back-Channel Logout 1.0,
 * section 2.6).
 */
import { type MaybePromise, SojournError } from '@sojourn/core/internal'
import type { JwtReason } from './token-claims.js'

/** The claims of a verified logout token, which has `sid`, `sub` or both. Times are in seconds since the epoch. */
export interface LogoutClaims {
  readonly iss: string
  readonly jti: string
  readonly iat: number
  /** For a token without this claim, the end of its `maxAge`. */
  readonly exp: number
  /** The provider's id for one session. */
  readonly sid?: string
  /** The user. Without `sid`, all of this user's sessions end. */
  readonly sub?: string
}

/** Returns the app's id of the provider's user, or undefined if it has no such user. */
export type LogoutSubject = (sub: string) => MaybePromise<string | number | undefined>

export type LogoutReason = JwtReason | 'events' | 'nonce' | 'replayed'

const MESSAGES: { readonly [reason in LogoutReason]: string } = {
  malformed: 'the logout token is not a signed JWT. Send it unchanged',
  'too-long': 'the logout token is longer than limits.maxTokenBytes',
  header: 'the header contains extensions, which are not accepted',
  type: 'the typ of the token is not logout+jwt, so it has another purpose',
  algorithm: 'the alg of the token is not allowed',
  key: 'the issuer has no key, or several, with the kid of the token',
  signature: 'the signature is wrong',
  claims: 'a claim is missing or invalid. The token needs iat, jti, and sub or sid',
  issuer: 'the token has another issuer',
  audience: 'the token is for another audience',
  'not-yet-valid': 'the token was issued in the future. Compare the clocks of both sides',
  expired: 'the token has expired, or is older than maxAge',
  events: 'events has no back-channel logout, so the token has another purpose',
  nonce: 'the token has a nonce, so it may be an ID token',
  replayed: 'a token with this jti was already used',
}

const LOGOUT_EVENT = 'http://schemas.openid.net/event/backchannel-logout'
const MAX_TEXT_CHARS = 512

/** Creates the error for a rejected token. Its message reveals nothing of the token. */
export const logoutTokenError = (reason: LogoutReason): SojournError =>
  new SojournError('TOKEN_INVALID', `${MESSAGES[reason]} (${reason})`, { reason })

const isText = (value: unknown): value is string =>
  typeof value === 'string' && value !== '' && value.length <= MAX_TEXT_CHARS
const isTime = (value: unknown): value is number => typeof value === 'number' && Number.isFinite(value) && value >= 0
const isObject = (value: unknown): value is { readonly [name: string]: unknown } =>
  typeof value === 'object' && value !== null && !Array.isArray(value)

/** Validates a payload whose signature, issuer, audience and times were already checked. @throws TOKEN_INVALID */
export const readLogoutClaims = (payload: { readonly [claim: string]: unknown }): LogoutClaims => {
  const { iss, jti, iat, exp, sid, sub, events, nonce } = payload
  if (nonce !== undefined) throw logoutTokenError('nonce')
  if (!isObject(events) || !Object.hasOwn(events, LOGOUT_EVENT) || !isObject(events[LOGOUT_EVENT]))
    throw logoutTokenError('events')
  const isValid =
    isText(iss) &&
    isText(jti) &&
    isTime(iat) &&
    isTime(exp) &&
    (sid === undefined || isText(sid)) &&
    (sub === undefined || isText(sub)) &&
    (sid !== undefined || sub !== undefined)
  if (!isValid) throw logoutTokenError('claims')
  return Object.freeze({ iss, jti, iat, exp, ...(sid !== undefined && { sid }), ...(sub !== undefined && { sub }) })
}
