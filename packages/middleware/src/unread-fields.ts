/**
 * Copies a stored object or array into the app's session object only when the app first reads it (ADR 79). Until then,
 * the field is *unread*: it cannot have changed, so a save need not decode, copy or compare it.
 */
import { accessorsBy, type Data, mutableCopy, type OnCopy, slotsOf } from '@sojourn/core/internal'

/** Not a private field, because an app may wrap its session in a proxy. */
const COPIES = Symbol('sojourn.copies')

interface Copies {
  readonly stored: Data
  readonly onCopy: OnCopy
  /** The values of the fields that the app has read or assigned. */
  values: Map<string, unknown> | undefined
}

type WithCopies = { readonly [COPIES]: Copies }

const setValue = (copies: Copies, key: string, value: unknown): unknown => {
  copies.values ??= new Map()
  copies.values.set(key, value)
  return value
}

const accessorOf = accessorsBy((key) => ({
  configurable: true,
  enumerable: true,
  get(this: WithCopies) {
    const copies = this[COPIES]
    if (copies.values?.has(key)) return copies.values.get(key)
    return setValue(copies, key, mutableCopy(copies.stored[key], copies.onCopy))
  },
  set(this: WithCopies, value: unknown) {
    setValue(this[COPIES], key, value)
  },
}))

/** Gives a session object a field of `stored`, unread. @param onCopy called when the field is copied */
export const addUnreadField = (session: object, key: string, stored: Data, onCopy: OnCopy): void => {
  if ((session as Partial<WithCopies>)[COPIES]?.onCopy !== onCopy)
    Object.defineProperty(session, COPIES, { value: { stored, onCopy, values: undefined }, configurable: true })
  Object.defineProperty(session, key, accessorOf(key))
}

/** True if a field of a session object is unread, or one of a snapshot deferred, and `base` still has that value. */
export const isUnread = (object: object, key: string, base: Data): boolean => {
  const copies = (object as Partial<WithCopies>)[COPIES]
  if (copies?.values?.has(key)) return false
  const slots = slotsOf(copies?.stored ?? object)
  if (typeof slots[key] !== 'object' || slots[key] !== slotsOf(base)[key]) return false
  // The app may have deleted the field, and added it again.
  return copies ? Object.getOwnPropertyDescriptor(object, key)?.get === accessorOf(key).get : slots !== object
}
