/**
 * Builds the view of a document: the plain, frozen data that callers read. After a change, the new view is derived from
 * the previous one, so that unchanged objects are shared and not rebuilt.
 */

import { elementsOf, keysIn, registersOf, searchIn, VALUE } from './arrays/list.js'
import { compareOpIds, type OpId, type Scalar } from './automerge/op.js'
import type { Fold } from './fold.js'
import { elementIdsOf, identify, identifyAs, identifyElements } from './identity.js'
import { isList, isMap, type LiveMap, type Registers, singleValueIn } from './live.js'
import { type Shown, scalarAt, shownAt } from './shown.js'
import { type Data, fromScalar, isShareable, thaw, type Value } from './value.js'

/** The visible data: frozen, with sorted keys, and the same in every region. */
export interface View {
  readonly data: Data
  /** True if several callers can share it, because it has no `Date` or `Uint8Array`, which cannot be frozen. */
  readonly shareable: boolean
}

/** Builds the data from the registers. */
export const materialize = (fold: Fold): View => {
  const whole = singleValueIn(fold.registers)
  if (whole) {
    const data = fromScalar(whole) as Data
    return { data, shareable: isShareable(data) }
  }
  const building = { shareable: true }
  const data = build([fold.registers], building)
  return { data, shareable: building.shareable }
}

/** Returns a view that a caller may keep: it has its own dates and bytes, so that changing them affects nobody else. */
export const viewForCaller = (view: View): View =>
  view.shareable ? view : { data: isolated(view.data) as Data, shareable: false }

/** Copies the dates and bytes in a value, and the objects and arrays around them, which keep their identities. */
const isolated = (value: Value): Value => {
  if (typeof value !== 'object' || value === null) return value
  if (value instanceof Date || value instanceof Uint8Array) return thaw(value)
  let copy: object | undefined
  for (const key of Array.isArray(value) ? value.keys() : Object.keys(value)) {
    const original = (value as Data)[key]!
    const inner = isolated(original)
    if (inner === original) continue
    copy ??= Array.isArray(value) ? [...value] : { ...value }
    ;(copy as Record<string, Value>)[key] = inner
  }
  if (copy === undefined) return value
  identifyAs(copy, value)
  const ids = elementIdsOf(value)
  if (ids) identifyElements(copy, ids)
  return Object.freeze(copy) as Value
}

interface Building {
  shareable: boolean
}

/** @param objects the registers of the merged maps, the latest first */
const build = (objects: readonly Registers[], building: Building): Data => {
  const out: Record<string, Value> = {}
  for (const key of [...keysIn(objects)].sort()) {
    const value = valueAt(objects, key, building)
    if (value !== undefined) out[key] = value
  }
  return Object.freeze(out)
}

/** Returns an element's value from the previous view, if the element is unchanged. */
type Known = (id: string, lists: readonly LiveMap[]) => Value | undefined

const valueAt = (objects: readonly Registers[], key: string, building: Building, known?: Known): Value | undefined => {
  const shown = shownAt(objects, key)
  if (shown === undefined) return undefined
  if (shown.maps)
    return isList(shown.maps[0]!) ? arrayOf(shown, shown.maps, building, known) : objectOf(shown.maps, building)
  const value = fromScalar(scalarAt(objects, key, shown.top))
  if (Array.isArray(value)) identify(value, [shown.top])
  building.shareable &&= isShareable(value)
  return value
}

/** The visible value of a key. */
export const valueIn = (objects: readonly Registers[], key: string): Value | undefined =>
  valueAt(objects, key, { shareable: true })

const arrayOf = ({ top }: Shown, lists: readonly LiveMap[], building: Building, known?: Known): readonly Value[] => {
  const elements = elementsOf(lists)
  const array = Object.freeze(
    elements.map(({ id, maps }) => known?.(id, lists) ?? valueAt(registersOf(maps), VALUE, building)!),
  )
  // A converted array keeps its identity.
  identify(array, isMap(top) ? lists : [top])
  identifyElements(
    array,
    elements.map(({ id }) => id),
  )
  return array
}

