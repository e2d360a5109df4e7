/** Runs a handler with its session, for frameworks whose handlers return a Fetch `Response`, such as Hono. */
import { httpStatusOf, isSojournError, type MaybePromise } from '@sojourn/core/internal'
import { type AppSession, BaseSession } from './app-session.js'
import type { SessionMiddleware } from './middleware.js'
import type { RequestSession } from './request-session.js'
import { makePrivate, shouldSkipCookies } from './shared-caches.js'

/** Adds the cookies to a copy, because the app may return the same response object to all users. */
const withCookies = (response: Response, cookies: readonly string[]): Response => {
  if (shouldSkipCookies(response.headers, cookies)) return response
  const copy = withBody(response, response.body)
  makePrivate(copy.headers)
  for (const cookie of cookies) copy.headers.append('set-cookie', cookie)
  return copy
}

const withBody = ({ status, statusText, headers }: Response, body: ReadableStream | null): Response =>
  new Response(body, { status, statusText, headers: new Headers(headers) })

/** Guesses from the headers. Reading `body` would turn a string or file into a stream, which is slower to send. */
const isLikelyStream = ({ headers }: Response, mayStream: boolean): boolean => {
  if (headers.has('content-length')) return false
  const type = headers.get('content-type')
  return mayStream || type === null || headers.has('transfer-encoding') || /event-stream|ndjson|jsonl/i.test(type)
}

/** Returns a body that ends only after a final save of the session, and fails if that save fails. */
export const savingAtEnd = (body: ReadableStream, save: () => unknown): ReadableStream =>
  body.pipeThrough(new TransformStream({ flush: async () => void (await save()) }))

/** Describes how a framework holds the session of a request. */
export interface FrameworkBinding {
  /** The object that identifies the request across all its middleware. */
  readonly context?: object
  /** Returns the session as the app left it. Null ends the session, and another object replaces its data. */
  held?(): unknown
  /** Replaces the 403 or 5xx response with which a session error is answered. */
  refused?(response: Response, error: Error): Response
  /** True for a request that does not take the session's lock. */
  readonly isExempt?: boolean | undefined
  /** True if the framework streams any response that has no `Content-Length`. */
  readonly mayStream?: boolean
}

/** The sessions that are open for each request, so that middleware that is mounted twice reuses them. */
const openSessions = new WeakMap<object, readonly RequestSession[]>()

/**
 * Runs a handler, and adds the session's cookie to its response. The session is saved when the handler returns, and
 * again at the end of a stream. A cross-site write, or a request during an outage, gets a {@link refusal}.
 */
export const respond = async (
  middleware: SessionMiddleware,
  request: Request,
  handler: (session: AppSession) => MaybePromise<Response | undefined>,
  { context = request, held, refused = (response) => response, isExempt, mayStream = false }: FrameworkBinding = {},
): Promise<Response> => {
  const outerSessions = openSessions.get(context) ?? []
  const alreadyOpen = outerSessions.find(({ settings }) => settings.cookie.name === middleware.cookieName)
  if (alreadyOpen) return (await handler(alreadyOpen.session)) as Response
  let requestSession: RequestSession | undefined
  try {
    requestSession = await middleware.open(request, undefined, undefined, isExempt)
    openSessions.set(context, [...outerSessions, requestSession])
    const response = await handler(requestSession.session)
    const opened = requestSession
    const close = (isLate: boolean) => {
      const finalSession = held ? ((held() ?? null) as object | null) : opened.session
      // Middleware with another cookie name may have put its own session there, which is not ours to save.
      return opened.close((BaseSession.ownerOf(finalSession) ?? opened) === opened ? finalSession : undefined, isLate)
    }
    const cookies = await close(false)
    // After a WebSocket upgrade, Deno returns a response that cannot be copied, and Bun returns none.
    if (!response?.headers || response.status < 200) return response as Response
    const body = isLikelyStream(response, mayStream) && response.body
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
    return refused(withCookies(refusal(error), requestSession?.failureCookies() ?? []), error as Error)
  } finally {
    openSessions.set(context, outerSessions)
    // Wait for the lock's release, because edge runtimes cancel calls that outlast the response.
    const releasing = requestSession?.leave()
    if (releasing) await releasing
  }
}

/**
 * Returns the error response for a cross-site write, or for an outage of the session store.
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
