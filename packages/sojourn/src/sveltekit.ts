/** The entry point `sojourn/sveltekit`: a hook for SvelteKit. */
import { type AppSession, type MiddlewareOptions, respond, SessionMiddleware } from '@sojourn/middleware'

export type { AppSession, MiddlewareOptions }

/** The part of SvelteKit's `RequestEvent` that is used here. */
interface RequestEvent {
  readonly request: Request
  readonly locals: object
  /** True for an `event.fetch` within the app, whose outer request may hold the session's lock. */
  readonly isSubRequest?: boolean
}

interface HandleInput<E extends RequestEvent> {
  readonly event: E
  readonly resolve: (event: E) => Response | Promise<Response>
}

/**
 * A `handle` hook that gives each request its session as `event.locals.session`, and saves the changes before the
 * response. Give `sessions` as a function, so that a build opens nothing. Declare the data in `src/app.d.ts`:
 * `interface Locals { session: AppSession<{ user?: string }> }`.
 *
 * @example export const handle = session({ sessions: () => openRegion({ region: 'eu', location: './data/eu' }) })
 * @throws INVALID_OPTION
 */
export const session = (options: MiddlewareOptions) => {
  const middleware = new SessionMiddleware(options)
  return <E extends RequestEvent>({ event, resolve }: HandleInput<E>): Promise<Response> =>
    respond(
      middleware,
      event.request,
      (session) => {
        Object.assign(event.locals, { session })
        return resolve(event)
      },
      {
        context: event.locals,
        // A sub-request must not wait for the lock that its outer request holds.
        isExempt: event.isSubRequest,
        mayStream: true,
        held: () => (event.locals as { session?: unknown }).session,
      },
    )
}
