/** Finds the field of an edit in a document. */

import { type Element, VALUE } from './arrays/list.js'
import type { Edit, ListEdit } from './edit.js'
import { isList, type LiveMap, type Registers } from './live.js'
import { keysOf, type Pointer } from './pointer.js'
import { type Shown, shownAt } from './shown.js'
import { isArrayScalar, isAtomicObject, isConverted } from './value.js'

/** The maps that are shown as one object, the visible one first; undefined stands for the root. */
export type Objects = readonly (LiveMap | undefined)[]

export type ReadRegisters = (map: LiveMap | undefined) => Registers

/** The root, or the element of a list, to which edits belong. */
export interface EditScope {
  readonly objects: Objects
  /** The start of the edits' paths. */
  readonly path: Pointer
  /** The same with `*` for each element. */
  readonly pattern: Pointer
  /** True for an element that was found by its value, so that its objects have other identities. */
  readonly isByValue?: boolean
}

export const ROOT: EditScope = { objects: [undefined], path: '', pattern: '' }

/** The pointer of an edit, with `*` for each element. */
export const patternOf = (edit: Edit, scope: EditScope): Pointer => scope.pattern + edit.path.slice(scope.path.length)

/** @param index the element's index in the edit */
export const scopeOf = (
  edit: ListEdit,
  outer: EditScope,
  shown: Shown,
  index: number,
  { maps }: Element,
): EditScope => ({
  objects: maps,
  path: `${edit.path}/${index}`,
  pattern: `${patternOf(edit, outer)}/*`,
  isByValue: !wasRead(edit, shown),
})

/** The position of a field, which may be inside an object that is one register. */
export interface FieldSlot {
  readonly objects: Objects
  readonly key: string
  /** The content of the key. */
  readonly shown: Shown | undefined
  /** The rest of the path, inside the register. */
  readonly rest: readonly string[]
}

/** Undefined if the object does not exist, or is not the one on which the edit was made. */
export const fieldSlotOf = ({ path, within }: Edit, read: ReadRegisters, scope: EditScope): FieldSlot | undefined => {
  const segments = scope === ROOT ? keysOf(path) : [VALUE, ...keysOf(path.slice(scope.path.length))]
  let { objects } = scope
  for (const [index, key] of segments.slice(0, -1).entries()) {
    const shown = shownAt(objects.map(read), key)
    if (shown === undefined || showsArray(shown)) return undefined
    if (shown.maps) objects = shown.maps
    else return isAtomicObject(shown.top.value) ? { objects, key, shown, rest: segments.slice(index + 1) } : undefined
  }
  if (within && !objects.some((map) => map && within(map)) && !scope.isByValue) return undefined
  const key = segments.at(-1)!
  return { objects, key, shown: shownAt(objects.map(read), key), rest: [] }
}

export const showsArray = ({ top }: Shown): boolean => isList(top) || isArrayScalar(top.value) || isConverted(top.value)

/** True if a key is known to have the array on which the edit was made. */
export const wasRead = ({ list }: ListEdit, { top, maps }: Shown): boolean =>
  list !== undefined && (list(top) || maps?.some(list) === true)

/** The map that holds the visible value; the first one if there is no value. */
export const containingMapOf = (
  { objects, key, shown }: Omit<FieldSlot, 'rest'>,
  read: ReadRegisters,
): LiveMap | undefined => (shown ? objects.find((map) => read(map).get(key)?.includes(shown.top)) : objects[0])
