/**
 * Translates edits (edit.ts) into the operations of one change. For each edit, it finds the field in the current
 * document and names the operations that the new one overwrites. mutate.ts uses one `Author` for each change.
 */
import { SojournError } from '../errors/errors.js'
import { contentOfElement, type Element, elementContent, elementsOf, fitsList, POSITION } from './arrays/list.js'
import {
  addedByOthers,
  arrangeElements,
  elementsRead,
  idsByValue,
  mayBeAmong,
  type OrderedElement,
  valueOfElement,
  withoutDuplicateAdds,
} from './arrays/list-order.js'
import { fillPositions } from './arrays/position.js'
import { type ActorId, type Change, isInteger, type Op, type OpId, type Scalar } from './automerge/op.js'
import type { ConflictSet } from './conflict.js'
import { clampCount } from './count.js'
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
import { checkIncrementable, kindOfData } from './increment.js'
import { formatOpId, idOf, isList, type LiveMap, type Register, type Registers, scalarHash, TAG_KEY } from './live.js'
import { childOf, type Pointer } from './pointer.js'
import {
  asScalar,
  type Content,
  contentToValue,
  type Data,
  fromScalar,
  isArrayScalar,
  isContentMap,
  listTag,
  sameValue,
  type Value,
  wholeData,
} from './value.js'
import { valueIn } from './view.js'
import { MAX_MERGED_MAPS, sumAt, type VisibleContent, visibleAt } from './visible.js'

export interface AuthorOptions extends Pick<Change, 'actor' | 'startOp' | 'time'> {
  /** True if new arrays are written as lists. */
  readonly prefersLists: boolean
  readonly maxKeyBytes: number | undefined
  readonly conflicts: ConflictSet | undefined
}

type Field = Omit<FieldSlot, 'rest'>

/** The pointer of a value, and the test for which arrays inside it merge with concurrently created ones. */
type Target = Pick<SetEdit, 'path' | 'joins'>

const NO_PREDS: readonly OpId[] = []

/** Collects the operations of one change. Each edit sees the results of the earlier ones. */
export class Author {
  readonly ops: Op[] = []
  readonly #options: AuthorOptions
  readonly #actor: ActorId
  readonly #draft: FoldDraft
  readonly #readRegisters: ReadRegisters
  /** Edited atomic objects, by map and key. They are written at the end, because a change may write a key only once. */
  readonly #atomics = new Map<string, Field & { readonly data: Data }>()

  constructor(registers: Registers, options: AuthorOptions) {
    this.#options = options
    this.#actor = options.actor
    this.#draft = new FoldDraft(registers, options)
    this.#readRegisters = (map) => (map ? this.#draft.registersIn(map) : this.#draft.registersOf(undefined)!)
  }

