/**
 * The carrier of Sojourn's own middleware (`carrier.ts`). `SessionMiddleware.open` creates it, and the framework's adapter
 * calls `close` before the response. It owns the object that the app sees, hands its saves to a `SessionRequest`, and gets
 * the response's cookies from `BrowserCookies`.
 */
import type { Duration } from '@sojourn/core'
import {
  andThen,
  type Data,
  fieldsOf,
  isSojournError,
  isThenable,
  isUnanswered,
  isUnreadableRecord,
  LazySession,
  type Lifetimes,
  LONG_LIFETIME_MS,
  type MaybePromise,
  parseDuration,
  rejectOnThrow,
  type Session,
  SojournError,
  type WriteOptions,
  warnOnce,
} from '@sojourn/core/internal'
import { headerOf } from '@sojourn/identity'
import { BrowserCookies, type CookieEnd, type SentCookies, type SessionUse } from '../cookies/browser-cookies.js'
import { refuseDiscardedCookie } from '../cookies/discarded-cookies.js'
import { type IncomingRequest, isRead } from '../cookies/other-sites.js'
import { isRenewal, ONLY_PRIVATE } from '../cookies/shared-caches.js'
import type { SessionFormat } from '../drafts/draft.js'
import { keepsSessionOpen, type RequestUses } from '../drafts/field-uses.js'
import { firstDifference, Sources, snapshotOf } from '../drafts/snapshot.js'
import { SessionWatcher } from '../drafts/watched-fields.js'
import { withStatus } from '../error-status.js'
import { type Lockable, sectionLockOf } from '../locks/lockable.js'
import type { RequestLock } from '../locks/request-lock.js'
import { decodeUserAgent } from '../logins/logins.js'
import type { MiddlewareSettings } from '../options.js'
import { reportDrop } from '../request/drops.js'
import { SaveQueue, type SessionToEnd } from '../request/save-queue.js'
import { SessionRequest } from '../request/session-request.js'
import { ENDED, type RequestSessionState } from '../request/session-state.js'
import {
  type AppSession,
  createAppSession,
  refuseMemberFields,
  type SessionClass,
  type SessionOwner,
} from '../session-object/app-session.js'
import type { ReloadOptions } from '../session-object/method-options.js'
import { ReplacedSession } from '../session-object/replaced-session.js'
import { type OpenSessions, withFallback } from '../source/store-calls.js'
import type { Carrier } from './carrier.js'

const CLOSED_TEXT =
  'changes were dropped: a handler was still running when the sessions were closed. Call sessions.close() only after the HTTP server has closed'

/**
 * How many replaced session objects a request checks for changes, as a WebSocket can gather many. Older ones still
 * forward assignments, but not deletions or changes inside an object.
 */
const MAX_REPLACED = 8

/**
 * True for the handshake of a socket, and for a long poll of Socket.IO, which has `_query`. The header alone may be an
 * offer that Node.js has ignored, such as the `Upgrade: h2c` of Java's client.
 */
const isOfSocket = (request: IncomingRequest & { readonly upgrade?: boolean }): boolean =>
  request.upgrade === true || /websocket/i.test(headerOf(request.headers, 'upgrade') ?? '') || '_query' in request

/** Attaches the session object to the request, and its successor after `destroy`. Without it, the object is reused. */
export type ExposeSession = (session: AppSession) => void

/** Receives `Set-Cookie` headers after each save, for frameworks that have no hook before the response. */
export type SendCookies = (headers: readonly string[]) => void

/** All that `SessionMiddleware.open` knows of a request before it has read the session. */
export interface Opening extends SentCookies {
  readonly sessions: OpenSessions
  readonly settings: MiddlewareSettings
  readonly Session: SessionClass
  readonly format: SessionFormat
  /** The id in the cookie of the app's previous middleware (`adoptFrom`). */
  readonly formerId: string | undefined
  /** The error for a login, if a page of another origin has sent the request. */
  readonly loginRefusal: unknown
  readonly expose: ExposeSession | undefined
  readonly send: SendCookies | undefined
  /** The plain cookie for localhost, if this request does not use it. A logout still ends its session. */
  readonly unusedCookie: MiddlewareSettings['cookie'] | undefined
}

/** The lifetime of the session that `regenerate` has ended. */
interface PreviousLifetime {
  readonly idleTimeoutMs: number | undefined
  readonly cookieEnd: CookieEnd
  /** Returns true once the new session has all fields of that one. */
  readonly isDataKept: () => boolean
}

