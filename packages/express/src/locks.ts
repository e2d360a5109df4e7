/**
 * Implements `store.lock` and `withLock` for `SojournStore`, so that a session's requests run one at a time (ADR 50).
 *
 * The lock must be taken before express-session reads the session, but the store's `get` is not told the request. So
 * `wrapMiddleware` notes the request in `#pendingRequest`, and the `get` that follows synchronously picks it up.
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { promisify } from 'node:util'
import {
  andThen,
  type Clock,
  type Data,
  type MaybePromise,
  refuseOption,
  type Session,
  sameValue,
  systemRandom,
} from '@sojourn/core/internal'
import {
  getSession,
  type Lockable,
  RequestLock,
  type ResilientSessions,
  refreshFields,
  saveInOrder,
  sessionEnded,
  withStatus,
} from '@sojourn/middleware'
import { isSocket } from './handshake.js'
import { type LockOptions, readLockOptions } from './options.js'
import type { RequestRead, RequestReads } from './reads.js'
import { requestOf } from './subject.js'

type Next = (error?: unknown) => void

/** A request whose session is about to be read. */
interface PendingRequest {
  readonly request: IncomingMessage
  readonly response: ServerResponse
  readonly lockTimeout: number
}

/**
 * The result of a read under the lock. If the session ended while the request waited, `found` is the earlier read, and
 * `data` is what the request may still see. Returning no session would make express-session start an anonymous one,
 * whose cookie could overwrite that of a concurrent login.
 */
export interface LockedRead {
  readonly found?: Session
  readonly data?: Data
}

const withoutCookie = ({ cookie: _, ...data }: Data): Data => data

/**
 * Keeps the cookie of an ended session out of the response, where it could overwrite that of a concurrent login. It
 * wraps `setHeader`, the only hook that runs after express-session has added its cookie in `writeHead`.
 */
const withholdCookie = (response: ServerResponse, id: string): void => {
  const { setHeader } = response
  const isOtherCookie = (line: unknown) => !String(line).includes(`=${encodeURIComponent(`s:${id}.`)}`)
  response.setHeader = (name, value) =>
    setHeader.call(
      response,
      name,
      /^set-cookie$/i.test(name) ? ([value].flat().filter(isOtherCookie) as string[]) : value,
    )
}

/** A session object of express-session or @fastify/session. */
type SessionObject = Record<string, unknown> & { save(callback: (error: unknown) => void): void }

const locksByStore = new WeakMap<object, StoreLocks>()

export class StoreLocks {
  readonly #openSessions: () => MaybePromise<ResilientSessions>
  readonly #clock: Clock
  readonly #requestLocks = new WeakMap<object, RequestLock>()
  /** The lock of each request that is inside `withLock`. */
  readonly #sectionLocks = new WeakMap<object, RequestLock | undefined>()
  readonly #reads: RequestReads
  #pendingRequest: PendingRequest | undefined
  /** The timeout for `withLock`, which is that of the last `store.lock` call. */
  #lockTimeout = readLockOptions({}).timeout

  constructor(store: object, reads: RequestReads, open: () => MaybePromise<ResilientSessions>, clock: Clock) {
    locksByStore.set(store, this)
    this.#reads = reads
    this.#openSessions = open
    this.#clock = clock
  }

  /** Wraps express-session's middleware, so that its read waits for the lock. @throws INVALID_OPTION */
  wrapMiddleware<M>(middleware: M, options: LockOptions = {}): M {
    if (typeof middleware !== 'function')
      refuseOption('lock', 'takes the middleware of express-session: app.use(store.lock(session({ store, … })))')
    const { when, timeout: lockTimeout } = readLockOptions(options)
    this.#lockTimeout = lockTimeout
    const lockingMiddleware = (request: IncomingMessage, response: ServerResponse, next: Next): void => {
      if (!isSocket(request, response) && (when === undefined || when(request))) {
        this.#releaseAtEnd(request, response)
        this.#pendingRequest = { request, response, lockTimeout }
      }
      try {
        ;(middleware as typeof lockingMiddleware)(request, response, (error) => {
          // Without a cookie, the middleware reads nothing and runs the handler synchronously.
          this.#pendingRequest = undefined
          this.#allowMergeAfterStream(request, response)
          next(withStatus(error))
        })
      } finally {
        this.#pendingRequest = undefined
      }
    }
    return lockingMiddleware as M
  }

