/** Reads the signed cookies of express-session and @fastify/session, so that a migration logs nobody out. */
import { findCookieValues, headerOf, type RequestHeaders } from './cookie-header.js'
import { isValidMac, type SecretKeys } from './hmac.js'
import { tryPercentDecode } from './session-cookie.js'

/** The id, followed by an HMAC in Base64 without padding. express-session adds the prefix `s:`. */
const SIGNED = /^(?:s:)?(.+)\.([\w+/]{43})$/
/** A browser sends several cookies of one name if they differ in domain or path. */
const MAX_SAME_NAME = 8

/**
 * @internal Returns the first session id that express-session or @fastify/session has signed with one of the secrets.
 * @example const id = signedIdIn(request.headers, 'connect.sid', [secret])
 */
export const signedIdIn = (headers: RequestHeaders, name: string, secrets: SecretKeys): string | undefined => {
  for (const value of findCookieValues(headerOf(headers, 'cookie', '; ') ?? '', name, MAX_SAME_NAME) ?? []) {
    const [, id, signature] = SIGNED.exec(tryPercentDecode(value) ?? '') ?? []
    if (id !== undefined && isValidMac(secrets, Buffer.from(signature!, 'base64'), id)) return id
  }
  return undefined
}
