/** The entry point `sojourn/sveltekit`: a hook for SvelteKit. */
import type { AnyData } from '@sojourn/core'
import {
  type CacheControl,
  closeAtEvent,
  drainWithServer,
  isRenewal,
  type MiddlewareOptions,
  respond,
  SessionMiddleware,
  watchRequests,
  withCookies,
} from '@sojourn/middleware'
import { parseSetCookie } from './parsed-cookie.js'
import { withRegion } from './region-access.js'

export type * from './adapter-types.js'

/** The part of SvelteKit's `RequestEvent` that is used here. */
export interface SvelteKitEvent {
  readonly request: Request
  readonly locals: object
  readonly cookies?: { set(name: string, value: string, options: AnyData): void }
  /** True for `__data.json`, which the browser fetches when it navigates within the app. */
  readonly isDataRequest?: boolean
  /** True for an `event.fetch` within the app, whose outer request may hold the session's lock. */
  readonly isSubRequest?: boolean
}

export interface HandleInput<E extends SvelteKitEvent> {
  readonly event: E
  readonly resolve: (event: E) => Response | Promise<Response>
}

/** What `redirect()` throws has a `location`, and what `error()` throws has a `body`. Neither is an `Error`. */
interface ThrownAnswer {
  readonly status: number
  readonly location?: string
  readonly body?: { readonly message?: string }
}

const isAnswer = (thrown: unknown): boolean => {
  const { status, location, body } = Object(thrown) as ThrownAnswer
  return !(thrown instanceof Error) && typeof status === 'number' && (location ?? body) !== undefined
}

/**
 * Sends the session's cookies when the app has thrown `redirect()` or `error()`. SvelteKit adds `event.cookies` to a
 * redirect, but not to an error, so this builds the error's response itself.
 */
const sendCookies = (
  event: SvelteKitEvent,
  cookies: readonly string[],
  thrown: unknown,
  cacheControl: CacheControl,
): Response | undefined => {
  // A renewal can wait for a response whose `Cache-Control` we can set.
  if (thrown === undefined || cookies.length === 0 || isRenewal(cookies)) return undefined
  const { status, location, body } = thrown as ThrownAnswer
  if (location !== undefined) {
    for (const { name, value, ...options } of cookies.map(parseSetCookie)) event.cookies?.set(name, value, options)
    return undefined
  }
  const wantsJson = event.isDataRequest || event.request.headers.get('accept')?.startsWith('application/json')
  const response = wantsJson ? Response.json(body, { status }) : new Response(body?.message, { status })
  return withCookies(response, cookies, cacheControl)
}

/** For `__data.json`, SvelteKit turns a returned redirect into JSON without its headers. This keeps the cookie. */
const asDataResponse = (response: Response): Response => {
  const { status, headers } = response
  const location = headers.get('location')
  if (status < 300 || status > 308 || location === null || !headers.has('set-cookie')) return response
  const json = Response.json({ type: 'redirect', status, location }, { headers: { 'cache-control': 'no-store' } })
  return withCookies(json, headers.getSetCookie())
}

/**
 * A `handle` hook that gives each request its session as `event.locals.session`, and saves the changes before the
 * response. Give `sessions` as a function, so that a build opens nothing, and the region closes with the server. Declare
 * the data in `src/app.d.ts`: `interface Locals { session: AppSession<{ user?: string }> }`.
 *
 * @example export const handle = session({ sessions: () => openRegion({ region: 'eu', location: './data/eu' }) })
 * @throws INVALID_OPTION
 */
export const session = <T extends object = AnyData>(options: MiddlewareOptions<NoInfer<T>>) => {
  const middleware = new SessionMiddleware(options)
  // adapter-node emits this after its last request.
  closeAtEvent('sveltekit:shutdown')
  watchRequests()
  return withRegion(middleware, async <E extends SvelteKitEvent>({ event, resolve }: HandleInput<E>) => {
    drainWithServer(event.request.headers.get('host'))
    const response = await respond(
      middleware,
      event.request,
      (session) => {
        Object.assign(event.locals, { session })
        return resolve(event)
      },
      {
        context: event.locals,
        // A sub-request must not wait for the lock that its outer request holds.
        isExempt: event.isSubRequest,
        finalSession: () => (event.locals as { session?: unknown }).session,
        isAnswer,
        sendCookies: (cookies, thrown) => sendCookies(event, cookies, thrown, middleware.cacheControl),
      },
    )
    return event.isDataRequest ? asDataResponse(response) : response
  })
}
