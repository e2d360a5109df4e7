/** The session object that an application reads and changes. */
import type { Duration, SessionKey } from '@sojourn/core'
import { type AnyData, type Data, SojournError, warnOnce } from '@sojourn/core/internal'
import { addFlash, type FlashMessages, flashKinds, isMessages, methodWithFields, takeFlash } from './flash.js'
import type { Lockable } from './lockable.js'
import type { MiddlewareSettings } from './options.js'

/** As Node.js calls it; without one, the method returns a promise. */
export type Callback = (error?: unknown) => void

/** The members of a session beside its data. None is enumerable, and a field of the same name hides it. */
export interface SessionMethods {
  /** The secret that opens the session. A session whose id was read is stored, even without data. */
  readonly id: string
  /** The public name of the session, as in lists of devices. Undefined until it is stored. */
  readonly handle: SessionKey | undefined
  /** Saves now, instead of when the response is sent. */
  save(callback?: Callback): Promise<void>
  /** Ends the session in all regions, for good. The request goes on with an empty one, at once. */
  destroy(callback?: Callback): Promise<void>
  /**
   * Does the same, and keeps some fields. Login libraries such as Passport call it. A login through the option `subject`
   * needs no call.
   * @example await session.regenerate(['cart'])
   */
  regenerate(keep: readonly string[], callback?: Callback): Promise<void>
  regenerate(callback?: Callback): Promise<void>
  /**
   * Keeps the session for this long after its last use, such as for "remember me".
   * @example session.remember('30 days')
   */
  remember(duration: Duration): void
  /**
   * Keeps messages for the next page, or returns them and removes them. It takes the arguments of connect-flash.
   * @example
   * session.flash('info', 'Your order is on its way')
   * session.flash('info') // ['Your order is on its way']
   */
  flash(kind: string, message: unknown, ...values: unknown[]): number
  flash<T = string>(kind: string): T[]
  flash<T = string>(): { [kind: string]: T[] }
}

/** The session of a request: its data, to change in place, and {@link SessionMethods}. */
export type AppSession<T extends object = { [key: string]: AnyData }> = T & SessionMethods

/** The part of a request that its session object calls. */
export interface SessionOwner {
  readonly settings: MiddlewareSettings
  readonly request: object
  readonly session: AppSession
  /** The id of the stored session, if there is one. */
  readonly id: string | undefined
  readonly handle: SessionKey | undefined
  /** Undefined if not even the store's default is known. */
  readonly idleTimeoutMs: number | undefined
  /** Returns the id that the browser has after this request. */
  lastingId(): string
  save(): Promise<void>
  reload(): Promise<void>
  lockable(): Lockable
  /** @param keep given by `regenerate`: the names of fields that the new session has, too */
  destroy(keep?: readonly string[]): Promise<void>
  remember(duration: Duration | 'default'): void
}

/** Answers by callback or by promise. If nobody waits, a failure is left to the save before the response. */
export const answer = (work: Promise<void>, callback: Callback | undefined): Promise<void> => {
  if (typeof callback === 'function') return work.then(() => callback(), callback)
  work.catch(() => {})
  return work
}

type Fields = Record<string, unknown>

/** Its own fields are the data. Frameworks add members in subclasses. */
export class BaseSession {
  readonly #owner: SessionOwner

  constructor(owner: SessionOwner) {
    this.#owner = owner
  }

  /** Undefined for the session of other middleware. */
  static ownerOf(session: unknown): SessionOwner | undefined {
    return typeof session === 'object' && session !== null && #owner in session ? session.#owner : undefined
  }

  /** The part of the stored data that the app sees. */
  static visible(data: Data): Data {
    return data
  }

  /** True if the field `flash` may be from a library that the app has replaced by the method. */
  static readonly adoptsFlash: boolean = false

  /** True if a library of this request keeps its messages in the field `flash`. */
  static hasFlashField(_request: object): boolean {
    return false
  }

  get id() {
    return this.#owner.lastingId()
  }

  get handle() {
    return this.#owner.handle
  }

  get flash() {
    return flashOf(this, undefined)
  }

