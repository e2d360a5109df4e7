/**
 * The common part of `store.lock` and `store.follow`, which wrap the middleware of express-session.
 *
 * Both change how a request's session is read, but the store's `get` is not told the request. So a wrapper leaves a
 * value here, and the `get` that express-session calls in the same tick takes it.
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { refuseOption } from '@sojourn/core/internal'

export type Middleware = (request: IncomingMessage, response: ServerResponse, next: (error?: unknown) => void) => void

/** @throws INVALID_OPTION */
export function checkMiddleware(wrapper: 'lock' | 'follow', middleware: unknown): asserts middleware is Middleware {
  if (typeof middleware !== 'function')
    refuseOption(wrapper, `takes the middleware of express-session: app.use(store.${wrapper}(session({ store, … })))`)
}

export class PendingRead<T> {
  #value: T | undefined

  /** Runs the middleware, whose read can {@link take} the value. Without a value, that of an outer wrapper stays. */
  offer(value: T | undefined, middleware: Middleware, ...[request, response, next]: Parameters<Middleware>): void {
    if (value !== undefined) this.#value = value
    try {
      middleware(request, response, (error) => {
        // Without a cookie, express-session reads nothing and runs the handler synchronously.
        this.#value = undefined
        next(error)
      })
    } finally {
      this.#value = undefined
    }
  }

  /** Returns undefined for a read that does not come from the wrapper. */
  take(): T | undefined {
    const value = this.#value
    this.#value = undefined
    return value
  }
}
