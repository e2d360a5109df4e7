/**
 * Refuses a session whose cookie the browser will discard. Browsers say nothing, so the login would be lost silently.
 * Only the `Origin` of a write counts as evidence: crawlers send any `Referer`, and must not get errors for it.
 */
import { SojournError } from '@sojourn/core/internal'
import { headerOf, isHttpLocalhost, type SessionCookie } from '@sojourn/identity'
import { withStatus } from '../error-status.js'
import type { IncomingRequest } from './other-sites.js'

type RawRequest = IncomingRequest & { readonly url?: string; readonly socket?: { readonly encrypted?: boolean } }

/** Returns the origin of the app's own page that has made the request. Unlike `Host`, it shows the protocol. */
const ownPageOf = ({ headers, socket, url }: RawRequest): URL | undefined => {
  const page = URL.parse(headerOf(headers, 'origin') ?? '')
  if (page === null) return undefined
  const site = headerOf(headers, 'sec-fetch-site')
  if (site !== undefined) return site === 'same-origin' ? page : undefined
  // Over plain HTTP, browsers send no Sec-Fetch-Site. Old ones never do, and their page may be the app's http:// twin.
  const isEncrypted =
    socket?.encrypted || url?.startsWith('https:') || headerOf(headers, 'x-forwarded-proto')?.startsWith('https')
  if (isEncrypted && page.protocol !== 'https:') return undefined
  // A proxy may drop the port.
  const host = `http://${headerOf(headers, 'x-forwarded-host') ?? headerOf(headers, 'host')}`
  return URL.parse(host)?.hostname === page.hostname ? page : undefined
}

/** @throws INVALID_OPTION if the request shows that its browser will discard this cookie */
export const refuseDiscardedCookie = (cookie: SessionCookie, request: IncomingRequest): void => {
  const page = ownPageOf(request)
  // A development server that forwards to the app can rewrite the cookie for localhost.
  if (page === undefined || isHttpLocalhost(`http://${page.host}`)) return
  const refuse = (cookieAndRemedy: string) => {
    const message = `cookie: a browser uses the app at ${page.origin}, where it discards ${cookieAndRemedy}`
    throw withStatus(new SojournError('INVALID_OPTION', message, { option: 'cookie' }), 500)
  }
  const header = cookie.clearAll().at(-1)!
  if (page.protocol === 'http:' && header.includes('; Secure'))
    refuse('a Secure session cookie. Serve the app over HTTPS, or set cookie: { secure: false }')
  const domain = /; Domain=([^;]+)/.exec(header)?.[1]?.toLowerCase()
  if (domain !== undefined && !`.${page.hostname}`.endsWith(`.${domain}`))
    refuse(`a session cookie for the domain ${domain}. Leave the domain out, or correct it`)
}
