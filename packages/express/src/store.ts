/**
 * `SojournStore`, the session store for express-session and compatible middleware. Their store API saves whole
 * sessions. This class turns each save into the difference from the request's read (see `reads.ts`), so concurrent
 * requests merge.
 */

import type { Clock, CreateOptions, Data, DataOptions, Session as Found, MaybePromise } from '@sojourn/core/internal'
import { andThen, isPlainObject, isSojournError, promised, SojournError, sameValue } from '@sojourn/core/internal'
import {
  type Adopter,
  Adoption,
  changeTracked,
  createTracked,
  type DropReason,
  endTracked,
  getSession,
  isReauthenticated,
  loginIn,
  NO_DATA,
  type ResilientSessions,
  reportDrop,
  type Snapshot,
  type SubjectOf,
  saveInOrder,
  subjectIn,
  touchSession,
  writeTracked,
} from '@sojourn/middleware'
import session, { type Session, type SessionData } from 'express-session'
import { Answers, type CallbackOptions, type StoreCallback, watchNumber } from './answers.js'
import { capKoaCookie, isCookieOver, storedCookie } from './cookie.js'
import { useDictionaryMode } from './dictionary-mode.js'
import { contextOf, type KoaCall } from './koa-call.js'
import { CookieLifetimes } from './lifetimes.js'
import { Locks } from './locks.js'
import { beforeCookie, type Moved, newCookie, type SessionRequest, withNewId } from './new-id.js'
import { corkForTick } from './one-piece.js'
import { checkOptions, type LockOptions, type SojournStoreOptions } from './options.js'
import { isRenewed, newResultObject, RequestRead, RequestReads } from './reads.js'
import { reporterOf, type SaveFailure } from './save-failure.js'
import { isEmpty, revive, snapshotOf } from './snapshot.js'
import { checkSubject, deviceOf, needsNewId } from './subject.js'
import { Warnings, watchCookie } from './warnings.js'

type SecondArgument<T> = StoreCallback<T> | KoaCall | number | string | undefined

/** Taken from express-session's types, so that this package does not need Express's. */
type Request = Parameters<session.Store['createSession']>[0]

type Lifetime = { readonly idleTimeout?: number }

type Generate = (request: Request) => void

/**
 * A store for express-session, @fastify/session and koa-session. It remembers the state that each request has read and
 * writes only the changes: concurrent requests keep each other's fields, and a destroyed session stays destroyed.
 *
 * Every call takes a callback or returns a promise.
 *
 * @example app.use(session({ store: new SojournStore({ sessions: await openReplica({ region: 'eu', location: './data/eu' }) }), … }))
 */
export class SojournStore extends session.Store {
  readonly #open: () => MaybePromise<ResilientSessions>
  /** Undefined until the function or promise in the option `sessions` has provided them. Calls wait for that. */
  #sessions!: ResilientSessions
  readonly #answers: Answers
  readonly #atomic: DataOptions
  readonly #dataOptions: DataOptions & { readonly counters: readonly string[] }
  readonly #timeoutMs: () => number
  readonly #clock: Clock
  readonly #reads: RequestReads
  readonly #locks: Locks
  readonly #lifetimes: CookieLifetimes
  readonly #subjectOf: SubjectOf | undefined
  readonly #onSaveError: ((failure: SaveFailure) => void) | undefined
  readonly #onDropped: ((reason: DropReason) => void) | undefined
  readonly #warnings = new Warnings()
  /** Counts the sessions that were taken over from `adoptFrom`. */
  readonly adoption: Adoption
  readonly #adopter: Omit<Adopter, 'sessions'>
  /** Logouts in progress, by the id that replaced the session. There is at most one for each request. */
  readonly #earlyEnds = new Map<string, Promise<void>>()
  #generate: Generate | undefined

