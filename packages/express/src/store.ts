/** The session store for express-session and compatible middleware. */

import { types } from 'node:util'
import type {
  Clock,
  Copied,
  CreateOptions,
  Data,
  DataOptions,
  Session as Found,
  IsAssigned,
  Lifetimes,
  MaybePromise,
} from '@sojourn/core/internal'
import { andThen, attempt, isPlainObject, isSojournError, SojournError, sameValue, thaw } from '@sojourn/core/internal'
import {
  type Adopter,
  Adoption,
  getSession,
  replaceSession,
  type Sessions,
  type SubjectOf,
  saveInOrder,
  subjectIn,
  touchSession,
} from '@sojourn/middleware'
import session, { type Session, type SessionData } from 'express-session'
import { type AnswerOptions, Answers, type Callback } from './answers.js'
import { askedMs, capCookie, capKoaCookie, isCookieOver, revivedCookie, storedCookie, withoutJitter } from './cookie.js'
import { contextOf, type KoaCall } from './koa-call.js'
import { holdForTurn } from './one-piece.js'
import { checkOptions, type SojournStoreOptions } from './options.js'
import { watchNumber } from './progress.js'
import { isRenewed, newGiven, type Read, Reads } from './reads.js'
import { reporterOf, type SaveFailure } from './save-failure.js'
import { assignment, type Snapshot, snapshotOf } from './snapshot.js'
import { checkSubject } from './subject.js'
import { Warnings, watchCookie } from './warnings.js'

