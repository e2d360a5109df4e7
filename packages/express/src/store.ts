/**
 * `SojournStore`, the session store for express-session and compatible middleware. Their API saves whole sessions, so
 * the last writer would win. This class saves only the difference from what the request read (see `reads.ts`).
 */

import { promisify } from 'node:util'
import {
  andThen,
  type CreateOptions,
  callAsPromise,
  type Data,
  type DataOptions,
  fieldsOf,
  isPlainObject,
  isSojournError,
  type MaybePromise,
  rejectOnThrow,
  SojournError,
  type Session as StoredSession,
  sameValue,
} from '@sojourn/core/internal'
import {
  Adoption,
  boundToUser,
  changeTracked,
  createTracked,
  endTracked,
  getPresentedSession,
  getSession,
  loginIn,
  NO_DATA,
  ownSuccessor,
  type ResilientSessions,
  reportDrop,
  type Snapshot,
  Sources,
  saveInOrder,
  subjectIn,
  successorOf,
  touchSession,
  writeTracked,
} from '@sojourn/middleware'
import session, { type Session, type SessionData } from 'express-session'
import { type CallbackOptions, pollForChange, ResultDelivery, type StoreCallback } from './answers.js'
import { capKoaCookie, isCookieExpired, toStoredCookie } from './cookie.js'
import { useDictionaryMode } from './dictionary-mode.js'
import { capCookieExpiry, idleTimeoutFor, maxExpiryOf } from './lifetimes.js'
import { StoreLocks } from './locks.js'
import {
  createDefaultCookie,
  holdCookie,
  type RotatedSession,
  rotateSessionId,
  type SessionRequest,
  withChangeableId,
  withholdCookie,
} from './new-id.js'
import { corkForTick } from './one-piece.js'
import { checkOptions, type LockOptions, type SojournStoreOptions, type StoreSettings } from './options.js'
import { isRenewed, newResultObject, RequestRead, RequestReads } from './reads.js'
import { createErrorReporter } from './save-failure.js'
import { fillSession, hasOnlyCookie, snapshotOf } from './snapshot.js'
import {
  foundSessionOf,
  mayNeedNewId,
  needsNewId,
  rejectLoginWithoutNewId,
  rememberFound,
  requestOf,
  userAgentOf,
} from './subject.js'
import { warnIfCookieNotSent } from './warnings.js'

/** The argument after the id or data: a callback, or koa-session's `maxAge` or options. */
type SecondArgument<T> = StoreCallback<T> | KoaCall | number | string | undefined

/** Taken from express-session's types, so that this package does not need Express's. */
type Request = Parameters<session.Store['createSession']>[0]

type IdleTimeoutOption = { readonly idleTimeout?: number }

type GenerateSession = (request: Request) => void

/** More than the requests that run at one time. */
const MAX_UNKNOWN_COOKIES = 4_096

/**
 * A store for express-session, @fastify/session and koa-session. It remembers the state that each request has read and
 * writes only the changes: concurrent requests keep each other's fields, and a destroyed session stays destroyed.
 *
 * Every call takes a callback or returns a promise.
 *
 * @example app.use(session({ store: new SojournStore({ sessions: await openReplica({ region: 'eu', location: './data/eu' }) }), … }))
 */
export class SojournStore extends session.Store {
  readonly #settings: StoreSettings
  readonly #delivery: ResultDelivery
  readonly #atomicOption: DataOptions
  readonly #dataOptions: DataOptions & { readonly counters: readonly string[] }
  readonly #reads: RequestReads
  readonly #locks: StoreLocks
  /** Counts the sessions that were copied from the previous store (`adoptFrom`). */
  readonly adoption: Adoption
  /** The changes of id that are being saved, by the new id. Each resolves to the id that holds afterwards. */
  readonly #rotations = new Map<string, Promise<string>>()
  /** By the id of a new session: the unknown id in the cookie that it replaces. A logout ends both. Oldest first. */
  readonly #unknownCookies = new Map<string, string>()
  #generate: GenerateSession | undefined

