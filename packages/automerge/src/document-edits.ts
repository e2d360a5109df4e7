/**
 * Finds out how a document was edited, beyond what its two states show: which objects were assigned, which lists were
 * changed in place, and which numbers are counters. `replace` needs that to merge the edits with other writes.
 */
import {
  childOf,
  isAtOrBelow,
  isPlainObject,
  type Lineage,
  matchElements,
  NEW,
  type Pointer,
  type PointerSet,
} from '@sojourn/core/internal'
import {
  fieldOf,
  hasCounterAt,
  hasInsertion,
  haveSameObjectId,
  isUnedited,
  objectIdOf,
  originsIn,
} from './document-data.js'
import { joinsStoredList, separateInsertions, storedIndexesOf } from './list-items.js'
import type { DataVersions } from './selection.js'

export interface DocumentEdits extends Lineage {
  /** The outermost lists that were changed in place, or that join a list which the session has created, too. */
  readonly lists: readonly Pointer[]
  readonly counters: readonly Pointer[]
}

/** The place of a value. In its `pattern`, `*` stands for each index, so that one pointer serves all items of a list. */
interface Place {
  readonly path: Pointer
  readonly pattern: Pointer
  readonly isInList: boolean
  /** The session's value in this place. */
  readonly stored: unknown
}

/** A client can send this many pointers in the option `counters`. */
const MAX_COUNTER_POINTERS = 1_024

/**
 * Also prepares the lists of `versions.base` for their insertions, unless they are `atomic`, and so written whole.
 * @param data the session's data
 */
export const editsBetween = (versions: DataVersions, data?: object, atomic?: PointerSet): DocumentEdits => {
  const assigned: Pointer[] = []
  const origins = new Map<Pointer, readonly number[]>()
  const lists: Pointer[] = []
  const counterPlaces: Place[] = []

  const visitFields = (base: unknown, next: object, { path, pattern, isInList, stored }: Place) => {
    for (const [key, value] of Object.entries(next)) {
      const place = { path: childOf(path, key), pattern: childOf(pattern, key), isInList, stored: fieldOf(stored, key) }
      visit(fieldOf(base, key), value, hasCounterAt(base, key) || hasCounterAt(next, key), place)
    }
  }

  const visitItems = (base: unknown, next: readonly unknown[], { path, pattern, isInList, stored }: Place) => {
    const items = Array.isArray(base) ? base : []
    const storedItems = Array.isArray(stored) ? stored : []
    const storedIndexes = storedIndexesOf(items, storedItems)
    const knownOrigins = originsIn(items, next)
    const isInPlace = haveSameObjectId(base, next)
    if (!isInList && (isInPlace || joinsStoredList(base, next, stored))) lists.push(pattern)
    if (isInPlace) origins.set(path, knownOrigins)
    if (hasInsertion(items, next) && !(atomic && isAtOrBelow(atomic, path)))
      separateInsertions(items, next, storedItems)
    for (const [index, from] of matchElements(items, next, knownOrigins).entries()) {
      // A new item is written whole, even if it resembles a removed one. Its counters are then no differences.
      if (isInPlace && objectIdOf(next[index]) && knownOrigins[index] === NEW) continue
      const place = { path: `${path}/${index}`, pattern: `${pattern}/*`, isInList: isInList || isInPlace }
      const storedItem = storedItems[storedIndexes[from]!]
      visit(items[from], next[index], hasCounterAt(next, index), { ...place, stored: storedItem })
    }
  }

  const visit = (base: unknown, next: unknown, isCounter: boolean, place: Place): void => {
    if (isUnedited(base, next)) return
    if (isCounter) counterPlaces.push(place)
    if (Array.isArray(next)) visitItems(base, next, place)
    if (!isPlainObject(next)) return
    if (isPlainObject(base) && objectIdOf(base) !== objectIdOf(next)) assigned.push(place.path)
    visitFields(base, next, place)
  }

  visitFields(versions.base, versions.next, { path: '', pattern: '', isInList: false, stored: data })
  // A pattern also covers the counters of assigned items, so it is the last resort.
  const form = counterPlaces.length <= MAX_COUNTER_POINTERS ? 'path' : 'pattern'
  const counters = new Set(counterPlaces.map((place) => place[form]))
  return { assigned, origins, lists, counters: [...counters] }
}
