/**
 * Builds the view of a document: the plain, frozen data that callers read. `materialize` builds it from a decoded
 * document, and encoded/view-reader.ts from the bytes. After a change, `deriveView` and `setInView` build it from the
 * previous view, and share the unchanged objects with it.
 */

import { createIndexFinder, elementsOf, keysIn, registersOf, VALUE } from './arrays/list.js'
import { compareOpIds, type OpId, type Scalar } from './automerge/op.js'
import { DeferredValue, slotsOf, withFields, withoutGetters } from './deferred.js'
import type { FoldedDocument } from './fold.js'
import { copyIdentity, elementIdsOf, identifyElements, setIdentity } from './identity.js'
import { isOrdinaryJson } from './json-text.js'
import { isList, isMap, type LiveMap, type Register, type Registers, singleValueIn } from './live.js'
import { type KeyOrder, SORTED } from './order/key-order.js'
import { inOrder } from './order/shown-order.js'
import { type Data, fromScalar, isPlainObject, mutableCopy, type Value } from './value.js'
import { scalarAt, type VisibleContent, visibleAt } from './visible.js'

/** The visible data: frozen, with its keys in their stored order, and the same in every region. */
export class View {
  /** For Sojourn's own code. It may have getters (deferred.ts), and all readers share its dates and bytes. */
  readonly fields: Data
  /** The order in which `fields` has its keys. */
  readonly order: KeyOrder
  #sharedData: Data | undefined

  constructor(fields: Data, order = SORTED) {
    this.fields = fields
    this.order = order
  }

  /** Returns the view of a later state, whose keys it puts in order. @param fields share their unchanged parts with these */
  next(order: KeyOrder, fields = this.fields): View {
    if (fields === this.fields && order.text === this.order.text) return this
    return new View(inOrder(fields, order, this.fields, this.order), order)
  }

