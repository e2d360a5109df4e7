/**
 * Keeps the old session object working after `regenerate` or `destroy`, because the app may still hold it. Its fields
 * stay readable, since Passport copies them. Writes are forwarded to the new session, which a handler may have no other
 * way to reach.
 */
import { type Data, sameValue } from '@sojourn/core/internal'
import { snapshotOf } from './tracking.js'

type Fields = Record<string, unknown>

export interface NextSession {
  /** Returns the session that receives the writes. Undefined after a logout, which no write may undo. */
  session(): Fields | undefined
  /** Returns true if these fields of the previous session cannot bring its login back. */
  isHarmless(fields: Data): boolean
  dropped(): void
}

export class ReplacedSession {
  readonly #object: Fields
  readonly #successor: NextSession
  readonly #fields: Map<string, unknown>
  /** Copies of the objects that the app has read since the replacement, to detect changes inside them. */
  readonly #copies = new Map<string, Data>()

  constructor(object: Fields, successor: NextSession) {
    this.#object = object
    this.#successor = successor
    this.#fields = new Map(Object.entries(object))
    // Use setters, because comparing values would miss a user who logs in again under the same name.
    for (const key of this.#fields.keys()) this.#watch(key)
    const set = (_: object, key: string | symbol, value: unknown) =>
      typeof key === 'string' ? this.#set(key, value) : Reflect.set({}, key, value, object)
    Object.setPrototypeOf(object, new Proxy(Object.create(Object.getPrototypeOf(object)), { set }))
  }

  #watch(key: string): true {
    const [get, set] = [() => this.#get(key), (value: unknown) => this.#set(key, value)]
    Object.defineProperty(this.#object, key, { get, set, configurable: true, enumerable: true })
    return true
  }

  #get(key: string): unknown {
    const value = this.#fields.get(key)
    if (typeof value === 'object' && !this.#copies.has(key)) this.#copies.set(key, this.#copy(key))
    return value
  }

  #copy(key: string): Data {
    return snapshotOf({ [key]: this.#fields.get(key) }).data
  }

  #set(key: string, value: unknown): true {
    const session = this.#successor.session()
    if (session) session[key] = value
    else this.#successor.dropped()
    this.#fields.set(key, value)
    this.#copies.delete(key)
    return this.#watch(key)
  }

  /** Forwards the writes that no setter sees: deleted fields, and changes inside an object. */
  settle(): void {
    const session = this.#successor.session()
    for (const [key, value] of this.#fields) {
      if (!Object.hasOwn(this.#object, key)) {
        this.#fields.delete(key)
        if (session && session[key] === value) delete session[key]
      } else if (this.#copies.has(key) && session?.[key] !== value) {
        const copy = this.#copy(key)
        if (sameValue(copy, this.#copies.get(key))) continue
        this.#copies.set(key, copy)
        if (session && !Object.hasOwn(session, key) && this.#successor.isHarmless(copy)) session[key] = value
        else this.#successor.dropped()
      }
    }
  }
}
