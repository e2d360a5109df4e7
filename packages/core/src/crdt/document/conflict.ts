/**
 * Detects edits that a concurrent write has overwritten or dropped, so that the replica can report them to the app.
 * Detection never affects the result of a merge. Each way in which writes meet has its own method: `detectInEdits` and
 * `detectInCreations` for a local write, `detectInChange` for a peer's change, and `detectInJoin` for a peer's record.
 */
import { isConversion, isConvertedList } from './arrays/conversion.js'
import { keysIn, POSITION, registersOf, VALUE } from './arrays/list.js'
import { type Change, compareOpIds, NO_TIME, type OpId } from './automerge/op.js'
import { DeferredValue } from './deferred.js'
import { type Edit, isMiddlewareField, type SetEdit } from './edit.js'
import { type EditScope, fieldSlotOf, patternOf, ROOT_SCOPE, readerOf } from './field-slot.js'
import { type FoldedDocument, hasSeen, maxOpOf } from './fold.js'
import { FoldDraft } from './fold-draft.js'
import { isList, isMap, type LiveOp, latestTimeIn, type Register, type Registers } from './live.js'
import { childOf, keysOf, type Pointer } from './pointer.js'
import { type Content, contentToValue, isContentMap, isPlainObject, isWholeData, sameValue } from './value.js'
import { valueIn } from './view.js'
import { MAX_MERGED_MAPS, type VisibleContent, visibleAt } from './visible.js'

/** A lost edit. It never includes the lost value. */
export interface Conflict {
  /** The field, with `*` for each element of an array. Its keys may be personal data. */
  readonly pointer: Pointer
  /** `overwritten`: another value has won. `dropped`: another write has changed or removed the data that it was made on. */
  readonly kind: 'overwritten' | 'dropped'
  /** The option that would have kept the edit, if there is one. */
  readonly option?: 'merge' | 'counters' | 'lock'
}

const MAX_CONFLICTS = 16

/** Collects the conflicts of one write or merge, at most one for each pointer. */
export class ConflictSet {
  #byPointer: Map<Pointer, Conflict> | undefined

  /** The conflicts found so far; undefined if there are none. */
  get list(): readonly Conflict[] | undefined {
    return this.#byPointer && [...this.#byPointer.values()]
  }

