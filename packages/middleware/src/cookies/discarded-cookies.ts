/** Warns of a session cookie that the browser will discard. Browsers say nothing, so the login would be lost silently. */
import { headerOf, warnOnce } from '@sojourn/core/internal'
import { isHttpLocalhost } from '@sojourn/identity'
import type { IncomingRequest } from './other-sites.js'

/** Returns the address of the app's own page that has made the request. Unlike `Host`, it shows the protocol. */
const ownPageOf = ({ headers }: IncomingRequest): URL | undefined => {
  const address = headerOf(headers, 'origin') ?? headerOf(headers, 'referer')
  if (address === undefined || !URL.canParse(address)) return undefined
  const page = new URL(address)
  const site = headerOf(headers, 'sec-fetch-site')
  if (site !== undefined) return site === 'same-origin' ? page : undefined
  // Over plain HTTP, browsers send no Sec-Fetch-Site. A proxy may drop the port, or name the app's local address.
  const host = `http://${headerOf(headers, 'x-forwarded-host') ?? headerOf(headers, 'host')}`
  return URL.canParse(host) && (new URL(host).hostname === page.hostname || isHttpLocalhost(host)) ? page : undefined
}

export const warnIfDiscarded = (setCookie: string, request: IncomingRequest): void => {
  const page = ownPageOf(request)
  if (page === undefined) return
  if (page.protocol === 'http:' && setCookie.includes('; Secure') && !isHttpLocalhost(page.href))
    warnOnce(
      'SOJOURN_COOKIE_DISCARDED',
      `a browser uses the app at ${page.origin}, where it discards the Secure session cookie, so nobody can log in there. Serve the app over HTTPS, or set cookie: { secure: false }`,
    )
  const domain = /; Domain=([^;]+)/.exec(setCookie)?.[1]?.toLowerCase()
  if (domain !== undefined && !`.${page.hostname}`.endsWith(`.${domain}`))
    warnOnce(
      'SOJOURN_COOKIE_DOMAIN',
      `a browser uses the app at ${page.origin}, where it discards a session cookie for the domain ${domain}, so nobody can log in there. Leave the cookie's domain out, or correct it`,
    )
}
