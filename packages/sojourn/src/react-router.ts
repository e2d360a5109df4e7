/** The entry point `sojourn/react-router`: a middleware and a session storage for React Router. */
import { type AnyData, SojournError, systemClock } from '@sojourn/core'
import {
  type AppSession,
  checkPeer,
  type MiddlewareOptions,
  type RequestSession,
  respond,
  SessionMiddleware,
} from '@sojourn/middleware'
import type { Session, SessionData, SessionStorage } from 'react-router'
// Version 6 lacks `createSession`, and a named import would fail before the version is checked.
import * as router from 'react-router'

export type { AppSession, MiddlewareOptions }

checkPeer('react-router')

/** The result of `createContext`. */
interface SessionContext<T extends object> {
  defaultValue?: AppSession<T>
}

interface MiddlewareArgs {
  readonly request: Request
  readonly context: {
    get<T>(context: { defaultValue?: T }): T
    set<T>(context: { defaultValue?: T }, value: T): void
  }
}

/**
 * Middleware that puts the session of each request into a context, and saves the changes before the response.
 *
 * @example
 * export const sessionContext = createContext<AppSession<{ user?: string }>>()
 * export const middleware = [session(sessionContext, { sessions })] // in app/root.tsx
 * context.get(sessionContext).user // in a loader
 * @throws INVALID_OPTION
 */
export const session = <T extends object = { [key: string]: AnyData }>(
  context: SessionContext<T>,
  options: MiddlewareOptions,
) => {
  const middleware = new SessionMiddleware(options)
  return (args: MiddlewareArgs, next: () => Promise<Response>): Promise<Response> =>
    respond(
      middleware,
      args.request,
      (session) => {
        args.context.set(context, session as AppSession<T>)
        return next()
      },
      { held: () => args.context.get(context), mayStream: true },
    )
}

/** How long a session lives after its last use. Other options of cookies belong into `cookie` of the storage. */
interface CommitOptions {
  /** Seconds. */
  readonly maxAge?: number | undefined
  readonly expires?: Date | undefined
}

/**
 * A session storage like that of `createSessionStorage`. It writes only what changed since `getSession`, so that
 * concurrent requests keep each other's changes.
 *
 * @example export const { getSession, commitSession, destroySession } = createSojournSessionStorage({ sessions })
 * @throws INVALID_OPTION
 */
export const createSojournSessionStorage = <Data = SessionData, FlashData = Data>(options: MiddlewareOptions) => {
  const middleware = new SessionMiddleware(options)
  if (options.lock)
    throw new SojournError(
      'INVALID_OPTION',
      'lock: a storage does not see the end of a request. Use the middleware `session`',
      { option: 'lock' },
    )
  const visits = new WeakMap<object, RequestSession>()
  const visitOf = (session: object): RequestSession => {
    // Without a cookie, nothing is read.
    if (!visits.has(session)) visits.set(session, middleware.open({ headers: {} }) as RequestSession)
    return visits.get(session)!
  }
  return {
    async getSession(cookie?: string | null): Promise<Session<Data, FlashData>> {
      const visit = await middleware.open({ headers: cookie ? { cookie } : {} })
      // Apps commit only when they have changed something.
      await visit.renew()
      const session = router.createSession<Data, FlashData>(visit.session as Data, visit.id)
      visits.set(session, visit)
      return session
    },
    /** Returns the value of the `Set-Cookie` header, which is empty for a session without data. */
    async commitSession(session: Session<Data, FlashData>, { maxAge, expires }: CommitOptions = {}): Promise<string> {
      const visit = visitOf(session)
      if (maxAge !== undefined) visit.remember(maxAge * 1_000)
      else if (expires !== undefined) visit.remember(expires.getTime() - (options.clock ?? systemClock).now())
      visit.resendCookie()
      const cookies = await visit.close(session.data)
      // No response renews the cookie of a session that is only read.
      const isLasting = maxAge === undefined && expires === undefined && visit.id !== undefined
      return (isLasting ? visit.lastingCookies() : cookies).at(-1) ?? ''
    },
    async destroySession(session: Session<Data, FlashData>): Promise<string> {
      // A later commit, such as of a message, must not log the user in again.
      for (const key of Object.keys(session.data)) session.unset(key as keyof Data & string)
      return (await visitOf(session).close(null)).at(-1) ?? ''
    },
  } satisfies SessionStorage<Data, FlashData>
}
