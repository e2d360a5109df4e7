/**
 * Keeps session cookies and users' pages out of shared caches (CDNs and proxies), which would hand them to other users.
 * A response that sets a cookie is private. So is any response to a request with a stored session, unless the app has
 * marked it as public, or has set `cacheControl: false`. A public response skips a cookie that would only renew the
 * session.
 *
 * Proxies store no response that sets a cookie, which protects apps with express-session's `rolling`. Sojourn rarely
 * sends its cookie, so it has to say `private`. A needless one costs only a cache miss.
 */
import { warnOnce } from '@sojourn/core/internal'

/** The headers of a response, of Node.js or of the Fetch standard. */
export interface ResponseHeaders {
  get(name: string): string | null
  set(name: string, value: string): void
  delete(name: string): void
  keys(): Iterable<string>
  /** Returns true if the request came through Varnish. Fetch's headers cannot tell, as they lack the request. */
  isBehindVarnish?(): boolean
}

/**
 * The option `cacheControl`: the `Cache-Control` header for a private response on which the app has set none. With
 * `false`, only responses that set a session cookie are made private.
 */
export type CacheControl = string | false

/** Headers that a CDN or a proxy obeys instead of `Cache-Control`. */
const PROXY_HEADER = /^(?:surrogate-control|edge-control|x-accel-expires|.+-cache-control)$/
/**
 * The targeted cache headers of RFC 9213. A CDN that finds one ignores `Cache-Control`, even if the targeted header
 * says nothing about storing.
 */