export class MiddlewareCarrier implements SessionOwner, Carrier {
  readonly settings: MiddlewareSettings
  readonly request: IncomingRequest
  readonly format: SessionFormat
  /** The session that the request came with. */
  readonly found: Session | undefined
  /** True if the request came with a stored session, whose data its response may show. */
  readonly hadSession: boolean
  readonly #opening: Opening
  /** The request's lock, with the option `lock`. */
  readonly #lock: RequestLock | undefined
  readonly #browserCookies: BrowserCookies
  readonly #queue: SaveQueue
  /** The state of the current session. `destroy` and `regenerate` replace it. */
  #current: SessionRequest
  /** The object that the app sees. */
  #session: AppSession
  /** The session objects that `regenerate` and `destroy` have replaced. */
  #replacedSessions: readonly ReplacedSession[] | undefined
  /** True after `regenerate`, which apps call to log in. */
  #isRegenerated = false
  #previousLifetime: PreviousLifetime | undefined
  /** The id that the session had before `destroy`. */
  #endedId: string | undefined
  /** The last result of {@link lastingId}, and whether that call was the one that reserved it. */
  #lastIdRead: { readonly id: string; readonly hasReserved: boolean } | undefined
  /** True if a save reserves the session's id before it starts, so that {@link closeAhead} can put it in the cookie. */
  #assignsIdsEarly = false
  /** True once no further cookie can reach the browser. A save after that is *late*, and cannot change the id. */
  #areCookiesFinal = false
  #isCopyWatched = false