  add(pointer: Pointer, kind: Conflict['kind']): void {
    if (isMiddlewareField(pointer)) return
    this.#byPointer ??= new Map()
    if (this.#byPointer.size < MAX_CONFLICTS) this.#byPointer.set(pointer, { pointer, kind })
  }

  /** Records local edits that overwrite a value which the caller has not read. `current` is the scope's value. */
  detectInEdits(edits: readonly Edit[], current: unknown, scope: EditScope): void {
    for (const edit of edits) {
      if (edit.kind === 'increment' || edit.kind === 'list') continue
      // A value that stays undecoded was taken from the current data.
      if (edit.was instanceof DeferredValue) continue
      let value = current
      for (const key of keysOf(edit.path.slice(scope.path.length)))
        value = isPlainObject(value) && Object.hasOwn(value, key) ? value[key] : undefined
      if (value !== edit.was && overwrites(edit, value)) this.add(patternOf(edit, scope), 'overwritten')
    }
  }

  /** Records the objects that a local write has replaced or hidden, although the field was empty when it was read. */
  detectInCreations(edits: readonly Edit[], before: Registers, after: Registers): void {
    for (const edit of edits) {
      if (edit.kind !== 'set' || !edit.isNew || !isContentMap(edit.value)) continue
      const previous = fieldSlotOf(edit, readerOf(before), ROOT_SCOPE)
      const merged = fieldSlotOf(edit, readerOf(after), ROOT_SCOPE)
      if (!previous?.visible?.maps?.some((map) => !includesOp(merged?.visible?.maps, map))) continue
      const hidden = valueIn(previous.objects.map(readerOf(before)), previous.key)
      if (!sameValue(hidden, contentToValue(edit.value))) this.add(edit.path, 'overwritten')
    }
  }

  /**
   * Records the edits that are lost when a peer's change is applied: local edits that the peer overwrote without having
   * seen them, and edits of the change itself.
   */
  detectInChange(
    before: FoldedDocument,
    after: FoldedDocument,
    { actor: author, deps, startOp, ops, time = NO_TIME }: Change,
  ): void {
    const unseenHeads = before.heads.filter(({ hash }) => !deps.includes(hash))
    // Counter creations and array conversions have no dependencies, and overwrite nothing.
    if (unseenHeads.length === 0 || (deps.length === 0 && time === NO_TIME)) return
    // Without a history, an operation is provably concurrent with the change only if its number or its time is too high
    // for the author to have seen it, or if it ends a head on which the change does not build.
    const isUnseen = (op: LiveOp) =>
      op.counter >= startOp ||
      (time > 0 && op.time > time) ||
      unseenHeads.some(({ actor }) => actor === op.actor && before.seen.get(actor)!.maxOp === op.counter)
    const overwrites = (op: LiveOp) => op.actor === author && ops[op.counter - startOp]?.pred[0] !== undefined
    this.#compare([before.registers], [after.registers], '', 'object', { isUnseen, overwrites })
    // The change may edit maps that are gone here. Normally the author's region reports that, with the field. It cannot
    // if the edit left no operation (a deletion or an increment) or looks older than the write that drops it.
    const draft = new FoldDraft(before.registers, { actor: author, startOp })
    const isExistingMap = (obj: OpId) => obj.actor !== author || obj.counter < startOp
    const droppedOps = ops.filter(({ obj }) => obj && isExistingMap(obj) && !draft.registersOf(obj))
    const looksOlder = maxOpOf(before) >= startOp + ops.length && latestTimeIn(before.registers) >= time
    if (droppedOps.length > 0 && (looksOlder || droppedOps.every(({ action }) => action === 'del' || action === 'inc')))
      this.add('/*', 'dropped')
  }

  /** Records the edits of either side that are lost when two documents are joined. */
  detectInJoin(ours: FoldedDocument, theirs: FoldedDocument, joined: FoldedDocument): void {
    for (const side of [ours, theirs]) {
      const isUnseen = (op: LiveOp) => !hasSeen(side === ours ? theirs : ours, op)
      this.#compare([side.registers], [joined.registers], '', 'object', { isUnseen })
    }
  }

  /** Compares an object before and after a merge, recursively. Each side lists the registers of its merged maps. */
  #compare(before: MergedRegisters, after: MergedRegisters, path: Pointer, kind: MapKind, other: OtherSideTests): void {
    if (before.length === after.length && before.every((registers, at) => registers === after[at])) return
    for (const key of keysIn([...before, ...after])) {
      if (kind === 'element' && key === POSITION) continue
      const previous = visibleAt(before, key)
      const merged = visibleAt(after, key)
      const isWhole = previous?.live.some(({ value }) => isWholeData(value))
      const pointer = kind === 'element' || isWhole ? path : childOf(path, kind === 'list' ? '*' : key)
      // A deletion has lost against a concurrent value.
      if (!previous && merged && other.overwrites?.(merged.winner)) this.add(pointer, 'overwritten')
      if (previous && merged && hasNewHiddenValue(previous, merged, after, key, kind)) this.add(pointer, 'overwritten')
      // The key held an object or list. Compare inside it if it survived, and look for lost edits if it was removed.
      if (!previous?.maps) continue
      const childKind = kind === 'list' ? 'element' : isList(previous.maps[0]!) ? 'list' : 'object'
      if (previous.maps.some((map) => includesOp(merged?.maps, map)))
        this.#compare(registersOf(previous.maps), registersOf(merged!.maps!), pointer, childKind, other)
      const isRemoved = (map: LiveOp) => !after.some((registers) => includesOp(registers.get(key), map))
      const isDropped = previous.maps.some(
        (map) => isRemoved(map) && containsUnseenEdit(map, childKind === 'element', other.isUnseen),
      )
      if (isDropped && !sameValue(valueIn(before, key), valueIn(after, key))) this.add(pointer, 'dropped')
    }
  }
}

