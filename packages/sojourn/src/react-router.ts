/** The entry point `sojourn/react-router`: a middleware and a session storage for React Router. */
import { type AnyData, SojournError, systemClock, type WriteOptions } from '@sojourn/core'
import {
  type AppSession,
  BaseSession,
  checkPeer,
  closeWithServer,
  inspecting,
  type MiddlewareCarrier,
  type MiddlewareOptions,
  respond,
  SessionMiddleware,
  watchRequests,
} from '@sojourn/middleware'
import type { Session, SessionData, SessionStorage } from 'react-router'
// Version 6 lacks `createSession`, and a named import would fail before the version is checked.
import * as router from 'react-router'
import { withRegion } from './region-access.js'

export type * from './adapter-types.js'

checkPeer('react-router')

/** The result of React Router's `createContext`. */
interface SessionContext<T extends object> {
  defaultValue?: AppSession<T>
}

export interface MiddlewareArgs {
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
  options: MiddlewareOptions<NoInfer<T>>,
) => {
  const middleware = new SessionMiddleware(options)
  watchRequests()
  return withRegion(middleware, (args: MiddlewareArgs, next: () => Promise<Response>): Promise<Response> => {
    void closeWithServer(args.request.headers.get('host'))
    return respond(
      middleware,
      args.request,
      (session) => {
        args.context.set(context, session as AppSession<T>)
        return next()
      },
      { finalSession: () => args.context.get(context) },
    )
  })
}

/** A session's idle timeout or deadline, and the write's quorum. Other cookie options belong in the storage's `cookie` option. */
export interface CommitSessionOptions extends WriteOptions {
  /** Seconds. */
  readonly maxAge?: number | undefined
  readonly expires?: Date | undefined
}

const quorumOf = ({ write, timeout }: CommitSessionOptions): WriteOptions | undefined =>
  (write ?? timeout) === undefined ? undefined : { write, timeout }

/** For each session of {@link routerSessionOf}: returns its data, without counting that as a read. */
const inspectedData = new WeakMap<object, () => object>()

/** Returns React Router's session object. It has a copy of the fields, so its methods report their uses. */
const routerSessionOf = <Data, FlashData>(carrier: MiddlewareCarrier): Session<Data, FlashData> => {
  const uses = carrier.watchCopy()
  const copy = inspecting(() => router.createSession(carrier.session as SessionData, carrier.id))
  const flashKeyOf = (name: string) => `__flash_${name}__`
  const noteRead = (name: string) => {
    uses.read(name)
    uses.read(flashKeyOf(name))
  }
  const session: Session = {
    id: copy.id,
    get data() {
      uses.isWatched = false
      return copy.data
    },
    has(name) {
      noteRead(name)
      return copy.has(name)
    },
    get(name) {
      noteRead(name)
      return copy.get(name)
    },
    set(name, value) {
      uses.assign(name)
      copy.set(name, value)
    },
    flash(name, value) {
      uses.assign(flashKeyOf(name))
      copy.flash(name, value)
    },
    unset(name) {
      uses.assign(name)
      copy.unset(name)
    },
  }
  inspectedData.set(session, () => copy.data)
  return session as Session<Data, FlashData>
}

/**
 * A session storage like that of `createSessionStorage`. It writes only what changed since `getSession`, so that
 * concurrent requests keep each other's changes.
 *
 * @example export const { getSession, commitSession, destroySession } = createSojournSessionStorage({ sessions })
 * @throws INVALID_OPTION
 */
export const createSojournSessionStorage = <Data = SessionData, FlashData = Data>(options: MiddlewareOptions) => {
  // React Router's session keeps its data apart from its members, so a field may have any name.
  const fields = Object.getOwnPropertyNames(BaseSession.prototype).filter((name) => name !== 'constructor')
  const middleware = new SessionMiddleware({ ...options, fields })
  if (options.lock)
    throw new SojournError(
      'INVALID_OPTION',
      'lock: a storage does not see the end of a request. Use the middleware `session`',
      { option: 'lock' },
    )
  const requestSessions = new WeakMap<object, MiddlewareCarrier>()
  const requestSessionOf = (session: object): MiddlewareCarrier => {
    // Without a cookie, `open` reads nothing, and so returns synchronously.
    return requestSessions.getOrInsertComputed(session, () => middleware.open({ headers: {} }) as MiddlewareCarrier)
  }
  /** A storage returns one header. The main cookie matters more than the removal of another. */
  const oneOf = (cookies: readonly string[]): string =>
    cookies.findLast((line) => line.startsWith(`${middleware.cookieName}=`)) ?? cookies[0] ?? ''
  const destroySession = async (
    session: Session<Data, FlashData>,
    commit: CommitSessionOptions = {},
  ): Promise<string> => {
    // A later commit, such as for a flash message, must not log the user in again.
    for (const key of Object.keys(session.data)) session.unset(key as keyof Data & string)
    return oneOf(await requestSessionOf(session).close(null, /* isLate */ false, quorumOf(commit)))
  }
  return withRegion(middleware, {
    async getSession(cookie?: string | null): Promise<Session<Data, FlashData>> {
      const carrier = await middleware.open({ headers: cookie ? { cookie } : {} })
      // Renew here, because apps commit only when they have changed something.
      await carrier.renew()
      const session = routerSessionOf<Data, FlashData>(carrier)
      requestSessions.set(session, carrier)
      return session
    },
    /** Returns the value of the `Set-Cookie` header, which is empty for a session without data. */
    async commitSession(session: Session<Data, FlashData>, commit: CommitSessionOptions = {}): Promise<string> {
      const { maxAge, expires } = commit
      const carrier = requestSessionOf(session)
      const lifetimeMs =
        maxAge === undefined ? expires && expires.getTime() - (options.clock ?? systemClock).now() : maxAge * 1_000
      if (lifetimeMs !== undefined && lifetimeMs < 1) return destroySession(session, commit)
      const data = inspectedData.get(session)?.() ?? session.data
      if (maxAge !== undefined) carrier.remember(maxAge * 1_000)
      else if (expires) carrier.endAt(expires.getTime())
      // As in React Router, `maxAge: undefined` overrides the app's default. Only a login decides that, so that a helper
      // which commits a flash message in the same way does not end "remember me".
      else if (('maxAge' in commit || 'expires' in commit) && carrier.startsWith(data)) carrier.remember(false)
      carrier.resendCookie()
      const cookies = await carrier.close(data, /* isLate */ false, quorumOf(commit))
      // A loader that only reads the session sends no cookie, so one that ends with its session needs the maximum lifetime.
      const needsFullLifetime = lifetimeMs === undefined && carrier.id !== undefined
      return oneOf(needsFullLifetime ? carrier.lastingCookies() : cookies)
    },
    destroySession,
  } satisfies SessionStorage<Data, FlashData>)
}
