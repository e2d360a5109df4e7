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

/** The part of `H3Event` that is used here. */
interface RequestEvent {
  readonly node: { readonly req: IncomingMessage; readonly res: ServerResponse }
  readonly context: { session?: object | null; [name: string]: unknown }
  /** Reports an error to Nitro's `error` hooks. */
  readonly captureError?: (error: Error, context: object) => void
  /** Keeps a serverless function running. */
  readonly waitUntil?: (work: Promise<unknown>) => void
}

/** The response of a call without a socket, as in serverless functions. h3 keeps its body in `_data`. */
interface SocketlessResponse extends ServerResponse {
  _data?: unknown
}

const isStream = (body: unknown) => typeof body === 'object' && body !== null && ('pipe' in body || 'pipeTo' in body)

/** Returns a body that starts once the session is saved, and fails if the save fails. */
const delayUntilSaved = (body: unknown, saved: Promise<void>): ReadableStream => {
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
 * Saves the session when h3 ends a socketless response or gives it a stream. Such a response's headers cannot wait, so
 * they get the cookie that the session will have after the save. Only the body waits for the save.
 * @param close starts the save
 * @param closeLate saves at the end of a stream
 */
const saveInBackground = (
  response: SocketlessResponse,
  close: () => ReturnType<RequestSession['closeAhead']>,
  closeLate: () => unknown,
): void => {
  let [body, isClosed] = [response._data, false]
  const { end } = response
  const startSave = () => {
    if (isClosed) return
    isClosed = true
    const { cookies, saved } = close()
    addCookies(response, cookies)
    if (types.isPromise(saved) && body !== undefined && body !== null) body = delayUntilSaved(body, saved)
  }
  const setBody = (data: unknown) => {
    body = data
    if (!isStream(data)) return
    startSave()
    if (body instanceof ReadableStream) body = savingAtEnd(body, closeLate)
  }
  Object.defineProperty(response, '_data', { configurable: true, get: () => body, set: setBody })
  response.end = (...args: unknown[]) => {
    Reflect.apply(end, response, args)
    startSave()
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
  /** Saves whose responses have already been sent, at most one for each request. Later requests must wait for them. */
  const pendingSaves = new Set<Promise<unknown>>()
  /** In a server with sockets, a socketless call comes from the app itself, whose outer request may hold the lock. */
  let hasSockets = false
  return async (event: RequestEvent): Promise<void> => {
    const { node, context } = event
    if (!middleware.tagOnce(node.req)) return
    if (pendingSaves.size > 0 && node.req.headers.cookie) await Promise.all(pendingSaves)
    const isSocketless = '__unenv__' in node.res
    hasSockets ||= !isSocketless
    const attachSession = (session: object) => Object.assign(context, { session })
    const requestSession = await middleware.open(node.req, attachSession, undefined, isSocketless && hasSockets)
    // h3 does not handle errors once a handler has responded.
    const report = (error: unknown) => {
      console.error(error)
      event.captureError?.(error as Error, { tags: ['session'] })
    }
    const close = (isLate: boolean) => requestSession.close(context.session ?? null, isLate)
    if (isSocketless) {
      await requestSession.openAhead()
      const closeAhead = () => {
        const closed = requestSession.closeAhead(context.session ?? null)
        if (!types.isPromise(closed.saved)) return closed
        const pendingSave: Promise<unknown> = closed.saved.catch(report).finally(() => pendingSaves.delete(pendingSave))
        pendingSaves.add(pendingSave)
        event.waitUntil?.(pendingSave)
        return closed
      }
      return saveInBackground(node.res, closeAhead, () => close(true))
    }
    const onError = (error: unknown) => {
      report(error)
      answerFailure(node.res, error)
    }
    holdResponse(node.res, close, onError, () => requestSession.failureCookies(), report)
  }
}
