/**
 * Translates edits (edit.ts) into the Automerge operations of one change. mutate.ts uses one `Author` for each change.
 *
 * An edit names its field by a path, such as `/cart/tea`. An operation names it by the id of a map and a key, and lists
 * the operations that it overwrites (its predecessors, `pred`). The author looks these up in the current document. An
 * edit whose object has been replaced or deleted since the caller read it is dropped, and reported.
 */
import { contentOfElement, type Element, elementContent, elementsOf, fitsList, POSITION } from './arrays/list.js'
import {
  addedByOthers,
  arrangeElements,
  elementsRead,
  holdsSubstituteOf,
  idsByValue,
  mayBeAmong,
  type OrderedElement,
  seedOf,
  substituteIn,
  valueOfElement,
  withLateSubstitutesAdded,
  withoutDuplicateAdds,
} from './arrays/list-order.js'
import { fillPositions } from './arrays/position.js'
import { type Change, compareOpIds, NO_PREDS, type Op, type OpId, type Scalar } from './automerge/op.js'
import type { ConflictSet } from './conflict.js'
import { asOneValue, type Edit, type Increment, type ListEdit, type SetEdit } from './edit.js'
import {
  containingMapOf,
  type EditScope,
  type FieldSlot,
  fieldSlotOf,
  isArrayThatWasRead,
  isVisibleArray,
  type MergedMaps,
  patternOf,
  type ReadRegisters,
  ROOT_SCOPE,
  scopeOf,
} from './field-slot.js'
import { FoldDraft } from './fold-draft.js'
import { elementIdOf, tokenOf } from './identity.js'
import { checkIncrementable, notIncrementable } from './increment.js'
import { clampCount, formatOpId, idOf, isList, type LiveMap, type Register, type Registers, TAG_KEY } from './live.js'
import { childOf, keysOf, type Pointer, parentOf } from './pointer.js'
import {
  asScalar,
  type Content,
  contentToValue,
  type Data,
  fromScalar,
  isArrayScalar,
  isContentMap,
  isInteger,
  listTag,
  sameValue,
  type Value,
  wholeData,
} from './value.js'
import { valueIn } from './view.js'
import { MAX_MERGED_MAPS, scalarAt, sumAt, type VisibleContent, visibleAt } from './visible.js'

export interface AuthorOptions extends Pick<Change, 'actor' | 'startOp' | 'time'> {
  /** True if new arrays are written as lists. */
  readonly prefersLists: boolean
  readonly maxKeyBytes: number | undefined
  readonly conflicts: ConflictSet | undefined
  /** The maps that the write has created, by their pointers. The author adds to those of the write's earlier change. */
  readonly createdMaps: Map<Pointer, OpId>
}

/** A key in an object, with the maps that form the object (`objects`) and the key's current content (`visible`). */
type Field = Omit<FieldSlot, 'rest'>

/** A value's pointer, and the test that tells which arrays inside it merge with concurrently created ones. */
type ValueTarget = Pick<SetEdit, 'path' | 'joins'>

/** Collects the operations of one change. Each edit sees the results of the earlier ones. */
export class Author {
  readonly ops: Op[] = []
  readonly #options: AuthorOptions
  readonly #draft: FoldDraft
  readonly #readRegisters: ReadRegisters = (map) => (map ? this.#draft.registersIn(map) : this.#draft.root)
  /** Edited atomic objects (stored as one value). `finish` writes them, because a change may write a key only once. */
  readonly #editedAtomics = new Map<string, Field & { readonly data: Data }>()

  constructor(registers: Registers, options: AuthorOptions) {
    this.#options = options
    this.#draft = new FoldDraft(registers, options)
  }

