/**
 * Computes the edits (edit.ts) between the data that a caller read and the data that it wants to save. Only changed
 * fields are written, which is what lets concurrent requests merge. The options `counters`, `merge` and `atomic` decide
 * how finely a field is compared.
 */

import { SojournError } from '../errors/errors.js'
import { isThenable } from '../errors/wording.js'
import { Allowance } from './allowance.js'
import { isConversion } from './arrays/conversion.js'
import { fitsList } from './arrays/list.js'
import { hasMergingField, isUnchanged, simpleOrigins } from './arrays/simple-edit.js'
import { isInteger } from './automerge/op.js'
import { asOneValue, type Edit, type ElementEdit, isMiddlewareField, type ListEdit } from './edit.js'
import { elementIdsOf, identityOf, type ObjectIdentity } from './identity.js'
import { assignedBy, type IsAssigned, itemIdOf, matchElements, NEW, type Origins, selfAsSource } from './lineage.js'
import { childOf, isAtOrBelow, type Pointer, type PointerSet } from './pointer.js'
import {
  type ContentOptions,
  checkTopLevel,
  contentOf,
  type Data,
  dataKeys,
  estimateBytes,
  isContentMap,
  isPlainObject,
  mutableCopy,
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
}

/**
 * Returns the edits that turn `base` into `next`. Unchanged fields are not written, so concurrent changes to them
 * survive.
 * @throws INVALID_DATA if `next` contains something that a session cannot hold
 */
export const diff = (base: unknown, next: unknown, options: DiffOptions): Edit[] => {
  const edits: Edit[] = []
  const { maxDepth, maxBytes, maxKeyBytes, counters, atomic, merge, isAssigned } = options
  const allowance = maxBytes === undefined ? undefined : new Allowance(maxBytes, () => estimateBytes(base))
  // This object always has the same shape, which keeps the property reads for each key fast.
  const context = { maxKeyBytes, counters, atomic, merge, isAssigned, allowance, original: undefined, isInItem: false }
  diffObjects(isPlainObject(base) ? base : {}, checkTopLevel(next), '', maxDepth, context, edits)
  // A renewed cookie alone must not undo the writes of others.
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
  (edit.kind !== 'list' || !hasOnlyInnerEdits(edit, (inner) => !isDependentEdit(inner)))

/** True if no element of an array was added, removed or moved, and all edits inside elements pass a test. */
const hasOnlyInnerEdits = ({ was, elements }: ListEdit, passes: (edit: Edit) => boolean): boolean =>
  (was as unknown[] | undefined)?.length === elements.length &&
  elements.every((each, index) => each.from === index && each.edits.every(passes))

/** Writes an array as one value, unless all its changes are declared to merge. */
const asOneValueUnlessMerging = (edit: Edit, options: Pick<DiffOptions, 'merge' | 'atomic'>): Edit => {
  const isDeclared = (each: Edit): boolean =>
    each.kind === 'increment' ||
    isMerged(options, each.path) ||
    (each.kind === 'list' && hasOnlyInnerEdits(each, isDeclared))
  return edit.kind === 'list' && !isDeclared(edit) ? asOneValue(edit) : edit
}

type PlainObject = Record<string, unknown>

interface DiffContext extends Omit<DiffOptions, 'maxDepth' | 'maxBytes'> {
  readonly allowance: Allowance | undefined
  /** Set inside an array that was read as one value. All objects and arrays in it share this identity. */
  readonly original: ObjectIdentity | undefined
  /** True while an item of an array is being compared. */
  readonly isInItem: boolean
}

/** A value that differs from the one that was read. */
interface ChangedField {
  readonly was: unknown
  readonly value: unknown
  readonly path: Pointer
  readonly maxDepth: number
  readonly within: ObjectIdentity | undefined
}

const isMerged = ({ merge, atomic }: Pick<DiffOptions, 'merge' | 'atomic'>, path: Pointer): boolean =>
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
  const keys = dataKeys(next, path, maxKeyBytes, allowance)
  let keptKeys = 0
  for (const key of keys) {
    const value = next[key]
    const isKept = Object.hasOwn(base, key)
    if (isKept) keptKeys++
    const old = isKept ? base[key] : undefined
    // Fast path: most fields of most updates are unchanged.
    if (Object.is(old, value) && old !== undefined) continue
    const at = childOf(path, key)
    const areObjects = isPlainObject(old) && isPlainObject(value) && maxDepth > 1 && !atomic?.has(at)
    if (areObjects && (!isAssigned?.(value, old, at) || (!options.isInItem && isMerged(options, at))))
      diffObjects(old, value, at, maxDepth - 1, options, edits)
    else if (old === undefined || !sameValue(old, value)) {
      const within = original ?? identityOf(base)
      diffValues({ was: old, value, path: at, maxDepth: maxDepth - 1, within }, options, edits)
    }
  }
  const before = Object.keys(base)
  if (keptKeys === before.length) return
  for (const key of before) {
    if (!Object.hasOwn(next, key))
      edits.push({ kind: 'delete', path: childOf(path, key), within: original ?? identityOf(base), was: base[key] })
  }
}

