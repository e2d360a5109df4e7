/**
 * The general write path: turns edits (edit.ts) into encoded changes, and returns them with the new document. The fast
 * paths in encoded/ must produce the same bytes.
 */
import { SojournError } from '../../base/errors/errors.js'
import { hasMaxConversions, MAX_CONVERSIONS } from './arrays/conversion.js'
import { conversionOf, elementsOf, fitsList } from './arrays/list.js'
import { elementsRead } from './arrays/list-order.js'
import { Author, applyEditToData } from './author.js'
import { encodeChange } from './automerge/change.js'
import { type ActorId, type Change, MAX_COUNTER, type OpId, type Scalar } from './automerge/op.js'
import type { ConflictSet } from './conflict.js'
import type { Edit } from './edit.js'
import {
  containingMapOf,
  type EditScope,
  fieldSlotOf,
  isVisibleArray,
  ROOT_SCOPE,
  readerOf,
  scopeOf,
} from './field-slot.js'
import { counterCreationFor } from './first-increment.js'
import { applyChange, type ChangeContext, type FoldedDocument, maxOpOf } from './fold.js'
import { identityOf } from './identity.js'
import { idOf, latestTimeIn, type Registers, singleValueIn } from './live.js'
import { keysOf, type Pointer } from './pointer.js'
import { type Data, fromScalar, isArrayScalar, isInteger, type Value } from './value.js'

/**
 * A change as it is sent to other regions: its bytes, and the context from which a receiver without history decides
 * whether it can apply the change yet.
 */
export interface ChangeDelta {
  readonly bytes: Uint8Array
  readonly context: ChangeContext
}

export interface Mutation {
  readonly fold: FoldedDocument
  readonly changes: readonly ChangeDelta[]
}

export interface MutateOptions {
  /**
   * Returns the time of the change, given the latest one in the document. Without it, the change has no time and
   * writes no lists, so the edits must write arrays as one value.
   */
  readonly timeAfter?: ((latest: number) => number) | undefined
  readonly maxKeyBytes?: number | undefined
  /** The view of the document. It saves decoding an array again for its conversion. */
  readonly data?: Data | undefined
  /** True if the record is too close to its size limit to convert more arrays into lists. */
  readonly isCrowded?: boolean
  /** The space that deleted counters may take (first-increment.ts). */
  readonly deletedCounterBytes?: number | undefined
  /** Receives the edits that are lost. */
  readonly conflicts?: ConflictSet | undefined
}

/**
 * Writes edits as a change by `actor` (a writer id). Late edits go into a second change.
 * @returns undefined if the edits change nothing
 * @throws INVALID_DATA if an increment applies to a value that is not an integer
 */
export const mutate = (
  fold: FoldedDocument,
  actor: ActorId,
  edits: readonly Edit[],
  options: MutateOptions = {},
): Mutation | undefined => {
  const isLate = (edit: Edit) => edit.isLate || meetsAssignedCounter(fold, edit)
  const earlyEdits = edits.filter((edit) => !isLate(edit))
  const lateEdits = edits.filter(isLate)
  const createdMaps = new Map<Pointer, OpId>()
  const first = writeChange(fold, actor, earlyEdits, createdMaps, options)
  const second = first && lateEdits.length > 0 && writeChange(first.fold, actor, lateEdits, createdMaps, options)
  return second ? { fold: second.fold, changes: [...first.changes, ...second.changes] } : first
}

/**
 * True for the counter of a new object, if another writer has created that object too, and has assigned a number to the
 * counter. A start at 0 would contradict that number, and keep the objects from merging. So the counter is written late.
 */
const meetsAssignedCounter = (fold: FoldedDocument, edit: Edit): boolean => {
  if (edit.kind !== 'increment' || !edit.isNew) return false
  const slot = fieldSlotOf(edit, readerOf(fold.registers), ROOT_SCOPE)
  const start = slot?.visible?.winner.value
  return isInteger(start) && start !== 0
}

/**
 * Writes one change for the edits. Before it come the preparatory changes, which are identical in every region: those
 * that create missing counters (first-increment.ts), and those that convert arrays to lists (arrays/conversion.ts).
 */
