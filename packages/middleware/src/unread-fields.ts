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
 * Gives a session object a field of `stored`, which becomes an ordinary property at its first use. Its getter does not
 * find the field by `this`, because apps wrap their sessions in proxies, and libraries copy getters to their clones.
 */
export const addUnreadField = (session: object, key: string, stored: Data, onCopy: OnCopy): void => {
  let copy: unknown
  const get: Getter = function (this: object) {
    copy ??= mutableCopy(stored[key], onCopy)
    get.unreadSlot = undefined
    if (getterOf(session, key) === get) Reflect.defineProperty(session, key, ordinaryField(copy))
    // A proxy shows the ordinary property by now. A clone still has the getter, and must not share the session's value.
    if (this === session || getterOf(session, key) === get || getterOf(this, key) !== get) return copy
    const own = mutableCopy(stored[key], onCopy)
    return Reflect.defineProperty(this, key, ordinaryField(own)) ? own : copy
  }
  get.unreadSlot = slotsOf(stored)[key]
  Object.defineProperty(session, key, {
    configurable: true,
    enumerable: true,
    get,
    set(this: object, value: unknown) {
      Object.defineProperty(this, key, ordinaryField(value))
    },
  })
}

/** True if a field of a session object is unread, or one of a snapshot deferred, and `base` still has that value. */
export const isUnread = (object: object, key: string, base: Data): boolean => {
  const slot = slotsOf(base)[key]
  if (typeof slot !== 'object' || slot === null) return false
  const slots = slotsOf(object)
  return slot === (slots === object ? getterOf(object, key)?.unreadSlot : slots[key])
}
