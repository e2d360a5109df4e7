/**
 * A data edit is the difference between two states of a session's data, as a value that can be sent. A write sends one
 * to the session's owner, and the owner answers with one (ADR 69):
 *
 *   editBetween({ cart: ['tea'], hint: 'x' }, { cart: ['tea', 'cup'] }, isAssigned)
 *   // ['fields', false,  'cart', ['items', false,  0, false, 1,  NEW, false, ['set', 'cup']],  'hint', ['delete']]
 *
 * It says what the caller did, and not how that merges. The owner's options decide that (diff.ts).
 */
import { isSojournError, SojournError } from '../../base/errors/errors.js'
import { dataOfSlots, slotsOf, unsharedParts, withFields } from './deferred.js'
import { copyIdentity, type IsAssigned, identityOf, type Lineage, matchElements, NEW } from './identity.js'
import { type JsonText, textIn } from './json-text.js'
import { countUnmoved } from './order/key-order.js'
import { childOf, type Pointer, type PointerSet, segmentFault } from './pointer.js'
import { checkTopLevel, checkValue, dataKeys, isPlainObject, sameInOrder } from './value.js'

/** Edits are flat arrays, so that they are nested no deeper than their data. */
export type DataEdit =
  | readonly ['set', value: unknown]
  /** Sets a top-level field of a request's save to an object or array (json-text.ts). */
  | readonly ['json', text: string]
  | readonly ['delete']
  /**
   * Pairs of a key and its edit follow. `isAssigned`: the caller replaced the object instead of editing it. New keys come
   * last, unless the pairs name all keys of the result, which then has their order.
   */
  | readonly ['fields', isAssigned: boolean, ...pairs: unknown[]]
  /**
   * The new array follows as triples: an index in the old array, or {@link NEW}; true if the item is the object that was
   * read, rather than one like it; and the item's edit, or the length of a run of unchanged items.
   */
  | readonly ['items', isAssigned: boolean, ...triples: unknown[]]

/** The index of the first pair or triple. */
export const FIRST_PART = 2

type PlainObject = Record<string, unknown>

/** Only guards against cycles. The owner enforces its own, lower limit. */
const MAX_DEPTH = 256

/** @throws INVALID_DATA if no session can hold the data */
export const checkData = (data: unknown): PlainObject => {
  checkValue(checkTopLevel(data), '', MAX_DEPTH)
  return data as PlainObject
}

/** False for a value that cannot have been read from a session. Such a value in a base counts as absent. */
const isData = (value: unknown): boolean => {
  try {
    if (typeof value !== 'object' || value === null || identityOf(value) === undefined) checkData({ value })
    return true
  } catch (error) {
    if (isSojournError(error, 'INVALID_DATA')) return false
    throw error
  }
}

/** Returns the edit that turns `base` into `next`. @throws INVALID_DATA for an invalid new value */
export const editBetween = (base: PlainObject, next: object, isAssigned: IsAssigned): DataEdit => {
  const editOf = (was: unknown, value: unknown, path: Pointer, depth: number): DataEdit | undefined => {
    const text = textIn(value)
    if (text !== undefined) return ['json', text]
    if (isPlainObject(was) && isPlainObject(value) && depth < MAX_DEPTH) {
      const edit = fieldsEdit(was, value, path, depth, isAssigned(value, was, path))
      if (edit.length === FIRST_PART) return undefined
      if (!edit[1] || isData(was)) return edit
    } else if (was !== undefined && sameInOrder(was, value)) return undefined
    else if (Array.isArray(was) && Array.isArray(value) && Object.keys(value).length === value.length && isData(was))
      return itemsEdit(was, value, path, depth)
    checkValue(value, path, MAX_DEPTH - depth)
    return ['set', value]
  }
  const fieldsEdit = (was: PlainObject, object: PlainObject, path: Pointer, depth: number, isNew: boolean) => {
    const edit: ['fields', boolean, ...unknown[]] = ['fields', isNew]
    const namesAllKeys = movesKeys(was, object)
    for (const key of dataKeys(object, path)) {
      const old = Object.hasOwn(was, key) ? was[key] : undefined
      const isShared = old !== undefined && Object.is(old, object[key])
      const child = isShared ? undefined : editOf(old, object[key], childOf(path, key), depth + 1)
      if (child) edit.push(key, child)
      else if (namesAllKeys && isData(old)) edit.push(key, emptyEditOf(old))
    }
    for (const key of Object.keys(was))
      if (!Object.hasOwn(object, key) && !segmentFault(key)) edit.push(key, ['delete'])
    return edit
  }
  const itemsEdit = (was: readonly unknown[], array: readonly unknown[], path: Pointer, depth: number) => {
    const known = isAssigned.originsOf?.(array, was, path)
    const edit: ['items', boolean, ...unknown[]] = ['items', known === undefined]
    matchElements(was, array, known).forEach((from, index) => {
      const isShared = from !== NEW && Object.is(was[from], array[index])
      const item = isShared ? undefined : editOf(was[from], array[index], `${path}/${index}`, depth + 1)
      addItem(edit, from, from !== NEW && known?.[index] === from, item)
    })
    return edit
  }
  return fieldsEdit(...partsToCompare(base, checkTopLevel(next)), '', 0, false)
}

/** True if `next` has another order of keys than `base` would have after the same assignments and deletions. */
export const movesKeys = (base: object, next: object): boolean => {
  const keys = Object.keys(next)
  for (let at = countUnmoved(Object.keys(base), keys); at < keys.length; at++)
    if (Object.hasOwn(base, keys[at]!)) return true
  return false
}

