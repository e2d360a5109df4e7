/** Runs a request of h3 2 that has no Node.js response: in a serverless function, a test, or a call within the app. */
import { SojournError } from '@sojourn/core'
import { makePrivate, respond, type SessionMiddleware, shouldSkipCookies } from '@sojourn/middleware'

export type Next = () => unknown

/** The part of `H3Event` that is used here. */
export interface FetchEvent {
  readonly req: Request
  /** h3 adds `headers` to the response, or `errHeaders` if it is an error. */
  readonly res: { readonly status?: number; readonly headers: Headers; readonly errHeaders?: Headers }
  readonly context: { session?: object | null }
}

/** h3's `HTTPResponse`, which `redirect`, `iterable` and event streams return. */
const HTTP_RESPONSE = Symbol.for('h3.HTTPResponse')

/** Returns a handler's result as a `Response` if it has headers or a stream. h3 converts other values itself. */
const asResponse = (value: unknown, { res }: FetchEvent): Response | undefined => {
  if (value instanceof Response) return value
  if (value instanceof ReadableStream) return new Response(value, { status: res.status ?? 200 })
  if (!(HTTP_RESPONSE in Object(value))) return undefined
  const { body, status = res.status ?? 200, statusText = '', headers } = value as Response
  return new Response([204, 205, 304].includes(status) ? null : body, { status, statusText, headers })
}

/** @param defineSession returns a function that reads the session as the app left it */
export const respondInH3 = async (
  middleware: SessionMiddleware,
  event: FetchEvent,
  next: Next | undefined,
  defineSession: () => () => object | null,
  isExempt: boolean,
): Promise<unknown> => {
  if (next === undefined)
    throw new SojournError('INVALID_OPTION', 'session: h3 passed no `next`. Mount it as middleware, not as a route')
  if (!middleware.tagOnce(event)) return next()
  const held = defineSession()
  let value: unknown
  const handler = async (session: object) => {
    event.context.session = session
    value = await next()
    return asResponse(value, event)
  }
  const sendCookies = (cookies: readonly string[]): undefined => {
    for (const headers of [event.res.headers, event.res.errHeaders]) {
      if (!headers || shouldSkipCookies(headers, cookies)) continue
      makePrivate(headers)
      for (const cookie of cookies) headers.append('set-cookie', cookie)
    }
  }
  const response = await respond(middleware, event.req, handler, { held, isExempt, isAnswer: () => true, sendCookies })
  // h3 lets these headers overwrite those of the response.
  if (response?.headers.has('set-cookie') && event.res.headers.has('cache-control')) makePrivate(event.res.headers)
  return response ?? value
}
