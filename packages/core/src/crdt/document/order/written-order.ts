/**
 * Finds the order of keys (key-order.ts) that a write must store. It compares values and ignores the document, so it
 * works alike for maps, lists and values that are stored as JSON. The data must have been validated.
 *
 * The data has four states here. In this example, which key-order.test.ts follows, two writes overlap:
 *
 *   base     the data that the writer read       user, theme, cart
 *   next     the data that the writer saves      user, cart, theme, flash         it moved `theme`, and added `flash`
 *   current  the data that the record has now    user, theme, cart, lang          the other write added `lang`
 *   result   the data after this write           user, cart, lang, theme, flash
 *
 * The *slots* of a state are its fields, which can be compared without decoding them (deferred.ts).
 */
import { DeferredValue, slotsOf } from '../deferred.js'
import { isContainer } from '../identity.js'
import { isPlainObject, sameInOrder } from '../value.js'
import {
  ANY_ORDER,
  countUnmoved,
  fits,
  type InnerOrder,
  type KeyOrder,
  orderOfFields,
  orderOfItems,
  SORTED,
  sameKeys,
} from './key-order.js'

type Fields = Record<string, unknown>

const NO_FIELDS: Fields = {}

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
  if (!isPlainObject(value)) return ANY_ORDER
  const keys = Object.keys(value)
  const inner = keys.map((key) => orderOfValue(value[key]))
  return keys.length < 2 && inner[0] === ANY_ORDER ? ANY_ORDER : orderOfFields(keys, inner)
}

/**
 * Returns the order after a write that turns `base` into `next`. If `base` is the current data, it shows `next` exactly.
 * Otherwise, the keys of other writes keep their places, and those that this write adds or moves come last.
 * @param order the order of `current`. It is returned as it is wherever it still fits, so that most writes store none
 * @param base may be only the part of the data that the write changes, with the same part as `next`
 */
export const orderAfterWrite = (order: KeyOrder, current: object, base: object, next: object): KeyOrder => {
  const currentSlots = slotsOf(current)
  const baseSlots = slotsOf(base)
  const nextSlots = slotsOf(next)
  const currentKeys = Object.keys(currentSlots)
  const resultKeys = keysAfterWrite(currentKeys, currentSlots, baseSlots, nextSlots)
  // Fast path: most writes assign strings or numbers to existing keys.
  if (resultKeys === currentKeys && !changesAnObject(baseSlots, nextSlots)) return order
  const arrangement = order.arrange(resultKeys)
  const currentInnerByKey = resultKeys === currentKeys ? undefined : innerByKey(order, currentKeys)
  let isKept = resultKeys === currentKeys || arrangement.isAsGiven
  const inner = resultKeys.map((key, at): InnerOrder => {
    // A key's name can change with the other keys of its object, so the same order may now pick another shape for it.
    const innerIfKept = arrangement.inner[at] ?? SORTED
    const currentInner = currentInnerByKey?.get(key) ?? innerIfKept
    const nextSlot = fieldIn(nextSlots, key)
    const isUntouched = nextSlot === undefined || nextSlot === fieldIn(baseSlots, key)
    const currentSlot = fieldIn(currentSlots, key)
    if (typeof (isUntouched ? currentSlot : nextSlot) !== 'object') return ANY_ORDER
    // No other write has touched a field whose base is the stored value, so that need not be decoded.
    const old = (data: object) =>
      isUndecoded(currentSlot) && currentSlot === fieldIn(baseSlots, key) ? undefined : fieldIn(data, key)
    const resultInner = isUntouched
      ? currentInner
      : innerAfterWrite(currentInner, old(current), old(base), fieldIn(next, key))
    isKept &&= resultInner === ANY_ORDER || resultInner.text === innerIfKept.text
    return resultInner
  })
  return isKept ? order : orderOfFields(resultKeys, inner)
}

const isUndecoded = (slot: unknown): boolean => slot instanceof DeferredValue && slot.decoded === undefined

const changesAnObject = (baseSlots: Fields, nextSlots: Fields): boolean => {
  for (const key in nextSlots) if (typeof nextSlots[key] === 'object' && nextSlots[key] !== baseSlots[key]) return true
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
  if (!isContainer(next)) return ANY_ORDER
  if (isPlainObject(next) && isPlainObject(current))
    return orderAfterWrite(order, current, isPlainObject(base) ? base : NO_FIELDS, next)
  // A copy of the value that was read is not written, and so must not undo the order of another write.
  const isKept = fits(next, order, Array.isArray(current) ? current : undefined) || sameInOrder(base, next)
  return isKept ? order : orderOfValue(next)
}

/** Returns the keys of an object after a write: `currentKeys` itself, unless the write adds, deletes or moves one. */
const keysAfterWrite = (
  currentKeys: string[],
  currentSlots: Fields,
  baseSlots: Fields,
  nextSlots: Fields,
): string[] => {
  const baseKeys = baseSlots === currentSlots ? currentKeys : Object.keys(baseSlots)
  const nextKeys = Object.keys(nextSlots)
  const isCurrent = (key: string) => Object.hasOwn(currentSlots, key)
  if (sameKeys(baseKeys, nextKeys) && (baseSlots === currentSlots || nextKeys.every(isCurrent))) return currentKeys
  const unmovedCount = countUnmoved(baseKeys, nextKeys)
  // A key that is new only to this write keeps its place, as in any assignment to an existing key.
  const last = new Set(
    nextKeys.filter((key, at) => !isCurrent(key) || (at >= unmovedCount && Object.hasOwn(baseSlots, key))),
  )
  const isDeleted = (key: string) => Object.hasOwn(baseSlots, key) && !Object.hasOwn(nextSlots, key)
  return [...currentKeys.filter((key) => !last.has(key) && !isDeleted(key)), ...last]
}
