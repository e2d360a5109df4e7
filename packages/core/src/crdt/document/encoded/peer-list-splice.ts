/**
 * The fast path for a peer's edit of a list. Every region applies every write, so this cost limits the cluster.
 *
 * A peer's change is untrusted, and its operations can name any map and overwrite anything. So none of them is applied
 * as it is. This file only reads from them which elements to add, remove or replace, and makes that edit as its author
 * did (list-change.ts). It keeps the result only if that gives the peer's operations again.
 *
 * It never refuses a change. Any other one takes the general path, where `changeFault` (fold.ts) judges it.
 */
import { isConversion } from '../arrays/conversion.js'
import { POSITION, VALUE } from '../arrays/list.js'
import { type Change, type ChangeHash, NO_TIME, type Op, type OpId } from '../automerge/op.js'
import { type ChangeContext, MAX_MAP_DEPTH } from '../fold.js'
import { TAG_KEY } from '../live.js'
import type { Content } from '../value.js'
import { NOT_IN_PLACE, orGiveUp } from './cursor.js'
import { TYPE_CODE } from './layout.js'
import { EncodedMap, type EncodedOp, ListChange, MAX_CHANGED_ITEMS, readOp } from './list-change.js'
import { followsAllHeads, isAscii, type Preamble, readPreamble, splice } from './splice.js'

/** The deepest nesting of a list, and of the maps in a new value. With the element, they stay within the limit. */
const MAX_NESTED_MAPS = MAX_MAP_DEPTH / 2 - 1

/** An operation in a map that the document already has, and the whole value that it writes. A deletion has none. */
interface FieldWrite {
  readonly op: Op
  readonly content: Content | undefined
}

/**
 * Applies a peer's change of a list to an encoded document, and returns the new document, in a shared buffer.
 * @param change decoded, with valid keys and values
 * @returns undefined if it needs the general path
 */
export const splicePeerList = (
  document: Uint8Array,
  change: Change,
  hash: ChangeHash,
  context: ChangeContext,
): Uint8Array | undefined => {
  const listId = editedListOf(change)
  if (listId === undefined || isConversion(change)) return undefined
  const preamble = readPreamble(document)
  if (!followsAllHeads(preamble, change, context)) return undefined
  try {
    const list = orGiveUp(findMap(preamble, listId, preamble.cursor.uint(), MAX_NESTED_MAPS))
    const repeated = repeatEdit(preamble, new EncodedMap(preamble, list), change)
    orGiveUp(change.ops.every((op, index) => hasSameTarget(op, repeated.ops[index])))
    return splice(preamble, (actorIndex) => repeated.patches(actorIndex), change, hash)
  } catch (error) {
    if (error !== NOT_IN_PLACE) throw error
    return undefined
  }
}

const sameId = (a: OpId | undefined, b: OpId | undefined): boolean => a?.counter === b?.counter && a?.actor === b?.actor

/** True if a peer's operation writes the same field as ours, and overwrites the same operation. */
const hasSameTarget = ({ obj, key, pred }: Op, ours: Op | undefined): boolean =>
  key === ours?.key && sameId(obj, ours.obj) && pred.length === ours.pred.length && sameId(pred[0], ours.pred[0])

/**
 * Returns the list's id if the change looks like an edit of whole elements, so that other changes cost no search. Such
 * an edit writes the list's tag again, unless it only adds elements.
 */
const editedListOf = ({ ops, startOp }: Change): OpId | undefined => {
  const tagOp = ops.find(({ key, pred }) => key === TAG_KEY && pred.length > 0)
  const list = (tagOp ?? (ops[1]?.key === POSITION ? ops[0] : undefined))?.obj
  const isInList = ({ obj, key }: Op) => obj && (obj.counter >= startOp || key === VALUE || sameId(obj, list))
  return list && ops.every(isInList) ? list : undefined
}

/**
 * Searches the fields at the cursor for a map, and stops there, so that the map's own fields are not read.
 * @param depth how many levels of maps to search
 */
const findMap = (preamble: Preamble, id: OpId | undefined, fields: number, depth: number): EncodedOp | undefined => {
  const { cursor } = preamble
  for (let field = 0; field < fields; field++) {
    cursor.skipBytes()
    for (let count = cursor.uint(); count > 0; count--) {
      const op = readOp(preamble)
      const isMap = op.type === TYPE_CODE.map
      if (isMap && sameId(op, id)) return op
      if (isMap && depth > 1) {
        const found = findMap(preamble, id, cursor.uint(), depth - 1)
        if (found) return found
      } else cursor.skipContent(op.type)
    }
  }
  return undefined
}

/** Finds an element by the id of its map. Returns it with the offset of its field in the list. */
const findElement = (preamble: Preamble, list: EncodedMap, id: OpId | undefined) => {
  for (const fieldAt of list.offsets.slice(0, -1)) {
    preamble.cursor.at = fieldAt
    const op = findMap(preamble, id, /* fields */ 1, /* depth */ 1)
    if (op) return { fieldAt, element: new EncodedMap(preamble, op) }
  }
  throw NOT_IN_PLACE
}

/** Groups a change's operations into whole values. The fields of a new map directly follow its operation. */
const writesOf = ({ ops, startOp }: Change): FieldWrite[] => {
  let next = 0
  const readContent = (depth: number): Content => {
    const counter = startOp + next
    const op = ops[next++]!
    if (op.action === 'set') return op.value
    orGiveUp(op.action === 'make' && depth <= MAX_NESTED_MAPS)
    const fields = new Map<string, Content>()
    while (ops[next]?.obj?.counter === counter) fields.set(ops[next]!.key, readContent(depth + 1))
    return fields
  }
  const writes: FieldWrite[] = []
  while (next < ops.length) {
    const op = ops[next]!
    if (op.action === 'del') next++
    writes.push({ op, content: op.action === 'del' ? undefined : readContent(1) })
    // One write may be that of the list's tag.
    orGiveUp(writes.length <= MAX_CHANGED_ITEMS + 1)
  }
  return writes
}

/** Makes the edit that a change describes. Gives up if it writes an element twice, because the patches would overlap. */
const repeatEdit = (preamble: Preamble, list: EncodedMap, change: Change): ListChange => {
  const repeated = new ListChange(list, change.actor, change.startOp, change.time ?? NO_TIME)
  const writes = writesOf(change)
  // The offsets of the list's changed fields, and the keys of its new ones.
  const written = new Set<number | string>()
  for (const { op, content } of writes) {
    orGiveUp(isAscii(op.key))
    if (sameId(op.obj, list.id)) {
      const fieldAt = list.find(op.key)
      written.add(fieldAt ?? op.key)
      if (content === undefined) repeated.remove(op.key)
      else if (fieldAt === undefined) repeated.add(op.key, content)
      else repeated.overwrite(list, op.key, content)
    } else {
      const { fieldAt, element } = findElement(preamble, list, op.obj)
      written.add(fieldAt)
      if (content === undefined) throw NOT_IN_PLACE
      repeated.overwrite(element, op.key, content)
    }
  }
  return orGiveUp(written.size === writes.length && repeated)
}
