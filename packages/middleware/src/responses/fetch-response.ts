/** Runs a handler with its session, for frameworks whose handlers return a Fetch `Response`, such as Hono. */
import type { ServerResponse } from 'node:http'
import { isSojournError, type MaybePromise, warnOnce } from '@sojourn/core/internal'
import { makePrivate, shouldSkipCookies } from '../cookies/shared-caches.js'
import type { SessionMiddleware } from '../middleware.js'
import type { MiddlewareSettings } from '../options.js'
import { type AppSession, BaseSession } from '../request/app-session.js'
import type { RequestSession } from '../request/request-session.js'
import { statusOf } from './error-status.js'
import { saveBeforeEnd, savingAtEnd } from './late-saves.js'

/** Adds the cookies to a copy, because the app may return the same response object to all users. */
export const withCookies = (response: Response, cookies: readonly string[]): Response => {
  if (shouldSkipCookies(response.headers, cookies)) return response
  const copy = withBody(response, response.body)
  makePrivate(copy.headers)
  for (const cookie of cookies) copy.headers.append('set-cookie', cookie)
  return copy
}

const withBody = ({ status, statusText, headers }: Response, body: ReadableStream | null): Response =>
  new Response(body, { status, statusText, headers: new Headers(headers) })

/** Describes how a framework holds the session of a request, and how its requests end. */
export interface FrameworkBinding {
  /** The object that identifies the request across all its middleware. */
  readonly context?: object
  /** Returns the session as the app left it. Null ends the session, and another object replaces its data. */
  held?(): unknown
  /** Replaces the 403 or 5xx response with which a session error is answered. */
  refused?(response: Response, error: Error): Response
  /** True for a request that does not take the session's lock. */
  readonly isExempt?: boolean | undefined
  /** @deprecated Has no effect, because every body is followed to its end. */
  readonly mayStream?: boolean
  /** The server's bindings. If they have its Node.js response, the body needs no wrapper, which is much faster. */
  readonly server?: unknown
  /** Returns true for something that the app throws in order to answer, such as a redirect. */
  isAnswer?(thrown: unknown): boolean
  /** Sends the cookies of a request that has no `Response`. A result replaces the thrown answer. */
  sendCookies?(cookies: readonly string[], thrown?: unknown): Response | undefined
}

/** The sessions that are open for each request, so that middleware that is mounted twice reuses them. */
const openSessions = new WeakMap<object, readonly RequestSession[]>()

type Handler = (session: AppSession) => MaybePromise<Response | undefined>

/**
 * Runs a handler, and adds the session's cookie to its response. The session is saved when the handler answers, and
 * again at the end of the body. A cross-site write, or a request during an outage, gets a {@link refusal}.
 */
export const respond = async (
  middleware: SessionMiddleware,
  request: Request,
  handler: Handler,
  binding: FrameworkBinding = {},
): Promise<Response> => {
  const { context = request, refused = (response) => response, isExempt } = binding
  const outerSessions = openSessions.get(context) ?? []
  const alreadyOpen = outerSessions.find(({ settings }) => middleware.cookieNames.includes(settings.cookie.name))
  if (alreadyOpen) return (await handler(alreadyOpen.session)) as Response
  let requestSession: RequestSession | undefined
  try {
    requestSession = await middleware.open(request, undefined, undefined, isExempt)
    openSessions.set(context, [...outerSessions, requestSession])
    return (await runAndSave(requestSession, handler, binding)) as Response
  } catch (error) {
    return refused(withCookies(refusal(error), requestSession?.failureCookies() ?? []), error as Error)
  } finally {
    openSessions.set(context, outerSessions)
    // Wait for the lock's release, because edge runtimes cancel calls that outlast the response.
    const releasing = requestSession?.leave()
    if (releasing) await releasing
  }
}

const runAndSave = async (
  opened: RequestSession,
  handler: Handler,
  { held, server, isAnswer, sendCookies }: FrameworkBinding,
): Promise<Response | undefined> => {
  const close = (isLate: boolean) => {
    const finalSession = held ? ((held() ?? null) as object | null) : opened.session
    // Middleware with another cookie name may have put its own session there, which is not ours to save.
    return opened.close((BaseSession.ownerOf(finalSession) ?? opened) === opened ? finalSession : undefined, isLate)
  }
  let response: Response | undefined
  try {
    response = await handler(opened.session)
  } catch (thrown) {
    if (isAnswer?.(thrown)) {
      const replacement = sendCookies!(await close(false), thrown)
      if (replacement) return replacement
    } else if (opened.hasChanges || opened.hasNewId || (held && held() !== opened.session))
      reportUnsaved(opened.settings)
    throw thrown
  }
  const cookies = await close(false)
  // After a WebSocket upgrade, Deno returns a response that cannot be copied, and Bun returns none.
  if (!response?.headers || response.status < 200) return sendCookies?.(cookies) ?? response
  const { outgoing } = Object(server) as { readonly outgoing?: ServerResponse }
  if (typeof outgoing?.on === 'function') saveBeforeEnd(outgoing, () => close(true))
  else if (response.body?.locked === false)
    response = withBody(
      response,
      savingAtEnd(response.body, () => close(true)),
    )
  return withCookies(response, cookies)
}

const reportUnsaved = ({ onDropped }: MiddlewareSettings): void => {
  warnOnce(
    'SOJOURN_DROPPED_UNSAVED',
    'changes were dropped: a handler changed the session, and then threw an error. To keep them, catch it and return a response. onDropped reports each case',
  )
  onDropped?.('late')
}

/**
 * Returns the error response for a cross-site write, or for an outage of the session store.
 * @throws any other error, which is a fault of the app
 */
export const refusal = (error: unknown): Response => {
  if (!isSojournError(error)) throw error
  const status = statusOf(error)
  const isForged = error.code === 'CSRF_REFUSED'
  if (!isForged && status <= 500) throw error
  const message = isForged
    ? 'The request comes from another site. The options origins and checkOrigin can allow it'
    : 'Sessions are unavailable'
  return Response.json({ error: error.code, message }, { status })
}
