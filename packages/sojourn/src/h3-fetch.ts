/** Runs a request of h3 2 that has no Node.js response: in a serverless function, a test, or a call within the app. */
import { SojournError } from '@sojourn/core'
import {
  BaseSession,
  type CacheControl,
  cookiesToSend,
  isPublic,
  type MiddlewareCarrier,
  makePrivate,
  respond,
  type SessionMiddleware,
  withCookies,
} from '@sojourn/middleware'

export type Next = () => unknown

/** The part of `H3Event` that is used here. */
export interface FetchEvent {
  readonly req: Request
  /** h3 adds `headers` to the response, or `errHeaders` if it is an error. */
  readonly res: { readonly status?: number; readonly headers: Headers; readonly errHeaders?: Headers }
  readonly context: { session?: object | null }
  readonly app?: { readonly config?: AppConfig } | undefined
}

interface AppConfig {
  onError?: (error: unknown, event: object) => unknown
  onResponse?: (response: Response, event: object) => unknown
}

/** h3's `HTTPResponse`, which `redirect`, `iterable` and event streams return. */
const HTTP_RESPONSE = Symbol.for('h3.HTTPResponse')

/** Returns a handler's result as a `Response` if it has headers or a stream. h3 converts other values itself. */
const asResponse = (value: unknown, { res }: FetchEvent): Response | undefined => {
  if (value instanceof Response) return value
  const isStream = value instanceof ReadableStream || typeof (value as { pipe?: unknown } | null)?.pipe === 'function'
  if (isStream) return new Response(value as ReadableStream, { status: res.status ?? 200 })
  if (!(HTTP_RESPONSE in Object(value))) return undefined
  const { body, status = res.status ?? 200, statusText = '', headers } = value as Response
  return new Response([204, 205, 304].includes(status) ? null : body, { status, statusText, headers })
}

/** A request that has ended without a `Response`, so that h3 may still call the app's `onError`. */
interface OpenAnswer {
  readonly cookies: readonly string[]
  readonly cacheControl: CacheControl
  saveLate(): unknown
}

const OPEN_ANSWER = Symbol('sojourn.answer')
const wrappedHandlers = new WeakSet<object>()

/**
 * Wraps the app's `onError`, once. h3 calls it after all middleware has ended, and adds no prepared header to its
 * `Response`. A login would lose its cookie, and the handler's own changes would not be saved.
 */
const followErrorHandler = (config: AppConfig | undefined): void => {
  const onError = config?.onError
  if (!config || !onError || wrappedHandlers.has(onError)) return
  config.onError = async (error, event) => {
    const answer = await onError(error, event)
    const open = (event as { readonly [OPEN_ANSWER]?: OpenAnswer })[OPEN_ANSWER]
    await open?.saveLate()
    return open && answer instanceof Response ? withCookies(answer, open.cookies, open.cacheControl) : answer
  }
  wrappedHandlers.add(config.onError)
}

const SAVE_AT_RESPONSE = Symbol('sojourn.save')

/** Makes h3 wait for `save` once it has the event's response. The app's `onResponse` is wrapped for that, once. */
const saveAtResponse = (config: AppConfig, event: object, save: () => unknown): void => {
  Object.assign(event, { [SAVE_AT_RESPONSE]: save })
  const { onResponse } = config
  if (onResponse && wrappedHandlers.has(onResponse)) return
  config.onResponse = async (response, answered) => {
    await (answered as { readonly [SAVE_AT_RESPONSE]?: () => unknown })[SAVE_AT_RESPONSE]?.()
    return onResponse?.(response, answered)
  }
  wrappedHandlers.add(config.onResponse)
}

/** h3 lets the headers that the app has prepared overwrite those of a response, so they must be private, too. */
const makePreparedPrivate = ({ res }: FetchEvent, response: Response): void => {
  const prepared = response.status >= 400 ? res.errHeaders : res.headers
  if (!prepared) return
  makePrivate(prepared, response.headers.get('cache-control') ?? undefined, response.headers.has('set-cookie'))
}

/**
 * @param next undefined if Nuxt's `defineEventHandler` wraps the middleware
 * @param defineSession returns a function that reads the session as the app left it
 * @param isExempt true for a call within the app, which takes no lock
 */
export const respondInH3 = async (
  middleware: SessionMiddleware,
  event: FetchEvent,
  next: Next | undefined,
  defineSession: () => () => object | null,
  isExempt: boolean,
): Promise<unknown> => {
  const config = event.app?.config
  // Without `next`, no cookie can be sent. Only a call within the app, such as `useFetch`, needs none.
  if (next === undefined && !(isExempt && config))
    throw new SojournError(
      'INVALID_OPTION',
      'session: h3 passed no `next`. Mount it as middleware, not as a route. In Nuxt, write `export default middleware`, without defineEventHandler',
    )
  if (!middleware.tagOnce(event)) return next?.()
  const finalSession = defineSession()
  if (next === undefined) {
    const attachSession = (session: object) => Object.assign(event.context, { session })
    const request = { method: event.req.method, headers: Object.fromEntries(event.req.headers) }
    const carrier = await middleware.open(request, attachSession, undefined, isExempt)
    return saveAtResponse(config!, event, () => carrier.close(finalSession(), /* isLate */ true))
  }
  const { cacheControl } = middleware
  let value: unknown
  let opened: MiddlewareCarrier | undefined
  const handler = async (session: object) => {
    opened = BaseSession.ownerOf(session) as MiddlewareCarrier
    event.context.session = session
    value = await next()
    return asResponse(value, event)
  }
  const sendCookies = (cookies: readonly string[]): undefined => {
    Object.assign(event, {
      [OPEN_ANSWER]: { cookies, cacheControl, saveLate: () => opened!.close(finalSession(), true) },
    })
    followErrorHandler(config)
    for (const headers of [event.res.headers, event.res.errHeaders]) {
      const sent = headers && cookiesToSend(headers, cookies, cacheControl)
      if (!sent) continue
      makePrivate(headers, cacheControl, sent.length > 0)
      for (const cookie of sent) headers.append('set-cookie', cookie)
    }
  }
  const response = await respond(middleware, event.req, handler, {
    finalSession,
    isExempt,
    isAnswer: () => true,
    sendCookies,
  })
  const isPersonal = response && opened?.hadSession && !isPublic(response.headers) && !isPublic(event.res.headers)
  if ((isPersonal && cacheControl !== false) || response?.headers.has('set-cookie'))
    makePreparedPrivate(event, response)
  return response ?? value
}
