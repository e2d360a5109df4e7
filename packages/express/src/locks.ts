/**
 * Lets the requests of express-session take turns.
 *
 * express-session decides by its first read whether a request has changed the session, so the turn must come before
 * that read. The store's `get` is not told the request. But the middleware calls it at once, so a wrapper can tell.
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
  refreshed,
  type SessionCalls,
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
interface Arrival {
  readonly request: IncomingMessage
  readonly response: ServerResponse
  readonly lockTimeout: number
}

/**
 * A session that has ended while its request waited keeps its id, even if it has no `data` but its cookie. Otherwise,
 * express-session would begin a guest's session, whose cookie could replace that of a login.
 */
export interface LockedRead {
  readonly found?: Session
  readonly data?: Data
}

const withoutCookie = ({ cookie: _, ...data }: Data): Data => data

/**
 * Removes the cookie of an ended id from the response, where it would replace that of a login. express-session adds its
 * cookie in a wrapper of `writeHead`, so only `setHeader` comes later.
 */
const withholdCookie = (response: ServerResponse, id: string): void => {
  const { setHeader } = response
  const isOther = (line: unknown) => !String(line).includes(`=${encodeURIComponent(`s:${id}.`)}`)
  response.setHeader = (name, value) =>
    setHeader.call(response, name, /^set-cookie$/i.test(name) ? ([value].flat().filter(isOther) as string[]) : value)
}

/** A session of express-session or @fastify/session. */
type Held = Record<string, unknown> & { save(callback: (error: unknown) => void): void }

const locksByStore = new WeakMap<object, Locks>()

export class Locks {
  readonly #open: () => MaybePromise<SessionCalls>
  readonly #clock: Clock
  readonly #turns = new WeakMap<object, RequestLock>()
  /** The turns of `withLock`, while it runs. */
  readonly #lent = new WeakMap<object, RequestLock | undefined>()
  readonly #reads: RequestReads
  #arrival: Arrival | undefined
  /** For `withLock`. */
  #lockTimeout = readLockOptions({}).timeout

  constructor(store: object, reads: RequestReads, open: () => MaybePromise<SessionCalls>, clock: Clock) {
    locksByStore.set(store, this)
    this.#reads = reads
    this.#open = open
    this.#clock = clock
  }

  /** @throws INVALID_OPTION */
  around<M>(middleware: M, options: LockOptions = {}): M {
    if (typeof middleware !== 'function')
      refuseOption('lock', 'takes the middleware of express-session: app.use(store.lock(session({ store, … })))')
    const { when, timeout: lockTimeout } = readLockOptions(options)
    this.#lockTimeout = lockTimeout
    const inTurn = (request: IncomingMessage, response: ServerResponse, next: Next): void => {
      if (!isSocket(request, response) && (when === undefined || when(request))) {
        this.#leaveAtEnd(request, response)
        this.#arrival = { request, response, lockTimeout }
      }
      try {
        ;(middleware as typeof inTurn)(request, response, (error) => {
          // Without a cookie, nothing was read, and the handler runs at once.
          this.#arrival = undefined
          this.#mergeAfterStream(request, response)
          next(withStatus(error))
        })
      } finally {
        this.#arrival = undefined
      }
    }
    return inTurn as M
  }

  /** express-session wraps this method in turn, and calls it after its save. */
  #leaveAtEnd(request: IncomingMessage, response: ServerResponse): void {
    const { end } = response
    response.end = (...args: unknown[]) => {
      const turn = this.#turns.get(request)
      // `destroy` removes the session from the request, and `regenerate` replaces it.
      if (!('session' in request && request.session)) turn?.destroyed()
      void turn?.leave()
      return Reflect.apply(end, response, args)
    }
  }

  /** This wrapper comes before express-session's, and so before its save. */
  #mergeAfterStream(request: IncomingMessage, response: ServerResponse): void {
    const [turn, { end }] = [this.#turns.get(request), response]
    if (turn === undefined) return
    response.end = (...args: unknown[]) => {
      if (response.headersSent) turn.outlast()
      return Reflect.apply(end, response, args)
    }
  }

  /** Reads a session in the turn of its request. Undefined unless a wrapped middleware is reading. */
  read(find: () => MaybePromise<Session | undefined>): Promise<LockedRead> | undefined {
    const arrival = this.#arrival
    if (arrival === undefined) return undefined
    this.#arrival = undefined
    return this.#read(arrival, find)
  }

  async #read({ request, response, lockTimeout }: Arrival, find: () => MaybePromise<Session | undefined>) {
    const first = await find()
    if (first === undefined) return {}
    const settings = { clock: this.#clock, random: systemRandom, lockTimeout }
    const turn = new RequestLock(await this.#open(), first.handle, settings, request, () => response.headersSent)
    this.#turns.set(request, turn)
    const found = await turn.take(find)
    if (found) return { found }
    withholdCookie(response, first.id)
    return { found: first, data: (await turn.mayUseFirstRead()) ? first.data : ({ cookie: first.data.cookie } as Data) }
  }

  /** Undefined unless the session belongs to a request, and its store is ours. */
  static lockable(session: object): Lockable | undefined {
    const request = requestOf(session)
    const locks = locksByStore.get(request?.sessionStore as object)
    if (!request || !locks) return undefined
    // A login or logout gives the request another object.
    const isCurrent = request.session === session
    return locks.#lockable(request, () => (isCurrent ? request.session : session) as Held | undefined)
  }

  #lockable(request: object, current: () => Held | undefined): Lockable {
    const readOf = (held: Held | undefined) =>
      held
        ? this.#reads.find(String('encryptedSessionId' in held ? held.sessionId : held.id), held, undefined)
        : undefined
    const settings = { clock: this.#clock, random: systemRandom, lockTimeout: this.#lockTimeout }
    return {
      request,
      heldLock: this.#turns.get(request),
      newLock: async () => {
        const found = readOf(current())?.found
        return found && new RequestLock(await this.#open(), found.handle, settings, {})
      },
      saveIn: (turn) => void this.#lent.set(request, turn),
      // By the middleware's method, because it decides on later saves by the last one.
      save: async () => {
        const held = current()
        if (held && (readOf(held)?.found || Object.keys(held).length > 1)) await promisify(held.save).call(held)
      },
      hasEnded: async () => {
        const read = readOf(current())
        return read?.found !== undefined && !(await getSession(await this.#open(), read.sid))
      },
      refresh: () => {
        const held = current()
        const read = readOf(held)
        if (!held || !read) throw sessionEnded()
        return saveInOrder(read, async () => {
          const found = await getSession(await this.#open(), read.sid)
          if (found === undefined) throw sessionEnded()
          // The request keeps its own cookie, which the middleware has made.
          const { cookie } = read.base.data
          read.stored(found)
          read.base = refreshed(held, read.base, { ...withoutCookie(found.data), ...(cookie ? { cookie } : {}) })
        })
      },
    }
  }

  /** Ends the turn of the session's request, if it has one. */
  saved(session: object): void {
    this.#turns.get(requestOf(session)!)?.pass()
  }

  /** Makes a save in the turn of the session's request, if it has one. */
  save(session: object, read: RequestRead, save: () => MaybePromise<void>): MaybePromise<void> {
    const request = requestOf(session)!
    const turn = this.#lent.get(request) ?? this.#turns.get(request)
    if (!turn || turn.handle !== read.found?.handle) return save()
    const isUnchanged = async () =>
      andThen(
        getSession(await this.#open(), read.sid),
        (found) => !found || sameValue(withoutCookie(found.data), withoutCookie(read.base.data)),
      )
    return turn.write(isUnchanged, save)
  }
}