  constructor(opening: Opening, state: RequestSessionState, lock?: RequestLock) {
    const { sessions, settings, request, expose } = opening
    this.settings = settings
    this.request = request
    this.format = opening.format
    this.#queue = new SaveQueue(sessions)
    this.#current = new SessionRequest(this, state, this.#queue)
    const found = this.#current.live
    this.found = found
    this.hadSession = found !== undefined || state.name === 'displaced'
    this.#opening = opening
    this.#lock = lock
    this.#browserCookies = new BrowserCookies(settings, opening, found)
    const initial = state.name === 'displaced' ? state.last : found
    this.#session = initial ? this.#sessionObjectOf(initial) : createAppSession(opening.Session, this, {})
    // A second login may continue the session of the first, and then needs to know which fields it has read.
    if (!initial && this.unknownId) SessionWatcher.of(this.#session)?.reportTo(this.#current.draft.uses)
    expose?.(this.#session)
    // Renew now, so that the session outlasts a slow request.
    if (found) this.touch()
  }

  /** Makes this state the base that the next save is compared with, and returns the app's object for it. */
  #sessionObjectOf(found: Session, reused?: object): AppSession {
    const { Session } = this.#opening
    const data = Session.visible(fieldsOf(found))
    const sources = new Sources()
    this.#current.draft.startFrom({ data, sources }, this.#current.live)
    return createAppSession(Session, this, data, reused, { onCopy: sources.add, uses: this.#current.draft.uses })
  }

  /**
   * Gives the app a session object with only the listed fields of the previous one. Without `expose`, the app could not
   * get a new object, so the previous one is emptied and reused.
   */
  #replaceSessionObject(keep: readonly string[]): ReplacedSession | undefined {
    const { Session, expose } = this.#opening
    const previous = this.#session
    const keptFields = Object.fromEntries(Object.entries(previous).filter(([key]) => keep.includes(key)))
    // An object that the app has frozen stays as it is, and must not prevent the logout.
    const isChangeable = Object.isExtensible(previous)
    this.#session = createAppSession(Session, this, keptFields, expose || !isChangeable ? undefined : previous)
    expose?.(this.#session)
    if (!expose || !isChangeable) return undefined
    const sessionRequest = this.#current
    const user = sessionRequest.userIn(sessionRequest.draft.base.data)
    const replaced = new ReplacedSession(previous, this.#session, {
      session: () => (this.#isRegenerated ? this.#session : undefined),
      isSafeToForward: (fields) =>
        this.settings.subject !== undefined && (!user || sessionRequest.userIn(fields) !== user),
      onDropped: () => reportDrop('ended', this.settings.onDropped),
    })
    this.#replacedSessions = [...(this.#replacedSessions ?? []), replaced].slice(-MAX_REPLACED)
    return replaced
  }

  /** Gives the same session a new object with these fields. The previous object stays as it is. */
  assign(fields: object): void {
    this.#session = createAppSession(this.#opening.Session, this, { ...fields })
    this.#current.draft.uses.isWatched = false
  }

  /** Takes over the changes that the app has made to session objects from before a `regenerate`. */
  #forwardReplacedChanges(): void {
    if (this.#replacedSessions) for (const replaced of this.#replacedSessions) replaced.forwardChanges()
    this.#inheritLifetime()
  }

  /**
   * Gives a regenerated session the lifetime of the previous one if it has got all of its data, as with Passport's
   * `keepSessionInfo`. In express-session, the lifetime is one of the fields. The app's own choice comes first.
   */
  #inheritLifetime(): void {
    const previous = this.#previousLifetime
    if (previous === undefined || this.#current.idleTimeout !== undefined || !previous.isDataKept()) return
    this.#current.idleTimeout = previous.idleTimeoutMs
    this.#browserCookies.chooseEnd(previous.cookieEnd)
  }

  get sessions(): OpenSessions {
    return this.#queue.sessions
  }

  get isFollowed(): boolean {
    // With `send`, a read may be a Next.js server component, which can set no cookie. `withLock` sends no position.
    const mayLosePosition = this.#opening.send && (isRead(this.request) || sectionLockOf(this) !== undefined)
    return !mayLosePosition && this.found !== undefined && this.#browserCookies.isFollowing(this.found.id)
  }

  get unknownId(): string | undefined {
    return this.found ? undefined : this.#opening.values[0]?.id || undefined
  }

  get method(): string | undefined {
    return this.request.method
  }

  get session(): AppSession {
    return this.#session
  }

  /** For an adapter that shows the app a copy of the session, and so must report the uses of its fields itself. */
  watchCopy(): RequestUses {
    this.#isCopyWatched = true
    return this.#current.draft.uses
  }

  /** The id of the stored session. Undefined until it is stored. */
  get id(): string | undefined {
    return this.#current.live?.id
  }

  /** True if the session differs from the data that was last read or saved. */
  get hasChanges(): boolean {
    return this.#current.draft.hasChanges(this.#session)
  }

  /** True if a save has given the session an id that the browser does not have yet, or may have done so. */
  get hasNewId(): boolean {
    return this.id !== undefined && (this.id !== this.found?.id || this.#current.ids.inDoubt !== undefined)
  }

  get handle() {
    return this.#current.live?.handle
  }

  /** Returns the id that the browser will have after this request. */
  lastingId(): string {
    this.#forwardReplacedChanges()
    const { ids, draft, state } = this.#current
    const isUnchanged = draft.isUnchanged(this.#session)
    // A logger that reads the id after a logout must not cause a new session to be stored.
    if (this.#endedId && state === ENDED && !ids.hasReserved && isUnchanged) return this.#endedId
    const hadReserved = ids.hasReserved
    const id = ids.idFor(isUnchanged ? draft.base.data : snapshotOf(this.#session).data)
    this.#lastIdRead = { id, hasReserved: !hadReserved && ids.hasReserved }
    return id
  }

  takeBackId(value: unknown): boolean {
    const read = this.#lastIdRead
    if (typeof value !== 'string' || ![read?.id, this.id, this.#endedId].includes(value)) return false
    if (read?.hasReserved && read.id === value) this.#current.ids.releaseUntaken()
    return true
  }

  device(): string | undefined {
    return decodeUserAgent(headerOf(this.request.headers, 'user-agent'))
  }

  /** The store's default idle timeout and maximum lifetime. Undefined while the store is being opened. */
  get lifetimes(): Lifetimes | undefined {
    const sessions = this.sessions()
    if (!isThenable(sessions)) return sessions.lifetimes()
    // The next save reports a failure to open.
    sessions.catch(() => {})
    return undefined
  }

  get idleTimeoutMs(): number | undefined {
    const { idleTimeout, live: stored } = this.#current
    if (this.deadline !== undefined) return Math.max(1, this.deadline - this.settings.clock.now())
    if (typeof idleTimeout === 'number') return idleTimeout
    const storedTimeoutMs =
      idleTimeout === undefined && stored instanceof LazySession ? stored.idleTimeoutMs : undefined
    return storedTimeoutMs ?? this.lifetimes?.idleTimeoutMs
  }

  get endsWithBrowser(): boolean {
    return this.#browserCookies.end === 'browser'
  }

  get deadline(): number | undefined {
    const { end } = this.#browserCookies
    return typeof end === 'number' ? end : undefined
  }

  endAt(deadline: number): void {
    const now = this.settings.clock.now()
    const end = Math.floor(Math.min(deadline, now + LONG_LIFETIME_MS))
    this.#current.idleTimeout = Math.max(1, Math.ceil(end - now))
    this.#browserCookies.chooseEnd(end)
  }

  /** Returns true if a save of this data would start a session, or log a user in. */
  startsWith(data: object): boolean {
    return this.id === undefined || ['login', 'switch'].includes(this.#current.loginChangeTo(snapshotOf(data).data))
  }

  remember(duration: Duration | false): void {
    this.#current.idleTimeout = duration === false ? 'default' : parseDuration(duration, 'idleTimeout')
    this.#browserCookies.chooseEnd(duration === false ? 'browser' : 'session')
  }

  /** Renews the session in the background, if that is due. */
  touch(): void {
    this.#current.touch()
  }

  /** Marks the request as the handshake of a socket. No cookie can follow it, so a stored session must keep its id. */
  withoutResponse(): void {
    this.#areCookiesFinal = this.found !== undefined
  }

  /** Refuses logins to the browser's session, which would change its id. A session that replaces it is still stored. */
  pinId(): void {
    this.#current.pinnedId = this.found?.id
  }

  /**
   * Waits for the renewal that began with the request, and for any other running save. It starts none itself. An
   * adapter calls it where its framework may never call {@link close}.
   */
  async renew(): Promise<void> {
    await this.#queue.saving
  }

  /** Implements `session.save()`. */
  async save(quorum?: WriteOptions, hasCallback = false): Promise<void> {
    const sessionRequest = this.#current
    // After the headers, `#save` does not renew an unchanged session, but a socket that calls `save` needs that.
    if (this.#areCookiesFinal) this.touch()
    try {
      await this.#save(this.#session, this.#areCookiesFinal, quorum)
      // A promise still resolves: socket libraries do not catch a handler's rejection, so it would end the process.
      if (hasCallback) sessionRequest.checkLogin(/* allowsLateLogin */ isOfSocket(this.request))
    } catch (error) {
      this.#opening.send?.(this.failureCookies())
      throw withStatus(error)
    }
    this.#lock?.pass()
    this.#opening.send?.(this.#responseCookies())
  }

  /** Implements `session.reload()`, which discards unsaved changes. @throws SESSION_NOT_FOUND */
  async reload(options?: ReloadOptions): Promise<void> {
    await this.#queue.saving
    const sessionRequest = this.#current
    const found = await sessionRequest.readAgain(options)
    if (found === undefined || sessionRequest !== this.#current)
      throw withStatus(
        new SojournError('SESSION_NOT_FOUND', 'reload: the session has ended, or has not been stored yet'),
      )
    // Refill the same object, because the app may still use it, as the handler of a socket does.
    this.#session = this.#sessionObjectOf(found, Object.isExtensible(this.#session) ? this.#session : undefined)
    this.#opening.expose?.(this.#session)
  }

  /** Returns the operations with which `withLock` works on this session. */
  lockable(): Lockable {
    const { send, sessions } = this.#opening
    return {
      request: this,
      sessions,
      settings: this.settings,
      requestLock: this.#lock,
      current: () => ({ sessionRequest: this.#current, session: this.#session }),
      save: async () => {
        const { id } = this
        await this.#save(this.#session, this.#areCookiesFinal)
        // Send cookies only for a new id: a Next.js server component may refresh a token, but cannot set a cookie.
        if (id !== this.id) send?.(this.#responseCookies())
      },
      hasEnded: () => this.#current.state.name === 'displaced',
    }
  }

  /**
   * Ends the session. The object is replaced synchronously, because apps often respond without awaiting this.
   * @param keep given by `regenerate`: the names of the fields that the next session keeps
   */
  async destroy(keep?: readonly string[], quorum?: WriteOptions): Promise<void> {
    const previous = this.#current
    const isRegenerated = keep !== undefined
    if (!isRegenerated) this.#lock?.destroyed()
    this.#endedId = isRegenerated
      ? undefined
      : (this.id ?? this.#endedId ?? previous.ids.idFor(previous.draft.base.data))
    this.#forwardReplacedChanges()
    this.#isRegenerated = isRegenerated
    const fields = Object.keys(this.#session)
    const replaced = this.#replaceSessionObject(keep ?? [])
    if (!isRegenerated) for (const earlier of this.#replacedSessions ?? []) earlier.empty()
    this.#previousLifetime = keep && {
      idleTimeoutMs: previous.live && this.idleTimeoutMs,
      cookieEnd: this.#browserCookies.end,
      isDataKept: () => fields.length > 0 && fields.every((key) => keep.includes(key) || replaced?.isCopied(key)),
    }
    this.#current = new SessionRequest(this, ENDED, this.#queue)
    if (isRegenerated) this.#current.idleTimeout = previous.idleTimeout
    this.#browserCookies.onLogout(isRegenerated)
    // The previous session's state is read only when the earlier saves are done, because they may change its id.
    const end = () =>
      this.#queue.endAll([
        { state: previous.state, reason: 'logout', isVisitor: isRegenerated && previous.isVisitor },
        ...this.#otherCookies(isRegenerated),
        // A session that has already ended here is ended again, because the quorum may not know of that yet.
        ...(quorum && this.found && !previous.live ? this.#logoutsOf([this.found]) : []),
      ])
    const ending = quorum ? this.#queue.atQuorum(quorum, end) : this.#queue.run(end)
    try {
      this.#opening.send?.(this.#responseCookies())
    } finally {
      await ending
    }
  }

  /**
   * Returns the sessions of the request's other cookies, which a logout ends, too. Otherwise, such a cookie could open
   * its session afterwards: the current session may have hidden it, or a wrong clock may have made it look expired.
   */
  #otherCookies(isRegenerated: boolean): SessionToEnd[] {
    const { values } = this.#opening
    const foundAt = values.findIndex(({ id }) => id === this.found?.id)
    // Passport logs out with `regenerate`, so that call also ends the sessions of the cookies that precede the matching
    // one. They were not found here, but may be live in another region.
    const discarded = isRegenerated && foundAt >= 0 ? values.slice(0, foundAt) : values
    // An empty id stands for a cookie that could not be verified.
    const others = discarded.filter(({ id }) => id !== '' && id !== this.found?.id)
    return [...this.#logoutsOf(others), ...this.#unusedCookies()]
  }

  #unusedCookies(): SessionToEnd[] {
    return this.#logoutsOf(this.#opening.unusedCookie?.readAll(this.request) ?? [])
  }

  /**
   * Returns the logouts for these cookies. Only the first id is ended without checking that its session exists, because
   * ending an unknown id can leave a tombstone.
   */
  #logoutsOf(cookies: readonly { readonly id: string }[]): SessionToEnd[] {
    const mayExist = (error: unknown) => isUnreadableRecord(error) || isUnanswered(error)
    const find = (id: string, at: number) =>
      at === 0 ? { id } : andThen(this.#opening.sessions(), (store) => withFallback(store.get(id), mayExist, { id }))
    // The state `away` makes the queue end a session that the request knows only by its id.
    return cookies.map(({ id }, at) => ({
      state: { name: 'away', find: () => find(id, at) },
      reason: 'logout',
    }))
  }

  /** Writes the changes, or only renews the session if there are none. @param isLate true after the headers */
  #save(sessionObject: object, isLate: boolean, quorum?: WriteOptions): MaybePromise<void> {
    this.#forwardReplacedChanges()
    const sessionRequest = this.#current
    // An object that the app has put in place of its session also deletes the fields that the request never saw.
    if (sessionObject !== this.#session && !this.#isCopyWatched) sessionRequest.draft.uses.isWatched = false
    if (keepsSessionOpen(this.request)) sessionRequest.draft.uses.detach()
    // After the headers, a renewal is needed only to store an idle timeout that the app has set.
    const renew = () =>
      isLate && sessionRequest.idleTimeout === undefined ? undefined : this.#renewBeforeResponse(sessionRequest)
    const mayOnlyRenew = this.#queue.isIdle && !quorum
    if (mayOnlyRenew && !sessionRequest.ids.hasReserved && sessionRequest.draft.isUnchanged(sessionObject))
      return this.#queue.run(renew)
    const next = sessionRequest.draft.snapshotOf(sessionObject, /* isStrict */ true)
    if (this.#isForgedLogin(next.data)) throw withStatus(this.#opening.loginRefusal)
    this.#checkStorable(next.data)
    if (this.#hasUserLeft(next.data)) this.#browserCookies.onUserLeft()
    if (this.#assignsIdsEarly && Object.keys(next.data).length > 0) sessionRequest.ids.idFor(next.data)
    const id = sessionRequest.ids.takeReserved(next.data)
    const write = () => {
      // Compare again when this save's turn comes, because the saves before it may have stored the same data.
      const isStored = !id && (isLate || !mayOnlyRenew) && sessionRequest.draft.isUnchanged(next.data)
      if (isStored) return quorum ? sessionRequest.confirm() : renew()
      const isLogout = this.#opening.unusedCookie && sessionRequest.loginChangeTo(next.data) === 'logout'
      const lock = sectionLockOf(this) ?? this.#lock
      const written = sessionRequest.underLock(lock, next.data, () => sessionRequest.write(next, id, isLate))
      return isLogout ? andThen(written, () => this.#queue.endAll(this.#unusedCookies())) : written
    }
    if (!quorum) return this.#queue.write(write)
    return this.#queue.atQuorum(quorum, async () => {
      await this.#queue.endAll([])
      await write()
      sessionRequest.checkStored()
    })
  }

  /** Returns true if a save of this data would let a page of another origin replace the browser's session. */
  #isForgedLogin(data: Data): boolean {
    if (this.#opening.loginRefusal === undefined) return false
    if (this.settings.subject !== undefined) return this.#current.userIn(data) !== undefined
    // Without `subject`, `regenerate()` is the only sign of a login.
    return this.#isRegenerated && (Object.keys(data).length > 0 || this.#current.ids.hasReserved)
  }

  /** Returns true if the data no longer has the session's user. */
  #hasUserLeft(next: Data): boolean {
    const sessionRequest = this.#current
    return (
      sessionRequest.live?.subject !== undefined && ['logout', 'switch'].includes(sessionRequest.loginChangeTo(next))
    )
  }

  /** Refuses data that the browser's next request would not find again. @throws INVALID_DATA, INVALID_OPTION */
  #checkStorable(data: Data): void {
    const { Session, values } = this.#opening
    const { found, settings } = this
    refuseMemberFields(Session, settings, data, this.#current.draft.base.data, found && fieldsOf(found))
    if (values.length === 0 && Object.keys(data).length > 0) refuseDiscardedCookie(settings.cookie, this.request)
  }

  /** Releases the lock for the session's next request. Never rejects. */
  leave(): Promise<void> | undefined {
    return this.#lock?.leave()
  }

  /** Makes the save before the response, and then releases the lock. */
  #saveAndUnlock(sessionObject: object | null, isLate = false, quorum?: WriteOptions): MaybePromise<void> {
    if (isLate) this.#lock?.allowLateMerge()
    const saved = rejectOnThrow(() =>
      sessionObject === null ? this.destroy(undefined, quorum) : this.#save(sessionObject, isLate, quorum),
    )
    const onFinished = (areCookiesFinal: boolean) => {
      this.#areCookiesFinal = areCookiesFinal
      void this.leave()
    }
    this.#areCookiesFinal = true
    // After a failure, the cookies are not final yet, because an error handler may save again.
    if (isThenable(saved))
      saved.then(
        () => onFinished(/* areCookiesFinal */ true),
        (error: unknown) => {
          // This handler runs before the caller's, so the caller gets the error with its HTTP status.
          withStatus(error)
          // The server closes without waiting for the handler of an aborted request, whose error nobody sees.
          if (isSojournError(error, 'REPLICA_CLOSED') && this.hasChanges)
            warnOnce('SOJOURN_DROPPED_CLOSED', CLOSED_TEXT)
          onFinished(isLate)
        },
      )
    else onFinished(/* areCookiesFinal */ true)
    return saved
  }

  /**
   * Renews the session if that is due. If the response will send its cookie, this also confirms that the id is still
   * live: the cookie of an ended id could overwrite that of a concurrent login.
   */
  #renewBeforeResponse(sessionRequest: SessionRequest): MaybePromise<void> {
    return sessionRequest.renew(
      sessionRequest.live !== undefined && this.#browserCookies.needsUpdate(sessionRequest.live),
    )
  }

  /**
   * Saves the request's changes.
   * @param sessionObject the framework's session object. Null ends the session, and another object replaces its data
   * @param isLate true for a second call, at the end of a response whose headers were sent
   * @returns the `Set-Cookie` headers of the response
   */
  close(
    sessionObject: object | null = this.#session,
    isLate = false,
    quorum?: WriteOptions,
  ): MaybePromise<readonly string[]> {
    return andThen(this.#saveAndUnlock(sessionObject, isLate, quorum), () => (isLate ? [] : this.#responseCookies()))
  }

  /** Returns the cookies for an error response: a logout or a new id, but no renewal, as that id may have ended. */
  failureCookies(): readonly string[] {
    try {
      const cookies = this.#responseCookies()
      return isRenewal(cookies) ? ONLY_PRIVATE : cookies
    } catch {
      // The app's `subject` has thrown again. The request already fails with that error.
      return []
    }
  }

  /** Like {@link #cookieUpdates}, but also keeps the response out of shared caches if the app has got a stored session. */
  #responseCookies(): readonly string[] {
    const cookies = this.#cookieUpdates()
    return cookies.length === 0 && this.hadSession ? ONLY_PRIVATE : cookies
  }

  /** Returns the `Set-Cookie` headers that bring the browser up to date with the saves so far. */
  #cookieUpdates(): readonly string[] {
    const { state, live, draft, hasWritten } = this.#current
    const { inDoubt } = this.#current.ids
    // A login got no answer, so either id may be the one that opens the session.
    if (live && live.id === inDoubt?.id) return this.#browserCookies.issueBoth(inDoubt.nextId, live)
    // A shortcut for most responses, which set no cookie.
    if (live && !hasWritten && !this.#browserCookies.needsUpdate(live)) return []
    return this.#browserCookies.headersFor(state, this.#sessionUseFor(draft.base.data))
  }

  /** Describes the request for the choice of its cookie. Any session with a user counts as a login there. */
  #sessionUseFor(data: Data): SessionUse {
    const sessionRequest = this.#current
    return {
      isLogin: this.#isRegenerated || sessionRequest.userIn(data) !== undefined,
      hasWritten: sessionRequest.hasWritten,
    }
  }

  /** Makes `close` return the cookie even if the session is unchanged. */
  resendCookie(): void {
    this.#browserCookies.forceResend()
  }

  /** Returns cookies that last for the session's maximum lifetime, for when later responses cannot renew them. */
  lastingCookies(): readonly string[] {
    const { live, draft } = this.#current
    const cookies = this.#browserCookies
    return live ? cookies.issueBeforeSave(live.id, cookies.lastingMs(live), this.#sessionUseFor(draft.base.data)) : []
  }

  /** Like {@link renew}, but also prepares the request for {@link closeAhead}. */
  openAhead(): Promise<void> {
    this.#assignsIdsEarly = true
    return this.renew()
  }

  /** Starts the save and returns its predicted cookies at once, for a response whose headers cannot wait (Nuxt). */
  closeAhead(current: object | null): { readonly cookies: readonly string[]; readonly saved?: Promise<void> } {
    const sessionRequest = this.#current
    const { live } = sessionRequest
    const { base } = sessionRequest.draft
    const saved = this.#saveAndUnlock(current)
    if (!isThenable(saved)) return { cookies: this.#responseCookies() }
    if (current === null) return { cookies: this.#responseCookies(), saved }
    const { data } = snapshotOf(current)
    if (this.#isForgedLogin(data)) return { cookies: [], saved }
    const willCreate =
      sessionRequest.state.name === 'guest' ||
      sessionRequest.state.name === 'ended' ||
      sessionRequest.userIn(data) !== undefined
    const id =
      sessionRequest.ids.hasReserved && (willCreate || sessionRequest.live) ? sessionRequest.ids.idFor(data) : undefined
    // The cookie changes if the save gives the session a new id, or a new idle timeout.
    const issuedId = id ?? (sessionRequest.idleTimeout === undefined ? undefined : sessionRequest.live?.id)
    const cookies = issuedId
      ? this.#browserCookies.issueBeforeSave(issuedId, this.idleTimeoutMs, this.#sessionUseFor(data))
      : this.#responseCookies()
    // A browser follows a redirect without waiting for its body, and a response with status 204 has none.
    const follow =
      live && firstDifference(data, base.data) !== undefined
        ? this.#browserCookies.followBeforeSave(id ?? live.id, live)
        : []
    return { cookies: follow.length > 0 ? [...cookies, ...follow] : cookies, saved }
  }
}