  /** @throws INVALID_OPTION; INVALID_DATA for a counter that is not a JSON pointer */
  constructor(options: SojournStoreOptions) {
    super()
    this.#settings = checkOptions(options)
    const { source, counters, atomic, merge, subject, timeoutMs, clock, adoptFrom, adoptTimeout } = this.#settings
    this.#reads = new RequestReads({ sessions: source.get, clock })
    this.#atomicOption = atomic.length > 0 ? { atomic } : {}
    this.#dataOptions = { ...this.#atomicOption, counters, ...(merge.length > 0 && { merge }) }
    this.#locks = new StoreLocks(this, this.#reads, this.#settings)
    this.#delivery = new ResultDelivery(clock, timeoutMs)
    this.adoption = new Adoption(adoptFrom, adoptTimeout)
    // express-session assigns `generate`, and calls it for each new session. That is the store's only chance to see
    // such a session before its cookie is sent.
    Object.defineProperty(this, 'generate', {
      configurable: true,
      enumerable: true,
      get: () => this.#generate,
      set: (generate: GenerateSession) => {
        this.#generate = (request) => {
          useDictionaryMode(request)
          // The middleware found no session for this id, but another region may have one.
          const presentedId = request.session ? undefined : request.sessionID
          generate(request)
          if (presentedId) this.#rememberUnknownCookie(request.sessionID, presentedId)
          if (subject) withChangeableId(request as SessionRequest)
          capCookieExpiry(this.#settings, request.session.cookie)
          this.#checkBeforeCookie(request)
        }
      },
    })
  }

