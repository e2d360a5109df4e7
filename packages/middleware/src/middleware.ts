/** Finds the session of a request for the middleware of any framework. */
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
import { type Give, RequestSession, type SendCookies } from './request-session.js'
import { type RequestSessionState, VISITOR } from './request-session-state.js'
import { getSession, type ResilientSessions } from './sessions.js'
import { isUpgrade } from './upgrade.js'

/** On a request, the name of the cookie by which it has got its session. */
const COOKIE_NAME = Symbol.for('sojourn.cookie')

/** True if a turn has failed because the store is away. Other errors of a turn need the developer's attention. */
const isOutage = (error: unknown): boolean =>
  isSojournError(error) && ['UNAVAILABLE', 'TIMEOUT', 'CONNECTION_LOST'].includes(error.code)

export class SessionMiddleware {
  readonly #settings: MiddlewareSettings
  /** Opens the sessions at the first call. */
  readonly sessions: () => MaybePromise<ResilientSessions>
  readonly #Session: SessionClass

  /**
   * @param Session the class of session objects, with further members that the framework's users expect
   * @throws INVALID_OPTION
   */
  constructor(options: MiddlewareOptions, Session: SessionClass = BaseSession) {
    this.#settings = checkOptions(options)
    this.sessions = openOnce(this.#settings.sessions)
    this.#Session = withFields(Session, this.#settings.fields)
    // With open sessions, the app has created all its parts, so the warning need not wait for further findings.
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
   * @throws INVALID_OPTION if the two have different cookies
   */
  tagOnce(request: object): boolean {
    const marked = request as { [COOKIE_NAME]?: string }
    const [first, name] = [marked[COOKIE_NAME], this.cookieName]
    if (first === undefined) marked[COOKIE_NAME] = name
    else if (first !== name)
      refuseOption(
        'cookie',
        `is named ${name}, but the request has a session by ${first}. Mount only one of the two on each path`,
      )
    return first === undefined
  }

  /**
   * Reads the session that the request's cookie names. Without a cookie, nothing is read.
   * @param give receives the session object, and each one that takes its place. By default, `visit.session` stays the same
   * @param send receives the cookies after `save` and `destroy`, for frameworks that have no moment before the response
   * @param isExempt true for a request that takes no turn, because it stays open or runs within another one
   * @throws CSRF_REFUSED if a page of another site writes with the cookie; LOCK_TIMEOUT. Errors have the HTTP status as `status`
   */
  open(request: IncomingRequest, give?: Give, send?: SendCookies, isExempt = false): MaybePromise<RequestSession> {
    const settings = this.#settings
    const values = settings.cookie.readAll(request)
    const formerId = settings.adoptFrom?.idIn(request.headers)
    const visit = (state: RequestSessionState, turn?: RequestLock) =>
      new RequestSession({
        sessions: this.sessions,
        settings,
        Session: this.#Session,
        request,
        values,
        state,
        give,
        send,
        lock: turn,
      })
    if (values.length === 0 && formerId === undefined) return visit(VISITOR)
    const find = () =>
      andThen(this.#find(values), (session) => (session || formerId === undefined ? session : this.#adopt(formerId)))
    const failed = (error: unknown, isAway: boolean) => {
      if (settings.guestsWhenAway && isAway) return visit({ name: 'away', find })
      throw withStatus(error)
    }
    const visitWith = (stored: Session | undefined) => {
      if (stored === undefined) return visit(VISITOR)
      const { lock } = settings
      const isLocked = lock !== false && !isExempt && !isUpgrade(request) && (lock === true || lock(request))
      if (!isLocked) return visit({ name: 'live', stored })
      return this.#inTurn(request, stored).then(
        ({ state, turn }) => visit(state, turn),
        (error: unknown) => failed(error, isOutage(error)),
      )
    }
    const found = attempt(() => {
      if (request.method !== 'GET') checkWrite(request, settings.cookie.origin, settings.origins)
      return find()
    })
    if (!types.isPromise(found)) return visitWith(found)
    return found.then(visitWith, (error: unknown) => failed(error, !isSojournError(error, 'CSRF_REFUSED')))
  }

  /** Only a request that has opened the session may queue for it. It reads the session again in its turn. */
  async #inTurn(request: object, first: Session): Promise<{ state: RequestSessionState; turn: RequestLock }> {
    const sessions = await this.sessions()
    const turn = new RequestLock(sessions, first.handle, this.#settings, request)
    const stored = await turn.take(() => getSession(sessions, first.id))
    if (stored) return { state: { name: 'live', stored }, turn }
    return { state: { name: 'displaced', id: first.id, ...((await turn.mayUseFirstRead()) && { last: first }) }, turn }
  }

  /** Returns the first live session. A browser may send several cookies: see `readAll`. */
  #find([value, ...others]: readonly CookieValue[]): MaybePromise<Session | undefined> {
    if (value === undefined) return undefined
    return andThen(this.#get(value), (session) => session ?? this.#find(others))
  }

  /** Returns the session of a previous cookie, which moves here at its first request. */
  #adopt(id: string): MaybePromise<Session | undefined> {
    const { adoptFrom, clock, subject, auth } = this.#settings
    // The previous cookie is of no more use.
    const dataOf = (legacy: object) => plainFields(legacy, undefined, [], 'cookie') as Data
    return andThen(this.sessions(), (sessions) => adoptFrom!.find(id, { sessions, clock, subject, auth, dataOf }))
  }

  #get({ id, after }: CookieValue): MaybePromise<Session | undefined> {
    return andThen(this.sessions(), (sessions) => {
      if (!this.#settings.follow || after === undefined || !isWritten(after)) return getSession(sessions, id)
      return sessions.get(id, { after }).catch((error: unknown) => {
        // The region of the last write is away. Its writes arrive later.
        if (isSojournError(error, 'QUORUM_UNMET')) return sessions.get(id, { read: 'local' })
        throw error
      })
    })
  }
}

/** Frameworks answer with the status that an error has, and without its message, which is for the app's developers. */
export const withStatus = (error: unknown): unknown => {
  if (!(error instanceof SojournError) || 'status' in error) return error
  const status = { value: httpStatusOf(error.code), configurable: true, writable: true }
  return Object.defineProperties(error, { status, statusCode: status, expose: { ...status, value: false } })
}
