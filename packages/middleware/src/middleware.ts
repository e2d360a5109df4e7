/**
 * The framework-independent part of the session middleware. It reads the cookie, loads the session, takes its lock if
 * configured, and returns a `RequestSession`, which the adapter of each framework attaches to its request.
 */
import { types } from 'node:util'
import {
  andThen,
  attempt,
  type Data,
  httpStatusOf,
  isSojournError,
  isThenable,
  isWritten,
  type MaybePromise,
  printUnsafe,
  refuseOption,
  type Session,
  SojournError,
} from '@sojourn/core/internal'
import type { CookieValue } from '@sojourn/identity'
import { BaseSession, type SessionClass, withFields } from './app-session.js'
import { openOnce } from './opening.js'
import { checkOptions, type MiddlewareOptions, type MiddlewareSettings } from './options.js'
import { checkWrite, type IncomingRequest } from './other-sites.js'
import { plainFields } from './plain.js'
import { RequestLock } from './request-lock.js'
import { type ExposeSession, RequestSession, type SendCookies } from './request-session.js'
import { type RequestSessionState, VISITOR } from './request-session-state.js'
import { getSession, type ResilientSessions } from './sessions.js'
import { isUpgrade } from './upgrade.js'

/** The request property that holds the cookie name of the middleware that has handled the request. */
const COOKIE_NAME = Symbol.for('sojourn.cookie')

/** Returns true if locking failed because the store is unreachable. Other lock errors must reach the developer. */
const isOutage = (error: unknown): boolean =>
  isSojournError(error) && ['UNAVAILABLE', 'TIMEOUT', 'CONNECTION_LOST'].includes(error.code)

export class SessionMiddleware {
  readonly #settings: MiddlewareSettings
  /** Returns the sessions, and opens them on first use. */
  readonly sessions: () => MaybePromise<ResilientSessions>
  readonly #Session: SessionClass

  /**
   * @param Session the class of session objects, with any extra members that the framework's users expect
   * @throws INVALID_OPTION
   */
  constructor(options: MiddlewareOptions, Session: SessionClass = BaseSession) {
    this.#settings = checkOptions(options)
    this.sessions = openOnce(this.#settings.sessions)
    this.#Session = withFields(Session, this.#settings.fields)
    // If the sessions are already open, the app is fully set up, and no more unsafe settings can be reported.
    if (typeof options.sessions !== 'function' && !isThenable(options.sessions)) printUnsafe()
  }

  get cookieName(): string {
    return this.#settings.cookie.name
  }

  /** @deprecated Use {@link tagOnce}. */
  claim(request: object): boolean {
    return this.tagOnce(request)
  }

  /**
   * Tags a request. Returns false if it already has the tag, because the middleware is mounted twice on its route.
   * @throws INVALID_OPTION if the two instances use different cookies
   */
  tagOnce(request: object): boolean {
    const tagged = request as { [COOKIE_NAME]?: string }
    const [first, name] = [tagged[COOKIE_NAME], this.cookieName]
    if (first === undefined) tagged[COOKIE_NAME] = name
    else if (first !== name)
      refuseOption(
        'cookie',
        `is named ${name}, but the request has a session by ${first}. Mount only one of the two on each path`,
      )
    return first === undefined
  }

  /**
   * Reads the session that the request's cookie names. Without a cookie, nothing is read.
   * @param expose receives the session object and each replacement. Without it, the same object is reused
   * @param send receives the cookies after `save` and `destroy`, for frameworks that have no hook before the response
   * @param isExempt true for a request that takes no lock, because it stays open or runs within another one
   * @throws CSRF_REFUSED if a page of another site writes with the cookie; LOCK_TIMEOUT. Errors have the HTTP status as `status`
   */
  open(
    request: IncomingRequest,
    expose?: ExposeSession,
    send?: SendCookies,
    isExempt = false,
  ): MaybePromise<RequestSession> {
    const settings = this.#settings
    const values = settings.cookie.readAll(request)
    const formerId = settings.adoptFrom?.idIn(request.headers)
    const open = (state: RequestSessionState, lock?: RequestLock) =>
      new RequestSession({
        sessions: this.sessions,
        settings,
        Session: this.#Session,
        request,
        values,
        state,
        expose,
        send,
        lock,
      })
    if (values.length === 0 && formerId === undefined) return open(VISITOR)
    const find = () =>
      andThen(this.#find(values), (session) => (session || formerId === undefined ? session : this.#adopt(formerId)))
    const failed = (error: unknown, isAway: boolean) => {
      if (settings.guestsWhenAway && isAway) return open({ name: 'away', find })
      throw withStatus(error)
    }
    const openWith = (stored: Session | undefined) => {
      if (stored === undefined) return open(VISITOR)
      const { lock } = settings
      const isLocked = lock !== false && !isExempt && !isUpgrade(request) && (lock === true || lock(request))
      if (!isLocked) return open({ name: 'live', stored })
      return this.#readLocked(request, stored).then(
        (locked) => open(locked.state, locked.lock),
        (error: unknown) => failed(error, isOutage(error)),
      )
    }
    const found = attempt(() => {
      if (request.method !== 'GET') checkWrite(request, settings.cookie.origin, settings.origins)
      return find()
    })
    if (!types.isPromise(found)) return openWith(found)
    return found.then(openWith, (error: unknown) => failed(error, !isSojournError(error, 'CSRF_REFUSED')))
  }

  /** Takes the lock and reads the session again. Only a request that has already read the session may wait for it. */
  async #readLocked(request: object, first: Session): Promise<{ state: RequestSessionState; lock: RequestLock }> {
    const sessions = await this.sessions()
    const lock = new RequestLock(sessions, first.handle, this.#settings, request)
    const stored = await lock.take(() => getSession(sessions, first.id))
    if (stored) return { state: { name: 'live', stored }, lock }
    return { state: { name: 'displaced', id: first.id, ...((await lock.mayUseFirstRead()) && { last: first }) }, lock }
  }

  /** Returns the first live session. A browser may send several cookies: see `readAll`. */
  #find([value, ...others]: readonly CookieValue[]): MaybePromise<Session | undefined> {
    if (value === undefined) return undefined
    return andThen(this.#get(value), (session) => session ?? this.#find(others))
  }

  /** Imports the session of the previous session library (`adoptFrom`) at its first request. */
  #adopt(id: string): MaybePromise<Session | undefined> {
    const { adoptFrom, clock, subject, auth } = this.#settings
    // The `cookie` field of the imported session is not needed.
    const dataOf = (legacy: object) => plainFields(legacy, undefined, [], 'cookie') as Data
    return andThen(this.sessions(), (sessions) => adoptFrom!.find(id, { sessions, clock, subject, auth, dataOf }))
  }

  #get({ id, after }: CookieValue): MaybePromise<Session | undefined> {
    return andThen(this.sessions(), (sessions) => {
      if (!this.#settings.follow || after === undefined || !isWritten(after)) return getSession(sessions, id)
      return sessions.get(id, { after }).catch((error: unknown) => {
        // The region of the last write is unreachable. Its writes arrive later.
        if (isSojournError(error, 'QUORUM_UNMET')) return sessions.get(id, { read: 'local' })
        throw error
      })
    })
  }
}

/** Adds the HTTP status to an error. Frameworks send that status, but not the message, which is for developers. */
export const withStatus = (error: unknown): unknown => {
  if (!(error instanceof SojournError) || 'status' in error) return error
  const status = { value: httpStatusOf(error.code), configurable: true, writable: true }
  return Object.defineProperties(error, { status, statusCode: status, expose: { ...status, value: false } })
}
