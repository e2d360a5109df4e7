/**
 * Keeps the old session object working after `regenerate` or `destroy`, because the app may still use it. Until a
 * `destroy`, its fields stay readable, since Passport copies them. Writes are forwarded to the new session, as in this handler:
 *
 *     await session.regenerate()
 *     session.user = 'ann' // `session` is the old object, but the user is stored in the new session
 *
 * A change inside an object is harder to attribute, because both sessions may refer to that object. If the app has
 * copied it to the new session, as Passport's `keepSessionInfo` does, the change was meant for the new session.
 * Forwarding it would bring back data that the app has discarded since.
 */
import { types } from 'node:util'
import { type Data, sameValue } from '@sojourn/core/internal'
import { appCopy } from '../drafts/plain.js'
import { snapshotOf } from '../drafts/snapshot.js'
import { type Fields, ordinaryField } from '../drafts/watched-fields.js'

/** The session that has taken the old object's place. */
export interface NextSession {
  /** Returns the session that receives the writes. Undefined after a logout, which no write may undo. */
  session(): Fields | undefined
  /** Returns true if copying these fields to the new session cannot log the previous user in again. */
  isSafeToForward(fields: Data): boolean
  /** Called for a write that cannot be forwarded. */
  onDropped(): void
}

/**
 * Returns a map that collects the first value of each field of a session, even if the app deletes the field again. New
 * fields are caught by a proxy in the prototype chain.
 */
const recordFirstValues = (session: Fields): ReadonlyMap<PropertyKey, unknown> => {
  const firstValues = new Map<PropertyKey, unknown>(Object.entries(session))
  const set = (prototype: object, key: PropertyKey, value: unknown, receiver: object) => {
    if (!firstValues.has(key)) firstValues.set(key, value)
    return Reflect.set(prototype, key, value, receiver)
  }
  Object.setPrototypeOf(session, new Proxy(Object.create(Object.getPrototypeOf(session)), { set }))
  return firstValues
}

const isObject = (value: unknown): value is object => typeof value === 'object' && value !== null

/** Returns the objects among these values, and all objects inside them. */
const objectsIn = (values: readonly unknown[]): ReadonlySet<unknown> => {
  const objects = new Set(values.filter(isObject))
  // The loop also visits the objects that it adds.
  for (const object of objects) {
    if (ArrayBuffer.isView(object)) continue
    for (const inner of Object.values(object).filter(isObject)) objects.add(inner)
  }
  return objects
}

export class ReplacedSession {
  readonly #oldSession: Fields
  /** The session that directly followed the old one. After another `regenerate`, it is no longer the current one. */
  readonly #successor: Fields
  /** Every field that the successor has had, with its first value. */
  readonly #successorFields: ReadonlyMap<PropertyKey, unknown>
  readonly #next: NextSession
  readonly #fields: Map<string, unknown>
  /** Copies of the objects that the app has read since the replacement, to detect changes inside them. */
  readonly #snapshots = new Map<string, Data>()
  /** The fields that the app has read before the successor had them, with their values. */
  readonly #readValues = new Map<string, unknown>()

  constructor(object: Fields, successor: Fields, next: NextSession) {
    this.#oldSession = object
    this.#successor = successor
    this.#successorFields = recordFirstValues(successor)
    this.#next = next
    this.#fields = new Map(Object.entries(object))
    // Existing fields get setters, because comparing values would miss a login under the same user name.
    for (const key of this.#fields.keys()) this.#interceptField(key)
    // New fields are caught by a proxy in the prototype chain.
    const set = (_: object, key: string | symbol, value: unknown, receiver: object) =>
      typeof key === 'string' ? this.#setOn(receiver, key, value) : Reflect.set({}, key, value, receiver)
    Object.setPrototypeOf(object, new Proxy(Object.create(Object.getPrototypeOf(object)), { set }))
  }

  /** Replaces a field of the old object with a getter and a setter. */
  #interceptField(key: string): true {
    const replaced = this
    Object.defineProperty(this.#oldSession, key, {
      configurable: true,
      enumerable: true,
      get() {
        if (!replaced.#isClone(this)) return replaced.#get(key)
        const copy = appCopy(replaced.#fields.get(key))
        replaced.#setOn(this, key, copy)
        return copy
      },
      set(value) {
        replaced.#setOn(this, key, value)
      },
    })
    return true
  }

  /**
   * Returns true for a clone, to which a library has given the old object's prototype or accessors. Its writes are not
   * forwarded, because filling it would log the old user in again.
   */
  #isClone(receiver: object): boolean {
    return receiver !== this.#oldSession && !types.isProxy(receiver)
  }

