/**
 * The cookie for development. Safari and supertest do not send a `Secure` cookie back to http://localhost. So outside
 * production, an app that has not configured its cookie gives such requests a plain one.
 *
 * A request gets it only over plain HTTP to localhost, and only while no request has shown a proxy. `NODE_ENV` alone
 * cannot decide, because many deployments never set it.
 */
import { warnOnce } from '@sojourn/core/internal'
import {
  headerOf,
  isHttpLocalhost,
  type SessionCookie,
  type SessionCookieOptions,
  sessionCookie,
} from '@sojourn/identity'
import type { IncomingRequest } from './other-sites.js'

/**
 * Returns the cookie for http://localhost. It has no `origin` for the CSRF check to trust, as the port is not known.
 */
export const localCookie = ({ keys, acceptUnsigned }: SessionCookieOptions): SessionCookie => ({
  ...sessionCookie({ url: 'http://localhost', keys, acceptUnsigned }),
  origin: undefined,
})

/** True if the app has not configured its cookie. `acceptUnsigned` alone is only a step of an upgrade. */
export const isDefaultCookie = (cookie: object | undefined): boolean =>
  cookie === undefined || Object.keys(cookie).join() === 'acceptUnsigned'

const LOOPBACK_ADDRESS = /^(?:(?:::ffff:)?127(?:\.\d+){3}|::1)$/

const isLocalUrl = (url: string): boolean => URL.canParse(url) && isHttpLocalhost(url)

/** The latest host that was judged. Nearly all requests have the same one, and parsing it is slow. */
let latestHost = { host: 'localhost', isLocal: true }

const isLocalHost = (host: string | undefined): boolean => {
  if (host === undefined) return true
  if (host !== latestHost.host) latestHost = { host, isLocal: isLocalUrl(`http://${host}`) }
  return latestHost.isLocal
}

type Header = (name: string) => string | undefined

/** The fields that only a request of Node.js has, and the URL. */
type RawRequest = IncomingRequest & { url?: string; httpVersion?: string; socket?: { encrypted?: boolean } }

const PROXY_TEXT =
  "the app is behind a proxy, and some requests look like those to http://localhost. From now on, they get a Secure session cookie, too. Set NODE_ENV=production, or give the app's address as cookie: { url }"

/**
 * Decides which requests of an app get the plain cookie. Once any request shows signs of a proxy, none gets it any
 * more, because a proxy may add its headers on some routes only.
 */
export class LocalRequests {
  #hasSeenProxy = false
  #hasSeenLocalRequest = false

  /** @param secureName a browser that already has the `Secure` cookie of this name keeps it */
  needsLocalCookie(request: RawRequest, secureName: string): boolean {
    const header: Header = (name) => headerOf(request.headers, name)
    const isToLocalhost = isPlainToLocalhost(request, header)
    const isForwarded = hasProxyHeaders(header)
    const looksLocal = isToLocalhost && !isForwarded
    this.#hasSeenLocalRequest ||= looksLocal
    this.#hasSeenProxy ||= looksLocal ? hasHiddenProxy(request, header) : isForwarded && !isFromNetwork(header)
    if (this.#hasSeenProxy && this.#hasSeenLocalRequest) warnOnce('SOJOURN_HIDDEN_PROXY', PROXY_TEXT)
    return looksLocal && !this.#hasSeenProxy && !headerOf(request.headers, 'cookie', '; ')?.includes(secureName)
  }
}

const isPlainToLocalhost = ({ headers, url = '', socket }: RawRequest, header: Header): boolean => {
  // Only Node.js shows this header of HTTP/2. `Headers` would refuse its name.
  const host = header('host') ?? (headers as { readonly ':authority'?: string })[':authority']
  return (host === undefined ? isLocalUrl(url) : isLocalHost(host)) && !socket?.encrypted && !url.startsWith('https:')
}

/** Next.js adds a proxy's headers by itself, so they count only if they name another host, protocol or client. */
const hasProxyHeaders = (header: Header): boolean =>
  (header('forwarded') ?? header('via')) !== undefined ||
  !LOOPBACK_ADDRESS.test(header('x-real-ip') ?? '::1') ||
  !LOOPBACK_ADDRESS.test(header('x-forwarded-for') ?? '::1') ||
  (header('x-forwarded-proto') ?? 'http') !== 'http' ||
  !isLocalHost(header('x-forwarded-host'))

/** Returns true for the headers that Next.js adds when another device, such as a phone, calls it over plain HTTP. */
const isFromNetwork = (header: Header): boolean =>
  header('x-forwarded-proto') === 'http' && header('x-forwarded-host') === (header('host') ?? '')

/**
 * Recognizes a proxy that adds no header. No browser speaks HTTP/1.0, but nginx does by default. And a request from one
 * of the app's own pages may name that page's real address.
 */
const hasHiddenProxy = ({ httpVersion }: RawRequest, header: Header): boolean =>
  httpVersion === '1.0' ||
  (header('sec-fetch-site') === 'same-origin' &&
    [header('origin'), header('referer')].some((page) => page && page !== 'null' && !isLocalUrl(page)))
