/**
 * Keeps session cookies out of shared caches (CDNs and proxies), which would hand them to other users. A response that
 * sets a cookie is made private, and a public response skips a cookie that would only renew the session.
 */
import { warnOnce } from '@sojourn/core/internal'
import { isOverdue, isRenewal } from './browser-cookies.js'

/** The headers of a response, of Node.js or of the Fetch standard. */
export interface ResponseHeaders {
  get(name: string): string | null
  set(name: string, value: string): void
  delete(name: string): void
  keys(): Iterable<string>
}

/** Headers that a CDN or a proxy obeys instead of `Cache-Control`. */
const PROXY_HEADER = /^(?:surrogate-control|x-accel-expires|(?:.+-)?cdn-cache-control)$/
/** A directive of `Cache-Control`. Its argument may contain commas. */
const DIRECTIVE = /[^\s,=]+(?:\s*=\s*(?:"[^"]*"|[^,]*))?/g
const SHARING = /^(?:public$|s-maxage\b)/i
const FORBIDDING = /^(?:private|no-store)$/i
const NO_SHARED_AGE = /^s-maxage\s*=\s*"?0+"?\s*$/i
/** Directives that let a proxy cache the response. `X-Accel-Expires` is just seconds, or a time after `@`. */
const CACHEABLE = /^(?:public$|(?:(?:max-age|s-maxage)\s*=\s*"?|@)?0*[1-9])/i

const directivesOf = (headers: ResponseHeaders, name: string): readonly string[] =>
  headers.get(name)?.match(DIRECTIVE) ?? []

const proxyHeaders = (headers: ResponseHeaders): string[] =>
  [...headers.keys()].filter((name) => PROXY_HEADER.test(name))

const forbids = (directives: readonly string[]): boolean =>
  directives.some((each) => FORBIDDING.test(each) || NO_SHARED_AGE.test(each) || each === '0')

/** Returns true if the app allows some shared cache to store the response. */
const isPublic = (headers: ResponseHeaders): boolean => {
  const allows = (name: string, allowing: RegExp) => {
    const directives = directivesOf(headers, name)
    return !forbids(directives) && directives.some((each) => allowing.test(each))
  }
  return allows('cache-control', SHARING) || proxyHeaders(headers).some((name) => allows(name, CACHEABLE))
}

/** Returns true if there are no cookies, or if the response should stay public instead of carrying them. */
export const skipsCookies = (headers: ResponseHeaders, cookies: readonly string[]): boolean => {
  if (!isRenewal(cookies) || !isPublic(headers)) return cookies.length === 0
  if (isOverdue(cookies))
    warnOnce(
      'SOJOURN_ONLY_PUBLIC',
      "an active user's cookie is about to expire, because all responses were public, and those cannot renew it. Send Cache-Control: private with pages that use the session",
    )
  return true
}

/** Allows only the user's own browser to cache the response. */
export const makePrivate = (headers: ResponseHeaders): void => {
  for (const name of proxyHeaders(headers)) if (!forbids(directivesOf(headers, name))) headers.delete(name)
  // `private="name"` would still let shared caches store the rest of the response.
  const kept = directivesOf(headers, 'cache-control').filter(
    (each) => !SHARING.test(each) && !/^private\s*=/i.test(each),
  )
  headers.set('cache-control', (kept.some((each) => FORBIDDING.test(each)) ? kept : ['private', ...kept]).join(', '))
}