  /** Returns the registers after all edits. */
  finish(): Registers {
    for (const atomic of this.#atomics.values()) this.#set(atomic, asScalar(atomic.data))
    return this.#draft.finish()
  }

  write(edit: Edit, scope: EditScope = ROOT_SCOPE): void {
    const slot = fieldSlotOf(edit, this.#readRegisters, scope)
    if (slot === undefined) {
      const isAlreadyDeleted =
        edit.kind === 'delete' && !fieldSlotOf({ ...edit, within: undefined }, this.#readRegisters, scope)?.visible
      if (!isAlreadyDeleted) this.#options.conflicts?.add(patternOf(edit, scope), 'dropped')
    } else if (slot.rest.length > 0) this.#editAtomic(slot, edit)
    else if (edit.kind === 'set') this.#assign(slot, edit)
    else if (edit.kind === 'delete') this.#delete(slot.objects, slot.key)
    else if (edit.kind === 'increment') this.#increment(slot, edit)
    else if (edit.kind === 'list') this.#editList(slot, edit, scope)
  }

  /** Replaces all data. @param isOneValue false to write each top-level field, which every format can hold */
  writeAll(data: Data, isOneValue: boolean): void {
    const fields = isOneValue
      ? new Map([[TAG_KEY, wholeData(asScalar(data))]])
      : new Map(Object.entries(data).map(([key, value]) => [key, asScalar(value)]))
    for (const key of [...this.#readRegisters(undefined).keys()]) if (!fields.has(key)) this.#deleteIn(undefined, key)
    for (const [key, value] of fields)
      this.#emit({ action: 'set', obj: undefined, key, value, pred: this.#registerAt(undefined, key).map(idOf) })
  }

  #editAtomic(slot: FieldSlot, edit: Edit): void {
    const [map] = slot.objects
    const name = `${map ? formatOpId(map) : ''} ${slot.key}`
    const data = this.#atomics.get(name)?.data ?? (fromScalar(slot.visible!.winner.value as Scalar) as Data)
    this.#atomics.set(name, { ...slot, data: applyEditToData(data, slot.rest, edit) })
  }

  #emit(op: Op): OpId {
    this.ops.push(op)
    return this.#draft.apply(op)
  }

  #registerAt(map: LiveMap | undefined, key: string): Register {
    return this.#readRegisters(map).get(key) ?? []
  }

  #assign(field: Field, edit: SetEdit): void {
    const { objects, key, visible } = field
    if (edit.isNew && canMergeWithNewMap(visible) && isContentMap(edit.value))
      this.#put(objects[0] && idOf(objects[0]), key, edit.value, NO_PREDS, edit)
    else this.#set(field, edit.value, edit)
  }

  /** Sets a value in the map that holds the field, or in the first map, and deletes it in the other merged maps. */
  #set(field: Field, content: Content, target?: Target): void {
    const { objects, key } = field
    const container = containingMapOf(field, this.#readRegisters)
    const preds = this.#registerAt(container, key).map(idOf)
    for (const map of objects) if (map !== container) this.#deleteIn(map, key)
    this.#put(container && idOf(container), key, content, preds, target)
  }

  /** @param target undefined if the arrays in the content stay one value each */
  #put(obj: OpId | undefined, key: string, content: Content, pred: readonly OpId[], target?: Target): void {
    if (isContentMap(content)) {
      const createdId = this.#emit({ action: 'make', obj, key, pred })
      for (const [name, value] of content)
        this.#put(createdId, name, value, NO_PREDS, target && { path: childOf(target.path, name), joins: target.joins })
      return
    }
    const isArray = target !== undefined && isArrayScalar(content)
    const isMergeable = isArray && target.joins?.(target.path) === true
    const values = isArray && (isMergeable || this.#options.prefersLists) && (fromScalar(content) as readonly Value[])
    if (!values || !fitsList(values, target.path, this.#options.maxKeyBytes)) {
      this.#emit({ action: 'set', obj, key, value: content, pred })
      return
    }
    const list = this.#emit({ action: 'make', obj, key, pred })
    // Only lists with equal tags are merged, so a unique tag keeps this list separate.
    this.#put(list, TAG_KEY, listTag(isMergeable ? '' : tokenOf(list)), NO_PREDS)
    const slots = values.map((value) => ({ element: undefined, value: contentOfElement(value) }))
    this.#insertAndPosition(list, slots, target.path)
  }

  #delete(objects: MergedMaps, key: string): void {
    for (const map of objects) this.#deleteIn(map, key)
  }

  #deleteIn(map: LiveMap | undefined, key: string): void {
    const register = this.#registerAt(map, key)
    if (register.length > 0) this.#emit({ action: 'del', obj: map && idOf(map), key, pred: register.map(idOf) })
  }

