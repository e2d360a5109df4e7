/**
 * Shows the app its session through a proxy. That serves two purposes:
 * - The request's save can say which fields it has read and assigned (ADR 143). Accessors would miss the uses of a
 *   missing field, such as `delete session.isOwner`.
 * - A stored object or array is copied only at its first read. Until then, the field is *unread*: it cannot
 *   have changed, so a save need not decode, copy or compare it.
 */
import { types } from 'node:util'
import { type Data, type OnCopy, slotsOf } from '@sojourn/core/internal'
import type { RequestUses } from './field-uses.js'
import { appCopy, parsedCopy } from './plain.js'

export type Fields = Record<string, unknown>

/** Returns the descriptor that an assignment would give a new property. */
export const ordinaryField = (value: unknown): PropertyDescriptor => ({
  value,
  configurable: true,
  enumerable: true,
  writable: true,
})

/** True while Sojourn itself reads a session object. */
let isInspecting = false

/** Runs a synchronous function whose uses of session objects are not the app's. */
export const inspecting = <T>(inspect: () => T): T => {
  const wasInspecting = isInspecting
  isInspecting = true
  try {
    return inspect()
  } finally {
    isInspecting = wasInspecting
  }
}

/** Stands in for the value of an unread field. Only a debugger that looks behind the proxy sees it. */
export const UNREAD = Symbol('a stored value, which is decoded at its first read')

/** The key under which a proxy gives its {@link SessionWatcher}. */
const WATCHER = Symbol('sojourn.watcher')

const isEnumerable = (object: object, key: string | symbol) => Object.prototype.propertyIsEnumerable.call(object, key)

/** Returns the JSON of the app's fields, to find changes. If that fails, the save will report the invalid value. */
const textOf = (session: Fields): string => {
  try {
    return inspecting(() => JSON.stringify({ ...session, cookie: undefined }))
  } catch {
    return ''
  }
}

/** The handler of one session's proxy. */
export class SessionWatcher implements ProxyHandler<Fields> {
  /** The object behind the proxy. Its enumerable properties are the session's fields, and all others are members. */
  readonly fields: Fields
  readonly session: Fields
  /** Where the unread fields find their values. */
  source: { readonly stored: Data; readonly onCopy: OnCopy } | undefined
  #uses: RequestUses | undefined

  constructor(fields: object) {
    this.fields = fields as Fields
    this.session = new Proxy(this.fields, this)
  }

  /** Returns undefined for any other object, also for a copy or a further proxy of a session. */
  static of(session: object): SessionWatcher | undefined {
    return (session as { readonly [WATCHER]?: SessionWatcher })[WATCHER]
  }

  reportTo(uses: RequestUses): void {
    uses.isWatched = true
    this.#uses = uses
  }

  /** Returns the object behind the proxy, which is faster to read. Only the fields that pass the test stay unread. */
  fieldsToCopy(mayStayUnread: ((key: string) => boolean) | undefined): Fields {
    if (this.source) for (const key of Object.keys(this.fields)) if (!mayStayUnread?.(key)) this.#copyIfUnread(key)
    return this.fields
  }

  get(fields: Fields, key: string | symbol, receiver: unknown): unknown {
    if (key === WATCHER) return receiver === this.session ? this : undefined
    const value = Reflect.get(fields, key, receiver)
    if (typeof key === 'symbol') return value
    // Every serializer asks for `toJSON` first.
    if (key === 'toJSON') this.onSerialize(Object.keys(fields))
    else if (value === undefined || isEnumerable(fields, key)) this.#appUses?.read(key)
    return value === UNREAD ? this.#copy(key) : value
  }

  set(fields: Fields, key: string | symbol, value: unknown, receiver: unknown): boolean {
    // An object that inherits from the session gets a field of its own.
    const isForSession = receiver === this.session || types.isProxy(receiver)
    if (isForSession && this.#isField(key)) this.#appUses?.assign(key, !(key in fields))
    // An accessor needs its receiver. For a value, that would only lead through two more traps.
    const isValue = receiver === this.session && Object.getOwnPropertyDescriptor(fields, key)?.writable
    return Reflect.set(fields, key, value, isValue ? fields : receiver)
  }

  defineProperty(fields: Fields, key: string | symbol, descriptor: PropertyDescriptor): boolean {
    const isField = descriptor.enumerable ?? isEnumerable(fields, key)
    if (!('value' in descriptor || 'get' in descriptor)) this.#copyIfUnread(key)
    else if (isField && typeof key === 'string') this.#appUses?.assign(key, !(key in fields))
    return Reflect.defineProperty(fields, key, descriptor)
  }

  deleteProperty(fields: Fields, key: string | symbol): boolean {
    if (this.#isField(key)) this.#appUses?.delete(key)
    return Reflect.deleteProperty(fields, key)
  }

  has(fields: Fields, key: string | symbol): boolean {
    if (this.#isField(key)) this.#appUses?.read(key)
    return key in fields
  }

  getOwnPropertyDescriptor(fields: Fields, key: string | symbol): PropertyDescriptor | undefined {
    if (!isInspecting && this.#isField(key)) {
      this.#uses?.test(key)
      this.#copyIfUnread(key)
    }
    return Reflect.getOwnPropertyDescriptor(fields, key)
  }

  ownKeys(fields: Fields): (string | symbol)[] {
    const keys = Reflect.ownKeys(fields)
    this.#appUses?.list(keys)
    return keys
  }

  protected onSerialize(keys: readonly string[]): void {
    this.#appUses?.serialize(keys, () => textOf(this.session))
  }

  get #appUses(): RequestUses | undefined {
    return isInspecting ? undefined : this.#uses
  }

  /** True for a field, also for a missing one. */
  #isField(key: string | symbol): key is string {
    return typeof key === 'string' && (isEnumerable(this.fields, key) || !(key in this.fields))
  }

  #copyIfUnread(key: string | symbol): void {
    if (Object.getOwnPropertyDescriptor(this.fields, key)?.value === UNREAD) this.#copy(key as string)
  }

  #copy(key: string): unknown {
    const { stored, onCopy } = this.source!
    this.fields[key] = parsedCopy(stored, key, onCopy) ?? appCopy(stored[key], onCopy)
    return this.fields[key]
  }
}

/**
 * Returns a test that is true if a field has the value that it has in `base`, and nobody has read it.
 * @param object a session object, or the data of a snapshot, which leaves unread fields undecoded
 */
export const unreadFieldsOf = (object: object, base: Data): ((key: string) => boolean) => {
  const watcher = SessionWatcher.of(object)
  // A slot is a top-level field's value, or the means to decode it. Comparing slots decodes nothing.
  const baseSlots = slotsOf(base)
  const slots = slotsOf(watcher?.source?.stored ?? (watcher ? NO_FIELDS : object))
  // A snapshot's data has separate slots only if a field is undecoded.
  const isUndecoded = (key: string) => (watcher ? watcher.fields[key] === UNREAD : slots !== object)
  return (key) =>
    typeof slots[key] === 'object' && slots[key] !== null && slots[key] === baseSlots[key] && isUndecoded(key)
}

const NO_FIELDS: Data = {}
