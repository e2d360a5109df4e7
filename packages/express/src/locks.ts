/**
 * Lets the requests of express-session take turns.
 *
 * express-session decides by its first read whether a request has changed the session, so the turn must come before
 * that read. The store's `get` is not told the request. But the middleware calls it at once, so a wrapper can tell.
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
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
import { getSession, isAborted, type Sessions, Turn, withStatus } from '@sojourn/middleware'
import { isSocket } from './handshake.js'
import { type LockOptions, readLockOptions } from './options.js'
import type { Read } from './reads.js'

type Next = (error?: unknown) => void

/** A request whose session is about to be read. */
interface Arrival {
  readonly request: IncomingMessage
  readonly response: ServerResponse
  readonly lockTimeout: number
}

/**
 * A session that has ended while its request waited keeps its id and has no `data` but its cookie. Otherwise,
 * express-session would begin a guest's session, whose cookie could replace that of a login.
 */
export interface ReadInTurn {
  readonly found?: Session | undefined
  readonly data?: Data
}

const withoutCookie = ({ cookie: _, ...data }: Data): Data => data

export class Locks {
  readonly #open: () => MaybePromise<Sessions>
  readonly #clock: Clock
  readonly #turns = new WeakMap<object, Turn>()
  #arrival: Arrival | undefined

  constructor(open: () => MaybePromise<Sessions>, clock: Clock) {
    this.#open = open
    this.#clock = clock
  }

  /** @throws INVALID_OPTION */
  around<M>(middleware: M, options: LockOptions = {}): M {
    if (typeof middleware !== 'function')
      refuseOption('lock', 'takes the middleware of express-session: app.use(store.lock(session({ store, … })))')
    const { when, timeout: lockTimeout } = readLockOptions(options)
    const inTurn = (request: IncomingMessage, response: ServerResponse, next: Next): void => {
      if (!isSocket(request, response) && (when === undefined || when(request))) {
        this.#leaveAtEnd(request, response)
        this.#arrival = { request, response, lockTimeout }
      }
      try {
        ;(middleware as typeof inTurn)(request, response, (error) => {
          // Without a cookie, nothing was read, and the handler runs at once.
          this.#arrival = undefined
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
      void this.#turns.get(request)?.leave()
      return Reflect.apply(end, response, args)
    }
  }

  /** Reads a session in the turn of its request. Undefined unless a wrapped middleware is reading. */
  read(find: () => MaybePromise<Session | undefined>): Promise<ReadInTurn> | undefined {
    const arrival = this.#arrival
    if (arrival === undefined) return undefined
    this.#arrival = undefined
    return this.#read(arrival, find)
  }

  async #read({ request, response, lockTimeout }: Arrival, find: () => MaybePromise<Session | undefined>) {
    const first = await find()
    if (first === undefined) return {}
    const settings = { clock: this.#clock, random: systemRandom, lockTimeout }
    const turn = new Turn(await this.#open(), first.handle, settings, () => response.headersSent || isAborted(request))
    this.#turns.set(request, turn)
    const found = await turn.take(find)
    return found ? { found } : { found: first, data: { cookie: first.data.cookie } as Data }
  }

  /** Makes a save in the turn of the session's request, if it has one. */
  save(session: object, read: Read, save: () => MaybePromise<void>): MaybePromise<void> {
    const { req } = session as { readonly req?: object }
    const turn = req && this.#turns.get(req)
    if (!turn || turn.handle !== read.found?.handle) return save()
    const isUnchanged = async () =>
      andThen(
        getSession(await this.#open(), read.sid),
        (found) => !found || sameValue(withoutCookie(found.data), withoutCookie(read.base.data)),
      )
    return turn.write(isUnchanged, save)
  }
}
