/**
 * Builds the view of a document: the plain, frozen data that callers read. `materialize` builds it from scratch. After
 * a change, `deriveView` and `setInView` build it from the previous view, and share the unchanged objects with it.
 */

import { createIndexFinder, elementsOf, keysIn, registersOf, VALUE } from './arrays/list.js'
import { compareOpIds, type OpId, type Scalar } from './automerge/op.js'
import type { FoldedDocument } from './fold.js'
import { copyIdentity, elementIdsOf, identifyElements, setIdentity } from './identity.js'
import { isList, isMap, type LiveMap, type Registers, singleValueIn } from './live.js'
import { type Data, fromScalar, isShareable, mutableCopy, type Value } from './value.js'
import { scalarAt, type VisibleContent, visibleAt } from './visible.js'

/** The visible data: frozen, with sorted keys, and the same in every region. */
export interface View {
  readonly data: Data
  /** True if several callers can share it, because it has no `Date` or `Uint8Array`, which cannot be frozen. */
  readonly shareable: boolean
}

/** Builds the view of a document from scratch. */
export const materialize = (fold: FoldedDocument): View => {
  const whole = singleValueIn(fold.registers)
  if (whole) {
    const data = fromScalar(whole) as Data
    return { data, shareable: isShareable(data) }
  }
  const state = { shareable: true }
  const data = buildObject([fold.registers], state)
  return { data, shareable: state.shareable }
}

/** Returns a view that a caller may keep: it has its own dates and bytes, so that changing them affects nobody else. */
export const viewForCaller = (view: View): View =>
  view.shareable ? view : { data: copyMutableParts(view.data) as Data, shareable: false }

/** Copies the dates and bytes in a value, and the objects and arrays around them, which keep their identities. */
const copyMutableParts = (value: Value): Value => {
  if (typeof value !== 'object' || value === null) return value
  if (value instanceof Date || value instanceof Uint8Array) return mutableCopy(value)
  let copy: object | undefined
  for (const key of Array.isArray(value) ? value.keys() : Object.keys(value)) {
    const original = (value as Data)[key]!
    const child = copyMutableParts(original)
    if (child === original) continue
    copy ??= Array.isArray(value) ? [...value] : { ...value }
    ;(copy as Record<string, Value>)[key] = child
  }
  if (copy === undefined) return value
  copyIdentity(copy, value)
  const ids = elementIdsOf(value)
  if (ids) identifyElements(copy, ids)
  return Object.freeze(copy) as Value
}

interface BuildState {
  shareable: boolean
}

/** @param objects the registers of the merged maps, the latest first */
const buildObject = (objects: readonly Registers[], state: BuildState): Data => {
  const data: Record<string, Value> = {}
  for (const key of [...keysIn(objects)].sort()) {
    const value = valueAt(objects, key, state)
    if (value !== undefined) data[key] = value
  }
  return Object.freeze(data)
}

/** Returns an element's value from the previous view, if the element is unchanged. */
type ElementCache = (id: string, lists: readonly LiveMap[]) => Value | undefined

const valueAt = (
  objects: readonly Registers[],
  key: string,
  state: BuildState,
  cache?: ElementCache,
): Value | undefined => {
  const visible = visibleAt(objects, key)
  if (visible === undefined) return undefined
  if (visible.maps)
    return isList(visible.maps[0]!) ? arrayOf(visible, visible.maps, state, cache) : objectOf(visible.maps, state)
  const value = fromScalar(scalarAt(objects, key, visible.winner))
  if (Array.isArray(value)) setIdentity(value, [visible.winner])
  state.shareable &&= isShareable(value)
  return value
}

export const valueIn = (objects: readonly Registers[], key: string): Value | undefined =>
  valueAt(objects, key, { shareable: true })

const arrayOf = (
  { winner }: VisibleContent,
  lists: readonly LiveMap[],
  state: BuildState,
  cache?: ElementCache,
): readonly Value[] => {
  const elements = elementsOf(lists)
  const array = Object.freeze(
    elements.map(({ id, maps }) => cache?.(id, lists) ?? valueAt(registersOf(maps), VALUE, state)!),
  )
  // A converted array keeps its identity.
  setIdentity(array, isMap(winner) ? lists : [winner])
  identifyElements(
    array,
    elements.map(({ id }) => id),
  )
  return array
}

