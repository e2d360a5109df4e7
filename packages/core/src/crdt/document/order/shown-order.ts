/**
 * Puts the keys of a view's values into their stored order (key-order.ts), and copies only what is out of order. The
 * *shown* value is the result. The *earlier* value is the one that the previous view showed at the same place.
 */
import { DeferredValue, dataOfSlots, slotsOf } from '../deferred.js'
import { copyIdentity, elementIdsOf, identifyElements } from '../identity.js'
import { type Data, isPlainObject, type Value } from '../value.js'
import { type KeyOrder, SORTED, sameKeys } from './key-order.js'

/**
 * Returns a frozen value with its keys in this order, and with the identities of the original.
 * @param earlier a previous state of the value, shown in `earlierOrder`. The parts that it shares need no check
 */
export const inOrder = <T extends Value>(value: T, order: KeyOrder, earlier?: unknown, earlierOrder = order): T => {
  if (typeof value !== 'object' || (value === earlier && order.text === earlierOrder.text)) return value
  if (Array.isArray(value)) return itemsInOrder(value, order, Array.isArray(earlier) ? earlier : [], earlierOrder) as T
  return isPlainObject(value)
    ? (fieldsInOrder(value as Data, order, isPlainObject(earlier) ? earlier : {}, earlierOrder) as T)
    : value
}

const itemsInOrder = (
  array: readonly Value[],
  order: KeyOrder,
  earlier: readonly unknown[],
  earlierOrder: KeyOrder,
): readonly Value[] => {
  // After an insertion or removal, an item is at its old distance from the end.
  const shift = earlier.length - array.length
  const isSameForAll = order === earlierOrder && order.common !== undefined
  let copy: Value[] | undefined
  for (let at = 0; at < array.length; at++) {
    const item = array[at]!
    if (typeof item !== 'object') continue
    const from = item === earlier[at] ? at : Math.max(0, at + shift)
    if (isSameForAll && item === earlier[from]) continue
    const shown = inOrder(item, order.at(at), earlier[from], earlierOrder.at(from))
    if (shown === item) continue
    copy ??= [...array]
    copy[at] = shown
  }
  if (copy === undefined) return array
  copyIdentity(copy, array)
  const ids = elementIdsOf(array)
  if (ids) identifyElements(copy, ids)
  return Object.freeze(copy)
}

const fieldsInOrder = (object: Data, order: KeyOrder, earlier: object, earlierOrder: KeyOrder): Data => {
  const slots = slotsOf(object)
  const earlierSlots = slotsOf(earlier)
  const keys = Object.keys(slots)
  const earlierKeys = Object.keys(earlierSlots)
  const arrangement = order.arrange(keys)
  const earlierArrangement = earlierOrder.arrange(earlierKeys)
  const earlierIndexes = sameKeys(keys, earlierKeys) ? undefined : new Map(earlierKeys.map((key, at) => [key, at]))
  let isUnchanged = arrangement.isAsGiven
  const shownSlots = keys.map((key, at) => {
    const slot = slots[key]
    if (typeof slot !== 'object') return slot
    const from = earlierIndexes ? earlierIndexes.get(key) : at
    const inner = arrangement.inner[at] ?? SORTED
    const earlierSlot = from === undefined ? undefined : earlierSlots[key]
    const earlierInner = earlierArrangement.inner[from ?? 0] ?? SORTED
    // This comes first, so that an unchanged field stays undecoded.
    if (slot === earlierSlot && inner.text === earlierInner.text) return slot
    const value = object[key]!
    const earlierValue = earlierSlot instanceof DeferredValue ? earlierSlot.decoded : earlierSlot
    const shown = inOrder(value, inner, earlierValue, earlierInner)
    isUnchanged &&= shown === value
    return shown === value ? slot : shown
  })
  if (isUnchanged) return object
  const copy: Record<string, unknown> = {}
  for (const index of arrangement.indexes) copy[keys[index]!] = shownSlots[index]
  const shown = slots === object ? (copy as Data) : dataOfSlots(copy)
  copyIdentity(shown, object)
  return Object.freeze(shown)
}
