/** Answers a request with its session, for frameworks that return a `Response`. */
import { httpStatusOf, isSojournError, type MaybePromise } from '@sojourn/core/internal'
import { type AppSession, BaseSession } from './app-session.js'
import type { SessionMiddleware } from './middleware.js'
import type { RequestSession } from './request-session.js'
import { makePrivate, skipsCookies } from './shared-caches.js'

/** Returns a copy, because the app may give the same object to all users. */
const withCookies = (response: Response, cookies: readonly string[]): Response => {
  if (skipsCookies(response.headers, cookies)) return response
  const copy = withBody(response, response.body)
  makePrivate(copy.headers)
  for (const cookie of cookies) copy.headers.append('set-cookie', cookie)
  return copy
}

const withBody = ({ status, statusText, headers }: Response, body: ReadableStream | null): Response =>
  new Response(body, { status, statusText, headers: new Headers(headers) })

/** Only the headers tell. Reading `body` would turn a text or a file into a stream, which servers send more slowly. */
const isStream = ({ headers }: Response, mayStream: boolean): boolean => {
  if (headers.has('content-length')) return false
  const type = headers.get('content-type')
  return mayStream || type === null || headers.has('transfer-encoding') || /event-stream|ndjson|jsonl/i.test(type)
}

/** A body that ends when the changes since its headers are saved, and fails with that save. */
export const savingAtEnd = (body: ReadableStream, save: () => unknown): ReadableStream =>
  body.pipeThrough(new TransformStream({ flush: async () => void (await save()) }))

/** How a framework holds the session of a request. */
export interface FrameworkBinding {
  /** The object that stands for the request in all its middleware. */
  readonly context?: object
  /** Returns the session that the app has left in its place: null ends it, and another object replaces its data. */
  held?(): unknown
  /** Returns the answer to an error of the sessions. By default, it is the given one. */
  refused?(response: Response, error: Error): Response
  /** True for a request that takes no turn. */
  readonly isExempt?: boolean | undefined
  /** True if the framework streams any response that has no `Content-Length`. */
  readonly mayStream?: boolean
}

/** The visits of requests that are being answered, for middleware that is mounted twice. */
const visits = new WeakMap<object, readonly RequestSession[]>()

/**
 * Adds the session's cookie to the response of a handler. The session is saved when the handler returns, and again at
 * the end of a stream. A request from another site, and one that meets an outage, get a {@link refusal}.
 */
export const respond = async (
  middleware: SessionMiddleware,
  request: Request,
  handle: (session: AppSession) => MaybePromise<Response | undefined>,
  { context = request, held, refused = (response) => response, isExempt, mayStream = false }: FrameworkBinding = {},
): Promise<Response> => {
  const outer = visits.get(context) ?? []
  const same = outer.find(({ settings }) => settings.cookie.name === middleware.cookieName)
  if (same) return (await handle(same.session)) as Response
  let visit: RequestSession | undefined
  try {
    visit = await middleware.open(request, undefined, undefined, isExempt)
    visits.set(context, [...outer, visit])
    const response = await handle(visit.session)
    const opened = visit
    const close = (isLate: boolean) => {
      const left = held ? ((held() ?? null) as object | null) : opened.session
      // Middleware with another cookie may have put its own session there.
      return opened.close((BaseSession.ownerOf(left) ?? opened) === opened ? left : undefined, isLate)
    }
    const cookies = await close(false)
    // After an upgrade to a WebSocket, Deno has a response that cannot be copied, and Bun has none.
    if (!response?.headers || response.status < 200) return response as Response
    const body = isStream(response, mayStream) && response.body
    return withCookies(
      body
        ? withBody(
            response,
            savingAtEnd(body, () => close(true)),
          )
        : response,
      cookies,
    )
  } catch (error) {
    return refused(withCookies(refusal(error), visit?.failureCookies() ?? []), error as Error)
  } finally {
    visits.set(context, outer)
    // Edge runtimes drop calls that outlast the response.
    const left = visit?.leave()
    if (left) await left
  }
}

/**
 * Returns the response for a request from another site, and while the sessions are away.
 * @throws any other error, which is a fault of the app
 */
export const refusal = (error: unknown): Response => {
  if (!isSojournError(error)) throw error
  const status = httpStatusOf(error.code)
  const isForged = error.code === 'CSRF_REFUSED'
  if (!isForged && status <= 500) throw error
  const message = isForged ? 'The request comes from another site' : 'Sessions are unavailable'
  return Response.json({ error: error.code, message }, { status })
}
