/** The entry point `sojourn/nuxt`: server middleware for Nuxt, Nitro 2 and 3, and h3 1 and 2. */

import type { IncomingMessage, ServerResponse } from 'node:http'
import type { AnyData } from '@sojourn/core'
import {
  addCookies,
  answerFailure,
  type CacheControl,
  holdResponse,
  type MiddlewareCarrier,
  type MiddlewareOptions,
  refusal,
  SessionMiddleware,
  savingAtEnd,
  warnCachedRoute,
} from '@sojourn/middleware'
import { type FetchEvent, type Next, respondInH3 } from './h3-fetch.js'
import { withRegion } from './region-access.js'

export type * from './adapter-types.js'
export type { Next }

/** The part of `H3Event` that is used here. */
export interface NitroEvent {
  /** Used only in h3 1. */
  readonly node?: { readonly req: AnyData; readonly res?: AnyData } | undefined
  /** A `Request` in h3 2. */
  readonly req?: AnyData
  readonly context: { session?: object | null; [name: string]: unknown }
  /** Reports an error to Nitro's `error` hooks. */
  readonly captureError?: (error: Error, context: object) => void
  /** Keeps a serverless function running. */
  readonly waitUntil?: (work: Promise<unknown>) => void
}

/** In h3 1, `req` is the request of Node.js. */
const isH3v2 = ({ req }: NitroEvent): boolean => typeof req?.headers?.get === 'function'

/** The response of a call without a socket, as in serverless functions. h3 keeps its body in `_data`. */
interface SocketlessResponse extends ServerResponse {
  _data?: unknown
}

const isStream = (body: unknown) => typeof body === 'object' && body !== null && ('pipe' in body || 'pipeTo' in body)

const NO_BODY_STATUSES = [101, 204, 205, 304]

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
  close: () => ReturnType<MiddlewareCarrier['closeAhead']>,
  closeLate: () => unknown,
  cacheControl: CacheControl,
): void => {
  let body = response._data
  let isClosed = false
  const { end } = response
  const startSave = () => {
    if (isClosed) return
    isClosed = true
    const { cookies, saved } = close()
    addCookies(response, cookies, cacheControl)
    if (saved && !NO_BODY_STATUSES.includes(response.statusCode)) body = delayUntilSaved(body ?? '', saved)
  }
  const setBody = (data: unknown) => {
    body = data
    if (!isStream(data)) return
    startSave()
    if (body instanceof ReadableStream) body = savingAtEnd(body, closeLate)
  }
  Object.defineProperty(response, '_data', { configurable: true, get: () => body, set: setBody })
  const endAndSave = (...args: unknown[]) => {
    Reflect.apply(end, response, args)
    startSave()
    return response
  }
  response.end = endAndSave
}

/**
 * Returns true while a cached handler runs, whose result all users get. Nitro hides the cookie from it: version 2 marks
 * the context, and version 3 replaces the request with one that has only the headers of the cache key.
 */
const isCached = ({ context, req }: NitroEvent, original: Request, cookieNames: readonly string[]): boolean => {
  const { options } = Object(context.cache) as { readonly options?: { readonly varies?: readonly string[] } }
  // An app may keep its own cache client under this name, which has more members.
  if (options && Object.keys(context.cache!).length === 1)
    return !options.varies?.some((name) => name.toLowerCase() === 'cookie')
  if (req === original || cookieNames.some((name) => req.headers.get('cookie')?.includes(name))) return false
  const isHidden = (name: string) => original.headers.get(name) !== req.headers.get(name)
  return isHidden('cookie') || isHidden('user-agent')
}

/** Defines `context.session`, which is an empty one in a cached handler. @returns a function that reads the real one */
const defineSession = (event: NitroEvent, middleware: SessionMiddleware): (() => object | null) => {
  const original = event.req
  let real: object | null | undefined
  let empty: object | undefined
  const get = () => {
    if (!isCached(event, original, middleware.cookieNames)) return real
    warnCachedRoute()
    empty ??= (middleware.open({ headers: {} }) as MiddlewareCarrier).session
    return empty
  }
  const set = (session: object | null) => {
    real = session
  }
  Object.defineProperty(event.context, 'session', { configurable: true, enumerable: true, get, set })
  return () => real ?? null
}

/**
 * Middleware that gives each request its session as `event.context.session`, and saves the changes before the response.
 * Give `sessions` as a function, so that a build opens nothing.
 *
 * @example export default session({ sessions: () => openRegion({ region: 'eu', location: './data/eu' }) })
 * @throws INVALID_OPTION
 */
export const session = <T extends object = AnyData>(options: MiddlewareOptions<NoInfer<T>>) => {
  const middleware = new SessionMiddleware(options)
  /** Saves whose responses have already been sent, at most one for each request. Later requests must wait for them. */
  const pendingSaves = new Set<Promise<unknown>>()
  /** In a server with sockets, a socketless call comes from the app itself, whose outer request may hold the lock. */
  let hasSockets = false
  const handleInNode = async (event: NitroEvent, req: IncomingMessage, res: ServerResponse): Promise<void> => {
    if (!middleware.tagOnce(req)) return
    if (pendingSaves.size > 0 && req.headers.cookie) await Promise.all([...pendingSaves])
    const isSocketless = '__unenv__' in res
    hasSockets ||= !isSocketless
    const finalSession = defineSession(event, middleware)
    const attachSession = (session: object) => Object.assign(event.context, { session })
    const carrier = await middleware.open(req, attachSession, undefined, isSocketless && hasSockets)
    // h3 does not handle errors once a handler has responded.
    const report = (error: unknown) => {
      console.error(error)
      event.captureError?.(error as Error, { tags: ['session'] })
    }
    const close = (isLate: boolean) => carrier.close(finalSession(), isLate)
    if (isSocketless) {
      // The cookie is signed before the save, so its keys must be there. The save reports a failure to open.
      if (middleware.lacksKeys && !req.headers['x-nitro-prerender'])
        await Promise.resolve(middleware.sessions()).catch(() => {})
      await carrier.openAhead()
      const closeAhead = () => {
        const closed = carrier.closeAhead(finalSession())
        if (!closed.saved) return closed
        const pendingSave: Promise<unknown> = closed.saved.catch(report).finally(() => pendingSaves.delete(pendingSave))
        pendingSaves.add(pendingSave)
        event.waitUntil?.(pendingSave)
        return closed
      }
      return saveInBackground(res, closeAhead, () => close(true), middleware.cacheControl)
    }
    const onError = (error: unknown) => {
      report(error)
      answerFailure(res, error)
    }
    holdResponse(res, close, onError, () => carrier.failureCookies(), report, middleware.cacheControl)
  }
  // h3 2 passes `next` only to a function that declares two parameters.
  return withRegion(middleware, (event: NitroEvent, next?: Next): Promise<AnyData> => {
    // With h3 2, Nuxt replaces `event.node` with a proxy or an imitation, so the request must give the real objects.
    const node: NitroEvent['node'] = isH3v2(event) ? event.req.runtime?.node : event.node
    if (!node?.res) {
      const define = () => defineSession(event, middleware)
      return respondInH3(middleware, event as NitroEvent & FetchEvent, next, define, hasSockets)
    }
    const handling = handleInNode(event, node.req, node.res)
    // h3 2 would log a refusal as an unhandled error.
    return isH3v2(event) ? handling.catch(refusal) : handling
  })
}
