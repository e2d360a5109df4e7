/** Finds the items of a document's list in the session's list, and keeps a merge from taking one item for another. */
import {
  elementIdsOf,
  identifyElements,
  idsOf,
  isContainer,
  isPlainObject,
  itemIdOf,
  lookupKeyOf,
  matchElements,
  NEW,
  type Pointer,
  SojournError,
  sameValue,
  tokenFor,
  UNKNOWN_ELEMENT,
} from '@sojourn/core/internal'
import { hasCounterAt, isUnedited, originsIn } from './document-data.js'

type Items = readonly unknown[]

/** Items that an earlier merge has added, and that cannot be told from other items of the session any more. */
const uncertainItems = new WeakSet<object>()

/** Returns the part of an item that says which one it is: its id fields and texts, or without ids, all but its counters. */
const nameOf = (item: unknown, counterKeys: ReadonlySet<string>): unknown => {
  if (!isPlainObject(item)) return item
  const id = itemIdOf(item)
  const fields = Object.entries(item).filter(([key, value]) => (id ? typeof value === 'string' : !counterKeys.has(key)))
  return [id, Object.fromEntries(fields)]
}

/**
 * Returns the index of each item that an earlier merge has added: that of an equal stored item, or else of one with its
 * name. Nothing records which element such an item has become, so this also notes where the result is uncertain.
 */
export const findAddedItems = (stored: Items, added: Items): number[] => {
  const counterKeysOf = (item: object) => Object.keys(item).filter((key) => hasCounterAt(item, key))
  const counterKeys = new Set(added.filter(isPlainObject).flatMap(counterKeysOf))
  const storedNames = stored.map((item) => nameOf(item, counterKeys))
  const names = added.map((item) => nameOf(item, counterKeys))
  const byValue = matchElements(stored, added, [], /* byIds */ false)
  const matches = matchElements(storedNames, names, byValue, /* byIds */ false)
  const keys = [...names, ...storedNames].map((name) => lookupKeyOf(name))
  const counts = new Map<string, number>()
  for (const key of keys) counts.set(key, (counts.get(key) ?? 0) + 1)
  // The session has changed or removed one of several items with such a name.
  const ambiguousKeys = new Set(keys.filter((key, index) => byValue[index] === NEW && counts.get(key)! > 2))
  const matched = new Set(matches)
  const hasUnknownItem = stored.some((item, index) => isContainer(item) && !matched.has(index))
  for (const [index, item] of added.entries())
    if (isContainer(item) && (ambiguousKeys.has(keys[index]!) || (matches[index] === NEW && hasUnknownItem)))
      uncertainItems.add(item)
  return matches
}

/** @throws DOCUMENT_OUTDATED if the document has edited or removed an item that may be another one in the session */
export const checkItemsAreKnown = (base: Items, next: Items, path: Pointer): void => {
  const nextItems = new Map(originsIn(base, next).map((from, index) => [from, next[index]]))
  if (base.some((item, from) => uncertainItems.has(item as object) && !isUnedited(item, nextItems.get(from))))
    throw new SojournError(
      'DOCUMENT_OUTDATED',
      `mergeDocument: the document has edited an item of ${path} that an earlier merge has added, and that the session has changed or removed since. Start from a new export`,
    )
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

/** Stands for an item that no session has. */
const NO_ITEM = `no item ${UNKNOWN_ELEMENT}`

/**
 * Changes the base of a list with insertions, so that `replace` inserts them. A request cannot say whether it has inserted
 * or assigned an item. So `replace` takes a new item for a removed one that has its value or its id fields, or its index
 * in a list of the same length. The new item would then be lost if another write had removed the old one, too.
 */
export const separateInsertions = (base: unknown[], next: Items, stored: Items): void => {
  const kept = new Set(originsIn(base, next))
  const storedIndexes = storedIndexesOf(base, stored)
  // The items that both sides have removed get a value that resembles nothing.
  for (const [from, item] of base.entries())
    if (!kept.has(from) && !holdsItem(stored[storedIndexes[from]!], item))
      base[from] = isContainer(item) ? [NO_ITEM] : NO_ITEM
  if (base.length !== next.length) return
  if (elementIdsOf(base)) identifyElements(base, [...idsOf(base), UNKNOWN_ELEMENT])
  base.push(NO_ITEM)
}