  /** For callers: without getters, and with their own dates and bytes, which cannot be frozen. */
  get data(): Data {
    if (this.#sharedData) return this.#sharedData
    const data = withoutGetters(this.fields)
    const copy = copyMutableParts(data) as Data
    if (copy === data) this.#sharedData = data
    return copy
  }

  /** True if all callers get this same data. */
  isShared(data: Data): boolean {
    return data === this.#sharedData
  }
}

/** Builds the view of a document from scratch. */
export const materialize = (fold: FoldedDocument, order = SORTED): View => {
  const whole = singleValueIn(fold.registers)
  return new View(whole ? (fromScalar(whole, order) as Data) : inOrder(buildObject([fold.registers]), order), order)
}

/** Copies only the dates and bytes in a value, and the objects and arrays around them, which keep their identities. */
const copyMutableParts = (value: Value): Value => {
  if (typeof value !== 'object' || value === null || isOrdinaryJson(value)) return value
  if (!Array.isArray(value) && !isPlainObject(value)) return mutableCopy(value)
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

/** @param objects the registers of the merged maps, the latest first */
const buildObject = (objects: readonly Registers[]): Data => {
  const data: Record<string, Value> = {}
  for (const key of [...keysIn(objects)].sort()) {
    const value = valueIn(objects, key)
    if (value !== undefined) data[key] = value
  }
  return Object.freeze(data)
}

/** Returns an element's value from the previous view, if the element is unchanged. */
type ElementCache = (id: string, lists: readonly LiveMap[]) => Value | undefined

export const valueIn = (objects: readonly Registers[], key: string, cache?: ElementCache): Value | undefined => {
  const visible = visibleAt(objects, key)
  if (visible === undefined) return undefined
  if (visible.maps) return isList(visible.maps[0]!) ? arrayOf(visible, visible.maps, cache) : objectOf(visible.maps)
  const value = fromScalar(scalarAt(objects, key, visible.winner))
  if (Array.isArray(value)) setIdentity(value, [visible.winner])
  return value
}

const arrayOf = ({ winner }: VisibleContent, lists: readonly LiveMap[], cache?: ElementCache): readonly Value[] => {
  const elements = elementsOf(lists)
  const array = Object.freeze(elements.map(({ id, maps }) => cache?.(id, lists) ?? valueIn(registersOf(maps), VALUE)!))
  // A converted array keeps its identity.
  setIdentity(array, isMap(winner) ? lists : [winner])
  const ids = elements.map(({ id }) => id)
  identifyElements(array, ids)
  return array
}

const objectOf = (maps: readonly LiveMap[]): Data => {
  const data = buildObject(registersOf(maps))
  setIdentity(data, maps)
  return data
}

/** Builds the view of `after` from that of `before`, sharing unchanged parts. Undefined if all data is one value. */
export const deriveView = (
  view: View,
  before: FoldedDocument,
  after: FoldedDocument,
  order = view.order,
): View | undefined => {
  if (singleValueIn(before.registers) || singleValueIn(after.registers)) return undefined
  return view.next(order, deriveObject(view.fields, before.registers, after.registers))
}

/** Rebuilds only the fields whose registers differ. @param data the view of `before`, a single unmerged map */
const deriveObject = (data: Data, before: Registers, after: Registers): Data => {
  if (before === after) return data
  const changed = new Map<string, Value | undefined>()
  for (const key of before.keys()) if (!after.has(key)) changed.set(key, undefined)
  for (const [key, register] of after) {
    const old = before.get(key)
    if (old === register) continue
    const was = singleObjectIn(old)
    const current = singleObjectIn(register)
    if (was && current && compareOpIds(was, current) === 0) {
      // The key holds the same object as before, so only its content can differ.
      const child = deriveObject(data[key] as Data, was.value.registers, current.value.registers)
      if (child !== data[key]) setIdentity(child, [current])
      changed.set(key, child)
    } else changed.set(key, valueIn([after], key, elementCacheOf(data[key], visibleAt([before], key)?.maps)))
  }
  return changed.size === 0 ? data : withFields(data, changed)
}

/** Returns the only operation of a key, if it is a map and not a list. */
const singleObjectIn = (register: Register | undefined): LiveMap | undefined =>
  register?.length === 1 && isMap(register[0]!) && !isList(register[0]) ? register[0] : undefined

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

/** A scalar, or the new view of a list (encoded/list-splice.ts). */
export type FieldAssignment = ScalarAssignment | { readonly path: readonly string[]; readonly array: readonly Value[] }

/**
 * True if a view has a decoded object or array that {@link setInView} would keep. Otherwise, reading the new bytes costs
 * about the same, happens only if somebody uses the data, and lets the old bytes go.
 */
export const savesDecoding = ({ fields }: View, sets: readonly FieldAssignment[]): boolean => {
  if (sets.some((set) => 'array' in set || set.path.length > 1)) return true
  const slots = slotsOf(fields)
  for (const key in slots) {
    const slot = slots[key]
    const value = slot instanceof DeferredValue ? slot.decoded : slot
    if (typeof value === 'object' && value !== null && !sets.some(({ path }) => path[0] === key)) return true
  }
  return false
}

/** Returns the view with these fields set, without consulting the document. */
export const setInView = (view: View, sets: readonly FieldAssignment[], order = view.order): View => {
  let { fields } = view
  let isInOrder = order === view.order
  for (const set of sets) {
    const visible = 'array' in set ? set.array : fromScalar(set.value)
    isInOrder &&= typeof visible !== 'object' && hasField(fields, set.path)
    if ('id' in set) setIdentity(visible as object, [set.id!])
    fields = withValueAt(fields, set.path, 0, visible)
  }
  return isInOrder ? new View(fields, order) : view.next(order, fields)
}

const hasField = (data: Data, path: readonly string[], depth = 0): boolean =>
  depth === path.length - 1 ? Object.hasOwn(data, path[depth]!) : hasField(data[path[depth]!] as Data, path, depth + 1)

const withValueAt = (data: Data, path: readonly string[], depth: number, value: Value): Data => {
  const key = path[depth]!
  const child = depth < path.length - 1 ? withValueAt(data[key] as Data, path, depth + 1, value) : value
  const object = withFields(data, new Map().set(key, child))
  if (depth > 0) copyIdentity(object, data)
  return object
}
