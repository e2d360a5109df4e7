/** Finds edits that a concurrent write has overwritten or dropped. */
import { isConversion, isConvertedList } from './conversion.js'
import { type Edit, isBookkeeping } from './edit.js'
import type { Fold } from './fold.js'
import { POSITION } from './list.js'
import { indexIn, isList, isMap, type LiveOp, type Register, type Registers } from './live.js'
import type { Change } from './op.js'
import { NO_TIME } from './op.js'
import { patternOf, type Scope } from './place.js'
import { childOf, keysOf, type Pointer } from './pointer.js'
import { MAX_AS_ONE, shownAt } from './shown.js'
import { contentToValue, isPlainObject, isWholeData, sameValue } from './value.js'
import { valueIn } from './view.js'

/** A lost edit. It never has a value. */
export interface Conflict {
  /** The field, with `*` for each element of an array. Its keys may be personal data. */
  readonly pointer: Pointer
  /** `overwritten`: another value has won. `dropped`: its object, array or element was replaced or removed. */
  readonly kind: 'overwritten' | 'dropped'
}

const MAX_CONFLICTS = 16

/** The conflicts of one decision, each pointer once. */
export class Conflicts {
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
   * Notes the local edits that overwrite a value which their author has not read.
   * @param current the value of the scope before the edits
   */
  ofEdits(edits: readonly Edit[], current: unknown, scope: Scope): void {
    for (const edit of edits) {
      if (edit.kind === 'increment' || edit.kind === 'list') continue
      let value = current
      for (const key of keysOf(edit.path.slice(scope.path.length)))
        value = isPlainObject(value) && Object.hasOwn(value, key) ? value[key] : undefined
      if (value !== edit.was && overwrites(edit, value)) this.add(patternOf(edit, scope), 'overwritten')
    }
  }

  /** Notes the edits of this region that compete with a peer's change, or that it has removed without seeing them. */
  ofChange(before: Fold, after: Fold, { deps, startOp, time = NO_TIME }: Change): void {
    const missed = before.heads.filter(({ hash }) => !deps.includes(hash))
    // First increments and conversions build on nothing, and overwrite nothing.
    if (missed.length === 0 || deps.length === 0) return
    // Without history, only these are known to be concurrent.
    const isUnseen = (op: LiveOp) =>
      op.counter >= startOp ||
      (time > 0 && op.time > time) ||
      missed.some(({ actor }) => actor === op.actor && before.seen.get(actor)!.maxOp === op.counter)
    this.#compare(before.registers, after.registers, '', 'object', isUnseen)
  }

  /** Notes the edits of either side that are lost in the join of two documents. */
  ofJoin(ours: Fold, theirs: Fold, joined: Fold): void {
    for (const [side, { seen }] of [
      [ours, theirs],
      [theirs, ours],
    ] as const)
      this.#compare(
        side.registers,
        joined.registers,
        '',
        'object',
        (op) => op.counter > (seen.get(op.actor)?.maxOp ?? 0),
      )
  }

  #compare(before: Registers, after: Registers, path: Pointer, kind: MapKind, isUnseen: IsUnseen): void {
    for (const [key, was] of before) {
      const now = after.get(key) ?? []
      if (was === now || (kind === 'element' && key === POSITION)) continue
      const isWhole = was.some(({ value }) => isWholeData(value))
      const at = kind === 'element' || isWhole ? path : childOf(path, kind === 'list' ? '*' : key)
      if (hasNewRival(was, now, key)) this.add(at, 'overwritten')
      for (const op of was) {
        if (!isMap(op)) continue
        const twin = now[indexIn(now, op)]
        const inner = kind === 'list' ? 'element' : isList(op) ? 'list' : 'object'
        if (twin && isMap(twin)) this.#compare(op.value.registers, twin.value.registers, at, inner, isUnseen)
        else if (holdsUnseen(op, inner === 'element', isUnseen)) this.add(at, 'dropped')
      }
    }
  }
}

type MapKind = 'object' | 'list' | 'element'
type IsUnseen = (op: LiveOp) => boolean

const overwrites = (edit: Edit & { readonly kind: 'set' | 'delete' | 'whole' }, current: unknown): boolean => {
  if (edit.kind === 'whole') return !sameValue(ofApp(current), ofApp(edit.was))
  if (sameValue(current, edit.was)) return false
  if (edit.kind === 'delete') return edit.was !== undefined && current !== undefined
  const value = contentToValue(edit.value)
  if (edit.isNew) return !agree(current, value, edit.path, edit.joins)
  return edit.was !== undefined && !sameValue(current, value)
}

const ofApp = (data: unknown): object =>
  Object.fromEntries(Object.entries(data ?? {}).filter(([key]) => !isBookkeeping(childOf('', key))))

/** True if two values that were created concurrently are both kept. */
const agree = (a: unknown, b: unknown, path: Pointer, joins: ((path: Pointer) => boolean) | undefined): boolean => {
  if (Array.isArray(a) && Array.isArray(b) && joins?.(path)) return true
  if (!isPlainObject(a) || !isPlainObject(b)) return sameValue(a, b)
  return Object.keys(b).every((key) => !Object.hasOwn(a, key) || agree(a[key], b[key], childOf(path, key), joins))
}

/** True if a register has got a value beside one that it had, and only one of the two is visible. */
const hasNewRival = (was: Register, now: Register, key: string): boolean => {
  if (now.length < 2) return false
  const { live, top, maps } = shownAt([new Map([[key, now]])], key) ?? {}
  const isKept = (op: LiveOp) => indexIn(was, op) >= 0
  if (!live?.some(isKept) || live.every(isKept)) return false
  const lists = now.filter(isConvertedList)
  const shownFor = (op: LiveOp) => valueIn([new Map([[key, [op, ...lists]]])], key)
  const visible = shownFor(top!)
  return live
    .slice(-MAX_AS_ONE)
    .some((op) => op !== top && !maps?.some((map) => map === op) && !sameValue(shownFor(op), visible))
}

/** The move of an element is no edit that could be lost. */
const holdsUnseen = (op: LiveOp, isElement: boolean, isUnseen: IsUnseen): boolean =>
  isMap(op) &&
  [...op.value.registers].some(
    ([key, register]) =>
      !(isElement && key === POSITION) &&
      register.some((inner) => (!isConversion(inner) && isUnseen(inner)) || holdsUnseen(inner, isList(op), isUnseen)),
  )
