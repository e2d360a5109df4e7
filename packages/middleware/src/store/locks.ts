/**
 * Implements `store.lock` and `withLock` for `SojournStore`, so that a session's requests run one at a time.
 *
 * The lock must be taken before express-session reads the session. So the wrapper offers the store's `get` a function
 * that locks and reads (`wrappers.ts`).
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { promisify } from 'node:util'
import type { Data, MaybePromise, Session } from '@sojourn/core/internal'
import { withStatus } from '../error-status.js'
import { isSocket } from '../express/handshake.js'
import { type Lockable, sectionLockOf } from '../locks/lockable.js'
import { RequestLock } from '../locks/request-lock.js'
import { getSession } from '../source/store-calls.js'
import { omitCookie } from './cookie-hooks.js'
import { type LockOptions, readLockOptions, type StoreSettings } from './options.js'
import { isFastifySession, requestOf } from './requests.js'
import type { RequestTracker } from './tracker.js'
import { checkMiddleware, type Middleware, PendingRead } from './wrappers.js'

type Find = () => MaybePromise<Session | undefined>

/**
 * The result of a read under the lock. If the session ended while the request waited, `found` is the earlier read, and
 * `data` is what the request may still see. Returning no session would make express-session start an anonymous one,
 * whose cookie could overwrite that of a concurrent login.
 */
export interface LockedRead {
  readonly found?: Session
  readonly data?: Data
}

/** A session object of express-session or @fastify/session. */
type SessionObject = Record<string, unknown> & { save(callback: (error: unknown) => void): void }

/** Returns the id of a session object, which @fastify/session has in `sessionId`. */
const idOf = (session: SessionObject): string => String(isFastifySession(session) ? session.sessionId : session.id)

/** Makes a response's `end` call a function first. */
const beforeEnd = (response: ServerResponse, step: () => void): void => {
  const { end } = response
  const stepAndEnd = (...args: unknown[]) => {
    step()
    return Reflect.apply(end, response, args)
  }
  response.end = stepAndEnd
}

const locksByStore = new WeakMap<object, StoreLocks>()

export class StoreLocks {
  readonly #settings: StoreSettings
  readonly #requestLocks = new WeakMap<object, RequestLock>()
  readonly #tracker: RequestTracker
  /** Reads the session of the request that is entering express-session at this moment, under its lock. */
  readonly #pendingRead = new PendingRead<(find: Find) => Promise<LockedRead>>()
  /** The timeout for `withLock`, which is that of the last `store.lock` call. */
  #lockTimeout = readLockOptions({}).timeout

  constructor(store: object, tracker: RequestTracker) {
    locksByStore.set(store, this)
    this.#tracker = tracker
    this.#settings = tracker.settings
  }

  /** Wraps express-session's middleware, so that its read waits for the lock. @throws INVALID_OPTION */
  wrapMiddleware<M>(middleware: M, options: LockOptions = {}): M {
    checkMiddleware('lock', middleware)
    const { when, timeout: lockTimeout } = readLockOptions(options)
    this.#lockTimeout = lockTimeout
    const lockingMiddleware: Middleware = (request, response, next) => {
      const needsLock = !isSocket(request, response) && (when === undefined || when(request))
      const read = (find: Find) => this.#lockAndRead(request, response, lockTimeout, find)
      // express-session wraps `end` later, so its save runs before the release.
      if (needsLock) beforeEnd(response, () => this.#release(request))
      this.#pendingRead.offer(needsLock ? read : undefined, middleware, request, response, (error) => {
        const lock = this.#requestLocks.get(request)
        // A streamed response's save bypasses the lock. This wrapper of `end` runs before express-session saves.
        if (lock) beforeEnd(response, () => response.headersSent && lock.allowLateMerge())
        next(withStatus(error))
      })
    }
    return lockingMiddleware as M
  }

  #release(request: IncomingMessage): void {
    const lock = this.#requestLocks.get(request)
    // `destroy` removes the session from the request, and `regenerate` replaces it.
    if (!('session' in request && request.session)) lock?.destroyed()
    void lock?.leave()
  }

  /** Reads a session under its request's lock. Returns undefined if the read does not come from `wrapMiddleware`. */
  readUnderLock(find: Find): Promise<LockedRead> | undefined {
    return this.#pendingRead.take()?.(find)
  }

  /** Reads the session to learn its handle, takes its lock, and reads it again. */
  async #lockAndRead(request: IncomingMessage, response: ServerResponse, lockTimeout: number, find: Find) {
    const firstRead = await find()
    if (firstRead === undefined) return {}
    const settings = { clock: this.#settings.clock, random: this.#settings.random, lockTimeout }
    const sessions = await this.#settings.source.get()
    const lock = new RequestLock(sessions, firstRead.handle, settings, request, () => response.headersSent)
    this.#requestLocks.set(request, lock)
    const state = await lock.takeAndRead(firstRead, find)
    if (state.name === 'live') return { found: state.stored }
    omitCookie({ res: response }, firstRead.id)
    return { found: firstRead, data: 'last' in state ? firstRead.data : ({ cookie: firstRead.data.cookie } as Data) }
  }

  /** Adapts a session for `withLock`. Returns undefined unless it belongs to a request and to a `SojournStore`. */
  static lockable(session: object): Lockable | undefined {
    const request = requestOf(session)
    const locks = locksByStore.get(request?.sessionStore as object)
    if (!request || !locks) return undefined
    // A login or logout gives the request a new session object, and `withLock` must then use that one.
    const isCurrent = request.session === session
    const currentSession = () => (isCurrent ? request.session : session) as SessionObject | undefined
    const { source, clock, atomic, random } = locks.#settings
    const current = () => {
      const session = currentSession()
      const carrier = session && locks.#tracker.find(idOf(session), session)
      return session && carrier && { sessionRequest: carrier.sessionRequest, session }
    }
    const onEnded = (id: string) => omitCookie(request, id)
    return {
      request,
      sessions: source.get,
      settings: { clock, atomic, random, lockTimeout: locks.#lockTimeout },
      requestLock: locks.#requestLocks.get(request),
      current,
      onEnded,
      // Use the object's own `save`, because express-session compares later changes with its last save. Skip a new
      // session whose only key is `cookie`.
      save: async () => {
        const session = currentSession()
        if (session && (current()?.sessionRequest.live || Object.keys(session).length > 1))
          await promisify(session.save).call(session)
      },
      hasEnded: async () => {
        const { state, live } = current()?.sessionRequest ?? {}
        if (live === undefined) return state?.name === 'displaced'
        const hasEnded = (await getSession(await source.get(), live.id)) === undefined
        if (hasEnded) onEnded(live.id)
        return hasEnded
      },
    }
  }

  /** Releases the lock of the session's request after a save, if it has one. */
  releaseAfterSave(session: object): void {
    this.#requestLocks.get(requestOf(session)!)?.pass()
  }

  /** Returns the lock under which a session's request saves, if it has one. */
  lockOf(session: object): RequestLock | undefined {
    const request = requestOf(session)!
    return sectionLockOf(request) ?? this.#requestLocks.get(request)
  }
}
