/**
 * Gives the apps of `SojournStore` exactly JSON, as other stores do: a date is a text, and a `Buffer` is an object.
 *
 * A stored session can still have dates and bytes, from the session API, the middleware, or a previous store that keeps
 * BSON. The app gets their JSON form, too. If a save wrote that form back, a request that has only read would count as
 * a writer, and could undo the change of an overlapping one. So a value that the app has left alone keeps its type.
 */
import { DeferredValue, isBytes, isDate, mutableCopy, type OnCopy, sameInOrder } from '@sojourn/core/internal'
import type { Fields } from './watched-fields.js'

const isObject = (value: unknown): value is Fields => typeof value === 'object' && value !== null

const jsonFormOf = (value: Date | Uint8Array): unknown =>
  isDate(value) ? value.toJSON() : { type: 'Buffer', data: [...value] }

/** Like `mutableCopy`, but with the JSON form of dates and bytes. */
export const jsonCopy = (stored: unknown, onCopy?: OnCopy): unknown => mutableCopy(stored, onCopy, jsonFormOf)

/** Puts the dates and bytes of `stored` back into a snapshot's object, wherever that still has their JSON form. */
export const restoreTypes = (own: Fields, stored: Fields, isOfBase: (object: object) => boolean): void => {
  for (const key of Object.keys(own)) {
    const value = own[key]
    // An undecoded field is either the stored one, or replaces a text, which has no dates or bytes.
    if (value instanceof DeferredValue) continue
    const storedValue = stored[key]
    if (value === storedValue || !isObject(storedValue)) continue
    if (isDate(storedValue) || isBytes(storedValue)) {
      // An item that has only moved within its array is shared with the base, and must not change.
      if (sameInOrder(value, jsonFormOf(storedValue)) && !isOfBase(own)) own[key] = storedValue
    } else if (isObject(value)) restoreTypes(value, storedValue, isOfBase)
  }
}
