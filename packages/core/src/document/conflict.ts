/**
 * Detects edits that a concurrent write has overwritten or dropped, so that the replica can report them to the app.
 * Detection does not affect the result of a merge.
 */
import { isConversion, isConvertedList } from './arrays/conversion.js'
import { keysIn, POSITION, registersOf, VALUE } from './arrays/list.js'
import { type Change, compareOpIds, NO_TIME, type OpId } from './automerge/op.js'
import { type Edit, isBookkeeping } from './edit.js'
import { type EditScope, fieldSlotOf, patternOf, ROOT } from './field-slot.js'
import { type Fold, hasSeen, maxOpOf } from './fold.js'
import { FoldDraft } from './fold-draft.js'
import { isList, isMap, type LiveOp, latestTimeIn, type Register, type Registers } from './live.js'
import { childOf, keysOf, type Pointer } from './pointer.js'
import { MAX_AS_ONE, type Shown, shownAt } from './shown.js'
import { contentToValue, isContentMap, isPlainObject, isWholeData, sameValue } from './value.js'
import { valueIn } from './view.js'

/** A lost edit. It never includes the lost value. */
export interface Conflict {
  /** The field, with `*` for each element of an array. Its keys may be personal data. */
  readonly pointer: Pointer
  /** `overwritten`: another value has won. `dropped`: its object, array or element was replaced or removed. */
  readonly kind: 'overwritten' | 'dropped'
}

const MAX_CONFLICTS = 16

/** Collects the conflicts of one write or merge, at most one for each pointer. */
export class ConflictSet {
  #found: Map<Pointer, Conflict> | undefined

  /** Undefined if there are none. */
  get list(): readonly Conflict[] | undefined {
    return this.#found && [...this.#found.values()]
  }

  add(pointer: Pointer, kind: Conflict['kind']): void {
    if (isBookkeeping(pointer)) return
    this.#found ??= new Map()
    if (this.#found.size < MAX_CONFLICTS) this.#found.set(pointer, { pointer, kind })
  }

  /**
   * Records the local edits that overwrite a value which their author has not read.
   * @param current the value of the scope before the edits
   */
  ofEdits(edits: readonly Edit[], current: unknown, scope: EditScope): void {
    for (const edit of edits) {
      if (edit.kind === 'increment' || edit.kind === 'list') continue
      let value = current
      for (const key of keysOf(edit.path.slice(scope.path.length)))
        value = isPlainObject(value) && Object.hasOwn(value, key) ? value[key] : undefined
      if (value !== edit.was && overwrites(edit, value)) this.add(patternOf(edit, scope), 'overwritten')
    }
  }

  /** Records the objects that a local write has replaced or hidden, although the field was empty when it was read. */
  ofCreations(edits: readonly Edit[], before: Registers, after: Registers): void {
    for (const edit of edits) {
      if (edit.kind !== 'set' || !edit.isNew || !isContentMap(edit.value)) continue
      const [was, now] = [before, after].map((root) => fieldSlotOf(edit, (map) => map?.value.registers ?? root, ROOT))
      if (!was?.shown?.maps?.some((map) => !includes(now?.shown?.maps, map))) continue
      const hidden = valueIn(
        was.objects.map((map) => map?.value.registers ?? before),
        was.key,
      )
      if (!sameValue(hidden, contentToValue(edit.value))) this.add(edit.path, 'overwritten')
    }
  }

  /** Records the edits lost when a peer's change is applied: local ones that it overrides unseen, and its own. */
  ofChange(before: Fold, after: Fold, { actor: author, deps, startOp, ops, time = NO_TIME }: Change): void {
    const missed = before.heads.filter(({ hash }) => !deps.includes(hash))
    // Counter creations and array conversions have no dependencies, and overwrite nothing.
    if (missed.length === 0 || (deps.length === 0 && time === NO_TIME)) return
    // The document keeps no history, so only these operations are provably concurrent with the change.
    const isUnseen = (op: LiveOp) =>
      op.counter >= startOp ||
      (time > 0 && op.time > time) ||
      missed.some(({ actor }) => actor === op.actor && before.seen.get(actor)!.maxOp === op.counter)
    const overwrites = (op: LiveOp) => op.actor === author && ops[op.counter - startOp]?.pred[0] !== undefined
    this.#compare([before.registers], [after.registers], '', 'object', { isUnseen, overwrites })
    // Normally the author's region reports a dropped edit, with its field. It cannot if the edit left no operation or
    // looks older than the write that drops it, so those cases are reported here.
    const draft = new FoldDraft(before.registers, { actor: author, startOp })
    const isOld = (obj: OpId) => obj.actor !== author || obj.counter < startOp
    const lost = ops.filter(({ obj }) => obj && isOld(obj) && !draft.registersOf(obj))
    const isBehind = maxOpOf(before) >= startOp + ops.length && latestTimeIn(before.registers) >= time
    if (lost.length > 0 && (isBehind || lost.every(({ action }) => action === 'del' || action === 'inc')))
      this.add('/*', 'dropped')
  }

  /** Records the edits of either side that are lost when two documents are joined. */
  ofJoin(ours: Fold, theirs: Fold, joined: Fold): void {
    for (const side of [ours, theirs]) {
      const isUnseen = (op: LiveOp) => !hasSeen(side === ours ? theirs : ours, op)
      this.#compare([side.registers], [joined.registers], '', 'object', { isUnseen })
    }
  }

  /** Compares an object before and after a merge, recursively. Each side lists the registers of its merged maps. */
  #compare(before: Objects, after: Objects, path: Pointer, kind: MapKind, other: OtherSide): void {
    if (before.length === after.length && before.every((registers, at) => registers === after[at])) return
    for (const key of keysIn([...before, ...after])) {
      if (kind === 'element' && key === POSITION) continue
      const [was, now] = [shownAt(before, key), shownAt(after, key)]
      const isWhole = was?.live.some(({ value }) => isWholeData(value))
      const at = kind === 'element' || isWhole ? path : childOf(path, kind === 'list' ? '*' : key)
      // A deletion has lost against a concurrent value.
      if (!was && now && other.overwrites?.(now.top)) this.add(at, 'overwritten')
      if (was && now && hasNewRival(was, now, after, key, kind)) this.add(at, 'overwritten')
      if (!was?.maps) continue
      const inner = kind === 'list' ? 'element' : isList(was.maps[0]!) ? 'list' : 'object'
      if (was.maps.some((map) => includes(now?.maps, map)))
        this.#compare(registersOf(was.maps), registersOf(now!.maps!), at, inner, other)
      const isGone = (map: LiveOp) => !after.some((registers) => includes(registers.get(key), map))
      const isDropped = was.maps.some((map) => isGone(map) && holdsUnseen(map, inner === 'element', other.isUnseen))
      if (isDropped && !sameValue(valueIn(before, key), valueIn(after, key))) this.add(at, 'dropped')
    }
  }
}

