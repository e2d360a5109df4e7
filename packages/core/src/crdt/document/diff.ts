/**
 * Computes the edits (edit.ts) between the data that a caller read and the data that it wants to save. Only changed
 * fields are written, which is what lets concurrent requests merge:
 *
 *   diff({ cart: { tea: 1 }, hint: 'x' }, { cart: { tea: 2 } }) // set /cart/tea to 2, delete /hint
 *
 * The options `counters`, `merge` and `atomic` decide how finely a field is compared. "Declared" means named by them.
 */

import { isConversion } from './arrays/conversion.js'
import { fitsList } from './arrays/list.js'
import { hasMergingField, isUnchanged, simpleOrigins } from './arrays/simple-edit.js'
import { unsharedParts } from './deferred.js'
import { asOneValue, type Edit, type ElementEdit, isMiddlewareField, type ListEdit } from './edit.js'
import {
  elementIdsOf,
  type IsAssigned,
  identityOf,
  itemIdOf,
  matchElements,
  NEW,
  type ObjectIdentity,
  type Origins,
} from './identity.js'
import { childOf, isAtOrBelow, type Pointer, type PointerSet } from './pointer.js'
import {
  Allowance,
  type ContentOptions,
  checkTopLevel,
  contentOf,
  dataKeys,
  estimateBytes,
  isContentMap,
  isInteger,
  isPlainObject,
  sameValue,
  toScalar,
  type Value,
} from './value.js'

export interface DiffOptions extends Pick<ContentOptions, 'maxDepth' | 'maxKeyBytes' | 'atomic'> {
  /** The limit for the encoded session. Data that is far larger is refused without reading all of it. Default: none. */
  readonly maxBytes?: number | undefined
  /** Integer fields whose changes are written as increments, so that concurrent ones add up. */
  readonly counters?: PointerSet | undefined
  /** Objects and arrays whose content always merges, even if the caller assigned them. */
  readonly merge?: PointerSet | undefined
  /** By default, an object that exists in both versions counts as edited, and an array as assigned. */
  readonly isAssigned?: IsAssigned | undefined
  /** Atomic top-level fields that are known to differ. They are written without decoding their values. */
  readonly differing?: ReadonlySet<string> | undefined
}

/**
 * Returns the edits that turn `base` into `next`. Unchanged fields are not written, so concurrent changes to them
 * survive.
 * @throws INVALID_DATA if `next` contains something that a session cannot hold
 */
export const diff = (base: unknown, next: unknown, options: DiffOptions): Edit[] => {
  const edits: Edit[] = []
  const { maxDepth, maxBytes, maxKeyBytes, counters, atomic, merge, isAssigned, differing } = options
  const allowance = maxBytes === undefined ? undefined : new Allowance(maxBytes, () => estimateBytes(base))
  // Every field is set, so that V8 sees one object shape and the property reads for each key stay fast.
  const context = { maxKeyBytes, counters, atomic, merge, isAssigned, allowance, original: undefined, isInItem: false }
  const [was, current] = unsharedParts(isPlainObject(base) ? base : {}, checkTopLevel(next), differing)
  diffObjects(was, current, '', maxDepth, context, edits)
  // The whole session is atomic, so it is written as one value. But a renewed cookie alone must not undo other writes.
  if (atomic?.has('') && !edits.every(({ path }) => isMiddlewareField(path)))
    return [{ kind: 'whole', path: '', value: toScalar(next, '', maxDepth), was: base }]
  // Another edited field may depend on an array, as a cart's total does, and would not match the merged array. So
  // arrays are written as one value if anything else has changed.
  if (edits.length < 2 || edits.filter(isDependentEdit).length < 2) return edits
  return edits.map((edit) => asOneValueUnlessMerging(edit, options))
}

/** False for edits that do not depend on other data: counters, and the fields of session middleware. */
const isDependentEdit = (edit: Edit): boolean =>
  edit.kind !== 'increment' &&
  !isMiddlewareField(edit.path) &&
  (edit.kind !== 'list' || !hasOnlyInnerEdits(edit, (itemEdit) => !isDependentEdit(itemEdit)))

/** True if no element of an array was added, removed or moved, and all edits inside elements pass a test. */
const hasOnlyInnerEdits = ({ was, elements }: ListEdit, passes: (edit: Edit) => boolean): boolean =>
  (was as unknown[] | undefined)?.length === elements.length &&
  elements.every((element, index) => element.from === index && element.edits.every(passes))

/** Writes an array as one value, unless all its changes are declared to merge. */
const asOneValueUnlessMerging = (edit: Edit, options: Pick<DiffOptions, 'merge' | 'atomic'>): Edit => {
  const isDeclared = (candidate: Edit): boolean =>
    candidate.kind === 'increment' ||
    isInMerge(options, candidate.path) ||
    (candidate.kind === 'list' && hasOnlyInnerEdits(candidate, isDeclared))
  return edit.kind === 'list' && !isDeclared(edit) ? asOneValue(edit) : edit
}