const objectOf = (maps: readonly LiveMap[], state: BuildState): Data => {
  const data = buildObject(registersOf(maps), state)
  setIdentity(data, maps)
  return data
}

/** Builds the view of `after` from that of `before`, sharing unchanged parts. Undefined if all data is one value. */
export const deriveView = (view: View, before: FoldedDocument, after: FoldedDocument): View | undefined => {
  if (singleValueIn(before.registers) || singleValueIn(after.registers)) return undefined
  const state = { shareable: true }
  const data = deriveObject(view.data, before.registers, after.registers, state)
  return { data, shareable: state.shareable && (view.shareable || isShareable(data)) }
}

/** Rebuilds only the fields whose registers differ. @param data the view of `before`, a single unmerged map */
const deriveObject = (data: Data, before: Registers, after: Registers, state: BuildState): Data => {
  if (before === after) return data
  let hasSameKeys = before.size === after.size
  const changed = new Map<string, Value>()
  for (const [key, register] of after) {
    const old = before.get(key)
    if (old === register) continue
    hasSameKeys &&= old !== undefined
    const [was, current] = [old?.length === 1 ? old[0]! : undefined, register.length === 1 ? register[0]! : undefined]
    if (
      was &&
      current &&
      isMap(was) &&
      isMap(current) &&
      !isList(was) &&
      !isList(current) &&
      compareOpIds(was, current) === 0
    ) {
      // The key holds the same object as before, so only its content can differ.
      const child = deriveObject(data[key] as Data, was.value.registers, current.value.registers, state)
      if (child !== data[key]) setIdentity(child, [current])
      changed.set(key, child)
    } else changed.set(key, valueAt([after], key, state, elementCacheOf(data[key], visibleAt([before], key)?.maps))!)
  }
  if (hasSameKeys && changed.size === 0) return data
  const result: Record<string, Value> = {}
  for (const key of hasSameKeys ? Object.keys(data) : [...after.keys()].sort())
    result[key] = changed.has(key) ? changed.get(key)! : data[key]!
  return Object.freeze(result)
}

/** Returns a lookup for the elements of the previous array whose operations have not changed. */
const elementCacheOf = (array: Value | undefined, before: readonly LiveMap[] | undefined): ElementCache | undefined => {
  const ids = Array.isArray(array) ? elementIdsOf(array) : undefined
  if (ids === undefined || before === undefined) return undefined
  const indexOf = createIndexFinder(ids)
  return (id, lists) =>
    lists.length === before.length &&
    lists.every((list, at) => list.value.registers.get(id) === before[at]!.value.registers.get(id))
      ? (array as readonly Value[])[indexOf(id)]
      : undefined
}

/** A field that a fast path (encoded/splice.ts) has set to a scalar. No object on its path consists of merged maps. */
export interface ScalarAssignment {
  /** Keys from the top down. */
  readonly path: readonly string[]
  readonly value: Scalar
  /** The operation, if the value is an array. */
  readonly id?: OpId
}

/** A scalar, or the shareable new view of a list (encoded/list-splice.ts). */
export type FieldAssignment = ScalarAssignment | { readonly path: readonly string[]; readonly array: readonly Value[] }

/** Returns the view with these fields set, without consulting the document. */
export const setInView = (view: View, sets: readonly FieldAssignment[]): View => {
  let { data, shareable } = view
  for (const set of sets) {
    const visible = 'array' in set ? set.array : fromScalar(set.value)
    if ('value' in set) shareable &&= isShareable(visible)
    if ('id' in set) setIdentity(visible as object, [set.id!])
    data = withField(data, set.path, 0, visible)
  }
  return { data, shareable: shareable || isShareable(data) }
}

const withField = (data: Data, path: readonly string[], depth: number, value: Value): Data => {
  const key = path[depth]!
  let child = value
  if (depth < path.length - 1) {
    const old = data[key] as Data
    const object = withField(old, path, depth + 1, value)
    copyIdentity(object, old)
    child = object
  }
  const isNew = !Object.hasOwn(data, key)
  const names = isNew ? [...Object.keys(data), key].sort() : Object.keys(data)
  // Copied field by field, because a spread can give each object its own hidden class, which is larger than the object.
  const result: Record<string, Value> = {}
  for (const name of names) result[name] = name === key ? child : data[name]!
  return Object.freeze(result)
}
