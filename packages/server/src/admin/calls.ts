/**
 * Turns the admin routes that @sojourn/wire declares into HTTP routes. For each request it authorizes the caller,
 * validates the input, runs the handler, encodes the result, and writes sensitive calls to the audit log.
 */
import { type Clock, isSojournError, SojournError } from '@sojourn/core/internal'
import { decodeBody, type HttpAnswer, parseJsonBody, readBodyBytes } from '@sojourn/net'
import {
  ADMIN_ROUTES,
  type AdminAnswer,
  type AdminCall,
  type AdminLine,
  type AdminLines,
  type AdminRequest,
  type AdminRoute,
  adminRequest,
} from '@sojourn/wire'
import type { HttpRoute } from '../http-listener.js'
import type { Authorize } from './access.js'
import { answerEvents, answerLines, type ServerSentEvent } from './answers.js'

export interface AdminCaller {
  /** The caller's token. Undefined if the settings allow the call without one. */
  readonly token: string | undefined
  /** The id of the last event that the caller has received, if it resumes a stream. */
  readonly lastEventId: string | undefined
  /** Aborts when the response is complete or the caller has disconnected. */
  readonly signal: AbortSignal
}

/**
 * One handler per route, typed by the request and response that @sojourn/wire declares. A text response may set its own
 * content type and status. Lines and events are streamed.
 */
export type AdminHandlers = {
  readonly [N in AdminCall]: (request: AdminRequest<N>, caller: AdminCaller) => Promise<Answer<N>> | Answer<N>
}

/** The result types of the routes that do not respond with JSON. */
interface RawAnswers {
  readonly text: Extract<HttpAnswer, { readonly text: string }>
  readonly bytes: Extract<HttpAnswer, { readonly stream: unknown }>
  readonly events: AsyncIterable<ServerSentEvent>
}

type Answer<N extends AdminCall> = (typeof ADMIN_ROUTES)[N]['answer'] extends infer A extends keyof RawAnswers
  ? RawAnswers[A]
  : N extends AdminLines
    ? AsyncIterable<AdminLine<N>>
    : AdminAnswer<N>

/** An entry of the audit log. It contains no session ids, subjects or tokens. */
export interface AuditEntry {
  readonly call: AdminCall | 'signIn'
  /** The action within the call, such as `add` for `members`. */
  readonly what?: string | undefined
  /** The name of the token; undefined if the settings allow the call without one. */
  readonly by: string | undefined
  readonly address: string | undefined
  /** The error code of a call that failed. */
  readonly code?: string
}

export interface AdminCallOptions {
  readonly clock: Clock
  readonly maxStreams: number
  /** Called after each request to a route that has `isLogged`. */
  readonly onAudit: (entry: AuditEntry) => void
  /** Called with unexpected errors. */
  readonly onError: (error: unknown) => void
}

/** Encodes the result of a handler in the format of its route. @throws any error before the first streamed line */
export const answerCall = async (
  { answer: kind }: AdminRoute,
  answer: unknown,
  options: Parameters<typeof answerEvents>[1],
): Promise<HttpAnswer> => {
  if (kind === 'events') return answerEvents(answer as RawAnswers['events'], options)
  if (typeof kind === 'string') return answer as HttpAnswer
  return 'line' in kind ? answerLines(answer as AsyncIterable<unknown>, options.onError) : { json: answer }
}

export type CreateAdminRoute = (name: AdminCall, authorize: Authorize, handlers: AdminHandlers) => HttpRoute

/** Returns a function that creates the HTTP routes of admin calls. They share the limit of open event streams. */
export const adminRouteCreator = (options: AdminCallOptions): CreateAdminRoute => {
  const { maxStreams: limit, onAudit } = options
  let openStreams = 0
  /** Counts an event stream until it closes. @throws OVERLOADED at the limit */
  const countStream = (closeSignal: AbortSignal): void => {
    if (openStreams >= limit)
      throw new SojournError('OVERLOADED', `${limit} streams are open, which is admin.limits.maxStreams`, { limit })
    openStreams++
    closeSignal.addEventListener('abort', () => openStreams--)
  }
  return (name, authorize, handlers) => {
    const route: AdminRoute = ADMIN_ROUTES[name]
    const { method, scope } = route
    const runHandler = handlers[name] as (request: unknown, caller: AdminCaller) => unknown
    return {
      method,
      acceptsOptions: scope === 'open',
      answer: async (request, url, onAuthenticated, closeSignal) => {
        const { headers, socket } = request
        // The scope `open` marks the probes, which need no token.
        const checkAccess = () => (scope === 'open' ? undefined : authorize(scope, headers))
        const { isAuthenticated, bearer, token } = checkAccess() ?? {}
        if (isAuthenticated) onAuthenticated()
        const caller = { token, lastEventId: headers['last-event-id']?.toString(), signal: closeSignal() }
        const body = method === 'POST' ? parseJsonBody(decodeBody(await readBodyBytes(request))) : undefined
        const input = adminRequest(route, url.searchParams, body)
        const run = async () => {
          if (route.answer === 'events') countStream(caller.signal)
          return answerCall(route, await runHandler(input, caller), { ...options, checkAccess })
        }
        const pendingAnswer = run()
        if (route.isLogged) {
          const action = (input as { call?: string }).call
          const entry = { call: name, what: action, by: bearer?.name, address: socket.remoteAddress }
          pendingAnswer.then(
            () => onAudit(entry),
            (error: unknown) => onAudit({ ...entry, code: isSojournError(error) ? error.code : 'BUG' }),
          )
        }
        return pendingAnswer
      },
    }
  }
}
