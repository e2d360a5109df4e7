/** The entry point `sojourn/nuxt`: server middleware for Nuxt, Nitro 2 and h3 1. */
import type { IncomingMessage, ServerResponse } from 'node:http'
import {
  type AppSession,
  answerFailure,
  holdResponse,
  type MiddlewareOptions,
  SessionMiddleware,
} from '@sojourn/middleware'

export type { AppSession, MiddlewareOptions }

/** The part of `H3Event` that matters here. */
interface RequestEvent {
  readonly node: { readonly req: IncomingMessage; readonly res: ServerResponse }
  readonly context: { session?: object | null; [name: string]: unknown }
  /** Nitro's report to its `error` hooks. */
  readonly captureError?: (error: Error, context: object) => void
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
  return async (event: RequestEvent): Promise<void> => {
    const { node, context } = event
    if (!middleware.claim(node.req)) return
    const visit = await middleware.open(node.req, (session) => {
      context.session = session
    })
    // h3 handles no errors once a handler has answered.
    const failed = (error: unknown) => {
      console.error(error)
      event.captureError?.(error as Error, { tags: ['session'] })
      answerFailure(node.res, error)
    }
    holdResponse(node.res, () => visit.close(context.session ?? null), failed)
  }
}
