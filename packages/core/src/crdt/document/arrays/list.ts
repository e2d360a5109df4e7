/**
 * The layout of a list, which is how a document stores an array whose elements merge one by one.
 *
 * A list is a map with a tag under the empty key, and one map for each element under the element's id:
 *
 *   { '': <list tag>, '1': { p: 'V---', v: 'tea' }, '2': { p: 'V--0', v: 'cup' } }
 *
 * Elements are sorted by their position `p` (position.ts). Removing an element deletes its key, so a list keeps no
 * tombstones, and a concurrent move or edit of that element is dropped. Automerge's own lists would keep a tombstone
 * for every removed element, because a record has no history to compact.
 */

import { type Change, NO_PREDS, type Op, type OpId } from '../automerge/op.js'
import { elementIdsOf } from '../identity.js'
import { isMap, type LiveMap, type LiveOp, type Registers, TAG_KEY } from '../live.js'
import { SORTED, sortedKeysOf } from '../order/key-order.js'
import { inOrder } from '../order/shown-order.js'
import { keysOf, type Pointer } from '../pointer.js'
import { asScalar, type Content, contentOf, isPlainObject, lengthFault, listTag, type Value } from '../value.js'
import { visibleAt } from '../visible.js'
import { conversionActorOf } from './conversion.js'
import { initialPosition } from './position.js'

/** The two keys of an element's map. */
export const POSITION = 'p'
export const VALUE = 'v'

export interface Element {
  readonly id: string
  readonly position: string
  /** The map with its position and value. There are several if regions added the same element concurrently. */
  readonly maps: readonly LiveMap[]
  /** Its index among the visible elements. */
  index: number
}

/** Returns the visible elements in order. @param lists concurrently created lists that are merged into one */
export const elementsOf = (lists: readonly LiveMap[]): Element[] => {
  const objects = registersOf(lists)
  const elements: Element[] = []
  for (const id of keysIn(objects)) {
    if (id === TAG_KEY) continue
    const register = objects.length === 1 ? objects[0]!.get(id) : undefined
    const isSingleMap = register?.length === 1 && isMap(register[0]!)
    const maps = isSingleMap ? (register as readonly LiveMap[]) : visibleAt(objects, id)?.maps
    const position = maps && positionOf(maps)
    if (typeof position === 'string') elements.push({ id, position, maps: maps!, index: elements.length })
  }
  // Elements are usually stored in order already, which saves the sort.
  if (elements.every((element, at) => at === 0 || compareElements(elements[at - 1]!, element) < 0)) return elements
  for (const [index, element] of elements.sort(compareElements).entries()) element.index = index
  return elements
}

type Placed = Pick<Element, 'id' | 'position'>

export const compareElements = (a: Placed, b: Placed): number =>
  a.position < b.position || (a.position === b.position && a.id < b.id) ? -1 : 1

const positionOf = (maps: readonly LiveMap[]): unknown => {
  const cached = maps.length === 1 ? maps[0]!.value.position : undefined
  if (cached !== undefined) return cached
  const fields = registersOf(maps)
  return visibleAt(fields, VALUE) && visibleAt(fields, POSITION)?.winner.value
}

/** Returns an `indexOf` for `ids` that is cheap for lookups in order. It builds a table only when its guess fails. */
export const createIndexFinder = (ids: readonly string[]): ((id: string) => number) => {
  let expectedIndex = 0
  let indexes: Map<string, number> | undefined
  return (id) => {
    if (ids[expectedIndex + 1] === id) expectedIndex++
    if (ids[expectedIndex] === id) return expectedIndex++
    indexes ??= new Map(ids.map((other, index) => [other, index]))
    expectedIndex = (indexes.get(id) ?? -1) + 1
    return expectedIndex - 1
  }
}

export const keysIn = (objects: readonly Registers[]): Iterable<string> =>
  objects.length === 1 ? objects[0]!.keys() : new Set(objects.flatMap((registers) => [...registers.keys()]))

export const registersOf = (maps: readonly LiveMap[]): Registers[] => maps.map((map) => map.value.registers)

/** The id that an element gets when its array becomes a list. */
const initialElementId = (index: number): string => (index + 1).toString(16)

/** The id of each element of an array that was read. */
export const idsOf = (array: readonly unknown[]): readonly string[] =>
  elementIdsOf(array) ?? array.map((_, index) => initialElementId(index))

/** Larger arrays stay one value, because each write to a list reads all of its operations. */
const MAX_LIST_ELEMENTS = 2_048
const MAX_VALUES = 8_192
/** Each level of lists takes two levels of maps, so this stays below `MAX_MAP_DEPTH`. */
const MAX_DEPTH = 64

/** True if an array is small and shallow enough to be stored as a list. This does not validate its values. */
export const fitsList = (array: readonly unknown[], path: Pointer, maxKeyBytes = Number.POSITIVE_INFINITY): boolean => {
  let valuesLeft = MAX_VALUES
  const fits = (value: unknown, depth: number): boolean => {
    if (--valuesLeft < 0 || depth > MAX_DEPTH) return false
    if (typeof value !== 'object') return true
    if (Array.isArray(value)) return value.every((item) => fits(item, depth + 1))
    if (!isPlainObject(value)) return true
    for (const key in value) if (lengthFault(key, maxKeyBytes) || !fits(value[key], depth + 1)) return false
    return true
  }
  return array.length <= MAX_LIST_ELEMENTS && fits(array, keysOf(path).length)
}

/** Converts one item of a stored array to the maps and scalars of a list element. */
export const contentOfElement = (value: unknown): Content => contentOf(value, '', { maxDepth: MAX_DEPTH })

/**
 * Builds the change that converts an array to a list (conversion.ts). Every region builds the identical change, because
 * the keys of the values are sorted, in whichever order they are given.
 */
export const conversionOf = (obj: OpId | undefined, key: string, array: LiveOp, values: readonly Value[]): Change => {
  const actor = conversionActorOf(array)
  const startOp = array.counter + 1
  const ops: Op[] = []
  const make = (parent: OpId | undefined, name: string): OpId => {
    ops.push({ action: 'make', obj: parent, key: name, pred: NO_PREDS })
    return { counter: startOp + ops.length - 1, actor }
  }
  const put = (parent: OpId, name: string, value: Value): void => {
    if (isPlainObject(value)) {
      const map = make(parent, name)
      for (const field of sortedKeysOf(value)) put(map, field, value[field] as Value)
    } else ops.push({ action: 'set', obj: parent, key: name, value: asScalar(inOrder(value, SORTED)), pred: NO_PREDS })
  }
  const list = make(obj, key)
  ops.push({ action: 'set', obj: list, key: TAG_KEY, value: listTag(''), pred: NO_PREDS })
  for (let index = 0; index < values.length; index++) {
    const element = make(list, initialElementId(index))
    put(element, POSITION, initialPosition(index))
    put(element, VALUE, values[index]!)
  }
  return { actor, seq: 1, startOp, deps: [], ops }
}

export const elementContent = (position: string, value: Content): Content =>
  new Map([
    [POSITION, position],
    [VALUE, value],
  ])
