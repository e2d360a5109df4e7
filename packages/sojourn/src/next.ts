/** The entry point `sojourn/next`: sessions for the App Router of Next.js. */
import type { ServerResponse } from 'node:http'
import type { AnyData } from '@sojourn/core'
import {
  type AppSession,
  BaseSession,
  type CacheControl,
  checkPeer,
  closeWithServer,
  FOLLOW_PREFIX,
  headersOf,
  isBuilding,
  isPublic,
  isRenewal,
  type MiddlewareOptions,
  makePrivate,
  respond,
  SessionMiddleware,
  watchRequests,
} from '@sojourn/middleware'
import { type After, followAppTasks, keepRunningFor, saveAfterResponse } from './next-after.js'
import { parseSetCookie } from './parsed-cookie.js'
import { type RegionAccess, withRegion } from './region-access.js'

export type * from './adapter-types.js'

checkPeer('next')

/** The part of the result of `cookies()` from `next/headers` that is used here. */
interface Cookies {
  getAll(): readonly { readonly name: string; readonly value: string }[]
  set(cookie: object): unknown
}

export interface NextSessions<T extends object> extends RegionAccess {
  /**
   * Returns the session of this request, the same object at each call. After a change, call `session.save()` in
   * a route handler or server action, which also sets the cookie. Other changes are saved after the response, and
   * after the tasks of `after`.
   * @example const session = await getSession()
   */
  getSession(): Promise<AppSession<T>>
  /**
   * Renews the session, and refuses cross-site writes (CSRF).
   * @example export { proxy } from '@/sessions' // in proxy.js
   */
  proxy(request: Request): Promise<Response>
}

/** Matches Next.js's own static files, and those in `public` by their usual extensions. */
const STATIC_FILE =
  /\/_next\/(?:static\/|image$)|\.(?:avif|css|gif|ico|jpe?g|m?js|map|mp4|png|svg|txt|webm(?:anifest)?|webp|woff2?|xml)$/

/** True for a static file, which must stay cacheable. `proxy` runs before the response, so it judges by the URL. */
const isStaticFileRequest = ({ method, url }: Request): boolean =>
  (method === 'GET' || method === 'HEAD') && STATIC_FILE.test(new URL(url).pathname)

// @ts-expect-error: the app installs `next`, and this package does not.
const importServer = () => import('next/server.js')

/** True in `next start`, `next dev` and a standalone build, but not in a custom server or a serverless function. */
const isOwnServer = (): boolean => globalThis.process?.title?.startsWith('next-server') === true

/** The names of the session cookies of this process, each with the option `cacheControl` of its middleware. */
const cacheControlByCookie = new Map<string, CacheControl>()

/** True once a response has been intercepted. We miss that of the request which makes Next.js load the app's module. */
let seesResponses = false

function writePrivateHead(this: ServerResponse, writeHead: ServerResponse['writeHead'], ...args: unknown[]) {
  const headers = headersOf(this)
  for (const [name, cacheControl] of cacheControlByCookie) {
    const setsCookie = headers.get('set-cookie')?.includes(name) === true
    const isPersonal = cacheControl !== false && this.req.headers.cookie?.includes(name) && !isPublic(headers)
    if ((setsCookie || isPersonal) && !this.headersSent) makePrivate(headers, cacheControl, setsCookie)
  }
  return Reflect.apply(writeHead, this, args)
}

/** `cookies()` can set a cookie but no other header, so this adds `Cache-Control: private` when the headers leave. */
const keepUsersPrivate = ({ response }: { readonly response: ServerResponse }): void => {
  seesResponses = true
  response.writeHead = writePrivateHead.bind(response, response.writeHead)
}

let isExitDelayed = false

/** At SIGTERM, Next.js closes its server, waits for the work that `after` was given, and exits. */
const closeBeforeExit = (after: After | undefined, headers: Headers): void => {
  const closing = closeWithServer(headers.get('host'))
  if (closing === undefined || isExitDelayed || !isOwnServer()) return
  isExitDelayed = true
  if (after) keepRunningFor(after, closing)
}

/**
 * The request header by which `proxy` tells `getSession` the result of its origin check. `getSession` sees neither the
 * method nor the URL, and so would refuse a GET with CORS, or an exempt route. Browsers let no page set a `Sec-` header.
 */
const CHECKED_HEADER = 'sec-sojourn-checked'
const CHECK_RESULTS = ['passed', 'refused'] as const