  /** Releases the lock in `response.end`. express-session wraps that method later, so its save runs first. */
  #releaseAtEnd(request: IncomingMessage, response: ServerResponse): void {
    const { end } = response
    response.end = (...args: unknown[]) => {
      const lock = this.#requestLocks.get(request)
      // `destroy` removes the session from the request, and `regenerate` replaces it.
      if (!('session' in request && request.session)) lock?.destroyed()
      void lock?.leave()
      return Reflect.apply(end, response, args)
    }
  }

  /** Lets a streamed response's save bypass the lock. This wrapper of `end` runs before express-session saves. */
  #allowMergeAfterStream(request: IncomingMessage, response: ServerResponse): void {
    const [lock, { end }] = [this.#requestLocks.get(request), response]
    if (lock === undefined) return
    response.end = (...args: unknown[]) => {
      if (response.headersSent) lock.allowLateMerge()
      return Reflect.apply(end, response, args)
    }
  }

  /** Reads a session under its request's lock. Returns undefined if the read does not come from `wrapMiddleware`. */
  readUnderLock(find: () => MaybePromise<Session | undefined>): Promise<LockedRead> | undefined {
    const pending = this.#pendingRequest
    if (pending === undefined) return undefined
    this.#pendingRequest = undefined
    return this.#lockAndRead(pending, find)
  }

  async #lockAndRead(
    { request, response, lockTimeout }: PendingRequest,
    find: () => MaybePromise<Session | undefined>,
  ) {
    const firstRead = await find()
    if (firstRead === undefined) return {}
    const settings = { clock: this.#clock, random: systemRandom, lockTimeout }
    const lock = new RequestLock(
      await this.#openSessions(),
      firstRead.handle,
      settings,
      request,
      () => response.headersSent,
    )
    this.#requestLocks.set(request, lock)
    const found = await lock.take(find)
    if (found) return { found }
    withholdCookie(response, firstRead.id)
    return {
      found: firstRead,
      data: (await lock.mayUseFirstRead()) ? firstRead.data : ({ cookie: firstRead.data.cookie } as Data),
    }
  }

  /** Adapts a session for `withLock`. Returns undefined unless it belongs to a request and to a `SojournStore`. */
  static lockable(session: object): Lockable | undefined {
    const request = requestOf(session)
    const locks = locksByStore.get(request?.sessionStore as object)
    if (!request || !locks) return undefined
    // A login or logout gives the request a new session object, and `withLock` must then use that one.
    const isCurrent = request.session === session
    return locks.#lockable(request, () => (isCurrent ? request.session : session) as SessionObject | undefined)
  }

  #lockable(request: object, currentSession: () => SessionObject | undefined): Lockable {
    // @fastify/session, which is recognized by `encryptedSessionId`, has the id in `sessionId`.
    const findRead = (sessionObject: SessionObject | undefined) =>
      sessionObject
        ? this.#reads.find(
            String('encryptedSessionId' in sessionObject ? sessionObject.sessionId : sessionObject.id),
            sessionObject,
            undefined,
          )
        : undefined
    const settings = { clock: this.#clock, random: systemRandom, lockTimeout: this.#lockTimeout }
    return {
      request,
      heldLock: this.#requestLocks.get(request),
      newLock: async () => {
        const found = findRead(currentSession())?.storedSession
        return found && new RequestLock(await this.#openSessions(), found.handle, settings, {})
      },
      saveIn: (lock) => void this.#sectionLocks.set(request, lock),
      // Use the middleware's `save`, as it compares later changes with its last save. Skip a new, empty session.
      save: async () => {
        const sessionObject = currentSession()
        if (sessionObject && (findRead(sessionObject)?.storedSession || Object.keys(sessionObject).length > 1))
          await promisify(sessionObject.save).call(sessionObject)
      },
      hasEnded: async () => {
        const read = findRead(currentSession())
        return read?.storedSession !== undefined && !(await getSession(await this.#openSessions(), read.sid))
      },
      refresh: () => {
        const sessionObject = currentSession()
        const read = findRead(sessionObject)
        if (!sessionObject || !read) throw sessionEnded()
        return saveInOrder(read, async () => {
          const found = await getSession(await this.#openSessions(), read.sid)
          if (found === undefined) throw sessionEnded()
          // The request keeps its own cookie object, which the middleware created.
          const { cookie } = read.base.data
          read.stored(found)
          read.base = refreshFields(sessionObject, read.base, {
            ...withoutCookie(found.data),
            ...(cookie ? { cookie } : {}),
          })
        })
      },
    }
  }

  /** Releases the lock of the session's request after a save, if it holds one. */
  releaseAfterSave(session: object): void {
    this.#requestLocks.get(requestOf(session)!)?.pass()
  }

  /** Runs a save under the lock of the session's request, if it holds one. */
  saveUnderLock(session: object, read: RequestRead, save: () => MaybePromise<void>): MaybePromise<void> {
    const request = requestOf(session)!
    const lock = this.#sectionLocks.get(request) ?? this.#requestLocks.get(request)
    if (!lock || lock.handle !== read.storedSession?.handle) return save()
    const isUnchanged = async () =>
      andThen(
        getSession(await this.#openSessions(), read.sid),
        (found) => !found || sameValue(withoutCookie(found.data), withoutCookie(read.base.data)),
      )
    return lock.write(isUnchanged, save)
  }
}
