/**
 * The cookie that carries the position of a browser's last write. It is not the session's cookie, because
 * every write sends it, and a late response must not replace the cookie of a login. Its value starts with a part of the
 * session's handle, so that it says nothing about any other session. It opens nothing, and so is not signed.
 */
import { isPositionToken, sessionKey } from '@sojourn/core/internal'
import { findCookieValues, formatSetCookie, headerOf, type RequestHeaders } from './cookie-header.js'

/** Takes the place of a position after a logout, because express-session leaves its own cookie in the browser. */
export const LOGGED_OUT = 'ended'

const HANDLE_CHARS = 12
const NAME_CHARS = 6
/** The number of cookies with the name that are read. Apps on other paths or a parent domain may each set one. */
const MAX_COOKIES = 16

/** The attributes of the session's cookie, which the follow cookie shares. */
export interface FollowCookieScope {
  readonly domain?: string | undefined
  readonly path?: string | undefined
  readonly sameSite?: unknown
  readonly secure?: unknown
  readonly partitioned?: unknown
  readonly originalMaxAge?: unknown
}

export const FOLLOW_PREFIX = 'follow.'

const namesByCookie = new Map<string, string>()

/**
 * Returns the name that goes with a cookie of Sojourn's middleware, so that two apps on one host keep their positions
 * apart. It does not contain that cookie's name, by which parsed cookies are cached.
 * @example followCookieName('__Host-sid') // 'follow.' and six hex digits
 */
export const followCookieName = (sessionCookie: string): string => {
  const name = namesByCookie.get(sessionCookie) ?? `${FOLLOW_PREFIX}${sessionKey(sessionCookie).slice(0, NAME_CHARS)}`
  namesByCookie.set(sessionCookie, name)
  return name
}

const prefixFor = (id: string): string => `${sessionKey(id).slice(0, HANDLE_CHARS)}.`

/**
 * Returns the value that {@link formatFollowCookie} has given a cookie for this session, or an empty text.
 * @example readCookieFor(request.headers, name, id)
 */
export const readCookieFor = (headers: RequestHeaders, name: string, id: string): string => {
  const values = findCookieValues(headerOf(headers, 'cookie', '; ') ?? '', name, MAX_COOKIES)
  if (!values?.length) return ''
  const prefix = prefixFor(id)
  return values.find((value) => value.startsWith(prefix))?.slice(prefix.length) ?? ''
}

/**
 * Returns the position or {@link LOGGED_OUT} that a request carries for this session. Anything else is ignored.
 * @example const after = readFollowCookie(request.headers, name, id)
 */
export const readFollowCookie = (headers: RequestHeaders, name: string, id: string): string | undefined => {
  const position = readCookieFor(headers, name, id)
  const isValid = isPositionToken(position) && Number.isSafeInteger(Number.parseInt(position.split('.')[1]!, 36))
  return isValid || position === LOGGED_OUT ? position : undefined
}

/**
 * Returns the `Set-Cookie` header with a session's position.
 * @example formatFollowCookie(name, { id, position: session.written }, { path: '/' }, now)
 */
export const formatFollowCookie = (
  name: string,
  { id, position }: { readonly id: string; readonly position: string },
  { domain, path, sameSite, secure, partitioned, originalMaxAge }: FollowCookieScope,
  now: number,
): string => {
  const attributes = {
    domain: domain || undefined,
    path: path || '/',
    sameSite: String(sameSite).toLowerCase() === 'none' ? ('none' as const) : ('lax' as const),
    partitioned: Boolean(partitioned),
    isSecure: Boolean(secure),
  }
  const livesForMs = typeof originalMaxAge === 'number' && originalMaxAge > 0 ? originalMaxAge : undefined
  return formatSetCookie(name, prefixFor(id) + position, attributes, livesForMs, now)
}