type MapKind = 'object' | 'list' | 'element'
type Objects = readonly Registers[]
type IsUnseen = (op: LiveOp) => boolean

interface OtherSide {
  readonly isUnseen: IsUnseen
  /** True if the other side wrote this operation to overwrite an existing one. */
  readonly overwrites?: (op: LiveOp) => boolean
}

const includes = (ops: Register | undefined, op: OpId): boolean =>
  ops?.some((one) => compareOpIds(one, op) === 0) === true

const overwrites = (edit: Edit & { readonly kind: 'set' | 'delete' | 'whole' }, current: unknown): boolean => {
  if (edit.kind === 'whole') return !sameValue(appFieldsOf(current), appFieldsOf(edit.was))
  if (sameValue(current, edit.was)) return false
  if (edit.kind === 'delete') return edit.was !== undefined && current !== undefined
  const value = contentToValue(edit.value)
  if (edit.isNew) return !agree(current, value, edit.path, edit.joins)
  return edit.was !== undefined && !sameValue(current, value)
}

const appFieldsOf = (data: unknown): object =>
  Object.fromEntries(Object.entries(data ?? {}).filter(([key]) => !isBookkeeping(childOf('', key))))

/** True if two values that were created concurrently are both kept. */
const agree = (a: unknown, b: unknown, path: Pointer, joins: ((path: Pointer) => boolean) | undefined): boolean => {
  if (Array.isArray(a) && Array.isArray(b) && joins?.(path)) return true
  if (!isPlainObject(a) || !isPlainObject(b)) return sameValue(a, b)
  return Object.keys(b).every((key) => !Object.hasOwn(a, key) || agree(a[key], b[key], childOf(path, key), joins))
}

/** True if a key has gained a concurrent value next to an existing one, and only one of the two is visible. */
const hasNewRival = (was: Shown, { live, top, maps }: Shown, after: Objects, key: string, kind: MapKind): boolean => {
  const rivals = live.slice(-MAX_AS_ONE)
  const isKept = (op: LiveOp) => includes(was.live, op)
  if (!rivals.some(isKept) || rivals.every(isKept)) return false
  const lists = after.flatMap((registers) => registers.get(key)?.filter(isConvertedList) ?? [])
  const shownFor = (op: LiveOp) =>
    kind === 'list' && isMap(op) ? valueIn(registersOf([op]), VALUE) : valueIn([new Map([[key, [op, ...lists]]])], key)
  const visible = shownFor(top)
  // Counters that start at the same number add up if their maps are merged.
  const isShown = (op: LiveOp) => op === top || includes(maps, op) || (after.length > 1 && op.value === top.value)
  return rivals.some((op) => !isShown(op) && !sameValue(shownFor(op), visible))
}

/** True if a map contains an edit that the other side has not seen. Moving an element does not count. */
const holdsUnseen = (op: LiveOp, isElement: boolean, isUnseen: IsUnseen): boolean =>
  isMap(op) &&
  [...op.value.registers].some(
    ([key, register]) =>
      !(isElement && key === POSITION) &&
      register.some((inner) => (!isConversion(inner) && isUnseen(inner)) || holdsUnseen(inner, isList(op), isUnseen)),
  )
