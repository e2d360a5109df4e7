/**
 * Finds the order of keys (key-order.ts) that a write must store. It compares values and ignores the document, so it
 * works alike for maps, lists and values that are stored as JSON. The data must have been validated.
 */
import { slotsOf } from '../deferred.js'
import { isContainer } from '../lineage.js'
import { isPlainObject, sameInOrder } from '../value.js'
import {
  countUnmoved,
  type InnerOrder,
  type KeyOrder,
  orderOfFields,
  orderOfItems,
  SORTED,
  sameKeys,
} from './key-order.js'

type Fields = Record<string, unknown>

const NO_FIELDS: Fields = {}
const NO_ITEMS: readonly unknown[] = []

/** Returns the order that shows a value exactly as it is. */
export const orderOfValue = (value: unknown): InnerOrder => {
  if (Array.isArray(value)) {
    let previous: InnerOrder
    // Most items have the shape of the one before, and checking that is cheaper than building it again.
    const inner = value.map((item) => {
      if (previous && fits(item, previous)) return previous
      const order = orderOfValue(item)
      previous = order ?? previous
      return order
    })
    return previous && orderOfItems(inner)
  }
  if (!isPlainObject(value)) return undefined
  const keys = Object.keys(value)
  const inner = keys.map((key) => orderOfValue(value[key]))
  return keys.length < 2 && inner[0] === undefined ? undefined : orderOfFields(keys, inner)
}

/** True if the order shows a value as it is. @param shown an array whose items the order is known to show as they are */
const fits = (value: unknown, order: KeyOrder, shown = NO_ITEMS): boolean => {
  if (typeof value !== 'object') return true
  if (Array.isArray(value)) {
    // After an insertion or removal, an item is at its old distance from the end.
    const shift = order.common ? shown.length - value.length : 0
    for (let at = 0; at < value.length; at++)
      if (value[at] !== shown[at] && value[at] !== shown[at + shift] && !fits(value[at], order.at(at))) return false
    return true
  }
  if (!isPlainObject(value)) return true
  const keys = Object.keys(value)
  const arrangement = order.arrange(keys)
  for (let at = 0; at < keys.length; at++) if (!fits(value[keys[at]!], arrangement.inner[at] ?? SORTED)) return false
  return arrangement.isAsGiven
}

/**
 * Returns the order after a write that turns `base` into `next`. If `base` is the current data, it shows `next` exactly.
 * Otherwise, the keys of other writes keep their places, and those that this write adds or moves come last.
 * @param order the order of `current`. It is returned as it is wherever it still fits, so that most writes store none
 * @param base may be only the part of the data that the write changes, with the same part as `next`
 */
export const orderAfterWrite = (order: KeyOrder, current: object, base: object, next: object): KeyOrder => {
  const stored = slotsOf(current)
  const read = slotsOf(base)
  const written = slotsOf(next)
  const storedKeys = Object.keys(stored)
  const keys = keysAfterWrite(storedKeys, stored, read, written)
  // Fast path: most writes assign strings or numbers to existing keys.
  if (keys === storedKeys && !changesAnObject(read, written)) return order
  const arrangement = order.arrange(keys)
  const storedInner = keys === storedKeys ? undefined : innerByKey(order, storedKeys)
  let isKept = keys === storedKeys || arrangement.isAsGiven
  const inner = keys.map((key, at): InnerOrder => {
    const kept = arrangement.inner[at] ?? SORTED
    const before = storedInner?.get(key) ?? kept
    const slot = fieldIn(written, key)
    const isUntouched = slot === undefined || slot === fieldIn(read, key)
    if (typeof (isUntouched ? fieldIn(stored, key) : slot) !== 'object') return undefined
    const after = isUntouched
      ? before
      : innerAfterWrite(before, fieldIn(current, key), fieldIn(base, key), fieldIn(next, key))
    isKept &&= after === undefined || after.text === kept.text
    return after
  })
  return isKept ? order : orderOfFields(keys, inner)
}

const changesAnObject = (read: Fields, written: Fields): boolean => {
  for (const key in written) if (typeof written[key] === 'object' && written[key] !== read[key]) return true
  return false
}

const fieldIn = (object: object, key: string): unknown =>
  Object.hasOwn(object, key) ? (object as Fields)[key] : undefined

const innerByKey = (order: KeyOrder, keys: readonly string[]): Map<string, KeyOrder> => {
  const { inner } = order.arrange(keys)
  return new Map(keys.map((key, at) => [key, inner[at] ?? SORTED]))
}

/** Returns the order inside a field that the write may have changed. */
const innerAfterWrite = (order: KeyOrder, current: unknown, base: unknown, next: unknown): InnerOrder => {
  if (!isContainer(next)) return undefined
  if (isPlainObject(next) && isPlainObject(current))
    return orderAfterWrite(order, current, isPlainObject(base) ? base : NO_FIELDS, next)
  // A copy of the value that was read is not written, and so must not undo the order of another write.
  const isKept = fits(next, order, Array.isArray(current) ? current : NO_ITEMS) || sameInOrder(base, next)
  return isKept ? order : orderOfValue(next)
}

/** Returns the keys of an object after a write: `storedKeys` itself, unless the write adds, deletes or moves one. */
const keysAfterWrite = (storedKeys: string[], stored: Fields, read: Fields, written: Fields): string[] => {
  const readKeys = read === stored ? storedKeys : Object.keys(read)
  const writtenKeys = Object.keys(written)
  const isStored = (key: string) => Object.hasOwn(stored, key)
  if (sameKeys(readKeys, writtenKeys) && (read === stored || writtenKeys.every(isStored))) return storedKeys
  const unmovedCount = countUnmoved(readKeys, writtenKeys)
  // A key that is new only to this write keeps its place, as in any assignment to an existing key.
  const last = new Set(
    writtenKeys.filter((key, at) => !isStored(key) || (at >= unmovedCount && Object.hasOwn(read, key))),
  )
  const isDeleted = (key: string) => Object.hasOwn(read, key) && !Object.hasOwn(written, key)
  return [...storedKeys.filter((key) => !last.has(key) && !isDeleted(key)), ...last]
}