  #rememberUnknownCookie(sid: string, presentedId: string): void {
    const cookies = this.#unknownCookies
    if (cookies.set(sid, presentedId).size > MAX_UNKNOWN_COOKIES) cookies.delete(cookies.keys().next().value!)
  }

  /** The region or client, which `#runAndDeliver` has opened. */
  get #sessions(): ResilientSessions {
    return this.#settings.source.store!
  }

  override get(sid: string, callback: StoreCallback<SessionData | null>): Promise<SessionData | null>
  /** `never`, because frameworks use different session types in their callbacks. */
  override get(sid: string, callback?: SecondArgument<never>, call?: KoaCall): Promise<SessionData | null>
  override get(sid: string, callback?: SecondArgument<never>, call?: KoaCall): Promise<SessionData | null> {
    const secondArgument = callback as SecondArgument<SessionData | null>
    const toResult = (found?: StoredSession, data?: Data) =>
      this.#toSessionData(sid, found, koaContextIn(callback) ?? koaContextIn(call), data)
    const lockedRead = this.#locks.readUnderLock(() => this.#runAndDeliver(undefined, () => this.#findOrAdopt(sid)))
    if (lockedRead)
      return this.#delivery.deliver(
        secondArgument as StoreCallback<SessionData | null>,
        () => lockedRead.then(({ found, data }) => toResult(found, data)),
        { isTimed: false },
      )
    return this.#runAndDeliver(secondArgument, () => andThen(this.#findOrAdopt(sid), toResult), { isNextTick: true })
  }

  #findOrAdopt(sid: string): MaybePromise<StoredSession | undefined> {
    const rotation = this.#rotations.get(sid)
    if (rotation) return rotation.then(() => this.#findOrAdopt(sid))
    const { clock, subject, auth } = this.#settings
    const adopt = () => this.adoption.take(sid, { clock, subject, auth, dataOf, sessions: this.#sessions })
    return andThen(getPresentedSession(this.#sessions, sid), (found) =>
      found ? boundToUser(found, this.#sessions, this.#settings) : adopt(),
    )
  }

  /**
   * Renews a session at the start of a request, so that it cannot expire while the request runs. A plain `get` does not
   * renew, because apps also call it just to inspect a session.
   */
  #renewAtRequestStart(found: StoredSession | undefined): void {
    // A failure is ignored here, because the renewal at the end of the request will report it.
    if (found && !isRenewed(found)) void callAsPromise(() => touchSession(this.#sessions, found.id, {})).catch(noop)
  }

  /**
   * Wraps the middleware of express-session, so that the requests of one session run one at a time within the region.
   * @example app.use(store.lock(session({ store, secret }), { when: (req) => req.method !== 'GET' }))
   * @throws INVALID_OPTION
   */
  lock<Middleware>(middleware: Middleware, options?: LockOptions): Middleware {
    return this.#locks.wrapMiddleware(middleware, options)
  }

  #toSessionData(
    sid: string,
    found: StoredSession | undefined,
    context: object | undefined,
    data = found && fieldsOf(found),
  ): SessionData | null {
    const now = this.#settings.clock.now()
    if (!found || !data || isCookieExpired(data, now)) return null
    if (context) this.#renewAtRequestStart(found)
    const sources = new Sources()
    const sessionData = fillSession(data, found.expiresAt, now, newResultObject(), sources.add)
    this.#reads.linkResult(sessionData, new RequestRead(this.#reads, sid, { data, sources }, found), context)
    return sessionData
  }

  /** express-session calls this to build its session object from the result of `get`. */
  override createSession(request: Request, data: SessionData): Session & SessionData {
    useDictionaryMode(request)
    // `transferRead` below passes the read on, so the prototype's `toJSON` is not needed.
    Object.setPrototypeOf(data, Object.prototype)
    data.cookie ??= createDefaultCookie(request as SessionRequest, this.#generate)
    // A call from `load` or `reload` does not start a request.
    const startsRequest = 'headers' in request && !request.session
    const created = super.createSession(request, data)
    const sessionObject = (this.#settings.subject ? withChangeableId(request as SessionRequest) : created) as Session &
      SessionData
    // express-session leaves out keys that a session object inherits, such as `constructor`.
    if (Object.hasOwn(data, 'constructor'))
      Object.defineProperty(sessionObject, 'constructor', { ...Object.getOwnPropertyDescriptor(data, 'constructor') })
    this.#reads.transferRead(data, sessionObject)
    const found = this.#reads.find(sessionObject.id, sessionObject)?.storedSession
    if (startsRequest) this.#renewAtRequestStart(found)
    rememberFound(request, found, this.#settings)
    capCookieExpiry(this.#settings, sessionObject.cookie, found?.createdAt)
    this.#checkBeforeCookie(request)
    return sessionObject
  }

  #checkBeforeCookie(request: Request): void {
    if (this.#settings.subject) holdCookie(request as SessionRequest, () => this.#settleId(request))
  }

  /** Makes sure that the response's cookie names a live session, although a login or logout changes the id. */
  #settleId(request: Request): MaybePromise<void> {
    const { session } = request
    const read = session && this.#reads.find(session.id, session)
    const rotation = read && this.#rotations.get(read.sid)
    if (rotation) return rotation.then(() => this.#settleId(request))
    if (!read?.data) return
    // If the app has tried this save itself, its response deals with the error.
    const isDue =
      mayNeedNewId(session, read.data, this.#settings, read.storedSession) &&
      !sameValue(read.latestSaveData ?? read.data, snapshotOf(session).data)
    if (isDue)
      return promisify(session.save)
        .call(session)
        .then(noop, (error: unknown) => {
          read.isAbandoned = true
          throw error
        })
    // A cookie with a lifetime may be sent again, and would overwrite that of a concurrent login.
    if (!session.cookie?.expires) return
    const confirmed = rejectOnThrow(() =>
      andThen(getSession(this.#sessions, read.sid), (found) => void (found || withholdCookie(request, read.sid))),
    )
    if (confirmed) return this.#runAndDeliver(undefined, () => confirmed).catch(noop)
  }

  override set(sid: string, data: SessionData, callback?: SecondArgument<void>, call?: KoaCall): Promise<void> {
    const context = koaContextIn(callback) ?? koaContextIn(call)
    const set = () => andThen(this.#set(sid, data, callback, context), () => this.#locks.releaseAfterSave(data))
    return this.#runAndDeliver(callback, set, this.#saveOptions(sid, data))
  }

  #saveOptions(sid: string, data: SessionData): CallbackOptions {
    const { clock, onSaveError } = this.#settings
    return { waits: () => corkForTick(data, clock), failed: createErrorReporter(sid, onSaveError) }
  }

  #set(sid: string, data: SessionData, secondArgument: unknown, context: object | undefined): MaybePromise<void> {
    const read = this.#reads.findOrCreate(sid, data, context)
    if (read.isAbandoned) return
    const base = read.data
    const idleTimeoutMs = idleTimeoutFor(this.#settings, data.cookie, secondArgument, base)
    if (base === undefined) warnIfCookieNotSent(sid, data, this.#settings.warnings)
    capCookieExpiry(this.#settings, data.cookie, read.storedSession?.createdAt)
    if (context)
      capKoaCookie(context, maxExpiryOf(this.#settings, read.storedSession?.createdAt) - this.#settings.clock.now())
    const next = snapshotOf(data, read.base)
    const previous = (read.saving && read.latestSaveData) ?? read.data
    // A session's user cannot change, so a login without `regenerate` or a logout without `destroy` needs a new one.
    const rotated =
      previous && needsNewId(next.data, previous, this.#settings, read.storedSession) && rotateSessionId(data)
    read.latestSaveData = next.data
    if (rotated) return this.#saveRotated(rotated, read)
    const { replaced } = read
    const device = base ? undefined : userAgentOf(data, context)
    // @fastify/session saves an empty session before the app sets the user. Skip it: a login needs an unstored id.
    if (this.#settings.subject && 'encryptedSessionId' in data && !base && !read.saving && hasOnlyCookie(next.data))
      return
    const write = () =>
      andThen(this.#save(read, next, idleTimeoutMs, device, foundSessionOf(data)), () => {
        if (read.hasEnded) withholdCookie(requestOf(data as object), sid)
      })
    const save = () => this.#locks.saveUnderLock(data, read, next.data, write)
    if (!replaced) return saveInOrder(read, save)
    // This session replaces another after a login or logout, so that one must be ended too.
    const end = (reason: 'logout' | 'rotated') =>
      saveInOrder(replaced, () => endTracked(this.#sessions, replaced.sid, reason))
    // End the old session first, because a logout must hold even if the remaining data cannot be stored.
    if (subjectIn(next.data, this.#settings.subject) === undefined)
      return saveInOrder(read, () => andThen(end('logout'), save))
    return callAsPromise(() => saveInOrder(read, save)).then(
      () => end('rotated'),
      async (error: unknown) => {
        // Once the new session exists, the old one must end, even if the rest of the save has failed.
        if (read.data) await end('rotated')
        throw error
      },
    )
  }

  /** Saves the request's new session. If it cannot be created, the request gets its previous session back. */
  #saveRotated({ session, undo }: RotatedSession, previous: RequestRead): Promise<void> {
    const read = this.#reads.findOrCreate(session.id, session)
    read.replaced = previous
    const save = () => this.#set(read.sid, session as unknown as SessionData, undefined, undefined)
    let lastingId = read.sid
    const saved = callAsPromise(save).catch((error: unknown) => {
      if (!read.data && undo()) {
        this.#reads.link(session, previous)
        lastingId = previous.sid
      }
      throw error
    })
    const settled = saved.catch(noop).then(() => {
      this.#rotations.delete(read.sid)
      return lastingId
    })
    this.#rotations.set(read.sid, settled)
    return saved
  }

  /** Writes the request's changes, or creates the session if the request had not read it. */
  #save(
    read: RequestRead,
    next: Snapshot,
    idleTimeoutMs: number | undefined,
    device: string | undefined,
    found: StoredSession | undefined,
  ): MaybePromise<void> {
    if (idleTimeoutMs !== undefined && idleTimeoutMs <= 0) return this.#end(read.sid)
    const lifetime = idleTimeoutMs === undefined ? {} : { idleTimeout: idleTimeoutMs }
    if (read.data) {
      rejectLoginWithoutNewId(next.data, read.data, this.#settings.subject)
      return this.#writeChanges(read, next, lifetime)
    }
    const login = loginIn(next.data, this.#settings, found)
    return this.#create(read, next, lifetime, login ? { ...login, device } : {})
  }

  /**
   * Creates the session, or replaces its data if a live session already has the id.
   * @throws SESSION_EXISTS if a session with this id has ended: a save must not restore a session that was logged out
   */
  async #create(read: RequestRead, next: Snapshot, lifetime: IdleTimeoutOption, login: CreateOptions): Promise<void> {
    const [sessions, { sid: id, replaced }] = [this.#sessions, read]
    const first =
      replaced?.data && login.subject !== undefined
        ? await successorOf(sessions, replaced.sid, [replaced.base, next], this.#settings)
        : ownSuccessor(next)
    read.hasEnded = first === undefined
    if (first === undefined) return reportDrop('ended', this.#settings.onDropped)
    try {
      await createTracked(sessions, read, first, { id, ...lifetime, ...login, ...this.#atomicOption })
      return await (first.written === next ? undefined : this.#writeChanges(read, next, lifetime))
    } catch (error) {
      if (!isSojournError(error, 'SESSION_EXISTS')) throw error
      const { state = 'ended' } = error
      const message = `the session of this id has ${state}, and no session can use its id again. Make genid return a new id each time`
      if (state !== 'live') this.#settings.warnings.emitOnce('SOJOURN_ENDED_ID')
      if (state !== 'live') throw new SojournError('SESSION_EXISTS', message, { state, cause: error })
    }
    if (login.subject !== undefined)
      rejectLoginWithoutNewId(next.data, (await getSession(sessions, id))?.data ?? {}, this.#settings.subject)
    this.#settings.warnings.emitOnce('SOJOURN_UNREAD_SAVE')
    await writeTracked(read, next, () => sessions.replace(id, next.data, { ...lifetime, ...this.#dataOptions }))
  }

  /** Writes the difference from the request's read. A session that has ended meanwhile is not revived. */
  #writeChanges(read: RequestRead, next: Snapshot, lifetime: IdleTimeoutOption): MaybePromise<void> {
    const options = Object.assign({}, lifetime, this.#dataOptions)
    return andThen(changeTracked(this.#sessions, read, read.sid, next, options, '/cookie'), (isWritten) => {
      if (isWritten) return this.#restoreIdleTimeout(read.storedSession, next.data.cookie)
      if (!sameValue(next.data, read.data)) reportDrop('ended', this.#settings.onDropped)
      read.base = next
      read.hasEnded = true
    })
  }

  /** Renews the session, and also writes its `cookie` object if the request has changed it. */
  override touch(sid: string, data: SessionData, callback?: SecondArgument<void>): Promise<void> {
    const touch = () => {
      const read = this.#reads.find(sid, data)
      const idleTimeoutMs = idleTimeoutFor(this.#settings, data.cookie, callback, read?.data)
      if (idleTimeoutMs !== undefined && idleTimeoutMs <= 0) return this.#end(sid)
      const lifetime = idleTimeoutMs === undefined ? {} : { idleTimeout: idleTimeoutMs }
      return andThen(read?.saving, () => this.#renew(sid, data, read, lifetime))
    }
    return this.#runAndDeliver(callback, touch, this.#saveOptions(sid, data))
  }

  #renew(
    sid: string,
    data: SessionData,
    read: RequestRead | undefined,
    lifetime: IdleTimeoutOption,
  ): MaybePromise<void> {
    const readData = read?.data
    return andThen(readData ? { data: readData } : getSession(this.#sessions, sid), (found) => {
      const base = found?.data
      if (base === undefined) return
      const cookie = toStoredCookie(data.cookie, base.cookie)
      if (cookie === undefined || sameValue(cookie, base.cookie)) {
        if (isRenewed(read?.storedSession, lifetime.idleTimeout)) return
        return andThen(touchSession(this.#sessions, sid, lifetime), (found) => this.#restoreIdleTimeout(found, cookie))
      }
      const tracked = read && readData ? read : new RequestRead(this.#reads, sid, { ...NO_DATA, data: base })
      return this.#writeChanges(tracked, { ...tracked.base, data: { ...base, cookie } as Data }, lifetime)
    })
  }

  /**
   * A concurrent request may have changed the idle timeout, as with "remember me", and this request has just
   * overwritten that with its older value. If the stored cookie shows such a change, applies it again.
   * @param cookie this request's version of the cookie
   */
  #restoreIdleTimeout(found: StoredSession | undefined, cookie: unknown): MaybePromise<void> {
    if (!isPlainObject(cookie)) return
    const stored = found && fieldsOf(found).cookie
    if (!isPlainObject(stored) || stored.originalMaxAge === cookie.originalMaxAge) return
    const idleTimeout = idleTimeoutFor(this.#settings, stored)
    if (idleTimeout !== undefined && idleTimeout > 0)
      return andThen(touchSession(this.#sessions, found!.id, { idleTimeout }), noop)
  }

  override destroy(sid: string, callback?: SecondArgument<void>): Promise<void> {
    return this.#runAndDeliver(callback, () => andThen(this.#rotations.get(sid) ?? sid, (id) => this.#end(id)))
  }

  async #end(sid: string): Promise<void> {
    const ids = [sid, this.#unknownCookies.get(sid) ?? []].flat()
    this.#unknownCookies.delete(sid)
    await Promise.all(ids.map((id) => this.adoption.end(id, this.#sessions)))
  }

  /** Returns the data of all live sessions, without ids, which the store does not keep. */
  override all(callback?: SecondArgument<SessionData[]>): Promise<SessionData[]> {
    return this.#runAndDeliver(callback, async (onProgress) => {
      const allSessions: SessionData[] = []
      for await (const { data, expiresAt } of this.#sessions.sessions()) {
        onProgress()
        const now = this.#settings.clock.now()
        if (!isCookieExpired(data, now)) allSessions.push(fillSession(data, expiresAt, now))
      }
      return allSessions
    })
  }

  override length(callback?: SecondArgument<number>): Promise<number> {
    return this.#runAndDeliver(callback, () => this.#sessions.count())
  }

  /** Ends all sessions in this region. The timeout restarts as long as their number falls. */
  override clear(callback?: SecondArgument<void>): Promise<void> {
    return this.#runAndDeliver(callback, async (onProgress) => {
      if (this.adoption.from) this.#settings.warnings.emitOnce('SOJOURN_PARTLY_CLEARED')
      const { clock, timeoutMs } = this.#settings
      const stop = pollForChange(clock, timeoutMs() / 2, () => this.#sessions.count(), onProgress)
      await this.#sessions.endAll({ reason: 'revoked' }).finally(stop)
    })
  }

  /** Runs `work` once the sessions are open, and delivers its result by callback or promise. */
  #runAndDeliver<T>(
    callback: SecondArgument<T>,
    work: (onProgress: () => void) => MaybePromise<T>,
    options?: CallbackOptions,
  ): Promise<T> {
    const whenOpen = (onProgress: () => void) => andThen(this.#settings.source.get(), () => work(onProgress))
    return this.#delivery.deliver(typeof callback === 'function' ? callback : undefined, whenOpen, options)
  }
}

const noop = () => {}

const dataOf = (legacy: object): Data => snapshotOf(legacy as SessionData).data

/** The argument that koa-session passes in place of a callback: options with the request's context. */
interface KoaCall {
  readonly ctx?: object
}

/** Returns the Koa context in an argument of a store call, or undefined for other middleware. */
const koaContextIn = (argument: unknown): object | undefined => {
  const ctx = typeof argument === 'object' ? (argument as KoaCall | null)?.ctx : undefined
  return typeof ctx === 'object' && ctx !== null ? ctx : undefined
}
