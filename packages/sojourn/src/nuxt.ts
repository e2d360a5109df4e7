/** The entry point `sojourn/nuxt`: server middleware for Nuxt, Nitro 2 and h3 1. */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { types } from 'node:util'
import {
  type AppSession,
  addCookies,
  answerFailure,
  holdResponse,
  type MiddlewareOptions,
  type RequestSession,
  SessionMiddleware,
  savingAtEnd,
} from '@sojourn/middleware'

export type { AppSession, MiddlewareOptions }

/** The part of `H3Event` that matters here. */
interface RequestEvent {
  readonly node: { readonly req: IncomingMessage; readonly res: ServerResponse }
  readonly context: { session?: object | null; [name: string]: unknown }
  /** Nitro's report to its `error` hooks. */
  readonly captureError?: (error: Error, context: object) => void
  /** Keeps a serverless function running. */
  readonly waitUntil?: (work: Promise<unknown>) => void
}

/** The response of a call without a socket. Its caller reads the fields as soon as the handler has returned. */
interface CalledResponse extends ServerResponse {
  _data?: unknown
}

const isStream = (body: unknown) => typeof body === 'object' && body !== null && ('pipe' in body || 'pipeTo' in body)

/** A body that begins when the session is saved, and fails with the save. */
const afterSave = (body: unknown, saved: Promise<void>): ReadableStream => {
  const { readable, writable } = new TransformStream()
  saved
    .then(
      () => new Response(body as string).body!.pipeTo(writable),
      (error) => writable.abort(error),
    )
    .catch(() => {})
  return readable
}

/**
 * Saves when h3 ends such a response or gives it a stream. Nothing can delay its headers, so they get the cookie of the
 * session as it will be.
 * @param close starts the save
 * @param closeLate saves at the end of a stream
 */
const saveBeside = (
  response: CalledResponse,
  close: () => ReturnType<RequestSession['closeAhead']>,
  closeLate: () => unknown,
): void => {
  let [body, isClosed] = [response._data, false]
  const { end } = response
  const begin = () => {
    if (isClosed) return
    isClosed = true
    const { cookies, saved } = close()
    addCookies(response, cookies)
    if (types.isPromise(saved) && body !== undefined && body !== null) body = afterSave(body, saved)
  }
  const set = (data: unknown) => {
    body = data
    if (!isStream(data)) return
    begin()
    if (body instanceof ReadableStream) body = savingAtEnd(body, closeLate)
  }
  Object.defineProperty(response, '_data', { configurable: true, get: () => body, set })
  response.end = (...args: unknown[]) => {
    Reflect.apply(end, response, args)
    begin()
    return response
  }
}

/**
 * Middleware that gives each request its session as `event.context.session`, and saves the changes before the response.
 * Give `sessions` as a function, so that a build opens nothing.
 *
 * @example export default defineEventHandler(session({ sessions: () => openRegion({ region: 'eu', location: './data/eu' }) }))
 * @throws INVALID_OPTION
 */
export const session = (options: MiddlewareOptions) => {
  const middleware = new SessionMiddleware(options)
  /** Saves whose responses have left, at most one for each request. Later requests must see them. */
  const saving = new Set<Promise<unknown>>()
  /** In a server with sockets, a call without one comes from the app itself, whose request may have the turn. */
  let hasSockets = false
  return async (event: RequestEvent): Promise<void> => {
    const { node, context } = event
    if (!middleware.tagOnce(node.req)) return
    if (saving.size > 0 && node.req.headers.cookie) await Promise.all(saving)
    const isCalled = '__unenv__' in node.res
    hasSockets ||= !isCalled
    const give = (session: object) => Object.assign(context, { session })
    const visit = await middleware.open(node.req, give, undefined, isCalled && hasSockets)
    // h3 handles no errors once a handler has answered.
    const report = (error: unknown) => {
      console.error(error)
      event.captureError?.(error as Error, { tags: ['session'] })
    }
    const close = (isLate: boolean) => visit.close(context.session ?? null, isLate)
    if (isCalled) {
      await visit.openAhead()
      const closeAhead = () => {
        const closed = visit.closeAhead(context.session ?? null)
        if (!types.isPromise(closed.saved)) return closed
        const over: Promise<unknown> = closed.saved.catch(report).finally(() => saving.delete(over))
        saving.add(over)
        event.waitUntil?.(over)
        return closed
      }
      return saveBeside(node.res, closeAhead, () => close(true))
    }
    const failed = (error: unknown) => {
      report(error)
      answerFailure(node.res, error)
    }
    holdResponse(node.res, close, failed, () => visit.failureCookies(), report)
  }
}
