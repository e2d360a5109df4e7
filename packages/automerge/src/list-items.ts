/** Finds the items of a document's list in the session's list, and keeps a merge from taking one item for another. */
import {
  elementIdsOf,
  identifyElements,
  idsOf,
  isContainer,
  isPlainObject,
  itemIdOf,
  matchElements,
  NEW,
  sameValue,
  tokenFor,
  UNKNOWN_ELEMENT,
} from '@sojourn/core/internal'
import { fieldOf, originsIn } from './document-data.js'

type Items = readonly unknown[]

/** The id fields that name the item itself. Others, such as `productId`, may be shared by its variants. */
const OWN_ID_FIELDS = ['id', 'sku', 'key', 'uuid']

/** Returns a function that reduces an item to its id fields, if it has an id of its own that no list has twice. */
const byUniqueId = (...lists: Items[]) => {
  const repeatedIds = new Set<string | undefined>()
  for (const list of lists) {
    const ids = list.map(itemIdOf).sort()
    for (const [index, id] of ids.entries()) if (id === ids[index + 1]) repeatedIds.add(id)
  }
  const hasOwnId = (item: unknown) => OWN_ID_FIELDS.some((key) => fieldOf(item, key) !== undefined)
  return (item: unknown) => (hasOwnId(item) && !repeatedIds.has(itemIdOf(item)) ? { id: itemIdOf(item) } : item)
}

/** Removes the fields that none of `items` has from each stored item that still has an id without them. */
const withoutNewFields = (stored: Items, items: Items): Items => {
  const keys = new Set(items.filter(isPlainObject).flatMap(Object.keys))
  return stored.map((item) => {
    const known = isPlainObject(item) && Object.fromEntries(Object.entries(item).filter(([key]) => keys.has(key)))
    return itemIdOf(known) ? known : item
  })
}

/** Returns a test for whether a stored item without a match may be a changed form of an item. Other ids rule that out. */
export const mayBeChangedIn = (stored: Items, items: Items, matches: readonly number[]) => {
  const matched = new Set(matches)
  const others = withoutNewFields(stored, items).filter((item, index) => isContainer(item) && !matched.has(index))
  const ids = new Set(others.map(itemIdOf))
  return (item: unknown) => isContainer(item) && (itemIdOf(item) ? ids.has(itemIdOf(item)) : others.length > 0)
}

/** True if the session has another list than the one that was read. A list inside an unconverted array has no token. */
export const isReplaced = (base: Items, stored: Items): boolean =>
  tokenFor(base) !== undefined && tokenFor(base) !== tokenFor(stored)

/** Returns the index of each item of `base` in the session, or NEW. Like a write, it matches a replaced list by value. */
export const storedIndexesOf = (base: Items, stored: Items): number[] => {
  if (isReplaced(base, stored)) return matchElements(stored, base)
  const indexes = new Map(idsOf(stored).map((id, index) => [id, index]))
  return idsOf(base).map((id) => indexes.get(id) ?? NEW)
}

/** True if a stored element still holds an item. A string or number that has taken its place is another item. */
export const holdsItem = (element: unknown, item: unknown): boolean =>
  isContainer(item) ? element !== undefined : sameValue(element, item)

/** The elements of an array that was stored as one value are numbered, with up to this many digits. Other ids are longer. */
const MAX_INDEX_DIGITS = 3

/**
 * True if both sides have created a list in an empty field, and the session's is one that merges by item. A merge cannot
 * see the middleware's `merge`, but an array that it names is stored as elements from the start. So is any array of a
 * session that has used up its conversions, which is why numbers, such as coordinates, are never joined here.
 */
export const joinsStoredList = (base: unknown, next: Items, stored: unknown): boolean =>
  (base === undefined || base === null) &&
  Array.isArray(stored) &&
  elementIdsOf(stored)?.every((id) => id.length > MAX_INDEX_DIGITS) === true &&
  !next.some((item) => typeof item === 'number')

/** Stands for an item that no session has. */
const NO_ITEM = `no item ${UNKNOWN_ELEMENT}`

/**
 * Changes the base of a list with insertions, so that `replace` inserts them. A request cannot say whether it has inserted
 * or assigned an item. So `replace` takes a new item for a removed one that has its value or its id fields, or its index
 * in a list of the same length. The new item would then be lost if another write had removed the old one, too.
 * Automerge has no moves, so an item that is inserted again, with its value or its unique id, is left to count as moved.
 */
export const separateInsertions = (base: unknown[], next: Items, stored: Items): void => {
  const reduce = byUniqueId(base, next)
  const kept = new Set(matchElements(base.map(reduce), next.map(reduce), originsIn(base, next), /* byIds */ false))
  const storedIndexes = storedIndexesOf(base, stored)
  const mayBeChanged = mayBeChangedIn(stored, base, storedIndexes)
  // The items that both sides have removed get a value that resembles nothing. It is a container if the session may
  // still have the item in another form, so that `dropped` can list the removal.
  for (const [from, item] of base.entries())
    if (!kept.has(from) && !holdsItem(stored[storedIndexes[from]!], item))
      base[from] = mayBeChanged(item) ? [NO_ITEM] : NO_ITEM
  if (base.length !== next.length) return
  if (elementIdsOf(base)) identifyElements(base, [...idsOf(base), UNKNOWN_ELEMENT])
  base.push(NO_ITEM)
}
