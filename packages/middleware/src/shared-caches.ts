/** Keeps session cookies out of shared caches, which would give them to other users. */
import { isRenewal } from './browser-cookies.js'

/** The headers of a response, of Node.js or of the Fetch standard. */
export interface ResponseHeaders {
  get(name: string): string | null
  set(name: string, value: string): void
  delete(name: string): void
  keys(): Iterable<string>
}

/** Headers that a CDN or a proxy prefers to `Cache-Control`. */
const OF_PROXIES = /^(?:surrogate-control|x-accel-expires|(?:.+-)?cdn-cache-control)$/
/** A directive of `Cache-Control`. Its argument may contain commas. */
const DIRECTIVE = /[^\s,=]+(?:\s*=\s*(?:"[^"]*"|[^,]*))?/g
const SHARING = /^(?:public$|s-maxage\b)/i
const NOT_SHARING = /^(?:private|no-store)$/i

/** The instructions of a response for caches. */
interface Caching {
  /** Those of `Cache-Control`. */
  readonly directives: readonly string[]
  /** The names of headers for proxies. */
  readonly ofProxies: readonly string[]
}

export const cachingOf = (headers: ResponseHeaders): Caching => ({
  directives: headers.get('cache-control')?.match(DIRECTIVE) ?? [],
  ofProxies: [...headers.keys()].filter((name) => OF_PROXIES.test(name)),
})

/** True if a response should stay public instead of carrying these cookies. */
export const skipsCookies = ({ directives, ofProxies }: Caching, cookies: readonly string[]): boolean =>
  cookies.length === 0 ||
  ((directives.some((each) => SHARING.test(each)) || ofProxies.length > 0) && isRenewal(cookies))

/** Lets only the user's own browser keep a response. */
export const makePrivate = (headers: ResponseHeaders, { directives, ofProxies } = cachingOf(headers)): void => {
  for (const name of ofProxies) headers.delete(name)
  // `private="name"` would leave the rest to shared caches.
  const kept = directives.filter((each) => !SHARING.test(each) && !/^private\s*=/i.test(each))
  headers.set('cache-control', (kept.some((each) => NOT_SHARING.test(each)) ? kept : ['private', ...kept]).join(', '))
}