  save(callback?: Callback) {
    return answer(this.#owner.save(), callback)
  }

  destroy(callback?: Callback) {
    return answer(this.#owner.destroy(), callback)
  }

  regenerate(...args: [keep?: readonly string[] | Callback, callback?: Callback]) {
    const [keep = [], callback] = Array.isArray(args[0]) ? args : [[], args[0]]
    return answer(this.#owner.destroy(keep as readonly string[]), callback as Callback | undefined)
  }

  remember(duration: Duration) {
    this.#owner.remember(duration)
  }
}

export type SessionClass = typeof BaseSession

const ownerOf = (session: object) => BaseSession.ownerOf(session)!

const hasFlashField = (session: object): boolean =>
  (Object.getPrototypeOf(session).constructor as SessionClass).hasFlashField(ownerOf(session).request)

const setField = (session: object, key: string, value: unknown): void => {
  Object.defineProperty(session, key, { value, configurable: true, enumerable: true, writable: true })
}

/** The object for which each value of `session.flash` stands. */
const flashFields = new WeakMap<object, Fields>()

/** @param stored the field `flash`, if it holds messages as connect-flash leaves them */
const flashOf = (session: object, stored: FlashMessages | undefined): unknown => {
  if (hasFlashField(session)) return stored
  const fields = stored ?? {}
  const flash = (kind?: string, ...given: unknown[]) => {
    const { settings, session: current } = ownerOf(session)
    const add = (to: string, values: unknown[]) => addFlash(current, to, values, settings.clock.now(), settings.random)
    if (stored && Object.hasOwn(session, 'flash')) {
      // An app that calls the method has replaced connect-flash.
      delete (session as Fields).flash
      for (const [to, messages] of Object.entries(stored)) if (messages.length > 0) add(to, [messages])
    }
    if (kind !== undefined) return (given[0] ?? null) === null ? takeFlash(current, kind) : add(kind, given)
    const all = flashKinds(current).map((each) => [each, takeFlash(current, each)] as const)
    return Object.fromEntries(all.filter(([, messages]) => messages.length > 0))
  }
  const member = methodWithFields(flash, fields, () => assign(session, 'flash', fields))
  flashFields.set(member, fields)
  return member
}

/** The app's data wins over a member of the same name. */
const assign = (session: object, key: string, value: unknown): void => {
  const field = flashFields.get(value as object) ?? value
  setField(session, key, field)
  if (typeof field === 'function' || (key === 'flash' && hasFlashField(session))) return
  warnOnce(
    `SOJOURN_FIELD: ${key}`,
    `a session has the field ${key}, which hides the member of that name. In sessions without the field, reading it gives the member. Rename the field, or give the middleware the option fields: ['${key}']`,
  )
}

/** Code without "use strict" would lose what it adds to a method, in silence. */
const refusingFields = (method: object, key: string): object =>
  new Proxy(method, {
    set() {
      const why = `session.${key} is a method, and cannot hold data. Give the middleware the option fields: ['${key}']`
      throw new SojournError('INVALID_DATA', why, { path: `/${key}` })
    },
  })

/**
 * Returns a subclass whose members the app can replace by its data.
 * @param fields the names of members to leave out
 */
export const withFields = (Base: SessionClass, fields: readonly string[]): SessionClass => {
  class Session extends Base {}
  for (let from = Base.prototype; from !== Object.prototype; from = Object.getPrototypeOf(from))
    for (const [key, { get, value }] of Object.entries(Object.getOwnPropertyDescriptors(from))) {
      if (Object.hasOwn(Session.prototype, key)) continue
      const method = value && refusingFields(value, key)
      const set = function (this: object, field: unknown) {
        assign(this, key, field)
      }
      const member = fields.includes(key) ? { value: undefined, writable: true } : { get: get ?? (() => method), set }
      Object.defineProperty(Session.prototype, key, { ...member, configurable: true })
    }
  return Session
}

/**
 * @param data belongs to the session from now on
 * @param reused an object to empty and fill, instead of a new one
 */
export const appSession = (Session: SessionClass, owner: SessionOwner, data: Fields, reused?: object): AppSession => {
  const session = (reused ?? new Session(owner)) as Fields
  if (reused) for (const key of Object.keys(reused)) delete session[key]
  for (const key of Object.keys(data)) {
    const value = data[key]
    if (!(key in session)) session[key] = value
    else if (key === 'flash' && Session.adoptsFlash && isMessages(value) && !owner.settings.fields.includes(key))
      keepMessages(session, value)
    else if (key in Object.prototype || owner.settings.fields.includes(key)) setField(session, key, value)
    else assign(session, key, value)
  }
  return session as unknown as AppSession
}

/** Only the app's use tells if it still has the library that stored these messages. */
const keepMessages = (session: object, messages: FlashMessages): void => {
  Object.defineProperty(session, 'flash', {
    configurable: true,
    enumerable: true,
    get: () => flashOf(session, messages),
    set: (value) => assign(session, 'flash', value),
  })
}
