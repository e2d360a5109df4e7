/**
 * The session object that the app still holds after `regenerate` or `destroy`. Its fields stay readable, because
 * Passport copies them. Writes go to the new session, because a handler may have no other way to reach it.
 */
import { type Data, sameValue } from '@sojourn/core/internal'
import { snapshotOf } from './tracking.js'

type Fields = Record<string, unknown>

export interface NextSession {
  /** The session that takes the writes. Undefined after a logout, which no write may undo. */
  session(): Fields | undefined
  /** True if these fields of the previous session are known not to bring its login back. */
  isHarmless(fields: Data): boolean
  dropped(): void
}

export class ReplacedSession {
  readonly #held: Fields
  readonly #successor: NextSession
  readonly #fields: Map<string, unknown>
  /** Copies of the objects that the app has read since, to find changes inside them. */
  readonly #copies = new Map<string, Data>()

  constructor(held: Fields, successor: NextSession) {
    this.#held = held
    this.#successor = successor
    this.#fields = new Map(Object.entries(held))
    // A comparison would miss a user who logs in again under the same name.
    for (const key of this.#fields.keys()) this.#watch(key)
    const set = (_: object, key: string | symbol, value: unknown) =>
      typeof key === 'string' ? this.#set(key, value) : Reflect.set({}, key, value, held)
    Object.setPrototypeOf(held, new Proxy(Object.create(Object.getPrototypeOf(held)), { set }))
  }

  #watch(key: string): true {
    const [get, set] = [() => this.#get(key), (value: unknown) => this.#set(key, value)]
    Object.defineProperty(this.#held, key, { get, set, configurable: true, enumerable: true })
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

  /** Passes on the writes that no setter sees: deleted fields, and changes inside an object. */
  settle(): void {
    const session = this.#successor.session()
    for (const [key, value] of this.#fields) {
      if (!Object.hasOwn(this.#held, key)) {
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
