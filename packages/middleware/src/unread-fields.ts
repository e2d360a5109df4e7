/**
 * Copies a stored object or array into the app's session object only when the app first reads it (ADR 79). Until then,
 * the field is *unread*: it cannot have changed, so a save need not decode, copy or compare it.
 */
import { type Data, mutableCopy, type OnCopy, slotsOf } from '@sojourn/core/internal'

/** The getter of a field. It has the field's slot until its first call. */
type Getter = (() => unknown) & { unreadSlot?: unknown }

const getterOf = (object: object, key: string): Getter | undefined => Object.getOwnPropertyDescriptor(object, key)?.get

export const ordinaryField = (value: unknown): PropertyDescriptor => ({
  value,
  configurable: true,
  enumerable: true,
  writable: true,
})

/**
 * Returns a field of `stored` for a session object, which becomes an ordinary property at its first use. V8 keeps
 * getters in its old generation, so this one must not hold the session, and with it the whole request.
 * @param sessionOf finds the session by the getter's `this`, which may be a proxy, or a clone with the same getter
 */
export const unreadField = (
  key: string,
  stored: Data,
  onCopy: OnCopy,
  sessionOf: (receiver: object) => object,
): PropertyDescriptor => {
  let copy: unknown
  const get: Getter = function (this: object) {
    const session = sessionOf(this)
    copy ??= mutableCopy(stored[key], onCopy)
    get.unreadSlot = undefined
    if (getterOf(session, key) === get) Reflect.defineProperty(session, key, ordinaryField(copy))
    // A proxy shows the ordinary property by now. A clone still has the getter, and must not share the session's value.
    if (this === session || getterOf(session, key) === get || getterOf(this, key) !== get) return copy
    const own = mutableCopy(stored[key], onCopy)
    return Reflect.defineProperty(this, key, ordinaryField(own)) ? own : copy
  }
  get.unreadSlot = slotsOf(stored)[key]
  return {
    configurable: true,
    enumerable: true,
    get,
    set(this: object, value: unknown) {
      Object.defineProperty(this, key, ordinaryField(value))
    },
  }
}

/** True if a field of a session object is unread, or one of a snapshot deferred, and `base` still has that value. */
export const isUnread = (object: object, key: string, base: Data): boolean => {
  const slot = slotsOf(base)[key]
  if (typeof slot !== 'object' || slot === null) return false
  const slots = slotsOf(object)
  return slot === (slots === object ? getterOf(object, key)?.unreadSlot : slots[key])
}