/** Returns two states of the data without their shared, undecoded fields, unless the edit must name all keys. */
export const partsToCompare = <T extends object>(base: T, next: T): readonly [base: T, next: T] =>
  movesKeys(slotsOf(base), slotsOf(next)) ? [base, next] : unsharedParts(base, next)

/** Returns an edit that leaves a value as it is. */
const emptyEditOf = (value: unknown): DataEdit => {
  if (isPlainObject(value)) return ['fields', false]
  return Array.isArray(value) ? ['items', false, 0, true, value.length] : ['set', value]
}

/** Appends an item to the edit of an array. @param item undefined if the item is unchanged */
export const addItem = (edit: unknown[], from: number, isKnown: boolean, item: DataEdit | undefined): void => {
  const last = edit.length - 3
  const length = edit[last + 2]
  const continuesRun = !item && typeof length === 'number' && edit[last] === from - length && edit[last + 1] === isKnown
  if (continuesRun) edit[last + 2] = length + 1
  else edit.push(from, isKnown, item ?? 1)
}

/** True if the edit changes an array that was read. */
export const editsAnArray = (edit: unknown): boolean =>
  Array.isArray(edit) && (edit[0] === 'items' || (edit[0] === 'fields' && edit.some(editsAnArray)))

/**
 * Returns as much of `base` as the owner needs to merge an edit: the fields that it names. An array, an assigned object
 * and an atomic object are needed whole. Objects keep their identities, and keys their order.
 */
export const partRead = (base: object, edit: DataEdit, atomic: PointerSet | undefined, path: Pointer = ''): object => {
  if (atomic?.has(path) && isData(base)) return base
  const edits = new Map<string, DataEdit>()
  for (let at = FIRST_PART; at < edit.length; at += 2) edits.set(edit[at] as string, edit[at + 1] as DataEdit)
  const part: PlainObject = {}
  for (const key of Object.keys(base)) {
    const child = edits.get(key)
    if (child === undefined) continue
    const was = (base as PlainObject)[key]
    if (child[0] === 'fields' && !child[1]) part[key] = partRead(was as object, child, atomic, childOf(path, key))
    else if (was !== undefined && isData(was)) part[key] = was
  }
  copyIdentity(part, base)
  return part
}

const refuse = (): never => {
  throw new SojournError('FRAME_INVALID', 'an edit is malformed, or does not fit the data that was read')
}

/**
 * Applies an edit, which may come from a hostile socket. The result shares its unchanged values with `base`, and uses
 * each at most once. New values are not validated.
 * @param readText checks a field that comes as a text, which stays undecoded. It returns undefined to refuse it
 * @throws FRAME_INVALID
 */
export const applyEdit = (
  base: object,
  edit: unknown,
  readText?: (text: string, path: Pointer) => JsonText | undefined,
): Lineage & { readonly next: PlainObject } => {
  const assigned: Pointer[] = []
  const origins = new Map<Pointer, number[]>()
  const apply = (was: unknown, child: unknown, path: Pointer): unknown => {
    if (!Array.isArray(child)) return refuse()
    if (child[0] === 'set' && child.length === 2) return child[1]
    if (child[0] === 'json' && child.length === 2 && typeof child[1] === 'string')
      return readText?.(child[1], path) ?? refuse()
    if (child[0] === 'fields' && isPlainObject(was)) return withPairs(was, child, path)
    return child[0] === 'items' && Array.isArray(was) ? withItems(was, child, path) : refuse()
  }
  const withPairs = (was: PlainObject, pairs: readonly unknown[], path: Pointer) => {
    if (pairs[1]) assigned.push(path)
    const changed = new Map<string, unknown>()
    for (let at = FIRST_PART; at < pairs.length; at += 2) {
      const key = pairs[at]
      const child = pairs[at + 1] as DataEdit | null
      if (typeof key !== 'string' || segmentFault(key) || changed.has(key)) return refuse()
      const old = Object.hasOwn(was, key) ? was[key] : undefined
      changed.set(key, child?.[0] === 'delete' ? undefined : apply(old, child, childOf(path, key)))
    }
    const namesAllKeys = changed.size > 1 && Object.keys(was).every((key) => changed.has(key))
    return withFields(namesAllKeys ? {} : was, changed)
  }
  const withItems = (was: readonly unknown[], triples: readonly unknown[], path: Pointer) => {
    const array: unknown[] = []
    const known: number[] = []
    const isUsed = new Uint8Array(was.length)
    for (let at = FIRST_PART; at < triples.length; at += 3) {
      const first = triples[at] as number
      const item = triples[at + 2]
      const isRun = typeof item === 'number'
      if (!Number.isInteger(first) || (isRun && first === NEW)) refuse()
      for (let from = first; from < first + (isRun ? item : 1); from++) {
        if (from !== NEW && isUsed[from]!++ !== 0) refuse()
        array.push(isRun ? was[from] : apply(was[from], item, `${path}/${array.length}`))
        known.push(triples[at + 1] ? from : NEW)
      }
    }
    if (!triples[1]) origins.set(path, known)
    return array
  }
  const next = (edit as DataEdit | null)?.[0] === 'fields' ? (apply(base, edit, '') as PlainObject) : refuse()
  return { next: slotsOf(next) === next ? dataOfSlots(next) : next, assigned, origins }
}
