/**
 * Implements `store.lock` and `withLock` for `SojournStore`, so that the requests of one session run one at a time (ADR
 * 50).
 *
 * express-session detects changes by comparing with its first read, so the lock must be taken before that read. The
 * store's `get` does not receive the request. But the middleware calls `get` synchronously, so a wrapper around the
 * middleware can record which request is being served.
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
  refreshed,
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
 * The result of a read under the lock. A session that ended while its request waited keeps its id, even if its `data`
 * has only the cookie left. Otherwise, express-session would start an anonymous session, whose cookie could replace
 * that of a login.
 */
export interface LockedRead {
  readonly found?: Session
  readonly data?: Data
}

const withoutCookie = ({ cookie: _, ...data }: Data): Data => data

/**
 * Keeps the cookie of an ended id out of the response, where it would replace that of a login. express-session adds its
 * cookie in a wrapper of `writeHead`, so `setHeader` is the only later hook.
 */
const withholdCookie = (response: ServerResponse, id: string): void => {
  const { setHeader } = response
  const isOther = (line: unknown) => !String(line).includes(`=${encodeURIComponent(`s:${id}.`)}`)
  response.setHeader = (name, value) =>
    setHeader.call(response, name, /^set-cookie$/i.test(name) ? ([value].flat().filter(isOther) as string[]) : value)
}

/** A session object of express-session or @fastify/session. */
type SessionObject = Record<string, unknown> & { save(callback: (error: unknown) => void): void }

const locksByStore = new WeakMap<object, Locks>()

export class Locks {
  readonly #open: () => MaybePromise<ResilientSessions>
  readonly #clock: Clock
  readonly #requestLocks = new WeakMap<object, RequestLock>()
  /** The lock of each request that is inside `withLock`. */
  readonly #sectionLocks = new WeakMap<object, RequestLock | undefined>()
  readonly #reads: RequestReads
  #pending: PendingRequest | undefined
  /** The timeout for `withLock`, which follows that of `store.lock`. */
  #lockTimeout = readLockOptions({}).timeout

  constructor(store: object, reads: RequestReads, open: () => MaybePromise<ResilientSessions>, clock: Clock) {
    locksByStore.set(store, this)
    this.#reads = reads
    this.#open = open
    this.#clock = clock
  }

  /** Wraps express-session's middleware, so that its read waits for the lock. @throws INVALID_OPTION */
  around<M>(middleware: M, options: LockOptions = {}): M {
    if (typeof middleware !== 'function')
      refuseOption('lock', 'takes the middleware of express-session: app.use(store.lock(session({ store, … })))')
    const { when, timeout: lockTimeout } = readLockOptions(options)
    this.#lockTimeout = lockTimeout
    const locking = (request: IncomingMessage, response: ServerResponse, next: Next): void => {
      if (!isSocket(request, response) && (when === undefined || when(request))) {
        this.#releaseAtEnd(request, response)
        this.#pending = { request, response, lockTimeout }
      }
      try {
        ;(middleware as typeof locking)(request, response, (error) => {
          // Without a cookie, the middleware reads nothing and runs the handler synchronously.
          this.#pending = undefined
          this.#mergeAfterStream(request, response)
          next(withStatus(error))
        })
      } finally {
        this.#pending = undefined
      }
    }
    return locking as M
  }

  /** Releases the lock in `end`. express-session wraps this method again, and calls it after its save. */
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

  /** Lets the save of a streamed response merge. This wrapper of `end` runs before express-session's, which saves. */
  #mergeAfterStream(request: IncomingMessage, response: ServerResponse): void {
    const [lock, { end }] = [this.#requestLocks.get(request), response]
    if (lock === undefined) return
    response.end = (...args: unknown[]) => {
      if (response.headersSent) lock.allowLateMerge()
      return Reflect.apply(end, response, args)
    }
  }

  /** Reads a session under its request's lock. Returns undefined unless a wrapped middleware is the caller. */
  read(find: () => MaybePromise<Session | undefined>): Promise<LockedRead> | undefined {
    const pending = this.#pending
    if (pending === undefined) return undefined
    this.#pending = undefined
    return this.#read(pending, find)
  }

  async #read({ request, response, lockTimeout }: PendingRequest, find: () => MaybePromise<Session | undefined>) {
    const first = await find()
    if (first === undefined) return {}
    const settings = { clock: this.#clock, random: systemRandom, lockTimeout }
    const lock = new RequestLock(await this.#open(), first.handle, settings, request, () => response.headersSent)
    this.#requestLocks.set(request, lock)
    const found = await lock.take(find)
    if (found) return { found }
    withholdCookie(response, first.id)
    return { found: first, data: (await lock.mayUseFirstRead()) ? first.data : ({ cookie: first.data.cookie } as Data) }
  }

  /** Adapts a session for `withLock`. Returns undefined unless it belongs to a request and to a `SojournStore`. */
  static lockable(session: object): Lockable | undefined {
    const request = requestOf(session)
    const locks = locksByStore.get(request?.sessionStore as object)
    if (!request || !locks) return undefined
    // A login or logout gives the request a new session object, which must then be followed.
    const isCurrent = request.session === session
    return locks.#lockable(request, () => (isCurrent ? request.session : session) as SessionObject | undefined)
  }

  #lockable(request: object, current: () => SessionObject | undefined): Lockable {
    const readOf = (sessionObject: SessionObject | undefined) =>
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
        const found = readOf(current())?.found
        return found && new RequestLock(await this.#open(), found.handle, settings, {})
      },
      saveIn: (lock) => void this.#sectionLocks.set(request, lock),
      // Save through the middleware's method, because it compares later changes with its last save.
      save: async () => {
        const sessionObject = current()
        if (sessionObject && (readOf(sessionObject)?.found || Object.keys(sessionObject).length > 1))
          await promisify(sessionObject.save).call(sessionObject)
      },
      hasEnded: async () => {
        const read = readOf(current())
        return read?.found !== undefined && !(await getSession(await this.#open(), read.sid))
      },
      refresh: () => {
        const sessionObject = current()
        const read = readOf(sessionObject)
        if (!sessionObject || !read) throw sessionEnded()
        return saveInOrder(read, async () => {
          const found = await getSession(await this.#open(), read.sid)
          if (found === undefined) throw sessionEnded()
          // The request keeps its own cookie object, which the middleware created.
          const { cookie } = read.base.data
          read.stored(found)
          read.base = refreshed(sessionObject, read.base, {
            ...withoutCookie(found.data),
            ...(cookie ? { cookie } : {}),
          })
        })
      },
    }
  }

  /** Releases the lock of the session's request after a save, if it holds one. */
  saved(session: object): void {
    this.#requestLocks.get(requestOf(session)!)?.pass()
  }

  /** Runs a save under the lock of the session's request, if it holds one. */
  save(session: object, read: RequestRead, save: () => MaybePromise<void>): MaybePromise<void> {
    const request = requestOf(session)!
    const lock = this.#sectionLocks.get(request) ?? this.#requestLocks.get(request)
    if (!lock || lock.handle !== read.found?.handle) return save()
    const isUnchanged = async () =>
      andThen(
        getSession(await this.#open(), read.sid),
        (found) => !found || sameValue(withoutCookie(found.data), withoutCookie(read.base.data)),
      )
    return lock.write(isUnchanged, save)
  }
}
