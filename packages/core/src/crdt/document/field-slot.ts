/**
 * Resolves the path of an edit, such as `/cart/tea`, to a key in a map of the current document. On the way, an object
 * may consist of several merged maps (visible.ts), be an element of a list (arrays/list.ts), or be stored as one value
 * (an atomic object). Resolution fails if the edit's object has been replaced or deleted.
 */

import { type Element, VALUE } from './arrays/list.js'
import type { Edit, ListEdit } from './edit.js'
import { isList, type LiveMap, type Registers } from './live.js'
import { keysOf, type Pointer } from './pointer.js'
import { isArrayScalar, isAtomicObject, isConverted } from './value.js'
import { type VisibleContent, visibleAt } from './visible.js'

/** The maps that form one object (several after concurrent creations), the latest first. Undefined is the root. */
export type MergedMaps = readonly (LiveMap | undefined)[]

/** Returns the fields of a map, or those of the root for undefined. */
export type ReadRegisters = (map: LiveMap | undefined) => Registers

/** Reads the maps of a document that no change is editing. */
export const readerOf =
  (root: Registers): ReadRegisters =>
  (map) =>
    map?.value.registers ?? root

/** The root, or the list element, from which the paths of edits are resolved. */
export interface EditScope {
  readonly objects: MergedMaps
  /** The prefix of the edits' paths. */
  readonly path: Pointer
  /** The same prefix with `*` for each array index, as conflicts report it. */
  readonly pattern: Pointer
  /** True for an element that was matched by value, whose objects therefore have different identities. */
  readonly isByValue?: boolean
}

export const ROOT_SCOPE: EditScope = { objects: [undefined], path: '', pattern: '' }

/** The pointer of an edit, with `*` for each element. */
export const patternOf = (edit: Edit, scope: EditScope): Pointer => scope.pattern + edit.path.slice(scope.path.length)

/** Returns the scope for the edits inside an element. @param index the element's index in the new array */
export const scopeOf = (
  edit: ListEdit,
  outerScope: EditScope,
  visible: VisibleContent,
  index: number,
  { maps }: Element,
): EditScope => ({
  objects: maps,
  path: `${edit.path}/${index}`,
  pattern: `${patternOf(edit, outerScope)}/*`,
  isByValue: !isArrayThatWasRead(edit, visible),
})

/** The location of a field, which may be inside an atomic object. */
export interface FieldSlot {
  readonly objects: MergedMaps
  readonly key: string
  /** The key's visible content; undefined if the field is empty. */
  readonly visible: VisibleContent | undefined
  /** The rest of the path if the key holds an atomic object (one that is stored as a single value); otherwise empty. */
  readonly rest: readonly string[]
}

/** Finds the field of an edit. Returns undefined if its object no longer exists or has been replaced. */
export const fieldSlotOf = ({ path, within }: Edit, read: ReadRegisters, scope: EditScope): FieldSlot | undefined => {
  // A list element keeps its content under the key `VALUE`.
  const segments = scope === ROOT_SCOPE ? keysOf(path) : [VALUE, ...keysOf(path.slice(scope.path.length))]
  let { objects } = scope
  for (const [index, key] of segments.slice(0, -1).entries()) {
    const visible = visibleAt(objects.map(read), key)
    if (visible === undefined || isVisibleArray(visible)) return undefined
    if (visible.maps) objects = visible.maps
    else
      return isAtomicObject(visible.winner.value)
        ? { objects, key, visible, rest: segments.slice(index + 1) }
        : undefined
  }
  // The path leads to an object, but it must also be the object that the caller read.
  if (within && !objects.some((map) => map && within(map)) && !scope.isByValue) return undefined
  const key = segments.at(-1)!
  return { objects, key, visible: visibleAt(objects.map(read), key), rest: [] }
}

export const isVisibleArray = ({ winner }: VisibleContent): boolean =>
  isList(winner) || isArrayScalar(winner.value) || isConverted(winner.value)

/** True if the key provably still holds the array that the edit was made on. */
export const isArrayThatWasRead = ({ list }: ListEdit, { winner, maps }: VisibleContent): boolean =>
  list !== undefined && (list(winner) || maps?.some(list) === true)

/** Returns the merged map that holds the field's visible value, or the first map if the field is empty. */
export const containingMapOf = (
  { objects, key, visible }: Omit<FieldSlot, 'rest'>,
  read: ReadRegisters,
): LiveMap | undefined => (visible ? objects.find((map) => read(map).get(key)?.includes(visible.winner)) : objects[0])