type PlainObject = Record<string, unknown>

interface DiffContext extends Omit<DiffOptions, 'maxDepth' | 'maxBytes' | 'differing'> {
  readonly allowance: Allowance | undefined
  /** Set inside an array that was read as one value. Its items have no identity, so this accepts any converted map. */
  readonly original: ObjectIdentity | undefined
  /** True while an item of an array is being compared. */
  readonly isInItem: boolean
}

/** A field whose new `value` differs from the one that was read (`was`). `within` identifies its object. */
interface ChangedField {
  readonly was: unknown
  readonly value: unknown
  readonly path: Pointer
  readonly maxDepth: number
  readonly within: ObjectIdentity | undefined
}

/** True if `merge` names the path or one of its ancestors, and `atomic` does not name the path. */
const isInMerge = ({ merge, atomic }: Pick<DiffOptions, 'merge' | 'atomic'>, path: Pointer): boolean =>
  merge !== undefined && isAtOrBelow(merge, path) && !atomic?.has(path)

const diffObjects = (
  base: PlainObject,
  next: PlainObject,
  path: Pointer,
  maxDepth: number,
  options: DiffContext,
  edits: Edit[],
): void => {
  const { maxKeyBytes, allowance, atomic, isAssigned, original } = options
  const keys = dataKeys(next, path, maxKeyBytes, allowance, base)
  let sharedKeyCount = 0
  for (const key of keys) {
    const value = next[key]
    const isInBase = Object.hasOwn(base, key)
    if (isInBase) sharedKeyCount++
    const old = isInBase ? base[key] : undefined
    // Fast path: most fields of most updates are unchanged.
    if (Object.is(old, value) && old !== undefined) continue
    const at = childOf(path, key)
    const areObjects = isPlainObject(old) && isPlainObject(value) && maxDepth > 1 && !atomic?.has(at)
    // An object that was edited in place, or is declared in `merge`, is compared by field. Any other is replaced whole.
    if (areObjects && (!isAssigned?.(value, old, at) || (!options.isInItem && isInMerge(options, at))))
      diffObjects(old, value, at, maxDepth - 1, options, edits)
    else if (old === undefined || !sameValue(old, value)) {
      const within = original ?? identityOf(base)
      diffValues({ was: old, value, path: at, maxDepth: maxDepth - 1, within }, options, edits)
    }
  }
  const baseKeys = Object.keys(base)
  if (sharedKeyCount === baseKeys.length) return
  for (const key of baseKeys) {
    if (!Object.hasOwn(next, key))
      edits.push({ kind: 'delete', path: childOf(path, key), within: original ?? identityOf(base), was: base[key] })
  }
}

/** Adds the edit for a changed value: by element for an array, an increment for a counter, and otherwise a set. */
const diffValues = (field: ChangedField, options: DiffContext, edits: Edit[]): void => {
  const { was, value, path, within } = field
  const list = Array.isArray(value) ? listEdit(field, value, options) : undefined
  if (list) edits.push(list)
  else if (
    isInteger(value) &&
    options.counters?.has(path) &&
    (was === undefined || (isInteger(was) && isInteger(value - was)))
  )
    edits.push({ kind: 'increment', path, by: value - ((was as number | undefined) ?? 0), assigned: value, within })
  else pushSet(field, options, edits)
}

/**
 * Adds the edit that sets a field to a new value. Two kinds of fields inside a new object get separate edits:
 * - Counters become increments from 0, so that they add up if two regions create the object.
 * - Under `merge`, the fields beside the object's arrays go into a second change. Concurrently created objects merge
 *   only if their initial fields agree, so a differing `createdAt` would otherwise hide one side's array.
 */
const pushSet = ({ was, value, path, maxDepth, within }: ChangedField, options: DiffContext, edits: Edit[]): void => {
  const { maxKeyBytes, allowance, counters, atomic, merge } = options
  const followUps: Edit[] = []
  const isNew = was === undefined
  // True if the object is created in two changes: first its arrays, then its other fields.
  const isSplit = isNew && !options.isInItem && isInMerge(options, path) && containsArray(value, maxDepth)
  // Takes such a field out of the object's content (by returning true), and queues its own edit.
  const skips = (at: Pointer, item: unknown, depth: number): boolean => {
    if (isInteger(item) && counters?.has(at)) {
      followUps.push({ kind: 'increment', path: at, by: item, isNew, isInitial: true })
      return true
    }
    if (!isSplit || containsArray(item, depth)) return false
    const lateEdits: Edit[] = []
    pushSet({ was: undefined, value: item, path: at, maxDepth: depth, within: undefined }, options, lateEdits)
    for (const edit of lateEdits) followUps.push({ ...edit, isInitial: true, isLate: true })
    return true
  }
  const content = contentOf(value, path, { maxDepth, maxKeyBytes, allowance, atomic, skips })
  const joins = merge && isContentMap(content) ? (at: Pointer) => isInMerge(options, at) : undefined
  edits.push({ kind: 'set', path, value: content, within, was, isNew, joins }, ...followUps)
}

