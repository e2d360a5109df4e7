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
import { getSession, type Sessions, Turn, withStatus } from '@sojourn/middleware'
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
  read(find: () => MaybePromise<Session | undefined>): Promise<Session | undefined> | undefined {
    const arrival = this.#arrival
    if (arrival === undefined) return undefined
    this.#arrival = undefined
    return this.#read(arrival, find)
  }

  /** If a login or logout ends the id during the wait, the request goes on with its first read, as without the lock. */
  async #read({ request, response, lockTimeout }: Arrival, find: () => MaybePromise<Session | undefined>) {
    const first = await find()
    if (first === undefined) return undefined
    const settings = { clock: this.#clock, random: systemRandom, lockTimeout }
    const turn = new Turn(await this.#open(), first.handle, settings, request, () => response.headersSent)
    this.#turns.set(request, turn)
    const found = await turn.take(find)
    if (found === undefined) withholdCookie(response, first.id)
    return found ?? first
  }

  #turnOf(session: object): Turn | undefined {
    const { req } = session as { readonly req?: object }
    return req && this.#turns.get(req)
  }

  /** Ends the turn of the session's request, if it has one. */
  saved(session: object): void {
    this.#turnOf(session)?.pass()
  }

  /** Makes a save in the turn of the session's request, if it has one. */
  save(session: object, read: Read, save: () => MaybePromise<void>): MaybePromise<void> {
    const turn = this.#turnOf(session)
    if (!turn || turn.handle !== read.found?.handle) return save()
    const isUnchanged = async () =>
      andThen(
        getSession(await this.#open(), read.sid),
        (found) => !found || sameValue(withoutCookie(found.data), withoutCookie(read.base.data)),
      )
    return turn.write(isUnchanged, save)
  }
}