/** Returns the options of `NextResponse.next` that add {@link CHECKED_HEADER}, if the request needs it. */
const withCheckedOrigin = (middleware: SessionMiddleware, request: Request) => {
  if (!request.headers.has('origin') || request.headers.get('sec-fetch-site') === 'same-origin') return undefined
  const headers = new Headers(request.headers)
  headers.set(CHECKED_HEADER, `${middleware.cookieName} ${middleware.refusesLogin(request) ? 'refused' : 'passed'}`)
  return { request: { headers } }
}

const createGetSession = (middleware: SessionMiddleware) => {
  const sessionsByCookies = new WeakMap<Cookies, Promise<AppSession>>()
  /**
   * The requests that took the lock, by their headers. The page that is rendered after a server action has new
   * `cookies` but the same headers, and must not wait for the lock that its own request holds.
   */
  const lockingRequests = new WeakSet<Headers>()

  const open = async (cookies: Cookies, headers: Headers) => {
    const { after } = await importServer()
    const appTasks = await followAppTasks()
    const cookie = cookies.getAll().map(({ name, value }) => `${name}=${value}`)
    const request = {
      originCheck: CHECK_RESULTS.find((result) => headers.get(CHECKED_HEADER) === `${middleware.cookieName} ${result}`),
      headers: { get: (name: string) => (name === 'cookie' ? cookie.join('; ') : headers.get(name)) },
    }
    const setCookies = (setCookieHeaders: readonly string[]) => {
      for (const header of setCookieHeaders) {
        try {
          cookies.set(parseSetCookie(header))
        } catch (error) {
          // A server component cannot set cookies. Its save is stored, and must not fail for a position or renewal.
          if (!header.startsWith(FOLLOW_PREFIX) && !isRenewal(setCookieHeaders)) throw error
        }
      }
    }
    const skipsLock = lockingRequests.has(headers)
    lockingRequests.add(headers)
    const carrier = await middleware.open(request, undefined, setCookies, skipsLock)
    saveAfterResponse(after, carrier, appTasks)
    closeBeforeExit(after, headers)
    return carrier.session
  }

  return async (): Promise<AppSession> => {
    // @ts-expect-error: the app installs `next`, and this package does not.
    const [nextHeaders, nextCache] = await Promise.all([import('next/headers.js'), import('next/cache.js')])
    const cookies = await nextHeaders.cookies()
    const headers = await nextHeaders.headers()
    // With `cacheComponents`, this keeps the session, and our use of the clock, out of prerendered and prefetched pages.
    await nextCache.io?.()
    const sessionPromise = sessionsByCookies.get(cookies) ?? open(cookies, headers)
    sessionsByCookies.set(cookies, sessionPromise)
    return sessionPromise
  }
}

const runProxy = async (middleware: SessionMiddleware, request: Request): Promise<Response> => {
  const { NextResponse, after } = await importServer()
  closeBeforeExit(after, request.headers)
  const next = () => NextResponse.next(withCheckedOrigin(middleware, request))
  if (isStaticFileRequest(request)) {
    middleware.source.start()
    return next()
  }
  const response = await respond(middleware, request, next, { isExempt: true })
  // Keep the cookie out of shared caches. This header replaces the one that Next.js would give the page.
  const maySetCookie = response.headers.has('set-cookie') || (isOwnServer() && !seesResponses)
  if (maySetCookie) response.headers.set('cache-control', 'private, no-store')
  else response.headers.delete('cache-control')
  return response
}

/**
 * Creates the session helpers for an app. Pass `sessions` as a function, so that `next build` opens nothing, and the
 * region closes with the server.
 *
 * @example
 * export const { getSession, proxy, sessions } = session({
 *   sessions: () => openRegion({ region: 'eu', location: './data/eu' }),
 * })
 * @throws INVALID_OPTION
 */
export const session = <T extends object = { [key: string]: AnyData }>(
  options: MiddlewareOptions<NoInfer<T>>,
): NextSessions<T> => {
  // A build has no requests, and often no secrets, so it does without the cookie's keys.
  const usedOptions =
    isBuilding() && typeof options.sessions === 'function' ? { ...options, cookie: {}, signed: true } : options
  const middleware = new SessionMiddleware(usedOptions, BaseSession, { hasLastingCookies: true })
  for (const name of middleware.cookieNames) cacheControlByCookie.set(name, middleware.cacheControl)
  watchRequests()
  if (isOwnServer()) watchRequests(keepUsersPrivate)
  return withRegion(middleware, {
    getSession: createGetSession(middleware) as NextSessions<T>['getSession'],
    proxy: (request: Request) => runProxy(middleware, request),
  })
}
