/** The entry point `sojourn/next`: sessions for the App Router of Next.js. */
import { resolve } from 'node:path'
import { type AnyData, isSojournError, type SessionApi } from '@sojourn/core'
import { type AppSession, checkPeer, type MiddlewareOptions, respond, SessionMiddleware } from '@sojourn/middleware'
import type { Replica } from '@sojourn/replica'

export type { AppSession, MiddlewareOptions }

checkPeer('next')

/** What `cookies()` of `next/headers` returns. */
interface Cookies {
  getAll(): readonly { readonly name: string; readonly value: string }[]
  set(cookie: object): unknown
}

export interface NextSessions<T extends object> {
  /**
   * Returns the session of this request, the same one at each call. Server components read it. Route handlers and server
   * actions may also change it, and then call `session.save()`, which sets the cookie, too.
   * @example const session = await getSession()
   */
  getSession(): Promise<AppSession<T>>
  /**
   * Renews the session and its cookie, and refuses writes from pages of other sites (CSRF).
   * @example export { proxy } from '@/sessions' // in proxy.js
   */
  proxy(request: Request): Promise<Response>
}

type Open = () => SessionApi | Promise<SessionApi>

/** The open replicas, by their directory. */
const replicas = new Map<string, SessionApi>()

/**
 * Bundlers load the file of an app several times, and nothing tells such a copy from another tenant. So each one calls
 * its function. A region or a client can be opened again; a replica names the directory that another copy has open.
 */
const openCopy = async (open: Open): Promise<SessionApi> => {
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

/** A hot reload knows the function by its source text. */
const forEachCopy = (open: Open): Open => Object.assign(() => openCopy(open), { toString: () => String(open) })

/** Next.js's own files, and those of `public` by their usual extensions. */
const FILE =
  /\/_next\/(?:static\/|image$)|\.(?:avif|css|gif|ico|jpe?g|m?js|map|mp4|png|svg|txt|webm(?:anifest)?|webp|woff2?|xml)$/

/** The proxy runs before the response has its headers, so only the request tells if caches may share it. */
const isForFile = ({ method, url }: Request): boolean =>
  (method === 'GET' || method === 'HEAD') && FILE.test(new URL(url).pathname)

/** Reads a Set-Cookie header for Next.js, which writes its own. */
const cookieIn = (header: string): object => {
  const [pair = '', ...attributes] = header.split('; ')
  const [name, value] = pair.split('=')
  const given = Object.fromEntries(attributes.map((attribute) => attribute.split('=')))
  const { Domain: domain, Path: path, 'Max-Age': maxAge, SameSite: sameSite } = given
  const flags = { httpOnly: true, secure: 'Secure' in given, partitioned: 'Partitioned' in given }
  return { name, value, domain, path, maxAge: Number(maxAge), sameSite: sameSite.toLowerCase(), ...flags }
}

/**
 * Sessions for an app. Give `sessions` as a function, so that `next build` opens nothing.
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
    sessions: typeof sessions === 'function' ? forEachCopy(sessions) : sessions,
  })
  const held = new WeakMap<Cookies, Promise<AppSession>>()

  /** The headers of requests that have asked for their turn. The page after a server action has other `cookies`. */
  const queued = new WeakSet<Headers>()

  const open = async (cookies: Cookies, headers: Headers) => {
    const cookie = cookies.getAll().map(({ name, value }) => `${name}=${value}`)
    // The method is not known here. `proxy` checks the origin of writes.
    const request = { headers: { get: (name: string) => (name === 'cookie' ? cookie.join('; ') : headers.get(name)) } }
    const send = (changed: readonly string[]) => {
      for (const header of changed) cookies.set(cookieIn(header))
    }
    const isExempt = queued.has(headers)
    queued.add(headers)
    const visit = await middleware.open(request, undefined, send, isExempt)
    if (options.lock && !isExempt) {
      // @ts-expect-error: the app has it.
      const { after } = await import('next/server.js')
      after(() => visit.leave())
    }
    return visit.session
  }

  return {
    async getSession() {
      // @ts-expect-error: the app has it.
      const next = await import('next/headers.js')
      const [cookies, headers] = [await next.cookies(), await next.headers()]
      const found = held.get(cookies) ?? open(cookies, headers)
      held.set(cookies, found)
      return (await found) as AppSession<T>
    },
    async proxy(request) {
      // @ts-expect-error: the app has it.
      const { NextResponse } = await import('next/server.js')
      if (isForFile(request)) return NextResponse.next()
      const response = await respond(middleware, request, () => NextResponse.next(), { isExempt: true })
      // This header replaces the one that Next.js would give the page.
      if (response.headers.has('set-cookie')) response.headers.set('cache-control', 'private, no-store')
      return response
    },
  }
}