  #editList(field: Field, edit: ListEdit, scope: EditScope): void {
    const { visible } = field
    const isArray = visible !== undefined && isVisibleArray(visible)
    if (isArray && visible.maps && this.#editElements(visible, visible.maps, edit, scope)) return
    const set = { ...asOneValue(edit), joins: () => edit.isDeclared }
    if (!isArray && Array.isArray(edit.was)) {
      // The array was deleted or overwritten, and must not be revived. Only the new elements are written.
      const added = edit.elements.flatMap((elementEdit) =>
        elementEdit.from === undefined ? [contentToValue(elementEdit.value)] : [],
      )
      const isEdited = edit.elements.some(
        (elementEdit) => elementEdit.from !== undefined && elementEdit.edits.length > 0,
      )
      if (isEdited) this.#options.conflicts?.add(patternOf(edit, scope), 'dropped')
      if (added.length === 0) return
      Object.assign(set, { value: asScalar(added), was: undefined, isNew: true })
    }
    const current = valueIn(field.objects.map(this.#readRegisters), field.key)
    if (![undefined, edit.was, fromScalar(set.value as Scalar)].some((value) => sameValue(current, value)))
      this.#options.conflicts?.add(patternOf(edit, scope), 'overwritten')
    this.#assign(field, set)
  }

  /** Applies an array edit element by element. Returns false if the array must be written as one value. */
  #editElements(visible: VisibleContent, lists: readonly LiveMap[], edit: ListEdit, scope: EditScope): boolean {
    const current = elementsOf(lists)
    const read = elementsRead(edit, visible, current)
    const others = addedByOthers(current, read)
    // The edits of each element that was read; undefined if it is removed.
    const edits: (readonly Edit[] | undefined)[] = new Array(read.length)
    for (const elementEdit of edit.elements)
      if (elementEdit.from !== undefined) edits[elementEdit.from] = elementEdit.edits
    const touched: number[] = []
    for (let from = 0; from < read.length; from++) if (edits[from]?.length !== 0) touched.push(from)
    const missing = touched.filter((from) => !read[from]).map((from) => (edit.was as Value[])[from])
    // If another array has replaced the one that was read, a missing object may still be there with a new value.
    if (missing.length > 0 && !isArrayThatWasRead(edit, visible) && mayBeAmong(missing, others)) {
      if (!edit.isDeclared) return false
      this.#options.conflicts?.add(`${patternOf(edit, scope)}/*`, 'dropped')
    }
    this.#editReadElements(
      visible,
      read,
      touched.filter((from) => !edits[from]),
      edit,
      scope,
    )
    // A removal or an increment leaves no live operation. Rewriting the list's tag leaves one, so that a concurrent
    // replacement of the list can report the edit as dropped.
    const [list] = lists as [LiveMap]
    const tagOps = this.#registerAt(list, TAG_KEY)
    if (touched.length > missing.length)
      this.#emit({
        action: 'set',
        obj: idOf(list),
        key: TAG_KEY,
        value: tagOps[0]!.value as Scalar,
        pred: tagOps.map(idOf),
      })
    const slots = arrangeElements(
      edit.isDeclared ? edit.elements : withoutDuplicateAdds(edit.elements, others),
      read,
      others,
    )
    this.#insertAndPosition(
      idOf(list),
      slots,
      edit.path,
      edit.isDeclared ? undefined : idsByValue(lists.map(this.#readRegisters)),
    )
    return true
  }

  /** Removes and changes the elements that were read. */
  #editReadElements(
    visible: VisibleContent,
    read: readonly (Element | undefined)[],
    removed: readonly number[],
    edit: ListEdit,
    outer: EditScope,
  ): void {
    const { conflicts } = this.#options
    const elements = `${patternOf(edit, outer)}/*`
    for (const from of removed) {
      const element = read[from]
      if (element === undefined) continue
      if (!sameValue(valueOfElement(element), (edit.was as unknown[])[from])) conflicts?.add(elements, 'dropped')
      this.#delete(visible.maps!, element.id)
    }
    edit.elements.forEach((elementEdit, index) => {
      if (elementEdit.from === undefined || elementEdit.edits.length === 0) return
      const element = read[elementEdit.from]
      if (element) {
        const scope = scopeOf(edit, outer, visible, index, element)
        conflicts?.detectInEdits(elementEdit.edits, valueOfElement(element), scope)
        for (const inner of elementEdit.edits) this.write(inner, scope)
      } else conflicts?.add(elements, 'dropped')
    })
  }

  /** Inserts the new elements of a list, and sets the positions that change. */
  #insertAndPosition(
    list: OpId,
    slots: readonly OrderedElement[],
    path: Pointer,
    idFor?: (value: Content) => string,
  ): void {
    if (slots.every((slot) => slot.element && !slot.isMoved)) return
    const nextToken = () => tokenOf({ counter: this.#draft.next, actor: this.#actor })
    const ids = slots.map((slot) => (slot.element ? undefined : idFor?.(slot.value)))
    // Equal additions also get equal positions, so that they merge into one element whose counters add up.
    const tag = idFor ? scalarHash(ids.filter(Boolean).join()) : nextToken()
    const positions = fillPositions(
      slots.map((slot) => (slot.element && !slot.isMoved ? slot.element.position : undefined)),
      Number.parseInt(tag.slice(0, 12), 16),
    )
    slots.forEach((slot, index) => {
      const position = positions[index]!
      if (slot.element === undefined)
        this.#put(list, ids[index] ?? elementIdOf(nextToken()), elementContent(position, slot.value), NO_PREDS, {
          path,
        })
      else if (slot.element.position !== position) {
        const objects = slot.element.maps
        this.#set({ objects, key: POSITION, visible: visibleAt(objects.map(this.#readRegisters), POSITION) }, position)
      }
    })
  }

  #increment(field: Field, { path, by }: Increment): void {
    const { objects, key, visible } = field
    const registers = objects.map(this.#readRegisters)
    checkIncrementable(registers, key, visible, path, by)
    if (visible === undefined) {
      const obj = objects[0] && idOf(objects[0])
      // No other region has a map that this change creates, so its counter can start at 0. In any other map, the shared
      // creation (first-increment.ts) was not possible, and the field becomes a plain value.
      const isNewMap = obj !== undefined && this.#draft.isNew(obj)
      const createdId = this.#emit({ action: 'set', obj, key, value: isNewMap ? 0 : by, pred: NO_PREDS })
      if (isNewMap && by !== 0) this.#emit({ action: 'inc', obj, key, value: by, pred: [createdId] })
      return
    }
    if (by === 0) return
    const { winner } = visible
    const container = containingMapOf(field, this.#readRegisters)
    // The increments of one actor to one operation are stored as one sum. If that would exceed 2^53, the counter is
    // overwritten with its new value instead.
    if (Number.isSafeInteger((winner.increments?.get(this.#actor) ?? 0) + by))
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
  else
    throw new SojournError(
      'INVALID_DATA',
      `${JSON.stringify(edit.path)} holds ${kindOfData(old)}, so it cannot be incremented`,
      { path: edit.path },
    )
  return copy
}