const diffValues = (field: ChangedField, options: DiffContext, edits: Edit[]): void => {
  const { was, value, path, within } = field
  const list = Array.isArray(value) ? listEdit(field, value, options) : undefined
  if (list) edits.push(list)
  else if (
    isInteger(value) &&
    options.counters?.has(path) &&
    (was === undefined || (isInteger(was) && isInteger(value - was)))
  )
    edits.push({ kind: 'increment', path, by: value - ((was as number | undefined) ?? 0), within })
  else assign(field, options, edits)
}

/**
 * Sets a field to a new value. Counters in a new object are written as increments from 0, so that they add up if two
 * regions create it. In `merge`, the fields next to a new object's arrays go into a second change, because different
 * values in them would keep the two objects, and so their arrays, from merging.
 */
const assign = ({ was, value, path, maxDepth, within }: ChangedField, options: DiffContext, edits: Edit[]): void => {
  const { maxKeyBytes, allowance, counters, atomic, merge } = options
  const followUps: Edit[] = []
  const isJoined = was === undefined && !options.isInItem && isMerged(options, path) && containsArray(value, maxDepth)
  const skips = (at: Pointer, item: unknown, depth: number): boolean => {
    if (isInteger(item) && counters?.has(at)) return followUps.push({ kind: 'increment', path: at, by: item }) > 0
    if (!isJoined || containsArray(item, depth)) return false
    const late: Edit[] = []
    assign({ was: undefined, value: item, path: at, maxDepth: depth, within: undefined }, options, late)
    return followUps.push(...late.map((edit) => ({ ...edit, isLate: true }))) > 0
  }
  const content = contentOf(value, path, { maxDepth, maxKeyBytes, allowance, atomic, skips })
  const joins = merge && isContentMap(content) ? (at: Pointer) => isMerged(options, at) : undefined
  edits.push({ kind: 'set', path, value: content, within, was, isNew: was === undefined, joins }, ...followUps)
}

const containsArray = (value: unknown, depth: number): boolean =>
  Array.isArray(value) ||
  (depth > 0 && isPlainObject(value) && Object.values(value).some((inner) => containsArray(inner, depth - 1)))

const NO_EDITS: readonly Edit[] = []

