/** Validates the combination of a session cookie's options, and warns about settings that are unsafe in production. */
import { refuseOption, reportUnsafe, warnOnce } from '@sojourn/core/internal'
import type { CookieAttributes } from './cookie-header.js'

const PREFIX = /^__(?:Host|Secure)-/

type CookieSettings = Omit<CookieAttributes, 'isSecure'> & { readonly name: string; readonly url: string | undefined }

/** Rejects combinations of attributes that are unsafe, or that browsers refuse. @throws INVALID_OPTION */
export const checkAttributeCombination = (
  { name, domain, path, sameSite, partitioned, url }: CookieSettings,
  isLocalhost: boolean,
): void => {
  const isHostOnly = name.startsWith('__Host-')
  if (domain !== undefined && isLocalhost)
    refuseOption('domain', 'localhost has no domain; leave it out in development')
  const advice = `leave it out, or name the cookie __Secure-${withoutPrefix(name)}. A new name logs all users out`
  if (domain !== undefined && isHostOnly) refuseOption('domain', `a __Host- cookie has no domain; ${advice}`)
  if (path !== '/' && isHostOnly) refuseOption('path', `a __Host- cookie has the path /; ${advice}`)
  if (domain !== undefined && url !== undefined) warnIfOutside(domain.toLowerCase(), new URL(url).hostname)
  if (sameSite === 'none' && isLocalhost)
    refuseOption(
      'sameSite',
      "browsers accept SameSite=None with Secure only; give 'lax' or 'strict' on http://localhost",
    )
  if (partitioned && isLocalhost)
    refuseOption(
      'partitioned',
      'browsers accept a partitioned cookie with Secure only; leave it out on http://localhost',
    )
  if (url === undefined) return
  if (isLocalhost !== isHttpLocalhost(url))
    refuseOption('insecureLocalhost', 'it contradicts url; leave one of them out. It is for http://localhost only')
  if (!isLocalhost && new URL(url).protocol !== 'https:')
    refuseOption('url', 'browsers accept the cookie over HTTPS only; give an https:// address, or http://localhost')
}

/** Only warns, because the pages at `url` may call an API in the cookie's domain. */
const warnIfOutside = (domain: string, host: string): void => {
  if (host !== domain && !host.endsWith(`.${domain}`))
    warnOnce(
      'SOJOURN_COOKIE_DOMAIN',
      `browsers discard a session cookie for the domain ${domain} that comes from ${host}, so nobody can log in there. Leave the cookie's domain out, or correct its url`,
    )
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
    `the session cookie ${name} goes over plain HTTP, which is for http://localhost only. Give the https:// address of the app as url, and leave insecureLocalhost out`,
  )

/** Adds the cookie's unsafe settings to the warning that is printed in production. */
export const reportUnsafeCookie = (cookie: Record<'isLocal' | 'isSigned' | 'acceptUnsigned', boolean>): void => {
  if (cookie.isLocal)
    reportUnsafe(
      "The session cookie goes over plain HTTP. Give the app's https:// address as the cookie's url, and leave insecureLocalhost out",
    )
  if (!cookie.isSigned)
    reportUnsafe(
      'The session cookie is not signed, so an id from a log opens its session. Set signed: true or cookie: { keys: sessions.cookieKeys }, which need a secret of 32 characters in openRegion({ secret }), or give other keys. To keep users logged in, use cookie: { keys, acceptUnsigned: true } for one idle timeout',
    )
  else if (cookie.acceptUnsigned)
    reportUnsafe(
      'The session cookie needs no signature yet. Remove acceptUnsigned when all instances have signed for one idle timeout',
    )
}