type MapKind = 'object' | 'list' | 'element'
type MergedRegisters = readonly Registers[]
type IsUnseen = (op: LiveOp) => boolean

interface OtherSideTests {
  readonly isUnseen: IsUnseen
  /** True if the other side of the merge wrote this operation to overwrite an existing one. */
  readonly overwrites?: (op: LiveOp) => boolean
}

const includesOp = (ops: Register | undefined, op: OpId): boolean =>
  ops?.some((other) => compareOpIds(other, op) === 0) === true

/** True if the edit destroys a `current` value that another writer has stored since the caller's read. */
const overwrites = (edit: Edit & { readonly kind: 'set' | 'delete' | 'whole' }, current: unknown): boolean => {
  if (edit.kind === 'whole') return !sameValue(appFieldsOf(current), appFieldsOf(edit.was))
  if (sameValue(current, edit.was)) return false
  if (edit.kind === 'delete') return edit.was !== undefined && current !== undefined
  if (edit.isNew) return !areBothKept(current, edit.value, edit.path, edit.joins)
  return edit.was !== undefined && !sameValue(current, contentToValue(edit.value))
}

const appFieldsOf = (data: unknown): object =>
  Object.fromEntries(Object.entries(data ?? {}).filter(([key]) => !isMiddlewareField(childOf('', key))))

/** True if two values that were created concurrently are both kept. An atomic object is no map, and so never merges. */
const areBothKept = (current: unknown, created: Content, path: Pointer, joins: SetEdit['joins']): boolean => {
  if (!isContentMap(created)) {
    const value = contentToValue(created)
    const areJoined = Array.isArray(current) && Array.isArray(value) && joins?.(path) === true
    return areJoined || sameValue(current, value)
  }
  if (!isPlainObject(current)) return false
  return [...created].every(
    ([key, child]) => !Object.hasOwn(current, key) || areBothKept(current[key], child, childOf(path, key), joins),
  )
}

/** True if the merge put a new value beside an existing one, and one of the two is hidden by a different value. */
const hasNewHiddenValue = (
  previous: VisibleContent,
  { live, winner, maps }: VisibleContent,
  after: MergedRegisters,
  key: string,
  kind: MapKind,
): boolean => {
  const candidates = live.slice(-MAX_MERGED_MAPS)
  const existedBefore = (op: LiveOp) => includesOp(previous.live, op)
  if (!candidates.some(existedBefore) || candidates.every(existedBefore)) return false
  const lists = after.flatMap((registers) => registers.get(key)?.filter(isConvertedList) ?? [])
  const valueOfOp = (op: LiveOp) =>
    kind === 'list' && isMap(op) ? valueIn(registersOf([op]), VALUE) : valueIn([new Map([[key, [op, ...lists]]])], key)
  const visibleValue = valueOfOp(winner)
  // Counters that start at the same number add up if their maps are merged.
  const isVisibleOp = (op: LiveOp) =>
    op === winner || includesOp(maps, op) || (after.length > 1 && op.value === winner.value)
  return candidates.some((op) => !isVisibleOp(op) && !sameValue(valueOfOp(op), visibleValue))
}

/** True if a map contains an edit that the other side has not seen. Moving an element does not count. */
const containsUnseenEdit = (op: LiveOp, isElement: boolean, isUnseen: IsUnseen): boolean =>
  isMap(op) &&
  [...op.value.registers].some(
    ([key, register]) =>
      !(isElement && key === POSITION) &&
      register.some(
        (child) => (!isConversion(child) && isUnseen(child)) || containsUnseenEdit(child, isList(op), isUnseen),
      ),
  )