  #setOn(receiver: object, key: string, value: unknown): boolean {
    return this.#isClone(receiver) ? Reflect.defineProperty(receiver, key, ordinaryField(value)) : this.#set(key, value)
  }

  /** Returns a field. The app may change an object in place, so a copy is kept to compare it with. */
  #get(key: string): unknown {
    const value = this.#fields.get(key)
    if (!this.#readValues.has(key) && !this.#successorFields.has(key)) this.#readValues.set(key, value)
    if (typeof value === 'object' && !this.#snapshots.has(key)) this.#snapshots.set(key, this.#snapshotField(key))
    return value
  }

  /** Returns true if the app has copied this field from the old object to the successor. */
  isCopied(key: string): boolean {
    return this.#readValues.has(key) && this.#successorFields.get(key) === this.#readValues.get(key)
  }

  #snapshotField(key: string): Data {
    return snapshotOf({ [key]: this.#fields.get(key) }).data
  }

  /** Sets a field in the old object, and in the new session. After a logout there is none, which counts as a drop. */
  #set(key: string, value: unknown): true {
    const session = this.#next.session()
    if (session) session[key] = value
    else this.#next.onDropped()
    this.#fields.set(key, value)
    this.#snapshots.delete(key)
    return this.#interceptField(key)
  }

  /** Removes the old object's fields at a logout, so that a handler which still has it finds no user there. */
  empty(): void {
    for (const key of this.#fields.keys()) Reflect.deleteProperty(this.#oldSession, key)
    this.#fields.clear()
  }

  /** Forwards the writes that no setter sees: deleted fields, and changes inside an object. */
  forwardChanges(): void {
    const session = this.#next.session()
    for (const [key, value] of this.#fields) {
      if (!Object.hasOwn(this.#oldSession, key)) {
        this.#fields.delete(key)
        if (session && session[key] === value) delete session[key]
      } else if (this.#snapshots.has(key) && session?.[key] === value) {
        // The new session has the same object, and so every change inside it.
        this.#snapshots.delete(key)
      } else if (this.#snapshots.has(key)) {
        const copy = this.#snapshotField(key)
        if (sameValue(copy, this.#snapshots.get(key))) continue
        this.#snapshots.set(key, copy)
        this.#forwardChangedObject(key, value, copy)
      }
    }
  }

  /**
   * Forwards a field whose object has changed in place. Only the direct successor gets it, and only if that has never
   * had the field or a part of its object, and no login comes back.
   */
  #forwardChangedObject(key: string, value: unknown, copy: Data): void {
    const successor = this.#successor
    const takenOver = objectsIn([...this.#successorFields.values(), ...Object.values(successor)])
    // The change has reached the successor by itself, so nothing is lost.
    if (takenOver.has(value)) return
    const hadField = this.#successorFields.has(key) || Object.hasOwn(successor, key)
    const hadPart = [...objectsIn([value])].some((part) => takenOver.has(part))
    const isCurrent = this.#next.session() === successor
    if (isCurrent && !hadField && !hadPart && this.#next.isSafeToForward(copy)) successor[key] = value
    else this.#next.onDropped()
  }
}
