/**
 * Stateless CSRF tokens. A token is a random nonce and an HMAC of it with the session's handle, so a request that
 * carries a valid one must come from a page that the app rendered for this session.
 */
import { checkHandle, invalidOption, settingsReader, systemRandom } from '@sojourn/core/internal'
import { csrfError } from './csrf-error.js'
import { isValidMac, MAC_BYTES, sign } from './hmac.js'
import type { CheckCsrfOptions, CsrfTokenOptions } from './options.generated.js'
import { CHECK_CSRF_OPTIONS, CSRF_TOKEN_OPTIONS } from './options.js'

/** A token is bound to the session's handle: its public identifier, which stays the same when the id is rotated. */
export interface CsrfSession {
  readonly handle: string
}

// biome-ignore lint/suspicious/noExplicitAny: with `undefined`, a mock or wrapper could not use the value unchecked.
type MaybeMissing = any

/** A {@link CsrfSession}, or the middleware's session, which has no handle until it is stored. */
type MaybeStoredSession = { readonly handle: MaybeMissing }

/** A region's `cookieKeys` may be undefined by their type, because they need a `secret`. The call checks that. */
type WithRegionKeys<O extends CheckCsrfOptions> = Omit<O, 'keys'> & { readonly keys: MaybeMissing }

export type CsrfReason = 'missing' | 'malformed' | 'mismatch'

const PURPOSE = 'sojourn csrf'
/** The random bytes make each token different, so that compression of the page does not reveal it (BREACH). */
const NONCE_BYTES = 16
/** 48 bytes are 64 characters in Base64, without padding. */
const TOKEN = /^[\w-]{64}$/

const readTokenOptions = settingsReader(CSRF_TOKEN_OPTIONS, 'csrfToken')
const readCheckOptions = settingsReader(CHECK_CSRF_OPTIONS, 'checkCsrf')

const isUnstored = (session: MaybeStoredSession): boolean => 'handle' in Object(session) && session.handle === undefined

/**
 * Returns a token for the forms and scripts of a page. It differs each time, is valid as long as the session, and needs
 * no storage.
 *
 * @example
 * const token = csrfToken(session, { keys: [process.env.CSRF_KEY] })
 * response.end(`<form method="post"><input type="hidden" name="csrf" value="${token}">…</form>`)
 * @throws INVALID_OPTION, also for a session that is not stored yet
 */
export const csrfToken = (session: MaybeStoredSession, options: WithRegionKeys<CsrfTokenOptions>): string => {
  const { keys, random = systemRandom } = readTokenOptions(options)
  if (isUnstored(session))
    throw invalidOption(
      'handle',
      'is missing: the session is not stored yet. Set a field, and await session.save() first',
    )
  const handle = checkHandle(session?.handle)
  const nonce = Buffer.from(random.bytes(NONCE_BYTES))
  return Buffer.concat([nonce, sign(keys, PURPOSE, handle, nonce.toString('base64url'))]).toString('base64url')
}

/**
 * Throws unless the token is valid for this session. The comparison takes constant time.
 *
 * @example
 * checkCsrf(request.headers['x-csrf-token'], session, { keys: [process.env.CSRF_KEY] })
 * @throws CSRF_REFUSED, with `reason`: missing, malformed or mismatch; INVALID_OPTION
 */
export const checkCsrf = (
  token: unknown,
  session: MaybeStoredSession,
  options: WithRegionKeys<CheckCsrfOptions>,
): void => {
  const { keys } = readCheckOptions(options)
  const handle = isUnstored(session) ? undefined : checkHandle(session?.handle)
  if (token === undefined || token === null || token === '')
    throw csrfError(
      'missing',
      'the request has no token. Send the token of the page, created by csrfToken, with each write',
    )
  if (typeof token !== 'string' || !TOKEN.test(token))
    throw csrfError('malformed', 'the token is malformed. Send the token of the page unchanged')
  if (handle === undefined) throw csrfError('mismatch', 'the session of the token has ended. Reload the page')
  const bytes = Buffer.from(token, 'base64url')
  const nonce = bytes.subarray(0, bytes.length - MAC_BYTES).toString('base64url')
  if (!isValidMac(keys, bytes.subarray(-MAC_BYTES), PURPOSE, handle, nonce))
    throw csrfError('mismatch', 'the token belongs to another session, or its key was removed. Reload the page')
}
