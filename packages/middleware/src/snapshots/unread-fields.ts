/**
 * Copies a stored object or array into the app's session object only when the app first reads it (ADR 79). Until then,
 * the field is *unread*: it cannot have changed, so a save need not decode, copy or compare it.
 *
 * All sessions share one getter for each key. V8 keeps getters in its old generation, so one that referred to its
 * request would keep that in memory until a full collection (ADR 80).
 */
import { type Data, mutableCopy, type OnCopy, SojournError, slotsOf } from '@sojourn/core/internal'

export type Fields = Record<string, unknown>

/** Where the getters of one session object find their values. */
interface Origin {
  readonly session: object
  readonly stored: Data
  readonly onCopy: OnCopy
  /** The values that were read from a frozen session, which keeps its getters. */
  copies?: Map<string, unknown>
}

/**
 * The property that links a session object to its origin. It is neither private nor a symbol, so that proxies and
 * clones have it, too. Its value is a function, because no deep copy enters one.
 */
const ORIGIN = '\0sojourn'

const originOf = (object: object): Origin | undefined => (object as { [ORIGIN]?: () => Origin })[ORIGIN]?.()

const getterOf = (object: object, key: string) => Object.getOwnPropertyDescriptor(object, key)?.get

/** Returns the descriptor that an assignment would give a new property. */
export const ordinaryField = (value: unknown): PropertyDescriptor => ({
  value,
  configurable: true,
  enumerable: true,
  writable: true,
})

/** Lets a session object have unread fields of this data. */
export const setOrigin = (origin: Origin): void =>
  void Object.defineProperty(origin.session, ORIGIN, { value: () => origin, configurable: true })

/** The descriptors that all sessions share, by key. The map is emptied when it is full. */
const fields = new Map<string, PropertyDescriptor>()
const MAX_FIELDS = 1_024
/** The getters of all those descriptors, to recognize an unread field. */
const getters = new WeakSet<object>()

/** Returns a field that becomes an ordinary property at its first use. Its object needs {@link setOrigin}. */
export const unreadField = (key: string): PropertyDescriptor => {
  const shared = fields.get(key)
  if (shared) return shared
  if (fields.size === MAX_FIELDS) fields.clear()
  function get(this: object) {
    return read(this, key, get)
  }
  function set(this: object, value: unknown) {
    Object.defineProperty(this, key, ordinaryField(value))
  }
  getters.add(get)
  return fields.set(key, { configurable: true, enumerable: true, get, set }).get(key)!
}

/**
 * Copies an unread field's stored value, and makes that an ordinary property.
 * @param receiver the session, a proxy of it, an object that inherits from it, or a clone with the same getter
 */
const read = (receiver: object, key: string, getter: unknown): unknown => {
  const origin = originOf(receiver)
  if (origin === undefined)
    throw new SojournError('INVALID_DATA', `a copy of the session has no ${key}. Copy it as { ...session }`)
  const { session, stored, onCopy } = origin
  // A clone from before a reload has an earlier origin.
  if (originOf(session) === origin && getterOf(session, key) === getter) {
    const copy = origin.copies?.get(key) ?? mutableCopy(stored[key], onCopy)
    if (!Reflect.defineProperty(session, key, ordinaryField(copy))) {
      origin.copies = (origin.copies ?? new Map()).set(key, copy)
      return copy
    }
    // A proxy shows the ordinary property by now. A clone still has the getter, and must not share the session's value.
    if (receiver === session || getterOf(receiver, key) !== getter) return copy
  }
  const own = mutableCopy(stored[key], onCopy)
  Reflect.defineProperty(receiver, key, ordinaryField(own))
  return own
}

/**
 * Returns true if a field has the value that it has in `base`, and nobody has read it.
 * @param object a session object, or the data of a snapshot, which leaves unread fields undecoded
 */
export const isUnread = (object: object, key: string, base: Data): boolean => {
  // A slot is a top-level field's value, or the means to decode it. Comparing slots decodes nothing.
  const slot = slotsOf(base)[key]
  if (typeof slot !== 'object' || slot === null) return false
  const origin = originOf(object)
  // Without an origin, the object is a snapshot's data. That has separate slots only if a field is undecoded.
  if (origin === undefined) return slotsOf(object) !== object && slot === slotsOf(object)[key]
  return slot === slotsOf(origin.stored)[key] && !origin.copies?.has(key) && getters.has(getterOf(object, key)!)
}