type Second<T> = Callback<T> | KoaCall | number | string | undefined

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
  readonly #open: () => MaybePromise<Sessions>
  /** Undefined until a function or a promise has given them. Calls wait for that. */
  #sessions!: Sessions
  readonly #answers: Answers
  readonly #atomic: DataOptions
  readonly #dataOptions: DataOptions & { readonly counters: readonly string[] }
  readonly #timeoutMs: () => number
  readonly #clock: Clock
  readonly #reads = new Reads()
  readonly #subjectOf: SubjectOf | undefined
  readonly #onSaveError: ((failure: SaveFailure) => void) | undefined
  readonly #warnings = new Warnings()
  /** Sessions taken over from `adoptFrom`. */
  readonly adoption: Adoption
  readonly #adopter: Omit<Adopter, 'sessions'>
  #generate: Generate | undefined

  /** @throws INVALID_OPTION; INVALID_DATA for a counter that is not a JSON pointer */
  constructor(options: SojournStoreOptions) {
    super()
    const { open, opened, counters, atomic, subject, onSaveError, timeoutMs, clock, ...others } = checkOptions(options)
    this.#open = open
    if (opened) this.#sessions = opened
    this.#atomic = atomic.length > 0 ? { atomic } : {}
    this.#dataOptions = { ...this.#atomic, counters }
    this.#subjectOf = subject
    this.#onSaveError = onSaveError
    this.#timeoutMs = () => timeoutMs(this.#sessions)
    this.#clock = clock
    this.#answers = new Answers(clock, this.#timeoutMs)
    this.adoption = new Adoption(others.adoptFrom, others.adoptTimeout)
    const dataOf = (legacy: object) => snapshotOf(legacy as SessionData, undefined, undefined).data
    this.#adopter = { clock, subject, dataOf }
    // express-session sets and calls it for a new session. It is the only place where the store sees a session before
    // its cookie is sent.
    Object.defineProperty(this, 'generate', {
      configurable: true,
      enumerable: true,
      get: () => this.#generate,
      set: (generate: Generate) => {
        this.#generate = (request) => {
          generate(request)
          this.#cap(request.session, undefined)
        }
      },
    })
  }

  override get(sid: string, callback: Callback<SessionData | null>): Promise<SessionData | null>
  /** `never`, because frameworks use different session types in their callbacks. */
  override get(sid: string, callback?: Second<never>, call?: KoaCall): Promise<SessionData | null>
  override get(sid: string, callback?: Second<never>, call?: KoaCall): Promise<SessionData | null> {
    return this.#answer(
      callback as Second<SessionData | null>,
      () =>
        andThen(getSession(this.#sessions, sid), (found) =>
          andThen(found ?? this.adoption.take(sid, { ...this.#adopter, sessions: this.#sessions }), (held) =>
            this.#given(sid, held, contextOf(callback, call)),
          ),
        ),
      { isNextTurn: true },
    )
  }

  #given(sid: string, found: Found | undefined, context: object | undefined): SessionData | null {
    if (!found || isCookieOver(found.data, this.#clock.now())) return null
    const sources = new Map<object, object>()
    const revived = this.#revive(found.data, found.expiresAt, newGiven(), (copy, original) =>
      sources.set(original, copy),
    )
    const { data: base, createdAt } = found
    this.#reads.given(revived, { sid, base, sources, found, createdAt, saving: undefined }, context)
    return revived
  }

  #revive(data: Data, expiresAt: number, session: Record<string, unknown> = {}, copied?: Copied): SessionData {
    for (const key of Object.keys(data)) {
      const value = data[key]
      if (key === 'cookie') session[key] = revivedCookie(thaw(value), expiresAt)
      else session[key] = typeof value === 'object' ? thaw(value, copied) : value
    }
    return session as unknown as SessionData
  }

  /** Called by express-session to make a session object from the result of `get`; both share one base. */
  override createSession(request: Request, data: SessionData): Session & SessionData {
    // The read is passed on by `taken` below, so the `toJSON` of the prototype is not needed.
    Object.setPrototypeOf(data, Object.prototype)
    const made = super.createSession(request, data) as Session & SessionData
    // express-session leaves out keys that a session object inherits, such as `constructor`.
    if (Object.hasOwn(data, 'constructor'))
      Object.defineProperty(made, 'constructor', { ...Object.getOwnPropertyDescriptor(data, 'constructor') })
    this.#reads.taken(data, made)
    this.#cap(made, this.#reads.find(made.id, made, undefined)?.createdAt)
    return made
  }

  override set(sid: string, data: SessionData, callback?: Second<void>, call?: KoaCall): Promise<void> {
    return this.#answer(
      callback,
      () => {
        const context = contextOf(callback, call)
        const read = this.#reads.of(sid, data, context)
        const idleMs = this.#idleMs(data, callback, read.base)
        if (read.base === undefined) watchCookie(sid, data, this.#warnings)
        this.#cap(data, read.createdAt)
        if (context) capKoaCookie(context, this.#latest(read.createdAt) - this.#clock.now())
        // Copied now, because the request may change the session while the save waits.
        const next = snapshotOf(data, read.base, context)
        return saveInOrder(read, () => this.#save(read, next, idleMs))
      },
      { waits: () => holdForTurn(data, this.#clock), failed: reporterOf(sid, this.#onSaveError) },
    )
  }

  /** Writes the request's changes, or creates the session if the request had not read it. */
  #save(read: Read, { data, sources, device }: Snapshot, idleMs: number | undefined): MaybePromise<void> {
    if (idleMs !== undefined && idleMs <= 0) return this.#end(read.sid)
    const lifetime = idleMs === undefined ? {} : { idleTimeout: idleMs }
    const { sid, base } = read
    if (base) checkSubject(data, base, this.#subjectOf)
    // @fastify/session stores a new session before the application can set its user.
    else if (this.#subjectOf && Object.keys(data).every((key) => key === 'cookie')) return
    const written = () => {
      read.base = data
      read.sources = sources
      read.found = undefined
    }
    const failed = (error: unknown) => {
      // The change is in this region. With the old base, the next save would increment the counters again.
      if (isSojournError(error, 'QUORUM_UNMET')) written()
      throw error
    }
    const made =
      base === undefined
        ? this.#begin(read, data, { ...lifetime, ...this.#login(data, device) })
        : this.#change(sid, data, { ...lifetime, base }, assignment(read.sources, sources))
    return types.isPromise(made) ? made.then(written, failed) : written()
  }

  #login(data: Data, device: string | undefined): Pick<CreateOptions, 'subject' | 'device'> {
    const subject = subjectIn(data, this.#subjectOf)
    return subject === undefined ? {} : { subject, device }
  }

  async #begin(read: Read, next: Data, options: CreateOptions): Promise<void> {
    if (await this.#create(read, next, options)) return
    if (options.subject !== undefined)
      checkSubject(next, (await getSession(this.#sessions, read.sid))?.data ?? {}, this.#subjectOf)
    this.#warnings.once('SOJOURN_UNREAD_SAVE')
    const { idleTimeout } = options
    await this.#sessions.replace(read.sid, next, { idleTimeout, ...this.#dataOptions })
  }

  /**
   * Returns false if a live session already has the id.
   * @throws SESSION_EXISTS if a session with this id has ended: a save must not restore a session that was logged out
   */
  async #create(read: Read, data: Data, options: CreateOptions): Promise<boolean> {
    try {
      read.createdAt = (await this.#sessions.create(data, { id: read.sid, ...options, ...this.#atomic })).createdAt
      return true
    } catch (error) {
      if (!isSojournError(error, 'SESSION_EXISTS')) throw error
      const { state = 'ended' } = error
      if (state === 'live') return false
      throw new SojournError(
        'SESSION_EXISTS',
        `the session of this id has ${state}, and no session can use its id again. Make genid return a new id each time`,
        { state, cause: error },
      )
    }
  }

  /** Writes the difference between two states; does nothing if the session is gone. */
  #change(
    sid: string,
    next: Data,
    options: { readonly base: Data; readonly idleTimeout?: number },
    isAssigned: IsAssigned = nothingAssigned,
  ): MaybePromise<unknown> {
    const made = attempt(() =>
      andThen(replaceSession(this.#sessions, sid, next, { ...options, ...this.#dataOptions }, isAssigned), (written) =>
        this.#agree(written, next.cookie),
      ),
    )
    if (!types.isPromise(made)) return made
    return made.catch((error: unknown) => {
      // It ended or expired while the request ran, and must not come back.
      if (!isSojournError(error, 'SESSION_NOT_FOUND')) throw error
    })
  }

  /** Renews the session, and writes its cookie if the request changed it. */
  override touch(sid: string, data: SessionData, callback?: Second<void>): Promise<void> {
    return this.#answer(
      callback,
      () => {
        const read = this.#reads.find(sid, data, undefined)
        const idleMs = this.#idleMs(data, callback, read?.base)
        if (idleMs !== undefined && idleMs <= 0) return this.#end(sid)
        return andThen(read?.saving, () =>
          this.#renew(sid, data, read, idleMs === undefined ? {} : { idleTimeout: idleMs }),
        )
      },
      { waits: () => holdForTurn(data, this.#clock), failed: reporterOf(sid, this.#onSaveError) },
    )
  }

  #renew(sid: string, data: SessionData, read: Read | undefined, lifetime: Lifetime): MaybePromise<void> {
    const known = read?.base
    return andThen(known ? { data: known } : getSession(this.#sessions, sid), (found) => {
      const base = found?.data
      if (base === undefined) return
      const cookie = storedCookie(data.cookie, base.cookie)
      if (cookie === undefined || sameValue(cookie, base.cookie)) {
        if (isRenewed(read, lifetime.idleTimeout)) return
        return andThen(touchSession(this.#sessions, sid, lifetime), (found) => this.#agree(found, cookie))
      }
      const next = { ...base, cookie } as Data
      return andThen(this.#change(sid, next, { ...lifetime, base }), () => {
        if (read) read.base = next
      })
    })
  }

  /**
   * Corrects the lifetime if another request has changed it meanwhile, for example by a login with "remember me". This
   * request has just renewed the session with the old one.
   * @param cookie the cookie as the request knows it
   */
  #agree(found: Found | undefined, cookie: unknown): MaybePromise<void> {
    if (!isPlainObject(cookie)) return
    const stored = found?.data.cookie
    if (!isPlainObject(stored) || stored.originalMaxAge === cookie.originalMaxAge) return
    const idleTimeout = this.#idleMs({ cookie: stored } as unknown as SessionData, undefined)
    if (idleTimeout !== undefined && idleTimeout > 0)
      return andThen(touchSession(this.#sessions, found!.id, { idleTimeout }), nothing)
  }

  override destroy(sid: string, callback?: Second<void>): Promise<void> {
    return this.#answer(callback, () => this.#end(sid))
  }

  async #end(sid: string): Promise<void> {
    await this.#sessions.end(sid, { reason: 'logout' })
  }

  /** Returns the data of all live sessions, without ids, which the store does not keep. */
  override all(callback?: Second<SessionData[]>): Promise<SessionData[]> {
    return this.#answer(callback, async (progressed) => {
      const out: SessionData[] = []
      for await (const { data, expiresAt } of this.#sessions.sessions()) {
        progressed()
        if (!isCookieOver(data, this.#clock.now())) out.push(this.#revive(data, expiresAt))
      }
      return out
    })
  }

  override length(callback?: Second<number>): Promise<number> {
    return this.#answer(callback, () => this.#sessions.count())
  }

  /** Ends all sessions in this region. The timeout restarts as long as their number falls. */
  override clear(callback?: Second<void>): Promise<void> {
    return this.#answer(callback, async (progressed) => {
      const stop = watchNumber(this.#clock, this.#timeoutMs() / 2, () => this.#sessions.count(), progressed)
      await this.#sessions.endAll({ reason: 'revoked' }).finally(stop)
    })
  }

  /**
   * The session's idle timeout in milliseconds: from its cookie, from koa-session's argument, or the default, and at
   * most the longest life. 0 or less ends the session. Undefined if not even the default is known.
   */
  #idleMs(data: SessionData, second: unknown, base?: Data): number | undefined {
    const lifetimes = this.#lifetimes()
    const given = withoutJitter(askedMs(data.cookie, this.#clock.now()), base?.cookie)
    const asked = given ?? (typeof second === 'number' ? second : undefined)
    if (asked === undefined) return lifetimes?.idleTimeoutMs
    if (lifetimes === undefined || asked <= lifetimes.maxLifetimeMs) return asked <= 0 ? asked : Math.ceil(asked)
    this.#warnings.once('SOJOURN_COOKIE_CUT', asked, lifetimes.maxLifetimeMs)
    return lifetimes.maxLifetimeMs
  }

  #lifetimes(): Lifetimes | undefined {
    const lifetimes = this.#sessions?.lifetimes?.()
    return (lifetimes?.maxLifetimeMs ?? 0) > 0 ? lifetimes : undefined
  }

  /** Prevents a cookie from outliving its session. */
  #cap(data: SessionData, createdAt: number | undefined): void {
    capCookie(data.cookie, () => this.#latest(createdAt))
  }

  /**
   * The latest possible end of a session, in milliseconds since the epoch. A session that does not exist yet begins
   * now.
   */
  #latest(createdAt: number | undefined): number {
    return (createdAt ?? this.#clock.now()) + (this.#lifetimes()?.maxLifetimeMs ?? Number.POSITIVE_INFINITY)
  }

  #answer<T>(
    callback: Second<T>,
    work: (progressed: () => void) => MaybePromise<T>,
    options?: AnswerOptions,
  ): Promise<T> {
    const whenOpen = (progressed: () => void) =>
      andThen(this.#open(), (sessions) => {
        this.#sessions = sessions
        return work(progressed)
      })
    return this.#answers.answer(typeof callback === 'function' ? callback : undefined, whenOpen, options)
  }
}

const nothing = () => {}

const nothingAssigned: IsAssigned = () => false