  /** @throws INVALID_OPTION; INVALID_DATA for a counter that is not a JSON pointer */
  constructor(options: SojournStoreOptions) {
    super()
    const { open, opened, counters, atomic, merge, subject, onSaveError, timeoutMs, clock, ...others } =
      checkOptions(options)
    this.#open = open
    this.#reads = new RequestReads({ sessions: open, clock })
    if (opened) this.#sessions = opened
    this.#atomic = atomic.length > 0 ? { atomic } : {}
    this.#dataOptions = { ...this.#atomic, counters, ...(merge.length > 0 && { merge }) }
    this.#subjectOf = subject
    this.#onSaveError = onSaveError
    this.#onDropped = others.onDropped
    this.#timeoutMs = () => timeoutMs(this.#sessions)
    this.#clock = clock
    this.#lifetimes = new CookieLifetimes(() => this.#sessions?.lifetimes?.(), clock, this.#warnings)
    this.#locks = new Locks(this, this.#reads, open, clock)
    this.#answers = new Answers(clock, this.#timeoutMs)
    this.adoption = new Adoption(others.adoptFrom, others.adoptTimeout)
    const dataOf = (legacy: object) => snapshotOf(legacy as SessionData).data
    this.#adopter = { clock, subject, auth: others.auth, dataOf }
    // express-session assigns `generate`, and calls it for each new session. That is the store's only chance to see
    // such a session before its cookie is sent.
    Object.defineProperty(this, 'generate', {
      configurable: true,
      enumerable: true,
      get: () => this.#generate,
      set: (generate: Generate) => {
        this.#generate = (request) => {
          useDictionaryMode(request)
          generate(request)
          this.#lifetimes.cap(request.session, undefined)
          this.#watchUser(request)
        }
      },
    })
  }

  override get(sid: string, callback: StoreCallback<SessionData | null>): Promise<SessionData | null>
  /** `never`, because frameworks use different session types in their callbacks. */
  override get(sid: string, callback?: SecondArgument<never>, call?: KoaCall): Promise<SessionData | null>
  override get(sid: string, callback?: SecondArgument<never>, call?: KoaCall): Promise<SessionData | null> {
    const second = callback as SecondArgument<SessionData | null>
    const toResult = (found?: Found, data?: Data) => this.#toSessionData(sid, found, contextOf(callback, call), data)
    const lockedRead = this.#locks.read(() => this.#answer(undefined, () => this.#find(sid)))
    if (lockedRead)
      return this.#answers.answer(
        second as StoreCallback<SessionData | null>,
        () => lockedRead.then(({ found, data }) => toResult(found, data)),
        { isTimed: false },
      )
    return this.#answer(second, () => andThen(this.#find(sid), toResult), { isNextTick: true })
  }

  #find(sid: string): MaybePromise<Found | undefined> {
    const adopt = () => this.adoption.take(sid, { ...this.#adopter, sessions: this.#sessions })
    return andThen(getSession(this.#sessions, sid), (found) => found ?? adopt())
  }

  /**
   * Renews a session at the start of a request, so that it cannot expire while the request runs. `get` cannot always do
   * this, because apps also call it just to inspect a session, which must not count as a use.
   */
  #renewAhead(found: Found | undefined): void {
    // A failure is ignored here, because the renewal at the end of the request will report it.
    if (found && !isRenewed(found)) void promised(() => touchSession(this.#sessions, found.id, {})).catch(noop)
  }

  /**
   * Wraps the middleware of express-session, so that the requests of one session run one at a time within the region.
   * @example app.use(store.lock(session({ store, secret }), { when: (req) => req.method !== 'GET' }))
   * @throws INVALID_OPTION
   */
  lock<Middleware>(middleware: Middleware, options?: LockOptions): Middleware {
    return this.#locks.around(middleware, options)
  }

  #toSessionData(
    sid: string,
    found: Found | undefined,
    context: object | undefined,
    data = found?.data,
  ): SessionData | null {
    if (!found || !data || isCookieOver(data, this.#clock.now())) return null
    if (context) this.#renewAhead(found)
    const sources = new Map<object, object>()
    const revived = revive(data, found.expiresAt, newResultObject(), (copy, original) => sources.set(original, copy))
    this.#reads.given(revived, new RequestRead(this.#reads, sid, { data, sources }, found), context)
    return revived
  }

  /** express-session calls this to build its session object from the result of `get`. Both share one base. */
  override createSession(request: Request, data: SessionData): Session & SessionData {
    useDictionaryMode(request)
    // `taken` below passes the read on, so the prototype's `toJSON` is not needed.
    Object.setPrototypeOf(data, Object.prototype)
    data.cookie ??= newCookie(request as SessionRequest, this.#generate)
    // A call from `load` or `reload` does not start a request.
    const isBeginning = 'headers' in request && !request.session
    const created = super.createSession(request, data) as Session & SessionData
    // express-session leaves out keys that a session object inherits, such as `constructor`.
    if (Object.hasOwn(data, 'constructor'))
      Object.defineProperty(created, 'constructor', { ...Object.getOwnPropertyDescriptor(data, 'constructor') })
    this.#reads.taken(data, created)
    const found = this.#reads.find(created.id, created, undefined)?.found
    if (isBeginning) this.#renewAhead(found)
    this.#lifetimes.cap(created, found?.createdAt)
    this.#watchUser(request)
    return created
  }

  #watchUser(request: Request): void {
    if (this.#subjectOf) beforeCookie(request as SessionRequest, () => this.#moveEarly(request.session))
  }

  /** Gives an unsaved login or logout its new id before the headers are sent. The final save completes it. */
  #moveEarly(session: Session | null | undefined): void {
    const read = session && this.#reads.find(session.id, session, undefined)
    if (!read?.data) return
    try {
      // Most requests keep their user, and need no snapshot.
      const isSameUser = this.#subjectOf!(session) === this.#subjectOf!(read.data)
      if (isSameUser && !isReauthenticated(session as never, read.data, this.#adopter)) return
      const { data } = snapshotOf(session as unknown as SessionData)
      const id = this.#moveIfUserChanged(read, session!, data)?.session.id
      if (id === undefined || subjectIn(data, this.#subjectOf) !== undefined) return
      // End the old session now: the app may destroy the new one instead of saving it. A save repeats this step.
      const forget = () => void this.#earlyEnds.delete(id)
      this.#earlyEnds.set(id, promised(() => saveInOrder(read, () => this.#end(read.sid))).then(forget, forget))
    } catch {
      // If the `subject` function throws, the save reports that.
    }
  }

  /**
   * Gives the request a new session if its data shows a login without `regenerate`, or a logout without `destroy`, and
   * returns it. A session keeps its subject, so the old one would otherwise still count as logged in.
   */
  #moveIfUserChanged(read: RequestRead, session: object, next: Data): Moved | undefined {
    const previous = (read.saving && read.latest) ?? read.data
    if (!previous || !needsNewId(next, previous, this.#adopter)) return undefined
    const moved = withNewId(session)
    if (moved) this.#reads.of(moved.session.id, moved.session, undefined).replaced = read
    return moved
  }

  override set(sid: string, data: SessionData, callback?: SecondArgument<void>, call?: KoaCall): Promise<void> {
    const set = () => andThen(this.#set(sid, data, callback, contextOf(callback, call)), () => this.#locks.saved(data))
    return this.#answer(callback, set, {
      waits: () => corkForTick(data, this.#clock),
      failed: reporterOf(sid, this.#onSaveError),
    })
  }

  #set(sid: string, data: SessionData, second: unknown, context: object | undefined): MaybePromise<void> {
    const read = this.#reads.of(sid, data, context)
    const base = read.data
    const idleMs = this.#lifetimes.idleMs(data, second, base)
    if (base === undefined) watchCookie(sid, data, this.#warnings)
    this.#lifetimes.cap(data, read.found?.createdAt)
    if (context) capKoaCookie(context, this.#lifetimes.latest(read.found?.createdAt) - this.#clock.now())
    const next = snapshotOf(data, read.base)
    const moved = this.#moveIfUserChanged(read, data, next.data)
    if (moved) return this.#setMoved(moved)
    const { replaced } = read
    read.latest = next.data
    const device = base ? undefined : deviceOf(data, context)
    // Skip the empty session that @fastify/session saves before the app sets a user: a login cannot change its id.
    if (this.#subjectOf && 'encryptedSessionId' in data && !base && !read.saving && isEmpty(next.data)) return
    const save = () => this.#locks.save(data, read, () => this.#save(read, next, idleMs, device))
    if (!replaced) return saveInOrder(read, save)
    const end = (reason: 'logout' | 'rotated') =>
      saveInOrder(replaced, () => endTracked(this.#sessions, replaced.sid, reason))
    // End the old session first, because a logout must hold even if the remaining data cannot be stored.
    if (subjectIn(next.data, this.#subjectOf) === undefined)
      return saveInOrder(read, () => andThen(end('logout'), save))
    return andThen(saveInOrder(read, save), () => end('rotated'))
  }

  /** Saves the request's new session. If it cannot be created, the request gets its previous session back. */
  async #setMoved({ session, undo }: Moved): Promise<void> {
    try {
      await this.#set(session.id, session as unknown as SessionData, undefined, undefined)
    } catch (error) {
      if (!this.#reads.find(session.id, session, undefined)?.data) undo()
      throw error
    }
  }

  /** Writes the request's changes, or creates the session if the request had not read it. */
  #save(read: RequestRead, next: Snapshot, idleMs: number | undefined, device: string | undefined): MaybePromise<void> {
    if (idleMs !== undefined && idleMs <= 0) return this.#end(read.sid)
    const lifetime = idleMs === undefined ? {} : { idleTimeout: idleMs }
    if (read.data) {
      checkSubject(next.data, read.data, this.#subjectOf)
      return this.#change(read, next, lifetime)
    }
    const login = loginIn(next.data, this.#adopter)
    return this.#create(read, next, lifetime, login ? { ...login, device } : {})
  }

  /**
   * Creates the session, or replaces its data if a live session already has the id.
   * @throws SESSION_EXISTS if a session with this id has ended: a save must not restore a session that was logged out
   */
  async #create(read: RequestRead, next: Snapshot, lifetime: Lifetime, login: CreateOptions): Promise<void> {
    const [sessions, id] = [this.#sessions, read.sid]
    try {
      return await createTracked(sessions, read, next, { id, ...lifetime, ...login, ...this.#atomic })
    } catch (error) {
      if (!isSojournError(error, 'SESSION_EXISTS')) throw error
      const { state = 'ended' } = error
      const why = `the session of this id has ${state}, and no session can use its id again. Make genid return a new id each time`
      if (state !== 'live') this.#warnings.once('SOJOURN_ENDED_ID')
      if (state !== 'live') throw new SojournError('SESSION_EXISTS', why, { state, cause: error })
    }
    if (login.subject !== undefined)
      checkSubject(next.data, (await getSession(sessions, id))?.data ?? {}, this.#subjectOf)
    this.#warnings.once('SOJOURN_UNREAD_SAVE')
    await writeTracked(read, next, () => sessions.replace(id, next.data, { ...lifetime, ...this.#dataOptions }))
  }

  /** Writes the difference from the request's read. A session that has ended meanwhile is not revived. */
  #change(read: RequestRead, next: Snapshot, lifetime: Lifetime): MaybePromise<void> {
    const options = Object.assign({}, lifetime, this.#dataOptions)
    return andThen(changeTracked(this.#sessions, read, read.sid, next, options, '/cookie'), (isWritten) => {
      if (isWritten) return this.#syncLifetime(read.found, next.data.cookie)
      if (!sameValue(next.data, read.data)) reportDrop('ended', this.#onDropped)
      read.base = next
    })
  }

  /** Renews the session, and writes its cookie if the request changed it. */
  override touch(sid: string, data: SessionData, callback?: SecondArgument<void>): Promise<void> {
    return this.#answer(
      callback,
      () => {
        const read = this.#reads.find(sid, data, undefined)
        const idleMs = this.#lifetimes.idleMs(data, callback, read?.data)
        if (idleMs !== undefined && idleMs <= 0) return this.#end(sid)
        return andThen(read?.saving, () =>
          this.#renew(sid, data, read, idleMs === undefined ? {} : { idleTimeout: idleMs }),
        )
      },
      { waits: () => corkForTick(data, this.#clock), failed: reporterOf(sid, this.#onSaveError) },
    )
  }

  /** Renews a session, and also writes its cookie object if the request has changed it. */
  #renew(sid: string, data: SessionData, read: RequestRead | undefined, lifetime: Lifetime): MaybePromise<void> {
    const known = read?.data
    return andThen(known ? { data: known } : getSession(this.#sessions, sid), (found) => {
      const base = found?.data
      if (base === undefined) return
      const cookie = storedCookie(data.cookie, base.cookie)
      if (cookie === undefined || sameValue(cookie, base.cookie)) {
        if (isRenewed(read?.found, lifetime.idleTimeout)) return
        return andThen(touchSession(this.#sessions, sid, lifetime), (found) => this.#syncLifetime(found, cookie))
      }
      const tracked = read && known ? read : new RequestRead(this.#reads, sid, { ...NO_DATA, data: base })
      return this.#change(tracked, { ...tracked.base, data: { ...base, cookie } as Data }, lifetime)
    })
  }

  /**
   * Restores the idle timeout if another request has changed it meanwhile, for example by a login with "remember me".
   * This request has just renewed the session with the old value.
   * @param cookie the request's version of the cookie
   */
  #syncLifetime(found: Found | undefined, cookie: unknown): MaybePromise<void> {
    if (!isPlainObject(cookie)) return
    const stored = found?.data.cookie
    if (!isPlainObject(stored) || stored.originalMaxAge === cookie.originalMaxAge) return
    const idleTimeout = this.#lifetimes.idleMs({ cookie: stored } as unknown as SessionData, undefined)
    if (idleTimeout !== undefined && idleTimeout > 0)
      return andThen(touchSession(this.#sessions, found!.id, { idleTimeout }), noop)
  }

  override destroy(sid: string, callback?: SecondArgument<void>): Promise<void> {
    return this.#answer(callback, () => andThen(this.#earlyEnds.get(sid), () => this.#end(sid)))
  }

  #end(sid: string): Promise<void> {
    return this.adoption.end(sid, this.#sessions)
  }

  /** Returns the data of all live sessions, without ids, which the store does not keep. */
  override all(callback?: SecondArgument<SessionData[]>): Promise<SessionData[]> {
    return this.#answer(callback, async (progressed) => {
      const out: SessionData[] = []
      for await (const { data, expiresAt } of this.#sessions.sessions()) {
        progressed()
        if (!isCookieOver(data, this.#clock.now())) out.push(revive(data, expiresAt))
      }
      return out
    })
  }

  override length(callback?: SecondArgument<number>): Promise<number> {
    return this.#answer(callback, () => this.#sessions.count())
  }

  /** Ends all sessions in this region. The timeout restarts as long as their number falls. */
  override clear(callback?: SecondArgument<void>): Promise<void> {
    return this.#answer(callback, async (progressed) => {
      if (this.adoption.from) this.#warnings.once('SOJOURN_PARTLY_CLEARED')
      const stop = watchNumber(this.#clock, this.#timeoutMs() / 2, () => this.#sessions.count(), progressed)
      await this.#sessions.endAll({ reason: 'revoked' }).finally(stop)
    })
  }

  /** Runs `work` once the sessions are open, and delivers its result by callback or promise. */
  #answer<T>(
    callback: SecondArgument<T>,
    work: (progressed: () => void) => MaybePromise<T>,
    options?: CallbackOptions,
  ): Promise<T> {
    const whenOpen = (progressed: () => void) =>
      andThen(this.#open(), (sessions) => {
        this.#sessions = sessions
        return work(progressed)
      })
    return this.#answers.answer(typeof callback === 'function' ? callback : undefined, whenOpen, options)
  }
}

const noop = () => {}
