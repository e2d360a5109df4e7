/**
 * Reads a request's headers, parses its Cookie header, and formats Set-Cookie headers (RFC 6265).
 */
import { warnOnce } from '@sojourn/core/internal'

/** Reports that a request's session cookie was not read. */
export const warnIgnored = (limit: 'maxHeaderBytes' | 'maxSameName'): void =>
  warnOnce(
    `SOJOURN_COOKIE_IGNORED: ${limit}`,
    `a request was treated as logged out, because its Cookie header exceeds limits.${limit} of the session cookie. If browsers really send such headers, raise that limit`,
  )

/**
 * @internal Returns the raw values of all cookies with this name, in order, or undefined if they exceed `maxSameName`.
 * @example findCookieValues('a=1; b=2', 'b', 4) // ['2']
 */
export const findCookieValues = (header: string, name: string, maxSameName: number): string[] | undefined => {
  const values: string[] = []
  for (let start = 0; start < header.length;) {
    const semicolon = header.indexOf(';', start)
    const end = semicolon < 0 ? header.length : semicolon
    const equals = header.indexOf('=', start)
    if (equals >= 0 && equals < end && header.slice(start, equals).trim() === name) {
      if (values.length === maxSameName) return void warnIgnored('maxSameName')
      const value = header.slice(equals + 1, end).trim()
      // RFC 6265 allows quotes, and some HTTP libraries add them.
      values.push(value.length > 1 && value[0] === '"' && value.endsWith('"') ? value.slice(1, -1) : value)
    }
    start = end + 1
  }
  return values
}

/** Returns the part of a Cookie header from the first to the last cookie that contains `text`, or '' if none does. */
export const cookiesContaining = (header: string, text: string): string => {
  const first = header.indexOf(text)
  if (first < 0) return ''
  let end = header.indexOf(';', first)
  for (let next = first; end >= 0 && next >= 0;) {
    next = header.indexOf(text, end)
    if (next >= 0) end = header.indexOf(';', next)
  }
  return header.slice(header.lastIndexOf(';', first) + 1, end < 0 ? header.length : end)
}

/** The attributes by which browsers distinguish cookies with the same name. */
export interface CookiePlace {
  /** Default: only the host that set the cookie. */
  readonly domain?: string | undefined
  /** Default: `/`. */
  readonly path?: string | undefined
  readonly partitioned?: boolean | undefined
}

export interface CookieAttributes {
  readonly domain: string | undefined
  readonly path: string
  readonly sameSite: 'lax' | 'strict' | 'none'
  readonly partitioned: boolean
  readonly isSecure: boolean
}

const SAME_SITE = { lax: 'Lax', strict: 'Strict', none: 'None' } as const

/**
 * @internal Formats the value of a Set-Cookie header.
 * @example formatSetCookie('theme', 'dark', attributes, undefined, now) // 'theme=dark; Path=/; …'
 * @param livesForMs the remaining lifetime; 0 deletes the cookie, and undefined lets it end with the browser
 */
export const formatSetCookie = (
  name: string,
  value: string,
  { domain, path, sameSite, partitioned, isSecure }: CookieAttributes,
  livesForMs: number | undefined,
  now: number,
): string => {
  const lifetime = livesForMs === undefined ? '' : formatLifetime(livesForMs, now)
  const scope = domain === undefined ? `Path=${path}` : `Domain=${domain}; Path=${path}`
  const flags = `${isSecure ? '; Secure' : ''}; SameSite=${SAME_SITE[sameSite]}${partitioned ? '; Partitioned' : ''}`
  return `${name}=${value}; ${scope}${lifetime}; HttpOnly${flags}`
}

const formatLifetime = (livesForMs: number, now: number): string => {
  // Rounded up: a cookie must not expire before its session.
  const seconds = Math.ceil(livesForMs / 1_000)
  const expires = new Date(seconds === 0 ? 0 : Math.ceil(now / 1_000) * 1_000 + seconds * 1_000).toUTCString()
  return `; Max-Age=${seconds}; Expires=${expires}`
}

/** Headers of Node.js, of the Fetch standard, or of cloud functions, whose names may be in any case. */
export type RequestHeaders =
  { get(name: string): string | null } | { readonly [name: string]: string | readonly string[] | undefined }

/**
 * Returns a header by its lower-case name. Repeated headers are joined, as HTTP specifies.
 * @example headerOf({ Host: 'shop.example' }, 'host') // 'shop.example'
 */
export const headerOf = (headers: RequestHeaders, name: string, separator = ', '): string | undefined => {
  if (typeof headers.get === 'function') return headers.get(name) ?? undefined
  const fields = headers as { readonly [name: string]: string | readonly string[] | undefined }
  const value = fields[name] ?? fields[Object.keys(fields).find((key) => key.toLowerCase() === name) ?? name]
  return Array.isArray(value) ? value.join(separator) : (value as string | undefined)
}