const writeChange = (
  fold: FoldedDocument,
  actor: ActorId,
  edits: readonly Edit[],
  createdMaps: Map<Pointer, OpId>,
  options: MutateOptions,
): Mutation | undefined => {
  const { timeAfter, maxKeyBytes, conflicts, isCrowded } = options
  let current = fold
  const changes: ChangeDelta[] = []
  const addChange = (change: Change, registers?: Registers, needs?: ChangeContext) => {
    const context = needs ?? current.heads.filter((head) => change.deps.includes(head.hash))
    const { bytes, hash: changeHash } = encodeChange(change)
    changes.push({ bytes, context: context.map(({ actor: headActor, seq }) => ({ actor: headActor, seq })) })
    current = applyChange(current, change, changeHash, registers)
  }
  const wholeData = wholeDataAfter(fold, edits)
  for (const edit of wholeData ? [] : edits) {
    if (edit.kind !== 'increment' || edit.isInitial) continue
    const creation = counterCreationFor(current, edit, options.deletedCounterBytes)
    if (creation) addChange(creation)
  }
  for (let remaining = wholeData || isCrowded ? 0 : MAX_CONVERSIONS; remaining > 0; remaining--) {
    const conversion = nextConversion(current, edits, ROOT_SCOPE, options)
    if (conversion === undefined) break
    addChange(conversion.change, undefined, conversion.needs)
  }
  const maxOp = maxOpOf(current)
  const header = { actor, startOp: maxOp + 1, time: timeAfter?.(latestTimeIn(fold.registers)) }
  const prefersLists = timeAfter !== undefined && !isCrowded && hasMaxConversions(current.seen.keys())
  const author = new Author(current.registers, { ...header, prefersLists, maxKeyBytes, conflicts, createdMaps })
  if (wholeData) author.writeAll(wholeData, timeAfter !== undefined || singleValueIn(fold.registers) !== undefined)
  else for (const edit of edits) author.write(edit)
  const registers = author.finish()
  conflicts?.detectInCreations(edits, fold.registers, registers)
  const { ops } = author
  if (maxOp + ops.length > MAX_COUNTER)
    throw new SojournError(
      'SESSION_TOO_LARGE',
      `the session has been changed too often: ${MAX_COUNTER} operations. Give the user a new one`,
      { limit: MAX_COUNTER },
    )
  const seq = (current.seen.get(actor)?.seq ?? 0) + 1
  if (ops.length > 0) addChange({ ...header, seq, deps: current.heads.map(({ hash }) => hash), ops }, registers)
  return changes.length === 0 ? undefined : { fold: current, changes }
}

/** Returns the data after the edits if it must be written whole: an edit asks for that, or it is already one value. */
const wholeDataAfter = ({ registers }: FoldedDocument, edits: readonly Edit[]): Data | undefined => {
  const [first] = edits
  if (first?.kind === 'whole') return fromScalar(first.value) as Data
  const whole = first && singleValueIn(registers)
  return (
    whole && edits.reduce((data, edit) => applyEditToData(data, keysOf(edit.path), edit), fromScalar(whole) as Data)
  )
}

interface PendingConversion {
  readonly change: Change
  /** The change that wrote the array. A receiver must have it first, or it would drop the list. */
  readonly needs: ChangeContext
}

/** Returns the conversion of the first array that the edits change by element and that is not yet a list. */
const nextConversion = (
  fold: FoldedDocument,
  edits: readonly Edit[],
  scope: EditScope,
  options: MutateOptions,
): PendingConversion | undefined => {
  const read = readerOf(fold.registers)
  for (const edit of edits) {
    if (edit.kind !== 'list') continue
    const slot = fieldSlotOf(edit, read, scope)
    if (!slot?.visible || slot.rest.length > 0 || !isVisibleArray(slot.visible)) continue
    const { winner, maps } = slot.visible
    if (isArrayScalar(winner.value)) {
      const shown = keysOf(edit.path).reduce((value: unknown, key) => (value as Data | undefined)?.[key], options.data)
      const isShown = Array.isArray(shown) && identityOf(shown)?.(winner)
      const values = (isShown ? shown : fromScalar(winner.value as Scalar)) as readonly Value[]
      if (!fitsList(values, edit.path, options.maxKeyBytes)) continue
      const container = containingMapOf(slot, read)
      const change = conversionOf(container && idOf(container), slot.key, winner, values)
      if (fold.seen.has(change.actor)) continue
      return { change, needs: [{ actor: winner.actor, seq: fold.seen.get(winner.actor)!.seq }] }
    }
    // The array is already a list, but its elements may contain arrays that are not.
    let elements: ReturnType<typeof elementsRead> | undefined
    for (let index = 0; maps && index < edit.elements.length; index++) {
      const elementEdit = edit.elements[index]!
      if (elementEdit.from === undefined || !elementEdit.edits.some(({ kind }) => kind === 'list')) continue
      elements ??= elementsRead(edit, slot.visible, elementsOf(maps))
      const element = elements[elementEdit.from]
      const nested =
        element && nextConversion(fold, elementEdit.edits, scopeOf(edit, scope, slot.visible, index, element), options)
      if (nested) return nested
    }
  }
  return undefined
}