  /** Returns the fields of the document's root after all edits. */
  finish(): Registers {
    for (const atomic of this.#editedAtomics.values()) this.#set(atomic, asScalar(atomic.data))
    return this.#draft.finish()
  }

  /** Adds the operations for one edit. @param scope the list element that contains the edit, if any */
  write(edit: Edit, scope: EditScope = ROOT_SCOPE): void {
    const slot = fieldSlotOf(edit, this.#readRegisters, scope)
    const isInAtomic = slot !== undefined && slot.rest.length > 0
    if (isInAtomic) this.#editAtomic(slot, edit)
    else if (edit.isInitial) this.#initialize(slot, edit)
    else if (slot === undefined) {
      // The edit's object is gone. That is a conflict, unless the edit deletes a field that does not exist any more.
      const isAlreadyDeleted =
        edit.kind === 'delete' && !fieldSlotOf({ ...edit, within: undefined }, this.#readRegisters, scope)?.visible
      if (!isAlreadyDeleted) this.#options.conflicts?.add(patternOf(edit, scope), 'dropped')
    } else if (edit.kind === 'set') this.#assign(slot, edit, scope)
    else if (edit.kind === 'delete') this.#delete(slot.objects, slot.key)
    else if (edit.kind === 'increment') this.#increment(slot, edit, scope)
    else if (edit.kind === 'list') this.#editList(slot, edit, scope)
  }

  /** Replaces all data. @param isOneValue false to write each top-level field, which every format can hold */
  writeAll(data: Data, isOneValue: boolean): void {
    const fields = isOneValue
      ? new Map([[TAG_KEY, wholeData(asScalar(data))]])
      : new Map(Object.entries(data).map(([key, value]) => [key, asScalar(value)]))
    for (const key of [...this.#draft.root.keys()]) if (!fields.has(key)) this.#deleteIn(undefined, key)
    for (const [key, value] of fields)
      this.#emit({ action: 'set', obj: undefined, key, value, pred: this.#registerAt(undefined, key).map(idOf) })
  }

  /** Applies an edit inside an atomic object to a copy of that object, which `finish` writes. */
  #editAtomic(slot: FieldSlot, edit: Edit): void {
    const [map] = slot.objects
    const fieldKey = `${map ? formatOpId(map) : ''} ${slot.key}`
    const data = this.#editedAtomics.get(fieldKey)?.data ?? (fromScalar(slot.visible!.winner.value as Scalar) as Data)
    this.#editedAtomics.set(fieldKey, { ...slot, data: applyEditToData(data, slot.rest, edit) })
  }

  #emit(op: Op): OpId {
    this.ops.push(op)
    return this.#draft.apply(op)
  }

  #registerAt(map: LiveMap | undefined, key: string): Register {
    return this.#readRegisters(map).get(key) ?? []
  }

  #fieldAt(objects: MergedMaps, key: string): Field {
    return { objects, key, visible: visibleAt(objects.map(this.#readRegisters), key) }
  }

  #assign(field: Field, edit: SetEdit, scope: EditScope): void {
    const { objects, key, visible } = field
    // If another writer has created the object since the read, overwrite nothing, so that the two can merge.
    if (edit.isNew && canMergeWithNewMap(visible) && isContentMap(edit.value)) {
      this.#put(objects[0] && idOf(objects[0]), key, edit.value, NO_PREDS, edit)
      return
    }
    // An object that several regions have created consists of their merged maps. A small value is written to each map
    // that has the field: a region that knows only some of the maps may delete them, and the rest must keep the field.
    // An array element's own value is not copied, because the whole element disappears if that value is deleted.
    const isElement = edit.path === scope.path
    this.#set(field, edit.value, edit, !isElement && isSmallScalar(edit.value))
  }

  /**
   * Writes a field of an object that this write creates. The field goes into the write's own map, even if the path also
   * leads to another writer's: the new object may win whole over that one, or outlive it, and must then be complete.
   * @param field the result of following the path
   */
  #initialize(field: Field | undefined, edit: Edit): void {
    const obj = this.#options.createdMaps.get(parentOf(edit.path))
    // The edit that creates the object was dropped, and has been reported.
    if (obj === undefined) return
    const key = keysOf(edit.path).at(-1)!
    // Whether the object merges with others is known only once the change that creates it is complete.
    const isMerged = !this.#draft.isNew(obj) && field?.objects.some((map) => map && compareOpIds(map, obj) === 0)
    const merged = isMerged ? field : undefined
    if (edit.kind === 'increment') {
      // The counters of merged maps add up if they start at the same value (visible.ts).
      const start = merged?.visible?.winner.value
      this.#createCounter(obj, key, isInteger(start) ? start : 0, edit.by)
    } else if (edit.kind === 'set') {
      const canMerge = canMergeWithNewMap(merged?.visible) && isContentMap(edit.value)
      if (merged && !canMerge) this.#delete(merged.objects, key)
      this.#put(obj, key, edit.value, NO_PREDS, edit)
    }
  }

  /**
   * Sets a value in the map that holds the field, or in the first map, and deletes it in the other merged maps.
   * @param isCopied true to write the value to the other maps that have the field, too
   */
  #set(field: Field, content: Content, target?: ValueTarget, isCopied = false): void {
    const { objects, key } = field
    const container = containingMapOf(field, this.#readRegisters)
    for (const map of objects) {
      if (map === container) continue
      if (isCopied && this.#registerAt(map, key).length > 0) this.#overwriteIn(map, key, content)
      else this.#deleteIn(map, key)
    }
    this.#overwriteIn(container, key, content, target)
  }

  #overwriteIn(map: LiveMap | undefined, key: string, content: Content, target?: ValueTarget): void {
    this.#put(map && idOf(map), key, content, this.#registerAt(map, key).map(idOf), target)
  }

  /** Emits the operations for a value, recursively. @param target undefined to store each array as one value */
  #put(obj: OpId | undefined, key: string, content: Content, pred: readonly OpId[], target?: ValueTarget): void {
    if (isContentMap(content)) {
      const createdId = this.#emit({ action: 'make', obj, key, pred })
      if (target) this.#options.createdMaps.set(target.path, createdId)
      for (const [name, value] of content)
        this.#put(createdId, name, value, NO_PREDS, target && { path: childOf(target.path, name), joins: target.joins })
      return
    }
    const isArray = target !== undefined && isArrayScalar(content)
    // A new array is stored as one value, unless `merge` names it or the document has used up its conversions.
    const isMergeable = isArray && target.joins?.(target.path) === true
    const values = isArray && (isMergeable || this.#options.prefersLists) && (fromScalar(content) as readonly Value[])
    if (!values || !fitsList(values, target.path, this.#options.maxKeyBytes)) {
      this.#emit({ action: 'set', obj, key, value: content, pred })
      return
    }
    const list = this.#emit({ action: 'make', obj, key, pred })
    // Only lists with equal tags are merged, so a unique tag keeps this list separate.
    this.#put(list, TAG_KEY, listTag(isMergeable ? '' : tokenOf(list)), NO_PREDS)
    const entries = values.map((value) => ({ element: undefined, value: contentOfElement(value) }))
    this.#insertAndPosition(list, entries, target.path)
  }

  #delete(objects: MergedMaps, key: string): void {
    for (const map of objects) this.#deleteIn(map, key)
  }

  #deleteIn(map: LiveMap | undefined, key: string): void {
    const register = this.#registerAt(map, key)
    if (register.length > 0) this.#emit({ action: 'del', obj: map && idOf(map), key, pred: register.map(idOf) })
  }

  /** Applies the edit of an array by element if the field holds a list, and otherwise writes the array as one value. */
  #editList(field: Field, edit: ListEdit, scope: EditScope): void {
    const { visible } = field
    const isArray = visible !== undefined && isVisibleArray(visible)
    if (isArray && visible.maps && this.#editElements(visible, visible.maps, edit, scope)) return
    const setEdit = { ...asOneValue(edit), joins: () => edit.isDeclared }
    if (!isArray && Array.isArray(edit.was)) {
      // The array was deleted or overwritten, and must not be revived. Only the new elements are written.
      const added = edit.elements.filter((item) => item.from === undefined).map(({ value }) => contentToValue(value))
      const isEdited = edit.elements.some((item) => item.from !== undefined && item.edits.length > 0)
      if (isEdited) this.#options.conflicts?.add(patternOf(edit, scope), 'dropped')
      if (added.length === 0) return
      Object.assign(setEdit, { value: asScalar(added), was: undefined, isNew: true })
    }
    const current = valueIn(field.objects.map(this.#readRegisters), field.key)
    // It is a conflict if the field holds neither the array that was read nor the one that is being written.
    if (![undefined, edit.was, fromScalar(setEdit.value as Scalar)].some((value) => sameValue(current, value)))
      this.#options.conflicts?.add(patternOf(edit, scope), 'overwritten')
    this.#assign(field, setEdit, scope)
  }

  /** Applies an array edit element by element. Returns false if the array must be written as one value. */
  #editElements(visible: VisibleContent, lists: readonly LiveMap[], asked: ListEdit, scope: EditScope): boolean {
    const current = elementsOf(lists)
    const read = elementsRead(asked, visible, current)
    const edit = withLateSubstitutesAdded(asked, read)
    const others = addedByOthers(current, read)
    // By index in the array that was read: the element's edits, or undefined if the caller removed it.
    const edits: (readonly Edit[] | undefined)[] = new Array(read.length)
    for (const elementEdit of edit.elements)
      if (elementEdit.from !== undefined) edits[elementEdit.from] = elementEdit.edits
    // The indexes of the elements that the caller changed or removed, and the values of those that are already gone.
    const changed: number[] = []
    for (let from = 0; from < read.length; from++) if (edits[from]?.length !== 0) changed.push(from)
    const missing = changed.filter((from) => !read[from]).map((from) => (edit.was as Value[])[from])
    // If another array has replaced the one that was read, a missing object may still be there with a new value.
    if (missing.length > 0 && !isArrayThatWasRead(edit, visible) && mayBeAmong(missing, others)) {
      if (!edit.isDeclared) return false
      this.#options.conflicts?.add(`${patternOf(edit, scope)}/*`, 'dropped')
    }
    const removed = changed.filter((from) => !edits[from])
    this.#editReadElements(visible, read, removed, edit, scope)
    // A removal or an increment leaves no live operation. Rewriting the list's tag leaves one, so that a concurrent
    // replacement of the list can report the edit as dropped.
    const [list] = lists as [LiveMap]
    const tagOps = this.#registerAt(list, TAG_KEY)
    if (changed.length > missing.length) this.#put(idOf(list), TAG_KEY, tagOps[0]!.value as Scalar, tagOps.map(idOf))
    const elements = edit.isDeclared ? edit.elements : withoutDuplicateAdds(edit.elements, others)
    const idFor = edit.isDeclared ? undefined : idsByValue(lists.map(this.#readRegisters))
    this.#insertAndPosition(idOf(list), arrangeElements(elements, read, others), edit.path, idFor)
    this.#writeSubstitutes(lists, read, edit)
    return true
  }

  /** Gives each substitute a new map under its element's id, which a concurrent removal of the old map leaves alone. */
  #writeSubstitutes(objects: readonly LiveMap[], read: readonly (Element | undefined)[], edit: ListEdit): void {
    for (const elementEdit of edit.isDeclared ? edit.elements : []) {
      const value = substituteIn(edit, elementEdit)
      if (value === undefined) continue
      const { id, maps } = read[elementEdit.from!]!
      const position = this.#fieldAt(maps, POSITION).visible!.winner.value as string
      this.#set(this.#fieldAt(objects, id), elementContent(position, value))
    }
  }

  /** Applies the removals and edits of the elements that the caller read. `removed` has indexes into `read`. */
  #editReadElements(
    visible: VisibleContent,
    read: readonly (Element | undefined)[],
    removed: readonly number[],
    edit: ListEdit,
    outerScope: EditScope,
  ): void {
    const { conflicts } = this.#options
    const pattern = `${patternOf(edit, outerScope)}/*`
    for (const from of removed) {
      const element = read[from]
      if (element === undefined) continue
      const was = (edit.was as unknown[])[from]
      if (!sameValue(valueOfElement(element), was)) {
        if (edit.isDeclared && holdsSubstituteOf(element, was)) continue
        conflicts?.add(pattern, 'dropped')
      }
      this.#delete(visible.maps!, element.id)
    }
    edit.elements.forEach((elementEdit, index) => {
      if (elementEdit.from === undefined || elementEdit.edits.length === 0) return
      const element = read[elementEdit.from]
      if (element) {
        const scope = scopeOf(edit, outerScope, visible, index, element)
        conflicts?.detectInEdits(elementEdit.edits, valueOfElement(element), scope)
        if (substituteIn(edit, elementEdit) === undefined)
          for (const childEdit of elementEdit.edits) this.write(childEdit, scope)
      } else conflicts?.add(pattern, 'dropped')
    })
  }

  /**
   * Inserts the new elements of a list, and writes the positions that change.
   * @param idFor derives an element's id from its value. Without it, each new element gets a unique id
   */
  #insertAndPosition(
    list: OpId,
    entries: readonly OrderedElement[],
    path: Pointer,
    idFor?: (value: Content) => string,
  ): void {
    if (entries.every((entry) => entry.element && !entry.isMoved)) return
    const nextToken = () => tokenOf(this.#draft.nextId)
    const ids = entries.map((entry) => (entry.element ? undefined : idFor?.(entry.value)))
    const positions = fillPositions(
      entries.map((entry) => (entry.element && !entry.isMoved ? entry.element.position : undefined)),
      seedOf(idFor && ids.filter((id) => id !== undefined), nextToken),
    )
    entries.forEach((entry, index) => {
      const position = positions[index]!
      if (entry.element === undefined) {
        const id = ids[index] ?? elementIdOf(nextToken())
        this.#put(list, id, elementContent(position, entry.value), NO_PREDS, { path })
      } else if (entry.element.position !== position) this.#set(this.#fieldAt(entry.element.maps, POSITION), position)
    })
  }

  #createCounter(obj: OpId, key: string, start: number, by: number): void {
    const createdId = this.#emit({ action: 'set', obj, key, value: start, pred: NO_PREDS })
    if (by !== 0) this.#emit({ action: 'inc', obj, key, value: by, pred: [createdId] })
  }

  #increment(field: Field, edit: Increment, scope: EditScope): void {
    const { path, by, assigned } = edit
    const { objects, key, visible } = field
    if (visible === undefined) {
      const obj = objects[0] && idOf(objects[0])
      // The counter does not exist. In a map that this change creates, no other region can create it too, so it starts
      // at 0. In an older map, first-increment.ts could not create it, so the increment is written as a plain value.
      if (obj !== undefined && this.#draft.isNew(obj)) this.#createCounter(obj, key, 0, by)
      else this.#emit({ action: 'set', obj, key, value: by, pred: NO_PREDS })
      return
    }
    const { winner, maps } = visible
    const registers = objects.map(this.#readRegisters)
    const current = maps ? undefined : scalarAt(registers, key, winner)
    if (assigned !== undefined && !isInteger(current)) {
      this.#options.conflicts?.add(patternOf(edit, scope), 'overwritten')
      this.#set(field, assigned)
      return
    }
    checkIncrementable(current, path, by)
    if (by === 0) return
    const container = containingMapOf(field, this.#readRegisters)
    // The increments of one actor to one operation are stored as one sum. If that would exceed 2^53, the counter is
    // overwritten with its new value instead.
    if (Number.isSafeInteger((winner.increments?.get(this.#options.actor) ?? 0) + by))
      this.#emit({ action: 'inc', obj: container && idOf(container), key, value: by, pred: [idOf(winner)] })
    else this.#set(field, clampCount(sumAt(registers, key, winner) + BigInt(by)))
  }
}

/**
 * True if all visible maps were created in an empty field, so that another such map would merge with them. Their number
 * is limited, because a caller that saves repeatedly without reading would add a map each time.
 */
const canMergeWithNewMap = (visible: VisibleContent | undefined): boolean =>
  visible?.maps?.every((map) => map.value.isFresh && !isList(map)) === true && visible.live.length < MAX_MERGED_MAPS

/** The longest value that is copied to each of an object's merged maps, in characters or bytes. */
const MAX_COPIED_LENGTH = 1_024

const isSmallScalar = (content: Content): boolean => {
  if (isContentMap(content)) return false
  const hasLength = typeof content === 'string' || content instanceof Uint8Array
  return !hasLength || content.length <= MAX_COPIED_LENGTH
}

/** Returns the new value of an atomic object after an edit inside it. */
export const applyEditToData = (data: Data, [segment, ...rest]: readonly string[], edit: Edit): Data => {
  const copy: Record<string, Value> = { ...data }
  const old = Object.hasOwn(copy, segment!) ? copy[segment!] : undefined
  if (rest.length > 0) {
    if (typeof old === 'object' && old !== null && !Array.isArray(old))
      copy[segment!] = applyEditToData(old as Data, rest, edit)
  } else if (edit.kind === 'delete') delete copy[segment!]
  else if (edit.kind === 'list') copy[segment!] = edit.next
  else if (edit.kind !== 'increment') copy[segment!] = contentToValue(edit.value)
  else if (old === undefined || (isInteger(old) && isInteger(old + edit.by))) copy[segment!] = (old ?? 0) + edit.by
  else if (edit.assigned !== undefined && !isInteger(old)) copy[segment!] = edit.assigned
  else throw notIncrementable(edit.path, old)
  return copy
}