const TARGETED_HEADER = /(?:cdn|akamai)-cache-control$/
/** A directive of `Cache-Control`. Its argument may contain commas. */
const DIRECTIVE = /[^\s,=]+(?:\s*=\s*(?:"[^"]*"|[^,]*))?/g
const SHARED_CACHE_DIRECTIVE = /^(?:public$|s-maxage\b)/i
const PRIVATE_DIRECTIVE = /^(?:private|no-store)$/i
const NO_SHARED_AGE = /^s-maxage\s*=\s*"?0+"?\s*$/i
const MUST_REVALIDATE = /^(?:no-cache|max-age\s*=\s*"?0+"?\s*)$/i
/** Directives that let a shared cache answer without the app, whatever `max-age` says. */
const SHARED_AGE = /^(?:s-maxage|stale-while-revalidate)\b/i
/** Directives that let a proxy cache the response. `X-Accel-Expires` is just seconds, or a time after `@`. */
const CACHEABLE = /^(?:public$|(?:(?:max-age|s-maxage|cache-maxage)\s*=\s*"?|@)?0*[1-9])/i
/** Other directives that relax a proxy's rules. Akamai negates a prohibition with `!`. */
const RELAXING = /^(?:stale-|!|downstream-ttl\s*=\s*0*[1-9]|(?:private|no-cache)\s*=)/i

/** @param name in lower case */
export const isCacheHeader = (name: string): boolean => name === 'cache-control' || PROXY_HEADER.test(name)

const directivesOf = (headers: ResponseHeaders, name: string): readonly string[] =>
  headers.get(name)?.match(DIRECTIVE) ?? []

/** Returns the names of the response's headers that are meant for a CDN or proxy. */
const proxyHeaders = (headers: ResponseHeaders): string[] =>
  [...headers.keys()].filter((name) => PROXY_HEADER.test(name))

/** Returns true if these directives keep a response out of shared caches. `X-Accel-Expires` says so with a bare 0. */
const forbidsSharing = (directives: readonly string[]): boolean =>
  directives.some(
    (directive) => PRIVATE_DIRECTIVE.test(directive) || NO_SHARED_AGE.test(directive) || directive === '0',
  )

/** True if a cache must ask the app each time, as with the `public, max-age=0` of Express's `sendFile`. */
const isAlwaysRevalidated = (directives: readonly string[]): boolean =>
  directives.some((directive) => MUST_REVALIDATE.test(directive)) &&
  !directives.some((directive) => SHARED_AGE.test(directive))

/** Returns true if the app allows some shared cache to answer with the response. */
export const isPublic = (headers: ResponseHeaders): boolean => {
  const allowsSharing = (name: string, pattern: RegExp) => {
    const directives = directivesOf(headers, name)
    if (forbidsSharing(directives) || isAlwaysRevalidated(directives)) return false
    return directives.some((directive) => pattern.test(directive))
  }
  return (
    allowsSharing('cache-control', SHARED_CACHE_DIRECTIVE) ||
    proxyHeaders(headers).some((name) => allowsSharing(name, CACHEABLE))
  )
}

/** True if the app has set one of these cookies itself, for example to clear it. */
const isSetByApp = (headers: ResponseHeaders, cookies: readonly string[]): boolean => {
  const appCookies = headers.get('set-cookie')?.split(/, ?/) ?? []
  return appCookies.some((line) => cookies.some((cookie) => line.startsWith(`${cookie.split('=', 1)[0]}=`)))
}

/**
 * Decides which of the offered cookies a response sends. A renewal can wait for a later response, so it is left out if
 * this one is public, or if the app has set the same cookie itself.
 * @returns undefined if the response stays as it is. Otherwise, the caller must make it private, even for an empty list
 */
export const cookiesToSend = (
  headers: ResponseHeaders,
  cookies: readonly string[],
  cacheControl?: CacheControl,
): readonly string[] | undefined => {
  const purpose = purposeOf(cookies)
  if (purpose === 'none') return undefined
  if (purpose === 'change') return cookies
  if (!isPublic(headers)) {
    if (purpose !== 'privacy' && !isSetByApp(headers, cookies)) return cookies
    return cacheControl === false ? undefined : ONLY_PRIVATE
  }
  if (purpose === 'overdue-renewal')
    warnOnce(
      'SOJOURN_ONLY_PUBLIC',
      "an active user's cookie is about to expire, because all responses were public, and those cannot renew it. Send Cache-Control: private with pages that use the session",
    )
  return undefined
}

/** Removes the directives that let a proxy cache the response. Others stay, such as the request to process ESI. */
const restrictProxyHeader = (headers: ResponseHeaders, name: string, setsCookie: boolean): void => {
  const directives = directivesOf(headers, name)
  if (forbidsSharing(directives)) return
  const kept = directives.filter((directive) => !CACHEABLE.test(directive) && !RELAXING.test(directive))
  // Revalidation protects a page, but not a cookie: after a 304, a CDN may send its stored headers to the next user.
  const hidesPrivate = TARGETED_HEADER.test(name) && (setsCookie || !isAlwaysRevalidated(kept))
  if (kept.length === 0 || hidesPrivate) headers.delete(name)
  else if (kept.length < directives.length) headers.set(name, kept.join(', '))
}

/** Allows only the user's own browser to cache the response. */
export const makePrivate = (headers: ResponseHeaders, cacheControl?: CacheControl, setsCookie = true): void => {
  for (const name of proxyHeaders(headers)) restrictProxyHeader(headers, name, setsCookie)
  const directives = (headers.get('cache-control') || cacheControl || '').match(DIRECTIVE) ?? []
  // `private="name"` would still let shared caches store the rest of the response.
  const kept = directives.filter(
    (directive) => !SHARED_CACHE_DIRECTIVE.test(directive) && !/^private\s*=/i.test(directive),
  )
  // If a response has `Surrogate-Control`, Varnish ignores `Cache-Control: private`, and looks for `no-store` there. A
  // Varnish that we do not recognize still obeys `s-maxage`, and `Vary: Cookie` keeps the page from other users.
  const surrogateControl = headers.get('surrogate-control')
  if (surrogateControl?.includes('no-store') === false) {
    if (headers.isBehindVarnish?.() !== false) headers.set('surrogate-control', `${surrogateControl}, no-store`)
    kept.push('s-maxage=0')
    const varied = directivesOf(headers, 'vary')
    if (!varied.some((name) => /^(?:cookie|\*)$/i.test(name))) headers.set('vary', [...varied, 'Cookie'].join(', '))
  }
  headers.set(
    'cache-control',
    (kept.some((directive) => PRIVATE_DIRECTIVE.test(directive)) ? kept : ['private', ...kept]).join(', '),
  )
}

/** Tells the developer why a route whose result the framework caches gets no session. */
export const warnCachedRoute = (): void =>
  warnOnce(
    'SOJOURN_CACHED_ROUTE',
    'a cached route uses the session. All users get its result, so it sees an empty session, whose changes are not saved. Use the session only in uncached routes',
  )

// Says why a request offers a list of `Set-Cookie` headers to its response, which the rules above need to know.
// Adapters pass these lists on as plain arrays, so the purpose is kept beside the array, and a copy loses it.

type CookiePurpose =
  /** The list is empty, and the response stays as it is. */
  | 'none'
  /** The list is empty, but the response may show a session's data, so shared caches must not store it. */
  | 'privacy'
  /** The cookies only extend the expiry, which a later response can do just as well. */
  | 'renewal'
  /** A renewal for a session that has been in use for half its idle timeout without getting a new cookie. */
  | 'overdue-renewal'
  /** The browser must get the cookies, as after a login or a logout. */
  | 'change'

const purposes = new WeakMap<readonly string[], CookiePurpose>()

/** Records the purpose of a list, and returns that list. */
export const setPurpose = (cookies: readonly string[], purpose: CookiePurpose): readonly string[] => {
  purposes.set(cookies, purpose)
  return cookies
}

export const purposeOf = (cookies: readonly string[]): CookiePurpose =>
  purposes.get(cookies) ?? (cookies.length > 0 ? 'change' : 'none')

/** Sets no cookie, but makes the response private. */
export const ONLY_PRIVATE = setPurpose([], 'privacy')

/** Returns true for cookies that only extend the expiry. */
export const isRenewal = (cookies: readonly string[]): boolean => {
  const purpose = purposeOf(cookies)
  return purpose === 'renewal' || purpose === 'overdue-renewal'
}
