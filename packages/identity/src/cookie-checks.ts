/** Validates the combination of a session cookie's options, and warns about settings that are unsafe in production. */
import { refuseOption, reportUnsafe, warnOnce } from '@sojourn/core/internal'
import type { CookieAttributes } from './cookie-header.js'

const PREFIX = /^__(?:Host|Secure)-(?=.)/i

interface CookieSettings extends Omit<CookieAttributes, 'isSecure'> {
  readonly name: string
  readonly url: string | undefined
  readonly secure: boolean | undefined
  readonly insecureLocalhost: boolean | undefined
}

/** How the cookie travels. Both `localhost`, for development, and `http`, as in an intranet, lack `Secure`. */
type Transport = 'https' | 'localhost' | 'http'

/** @throws INVALID_OPTION if the options contradict each other */
export const transportOf = ({ url, secure, insecureLocalhost }: CookieSettings): Transport => {
  const isLocalUrl = url !== undefined && isHttpLocalhost(url)
  if (url !== undefined && (insecureLocalhost ?? isLocalUrl) !== isLocalUrl)
    refuseOption('insecureLocalhost', 'it contradicts url; leave one of them out. It is for http://localhost only')
  if (insecureLocalhost || isLocalUrl) return 'localhost'
  const protocol = url === undefined ? 'https:' : new URL(url).protocol
  if (protocol === 'https:') return secure === false ? 'http' : 'https'
  if (protocol !== 'http:') refuseOption('url', 'it is no address of a site; give an https:// or http:// address')
  if (secure)
    refuseOption(
      'url',
      'browsers accept a Secure cookie over HTTPS only; give an https:// address, or leave secure out',
    )
  return 'http'
}

/** Rejects combinations of attributes that browsers refuse. @throws INVALID_OPTION */
export const checkAttributeCombination = (
  { name, domain, path, sameSite, partitioned, url }: CookieSettings,
  transport: Transport,
): void => {
  // On localhost, the prefix is dropped, too, but the same options must work in production.
  const isHostOnly = /^__Host-/i.test(name) && transport !== 'http'
  if (domain !== undefined && transport === 'localhost')
    refuseOption('domain', 'localhost has no domain; leave it out in development')
  const advice = `leave it out, or name the cookie __Secure-${withoutPrefix(name)}. A new name logs all users out`
  if (domain !== undefined && isHostOnly) refuseOption('domain', `a __Host- cookie has no domain; ${advice}`)
  if (path !== '/' && isHostOnly) refuseOption('path', `a __Host- cookie has the path /; ${advice}`)
  if (domain !== undefined && url !== undefined && !`.${new URL(url).hostname}`.endsWith(`.${domain.toLowerCase()}`))
    refuseOption(
      'domain',
      'url is not within it, and browsers discard such a cookie. Leave the domain out, or give the address that sets the cookie as url, and list pages at other hosts in origins',
    )
  if (transport === 'https') return
  const where = transport === 'http' ? 'over plain HTTP' : 'on http://localhost'
  if (sameSite === 'none')
    refuseOption('sameSite', `browsers accept SameSite=None with Secure only; give 'lax' or 'strict' ${where}`)
  if (partitioned)
    refuseOption('partitioned', `browsers accept a partitioned cookie with Secure only; leave it out ${where}`)
}

/** Removes `__Host-` or `__Secure-` from a cookie's name. */
export const withoutPrefix = (name: string): string => name.replace(PREFIX, '')

/**
 * True for plain HTTP on localhost. A request's own URL does not prove that, because a proxy can rewrite Host.
 * @example isHttpLocalhost('http://127.0.0.1:3000') // true
 * @internal
 */
export const isHttpLocalhost = (url: string): boolean => {
  const { protocol, hostname } = new URL(url)
  return protocol === 'http:' && /^(?:(?:.+\.)?localhost|127(?:\.\d+){3}|\[::1\])$/.test(hostname)
}

export const warnInsecure = (name: string): void =>
  warnOnce(
    'SOJOURN_INSECURE_COOKIE',
    `the session cookie ${name} goes over plain HTTP, so the network can read it and take sessions over. Give the https:// address of the app as url, and leave secure and insecureLocalhost out`,
  )

/** Adds the cookie's unsafe settings to the warning that is printed in production. */
export const reportUnsafeCookie = (cookie: Record<'isPlain' | 'isSigned' | 'acceptUnsigned', boolean>): void => {
  if (cookie.isPlain)
    reportUnsafe(
      "The session cookie goes over plain HTTP. Give the app's https:// address as the cookie's url, and leave secure and insecureLocalhost out",
    )
  if (!cookie.isSigned)
    reportUnsafe(
      "The session cookie is not signed, so an id from a log opens its session. Give the region a secret, from which the middleware takes its cookieKeys. With a client or sessionCookie(), set the cookie's keys. To keep users logged in, also set the cookie's acceptUnsigned for your longest idle timeout",
    )
  else if (cookie.acceptUnsigned)
    reportUnsafe(
      'The session cookie needs no signature yet. Remove acceptUnsigned when all instances have signed for one idle timeout',
    )
}