const objectOf = (maps: readonly LiveMap[], building: Building): Data => {
  const data = build(registersOf(maps), building)
  identify(data, maps)
  return data
}

/** Builds the view of `after` from that of `before`, sharing unchanged parts. Undefined if all data is one value. */
export const deriveView = (view: View, before: Fold, after: Fold): View | undefined => {
  if (singleValueIn(before.registers) || singleValueIn(after.registers)) return undefined
  const building = { shareable: true }
  const data = derive(view.data, before.registers, after.registers, building)
  return { data, shareable: building.shareable && (view.shareable || isShareable(data)) }
}

/** @param data the data of `before`, which is not merged with other maps */
const derive = (data: Data, before: Registers, after: Registers, building: Building): Data => {
  if (before === after) return data
  let isSame = before.size === after.size
  const changed = new Map<string, Value>()
  for (const [key, register] of after) {
    const old = before.get(key)
    if (old === register) continue
    isSame &&= old !== undefined
    const [was, is] = [old?.length === 1 ? old[0]! : undefined, register.length === 1 ? register[0]! : undefined]
    if (was && is && isMap(was) && isMap(is) && !isList(was) && !isList(is) && compareOpIds(was, is) === 0) {
      const inner = derive(data[key] as Data, was.value.registers, is.value.registers, building)
      if (inner !== data[key]) identify(inner, [is])
      changed.set(key, inner)
    } else changed.set(key, valueAt([after], key, building, unchangedIn(data[key], shownAt([before], key)?.maps))!)
  }
  if (isSame && changed.size === 0) return data
  const out: Record<string, Value> = {}
  for (const key of isSame ? Object.keys(data) : [...after.keys()].sort())
    out[key] = changed.has(key) ? changed.get(key)! : data[key]!
  return Object.freeze(out)
}

/** Returns a lookup for the elements of the previous array whose operations have not changed. */
const unchangedIn = (array: Value | undefined, before: readonly LiveMap[] | undefined): Known | undefined => {
  const ids = Array.isArray(array) ? elementIdsOf(array) : undefined
  if (ids === undefined || before === undefined) return undefined
  const indexOf = searchIn(ids)
  return (id, lists) =>
    lists.length === before.length &&
    lists.every((list, at) => list.value.registers.get(id) === before[at]!.value.registers.get(id))
      ? (array as readonly Value[])[indexOf(id)]
      : undefined
}

/** A scalar that a fast path has set. No object on its path consists of merged maps. */
export interface FieldSet {
  /** Keys from the top down. */
  readonly path: readonly string[]
  readonly value: Scalar
  /** The operation, if the value is an array. */
  readonly id?: OpId
}

/** Updates a view after fields were set. */
export const setInView = (view: View, sets: readonly FieldSet[]): View => {
  let { data, shareable } = view
  for (const { path, value, id } of sets) {
    const shown = fromScalar(value)
    shareable &&= isShareable(shown)
    if (id) identify(shown as object, [id])
    data = withField(data, path, 0, shown)
  }
  return { data, shareable: shareable || isShareable(data) }
}

const withField = (data: Data, path: readonly string[], depth: number, value: Value): Data => {
  const key = path[depth]!
  let inner = value
  if (depth < path.length - 1) {
    const old = data[key] as Data
    const object = withField(old, path, depth + 1, value)
    identifyAs(object, old)
    inner = object
  }
  const isNew = !Object.hasOwn(data, key)
  const names = isNew ? [...Object.keys(data), key].sort() : Object.keys(data)
  // Copied field by field, because a spread can give each object its own hidden class, which is larger than the object.
  const out: Record<string, Value> = {}
  for (const name of names) out[name] = name === key ? inner : data[name]!
  return Object.freeze(out)
}