const containsArray = (value: unknown, depth: number): boolean =>
  Array.isArray(value) ||
  (depth > 0 && isPlainObject(value) && Object.values(value).some((child) => containsArray(child, depth - 1)))

const NO_EDITS: readonly Edit[] = []

/** Returns the edit of an array by element, or undefined if the array must be written as one value. */
const listEdit = (field: ChangedField, next: readonly unknown[], options: DiffContext): ListEdit | undefined => {
  const { was, path, maxDepth, within } = field
  if (options.atomic?.has(path)) return undefined
  const isDeclared = isInMerge(options, path)
  const base = Array.isArray(was) ? was : undefined
  const knownOrigins = base && options.isAssigned?.originsOf?.(next, base, path)
  if (!(knownOrigins || isDeclared) || !fitsList(next, path, options.maxKeyBytes)) return undefined
  // The array is too deep or has holes. Writing it as one value raises the error.
  if (maxDepth === 0 || Object.keys(next).length !== next.length) return undefined
  const equalOrigins = new Array<number>(next.length)
  // Remembers matches, because both the search for origins (each item's index in `base`) and the edits need them.
  const isEqual = (from: number, index: number): boolean => {
    if (equalOrigins[index] !== from && sameValue(base![from], next[index])) equalOrigins[index] = from
    return equalOrigins[index] === from
  }
  const origins = isDeclared
    ? declaredOrigins(base ?? [], next, knownOrigins)
    : simpleOrigins(base!, next, knownOrigins!, isEqual, path, options)
  if (origins === undefined) return undefined
  const list = base && (options.original ?? identityOf(base))
  const itemContext = {
    ...options,
    original: list && !elementIdsOf(base) ? isConversion : undefined,
    isInItem: true,
  }
  const elements = origins.map((from, index): ElementEdit => {
    if (from !== NEW && isEqual(from, index)) return { from, edits: NO_EDITS }
    const item = {
      was: base?.[from],
      value: next[index],
      path: `${path}/${index}`,
      maxDepth: maxDepth - 1,
      within: undefined,
    }
    if (from !== NEW)
      return { from, edits: itemEdits(item, knownOrigins !== undefined && knownOrigins[index] !== from, itemContext) }
    return { from: undefined, value: contentOf(item.value, item.path, { ...options, maxDepth: item.maxDepth }) }
  })
  return { kind: 'list', path, within, was, next: next as Value[], list, elements, isDeclared }
}

/**
 * Returns each item's index in `base`, for an array in `merge`. A new value at the index of a removed one counts as an
 * assignment to that element, because two concurrent insertions would shift the other elements.
 */
const declaredOrigins = (
  base: readonly unknown[],
  next: readonly unknown[],
  knownOrigins: Origins | undefined,
): Origins => {
  const origins = matchElements(base, next, knownOrigins)
  const matchedIndexes = new Set(origins)
  const isAssignment = (at: number) => !matchedIndexes.has(at) && itemIdOf(next[at]) === itemIdOf(base[at])
  return origins.map((from, at) => (from === NEW && base.length === next.length && isAssignment(at) ? at : from))
}

/**
 * Returns the edits of one array item. An item is written as one value unless `merge` names it. Its declared fields
 * still merge, unless the item was assigned with other changes.
 * @param isCopy true if the item was matched by value or index, and is not the object that was read
 */
const itemEdits = (item: ChangedField, isCopy: boolean, options: DiffContext): Edit[] => {
  const { was, value, path, maxDepth } = item
  const edits: Edit[] = []
  if (!isPlainObject(was) || !isPlainObject(value) || options.atomic?.has(path)) diffValues(item, options, edits)
  else if (isUnchanged(was, value, path, options)) diffObjects(was, value, path, maxDepth, options, edits)
  else if (isCopy || options.isAssigned?.(value, was, path)) pushSet(item, options, edits)
  else if (isInMerge(options, path)) diffObjects(was, value, path, maxDepth, options, edits)
  else if (hasMergingField(value, path, options)) {
    // Keep the object, so that its counters add up. Rewrite all its other fields, so that they win or lose together.
    diffObjects(was, value, path, maxDepth, options, edits)
    for (const [key, fieldValue] of Object.entries(value)) {
      const field = { was: fieldValue, value: fieldValue, path: childOf(path, key), maxDepth, within: undefined }
      if (sameValue(was[key], fieldValue) && !hasMergingField(fieldValue, field.path, options))
        pushSet(field, options, edits)
    }
  } else pushSet(item, options, edits)
  return edits.map((edit) => asOneValueUnlessMerging(edit, options))
}

/** The edits that create `data` in an empty document. */
export const editsFor = (data: unknown, options: DiffOptions): Edit[] => diff({}, data, options)
