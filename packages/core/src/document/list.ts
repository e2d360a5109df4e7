/**
 * A list is a map with a mark under the empty key. Each element is a map under its id, with a position and a value.
 * Removing an element deletes its key, so a list keeps no tombstones, and a concurrent move or edit goes with it.
 */
import { converterOf } from './conversion.js'
import { elementIdsOf } from './identity.js'
import { type LiveMap, type LiveOp, MARK, type Registers } from './live.js'
import type { Change, Op, OpId } from './op.js'
import { keysOf, type Pointer } from './pointer.js'
import { firstPosition } from './position.js'
import { shownAt } from './shown.js'
import { type Content, contentOf, isContentMap, isPlainObject, lengthFault, listMark } from './value.js'

/** The keys of an element's map. */
export const POSITION = 'p'
export const VALUE = 'v'

export interface Element {
  readonly id: string
  readonly position: string
  readonly maps: readonly LiveMap[]
}

/** The visible elements in order. @param lists the lists that are shown as one */
export const elementsOf = (lists: readonly LiveMap[]): Element[] => {
  const objects = registersOf(lists)
  const elements: Element[] = []
  for (const id of keysIn(objects)) {
    const maps = id === MARK ? undefined : shownAt(objects, id)?.maps
    if (maps === undefined) continue
    const fields = registersOf(maps)
    const position = shownAt(fields, POSITION)?.top.value
    if (typeof position === 'string' && shownAt(fields, VALUE)) elements.push({ id, position, maps })
  }
  return elements.sort((a, b) => ((a.position === b.position ? a.id < b.id : a.position < b.position) ? -1 : 1))
}

export const keysIn = (objects: readonly Registers[]): Iterable<string> =>
  objects.length === 1 ? objects[0]!.keys() : new Set(objects.flatMap((registers) => [...registers.keys()]))

export const registersOf = (maps: readonly LiveMap[]): Registers[] => maps.map((map) => map.value.registers)

/** The id that an element gets when its array becomes a list. */
const firstId = (index: number): string => (index + 1).toString(16)

/** The id of each element of an array that was read. */
export const idsOf = (array: readonly unknown[]): readonly string[] =>
  elementIdsOf(array) ?? array.map((_, index) => firstId(index))

/** Larger arrays stay one value, because each write to a list reads all of its operations. */
const MAX_ELEMENTS = 2_048
const MAX_VALUES = 8_192
/** A list takes two levels of maps, so this stays below their limit. */
const MAX_DEPTH = 64

/** True if an array can be a list. Its values need not be valid. */
export const fitsList = (array: readonly unknown[], path: Pointer, maxKeyBytes = Number.POSITIVE_INFINITY): boolean => {
  let left = MAX_VALUES
  const fits = (value: unknown, depth: number): boolean => {
    if (--left < 0 || depth > MAX_DEPTH) return false
    if (Array.isArray(value)) return value.every((item) => fits(item, depth + 1))
    if (!isPlainObject(value)) return true
    for (const key in value) if (lengthFault(key, maxKeyBytes) || !fits(value[key], depth + 1)) return false
    return true
  }
  return array.length <= MAX_ELEMENTS && fits(array, keysOf(path).length)
}

/** The maps and scalars of an element of a stored array. */
export const contentOfElement = (value: unknown): Content => contentOf(value, '', { maxDepth: MAX_DEPTH })

/** The change that converts an array. It depends only on the array's operation, so all regions make the same. */
export const conversionOf = (obj: OpId | undefined, key: string, array: LiveOp, values: readonly unknown[]): Change => {
  const [actor, startOp] = [converterOf(array), array.counter + 1]
  const ops: Op[] = []
  const put = (obj: OpId | undefined, key: string, content: Content): void => {
    const id = { counter: startOp + ops.length, actor }
    if (!isContentMap(content)) return void ops.push({ action: 'set', obj, key, value: content, pred: [] })
    ops.push({ action: 'make', obj, key, pred: [] })
    for (const [name, value] of content) put(id, name, value)
  }
  const list = new Map<string, Content>([[MARK, listMark('')]])
  for (const [index, value] of values.entries())
    list.set(firstId(index), elementContent(firstPosition(index), contentOfElement(value)))
  put(obj, key, list)
  return { actor, seq: 1, startOp, deps: [], ops }
}

export const elementContent = (position: string, value: Content): Content =>
  new Map([
    [POSITION, position],
    [VALUE, value],
  ])