/** Returns the edit of an array by element, or undefined if the array must be written as one value. */
const listEdit = (field: ChangedField, next: readonly unknown[], options: DiffContext): ListEdit | undefined => {
  const { was, path, maxDepth, within } = field
  if (options.atomic?.has(path)) return undefined
  const isDeclared = isMerged(options, path)
  const base = Array.isArray(was) ? was : undefined
  const knownOrigins = base && options.isAssigned?.originsOf?.(next, base, path)
  if (!(knownOrigins || isDeclared) || !fitsList(next, path, options.maxKeyBytes)) return undefined
  // The array is too deep or has holes. Writing it as one value raises the error.
  if (maxDepth === 0 || Object.keys(next).length !== next.length) return undefined
  const equalOrigins = new Array<number>(next.length)
  // Caches its results, because both the search for origins and the edits need them.
  const isEqual = (from: number, index: number): boolean => {
    if (equalOrigins[index] !== from && sameValue(base![from], next[index])) equalOrigins[index] = from
    return equalOrigins[index] === from
  }
  const origins = isDeclared
    ? declaredOrigins(base ?? [], next, knownOrigins)
    : simpleOrigins(base!, next, knownOrigins!, isEqual, path, options)
  if (origins === undefined) return undefined
  const list = base && (options.original ?? identityOf(base))
  const inner = {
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
      return { from, edits: itemEdits(item, knownOrigins !== undefined && knownOrigins[index] !== from, inner) }
    return { from: undefined, value: contentOf(item.value, item.path, { ...options, maxDepth: item.maxDepth }) }
  })
  return { kind: 'list', path, within, was, next: next as Value[], list, elements, isDeclared }
}

/**
 * Matches the elements of an array in `merge`. A new value at a removed one's index counts as an assignment, because
 * two concurrent insertions would shift the other elements.
 */
const declaredOrigins = (
  base: readonly unknown[],
  next: readonly unknown[],
  knownOrigins: Origins | undefined,
): Origins => {
  const origins = matchElements(base, next, knownOrigins)
  const keptKeys = new Set(origins)
  const isAssignment = (at: number) => !keptKeys.has(at) && itemIdOf(next[at]) === itemIdOf(base[at])
  return origins.map((from, at) => (from === NEW && base.length === next.length && isAssignment(at) ? at : from))
}

/**
 * Returns the edits of one array item. An item is written as one value unless `merge` names it. Its declared fields
 * still merge, unless the item was assigned with other changes.
 */
const itemEdits = (item: ChangedField, isCopy: boolean, options: DiffContext): Edit[] => {
  const { was, value, path, maxDepth } = item
  const edits: Edit[] = []
  if (!isPlainObject(was) || !isPlainObject(value) || options.atomic?.has(path)) diffValues(item, options, edits)
  else if (isUnchanged(was, value, path, options)) diffObjects(was, value, path, maxDepth, options, edits)
  else if (isCopy || options.isAssigned?.(value, was, path)) assign(item, options, edits)
  else if (isMerged(options, path)) diffObjects(was, value, path, maxDepth, options, edits)
  else if (hasMergingField(value, path, options)) {
    // Keep the object, so that its counters add up. Rewrite all its other fields, so that they win or lose together.
    diffObjects(was, value, path, maxDepth, options, edits)
    for (const [key, fieldValue] of Object.entries(value)) {
      const field = { was: fieldValue, value: fieldValue, path: childOf(path, key), maxDepth, within: undefined }
      if (sameValue(was[key], fieldValue) && !hasMergingField(fieldValue, field.path, options))
        assign(field, options, edits)
    }
  } else assign(item, options, edits)
  return edits.map((edit) => asOneValueUnlessMerging(edit, options))
}

/** The edits that create `data` in an empty document. */
export const editsFor = (data: unknown, options: DiffOptions): Edit[] => diff({}, data, options)

/** The result of a draft function. */
export interface DraftResult {
  readonly next: Record<string, unknown>
  /** Distinguishes assigned objects from changed ones. */
  readonly isAssigned: IsAssigned
}

/**
 * Returns the result of a draft function, or the draft if it returns nothing.
 * @throws INVALID_OPTION for an async function, because data could change between its read and its write; INVALID_DATA
 * if it does not return a plain object; and the function's own errors
 */
export const runDraft = <T extends object>(data: Data, change: (draft: T) => unknown): DraftResult => {
  const originals = new Map<object, object>()
  const draft = mutableCopy(data, (copy, original) => originals.set(copy, original)) as T
  const result = change(draft)
  if (isThenable(result))
    throw new SojournError('INVALID_OPTION', 'update: the draft function must not be async. Read first, then update', {
      option: 'update',
    })
  return {
    next: checkTopLevel(result === undefined ? draft : result),
    isAssigned: assignedBy((copy) => originals.get(copy), selfAsSource),
  }
}
