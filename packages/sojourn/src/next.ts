/** The entry point `sojourn/next`: sessions for the App Router of Next.js. */
import { resolve } from 'node:path'
import { type AnyData, isSojournError, type SessionApi } from '@sojourn/core'
import { type AppSession, checkPeer, type MiddlewareOptions, respond, SessionMiddleware } from '@sojourn/middleware'
import type { Replica } from '@sojourn/replica'

export type { AppSession, MiddlewareOptions }

checkPeer('next')

/** The part of the result of `cookies()` from `next/headers` that is used here. */
interface Cookies {
  getAll(): readonly { readonly name: string; readonly value: string }[]
  set(cookie: object): unknown
}

export interface NextSessions<T extends object> {
  /**
   * Returns the session of this request, the same object at each call. Server components can read it. Route handlers
   * and server actions may also change it, and must then call `session.save()`, which also sets the cookie.
   * @example const session = await getSession()
   */
  getSession(): Promise<AppSession<T>>
  /**
   * Renews the session and its cookie, and refuses cross-site writes (CSRF).
   * @example export { proxy } from '@/sessions' // in proxy.js
   */
  proxy(request: Request): Promise<Response>
}

type OpenSessions = () => SessionApi | Promise<SessionApi>

/** The open replicas, by their directory. */
const replicas = new Map<string, SessionApi>()

/**
 * Calls the app's `open`. Bundlers load the app's module several times, and each copy calls its own `open`. A region or
 * a client can be opened twice, but a replica locks its directory, so on that error the open replica is reused.
 */
const openOrReuse = async (open: OpenSessions): Promise<SessionApi> => {
  try {
    const sessions = await open()
    const location = (sessions as Partial<Replica> | undefined)?.runtime?.settings.location
    if (location) replicas.set(resolve(location), sessions)
    return sessions
  } catch (error) {
    for (const [directory, replica] of replicas)
      if (isSojournError(error, 'STORE_LOCKED') && error.message.includes(` ${directory} is open already`))
        return replica
    throw error
  }
}

/** Wraps `open`, but keeps its source text, by which a hot reload recognizes the function. */
const withReplicaReuse = (open: OpenSessions): OpenSessions =>
  Object.assign(() => openOrReuse(open), { toString: () => String(open) })

/** Matches Next.js's own static files, and those in `public` by their usual extensions. */
const STATIC_FILE =
  /\/_next\/(?:static\/|image$)|\.(?:avif|css|gif|ico|jpe?g|m?js|map|mp4|png|svg|txt|webm(?:anifest)?|webp|woff2?|xml)$/

/** True for a static file, which must stay cacheable. `proxy` runs before the response, so it judges by the URL. */
const isStaticFileRequest = ({ method, url }: Request): boolean =>
  (method === 'GET' || method === 'HEAD') && STATIC_FILE.test(new URL(url).pathname)

/** Parses a Set-Cookie header into the object that Next.js expects, because it writes the header itself. */
const parseSetCookie = (header: string): object => {
  const [pair = '', ...attributes] = header.split('; ')
  const [name, value] = pair.split('=')
  const attributesByName = Object.fromEntries(attributes.map((attribute) => attribute.split('=')))
  const { Domain: domain, Path: path, 'Max-Age': maxAge, SameSite: sameSite } = attributesByName
  const flags = { httpOnly: true, secure: 'Secure' in attributesByName, partitioned: 'Partitioned' in attributesByName }
  return { name, value, domain, path, maxAge: Number(maxAge), sameSite: sameSite.toLowerCase(), ...flags }
}

/**
 * Creates the session helpers for an app. Pass `sessions` as a function, so that `next build` opens nothing.
 *
 * @example
 * export const { getSession, proxy } = session({
 *   sessions: () => openRegion({ region: 'eu', location: './data/eu' }),
 * })
 * @throws INVALID_OPTION
 */
export const session = <T extends object = { [key: string]: AnyData }>(options: MiddlewareOptions): NextSessions<T> => {
  const { sessions } = options
  const middleware = new SessionMiddleware({
    ...options,
    sessions: typeof sessions === 'function' ? withReplicaReuse(sessions) : sessions,
  })
  const sessionsByCookies = new WeakMap<Cookies, Promise<AppSession>>()

  /**
   * The requests that took the lock, by their headers. The page that is rendered after a server action has new
   * `cookies` but the same headers, and must not wait for the lock that its own request holds.
   */
  const lockingRequests = new WeakSet<Headers>()

  const open = async (cookies: Cookies, headers: Headers) => {
    const cookie = cookies.getAll().map(({ name, value }) => `${name}=${value}`)
    // The method is not known here, so `proxy` checks the origin of writes.
    const request = { headers: { get: (name: string) => (name === 'cookie' ? cookie.join('; ') : headers.get(name)) } }
    const setCookies = (setCookieHeaders: readonly string[]) => {
      for (const header of setCookieHeaders) cookies.set(parseSetCookie(header))
    }
    const skipsLock = lockingRequests.has(headers)
    lockingRequests.add(headers)
    const requestSession = await middleware.open(request, undefined, setCookies, skipsLock)
    if (options.lock && !skipsLock) {
      // @ts-expect-error: the app installs `next`, and this package does not.
      const { after } = await import('next/server.js')
      after(() => requestSession.leave())
    }
    return requestSession.session
  }

  return {
    async getSession() {
      // @ts-expect-error: the app installs `next`, and this package does not.
      const nextHeaders = await import('next/headers.js')
      const [cookies, headers] = [await nextHeaders.cookies(), await nextHeaders.headers()]
      const sessionPromise = sessionsByCookies.get(cookies) ?? open(cookies, headers)
      sessionsByCookies.set(cookies, sessionPromise)
      return (await sessionPromise) as AppSession<T>
    },
    async proxy(request) {
      // @ts-expect-error: the app installs `next`, and this package does not.
      const { NextResponse } = await import('next/server.js')
      if (isStaticFileRequest(request)) return NextResponse.next()
      const response = await respond(middleware, request, () => NextResponse.next(), { isExempt: true })
      // Keep the cookie out of shared caches. This header replaces the one that Next.js would give the page.
      if (response.headers.has('set-cookie')) response.headers.set('cache-control', 'private, no-store')
      return response
    },
  }
}
