/**
 * Finds the edits of a document that its merge has not stored, by looking for each of them in the result. So it works
 * through every client, and whatever rule has dropped the edit.
 */
import {
  childOf,
  elementIdsOf,
  idsOf,
  isPlainObject,
  matchElements,
  NEW,
  type Pointer,
  sameValue,
  tokenFor,
} from '@sojourn/core/internal'
import { fieldOf, hasCounterAt, haveSameObjectId, isUnedited, originsIn } from './document-data.js'
import { holdsItem, isReplaced, mayBeChangedIn, storedIndexesOf } from './list-items.js'
import { below, type FieldSelection, isSelected } from './selection.js'

/** A value in the document's two states, and in the session before and after the merge. */
type States<T = unknown> = Readonly<Record<'base' | 'next' | 'before' | 'after', T>>

const EVERYTHING: FieldSelection = [[]]

const mapStates = <T>({ base, next, before, after }: States, map: (value: unknown) => T): States<T> => ({
  base: map(base),
  next: map(next),
  before: map(before),
  after: map(after),
})

/** An edit outside of `only` is listed without a look at the session, so the result reveals nothing about that field. */
export const droppedInFields = (objects: States, selection: FieldSelection, path: Pointer = ''): Pointer[] => {
  const { base, next } = mapStates(objects, (value) => (isPlainObject(value) ? value : {}))
  return Object.keys({ ...base, ...next }).flatMap((key) => {
    const field = mapStates(objects, (object) => fieldOf(object, key))
    const inner = isSelected(selection) ? EVERYTHING : below(selection, key)
    const pointer = childOf(path, key)
    if (isUnedited(field.base, field.next)) return []
    if (isSelected(inner)) return droppedInValue(field, objects, key, pointer)
    const isOnTheWay = inner.length > 0 && (field.next === undefined || isPlainObject(field.next))
    return isOnTheWay ? droppedInFields(field, inner, pointer) : [pointer]
  })
}

/** @param parent the object or list that has the edited value under `key` */
const droppedInValue = (value: States, parent: States, key: string | number, path: Pointer): Pointer[] => {
  const { base, next, before, after } = value
  const isInPlace = haveSameObjectId(base, next)
  if (isPlainObject(next) && (isInPlace || isPlainObject(after))) return droppedInFields(value, EVERYTHING, path)
  if (Array.isArray(next) && (isInPlace || Array.isArray(after))) return droppedInItems(value, path)
  const isCounter = typeof next === 'number' && (hasCounterAt(parent.base, key) || hasCounterAt(parent.next, key))
  if (isCounter && typeof after === 'number' && after !== before) return []
  // An increment that has changed nothing is lost, even if another write has led to the same number.
  const isIncrement = isCounter && typeof base === 'number' && haveSameObjectId(parent.base, parent.next)
  return !isIncrement && sameValue(next, after) ? [] : [path]
}

/** An item has the pointer of its index in the document. A removed item has none, and is reported as its list. */
const droppedInItems = (lists: States, path: Pointer): Pointer[] => {
  const { base, next, before, after } = mapStates(lists, (value): unknown[] => (Array.isArray(value) ? value : []))
  const isWrittenWhole = elementIdsOf(after) === undefined || tokenFor(after) !== tokenFor(before)
  if (isWrittenWhole && sameValue(next, after)) return []
  const sources = haveSameObjectId(base, next) ? originsIn(base, next) : matchElements(base, next, [], false)
  // An edited text is stored even if its element is gone, so it is looked for like a new item.
  const origins = sources.map((from, index) =>
    typeof next[index] === 'string' && next[index] !== base[from] ? NEW : from,
  )
  const beforeIds = idsOf(before)
  const storedIndexes = storedIndexesOf(base, before)
  const elements = new Map(idsOf(after).map((id, index) => [id, after[index]]))
  const idOf = (from: number) => beforeIds[storedIndexes[from]!]!
  const kept = new Set(origins)
  const removed = [...base.keys()].filter((from) => !kept.has(from))
  // A new item must be in a new element, or in that of a removed item.
  const oldIds = new Set(beforeIds)
  for (const from of removed) oldIds.delete(idOf(from))
  const freeIds = [...elements.keys()].filter((id) => !oldIds.has(id))
  const newItems = next.map((item, index) => (origins[index] === NEW ? item : undefined))
  const freeItems = freeIds.map((id) => elements.get(id))
  const equals = matchElements(freeItems, newItems, [], /* byIds */ false)
  // A moved item keeps the session's changes, so it is found by the value that the document has read.
  const stillHeld = removed.filter((from) => holdsItem(elements.get(idOf(from)), base[from]))
  const readItems = new Map(sameValue(before, after) ? [] : stillHeld.map((from) => [idOf(from), base[from]]))
  const movedItems = freeIds.map((id) => readItems.get(id) ?? elements.get(id))
  const matches = matchElements(movedItems, newItems, equals, /* byIds */ false)
  const dropped = origins.flatMap((from, index) => {
    if (from === NEW) return matches[index] === NEW ? [`${path}/${index}`] : []
    const stored = { before: before[storedIndexes[from]!], after: elements.get(idOf(from)) }
    const item = { base: base[from], next: next[index], ...stored }
    return isUnedited(item.base, item.next) ? [] : droppedInValue(item, lists, index, `${path}/${index}`)
  })
  for (const match of matches) elements.delete(freeIds[match]!)
  // If the session has replaced the list, it may still have a removed item in another form.
  const mayBeChanged = mayBeChangedIn(before, base, storedIndexes)
  const remains = (from: number) =>
    storedIndexes[from] === NEW
      ? isReplaced(base, before) && mayBeChanged(base[from])
      : holdsItem(elements.get(idOf(from)), base[from])
  return removed.some(remains) ? [...dropped, path] : dropped
}
