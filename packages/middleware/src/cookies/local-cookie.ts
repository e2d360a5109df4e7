/**
 * The cookie for development. Safari and supertest do not send a `Secure` cookie back to http://localhost. So outside
 * production, an app that has not configured its cookie gives such requests a plain one (ADR 86).
 */
import { headerOf, warnOnce } from '@sojourn/core/internal'
import { isHttpLocalhost, type SessionCookie, type SessionCookieOptions, sessionCookie } from '@sojourn/identity'
import type { IncomingRequest } from './other-sites.js'

/**
 * Returns the cookie for http://localhost. It has no `origin` for the CSRF check to trust, as the port is not known.
 */
export const localCookie = (keys: SessionCookieOptions['keys']): SessionCookie => ({
  ...sessionCookie({ url: 'http://localhost', keys }),
  origin: undefined,
})

const LOOPBACK_ADDRESS = /^(?:(?:::ffff:)?127(?:\.\d+){3}|::1)$/

const isLocalUrl = (url: string): boolean => URL.canParse(url) && isHttpLocalhost(url)

/**
 * True if a request came over plain HTTP to localhost, and shows no sign of a proxy. Next.js adds a proxy's headers by
 * itself, so they count only if they name another host, protocol or client.
 * @param secureName a browser that already has the `Secure` cookie of this name keeps it
 */
export const needsLocalCookie = (request: IncomingRequest, secureName: string): boolean => {
  const { headers, url = '', socket } = request as IncomingRequest & { url?: string; socket?: { encrypted?: boolean } }
  const header = (name: string) => headerOf(headers, name)
  if (headerOf(headers, 'cookie', '; ')?.includes(secureName)) return false
  // Only Node.js shows this header of HTTP/2. `Headers` would refuse its name.
  const host = header('host') ?? (headers as { readonly ':authority'?: string })[':authority']
  const isLocalHost = isLocalUrl(host === undefined ? url : `http://${host}`)
  const isEncrypted = socket?.encrypted || url.startsWith('https:')
  return isLocalHost && !isEncrypted && !showsProxy(header)
}

/** Returns true if a request's headers show a proxy, or a client, protocol or host that is not the local one. */
const showsProxy = (header: (name: string) => string | undefined): boolean =>
  (header('forwarded') ?? header('via')) !== undefined ||
  !LOOPBACK_ADDRESS.test(header('x-real-ip') ?? '::1') ||
  !LOOPBACK_ADDRESS.test(header('x-forwarded-for') ?? '::1') ||
  (header('x-forwarded-proto') ?? 'http') !== 'http' ||
  !isLocalUrl(`http://${header('x-forwarded-host') ?? 'localhost'}`)

/** Warns if one of the app's own pages shows that a proxy has hidden the app's address. */
export const warnOfHiddenProxy = ({ headers }: IncomingRequest): void => {
  const page = headerOf(headers, 'sec-fetch-site') === 'same-origin' && headerOf(headers, 'referer')
  if (page && !isLocalUrl(page))
    warnOnce(
      'SOJOURN_HIDDEN_PROXY',
      "the session cookie lacks Secure, because a proxy makes requests look like those to http://localhost. Set NODE_ENV=production, or give the app's address as cookie: { url }",
    )
}
