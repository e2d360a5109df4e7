/**
 * The fast path for edits of an array, such as a `push` to a cart. It adds, removes or replaces a few elements of a
 * list (arrays/list.ts) in an encoded document, and copies the rest.
 *
 * The general path (author.ts) decodes the list and sorts its elements to find out which one an index means. That is
 * needless if no other write has changed the array since the caller read it: the cached view then has the ids of the
 * elements, in their order. The result is the same, byte for byte.
 *
 * Any step may throw `NOT_IN_PLACE` (cursor.ts), after which {@link spliceList} leaves the edit to the general path.
 */
import { ByteReader } from '../../../base/encoding/bytes.js'
import { hasMaxConversions, isConversion } from '../arrays/conversion.js'
import { elementContent, POSITION, VALUE } from '../arrays/list.js'
import { idsByValue, seedOf } from '../arrays/list-order.js'
import { fillPositions } from '../arrays/position.js'
import { type ActorId, MAX_COUNTER } from '../automerge/op.js'
import type { ListEdit } from '../edit.js'
import { copyIdentity, elementIdOf, elementIdsOf, identifyElements, tokenOf } from '../identity.js'
import { type LiveMap, type LiveOp, TAG_KEY } from '../live.js'
import { keysOf } from '../pointer.js'
import type { Content, Data, Value } from '../value.js'
import { valueIn } from '../view.js'
import { NOT_IN_PLACE, orGiveUp } from './cursor.js'
import { TYPE_CODE } from './layout.js'
import { EncodedMap, type EncodedOp, ListChange, MAX_CHANGED_ITEMS, readOp } from './list-change.js'
import {
  isAscii,
  isOnPath,
  maxOpOf,
  type Preamble,
  readPreamble,
  type SplicedEdits,
  spliceOps,
  targetOf,
  walkTargets,
} from './splice.js'

/**
 * Returns the operation that created the list which an edit names. Gives up if the list or a map around it has a
 * concurrent value, or if the enclosing map has been replaced since the caller read it.
 */
const findList = (preamble: Preamble, { within }: ListEdit, path: readonly string[]): EncodedOp => {
  const { cursor, actors } = preamble
  const target = targetOf('set', path.at(-1)!, (map) => isOnPath(cursor.bytes, map, path))
  orGiveUp(path.every(isAscii) && walkTargets(cursor, [target]))
  const { count, opsAt } = orGiveUp(target.found)
  const { map } = target.fields!
  orGiveUp(!map || (map.hasNoRivals && (within?.({ counter: map.counter, actor: actors[map.actor]!.id }) ?? true)))
  cursor.at = opsAt
  const first = readOp(preamble)
  // An array that was converted to a list has two operations: the array's own, and then the list's.
  if (count > 1) cursor.skipContent(first.type)
  const list = count === 1 ? first : readOp(preamble)
  const isConvertedArray = count === 2 && isConversion(list) && !isConversion(first)
  return orGiveUp((count === 1 || isConvertedArray) && list)
}

/**
 * Reduces an edit to the old indexes of the removed elements, and the values of the added or replaced ones by their new
 * indexes. Gives up if an element has moved, or was edited inside.
 */
const itemsOf = ({ elements, path, isDeclared }: ListEdit, oldCount: number) => {
  const removed: number[] = []
  const written = new Map<number, Content>()
  // The first old index that is not accounted for yet. The edit has removed those that it skips.
  let next = 0
  for (let index = 0; index < elements.length; index++) {
    const element = elements[index]!
    if (element.from === undefined) {
      written.set(index, element.value)
      continue
    }
    orGiveUp(element.from >= next)
    while (next < element.from) removed.push(next++)
    next++
    const [edit, other] = element.edits
    if (edit === undefined) continue
    // The only edit of an element that is handled here assigns it as a whole, and has no part that merges.
    const isReplaced = edit.kind === 'set' && !edit.joins && !other && !isDeclared && edit.path === `${path}/${index}`
    written.set(index, orGiveUp(isReplaced && edit).value)
  }
  while (next < oldCount) removed.push(next++)
  orGiveUp(removed.length + written.size <= MAX_CHANGED_ITEMS)
  return { removed, written }
}

/**
 * Applies the edit of an array to an encoded document.
 * @param data the view of the document
 * @returns undefined if the edit needs the general path, `mutate`
 */
export const spliceList = (
  document: Uint8Array,
  actorFor: (actors: readonly ActorId[]) => ActorId,
  edit: ListEdit,
  data: Data,
  timeAfter: (latest: number) => number,
): SplicedEdits | undefined => {
  const path = keysOf(edit.path)
  const was = path.reduce((value: unknown, key) => (value as Data | undefined)?.[key], data)
  // The view must still have the very array that the caller has read, and that must be a list with ids for its
  // elements.
  if (was !== edit.was || !Array.isArray(was) || elementIdsOf(was) === undefined) return undefined
  try {
    const preamble = readPreamble(document)
    const actorIds = preamble.actors.map(({ id }) => id)
    // From this limit on, a new array inside an element must be written as a list, which only the general path does.
    orGiveUp(!hasMaxConversions(actorIds))
    const items = itemsOf(edit, was.length)
    const list = new EncodedMap(preamble, findList(preamble, edit, path))
    const startOp = maxOpOf(preamble.actors) + 1
    const change = new ListChange(list, actorFor(actorIds), startOp, timeAfter(preamble.cursor.latestTime))
    const array = editItems(preamble, list, change, edit, items)
    orGiveUp(change.ops.length > 0 && change.nextId.counter <= MAX_COUNTER)
    return spliceOps(preamble, change, (actorIndex) => change.patches(actorIndex), [{ path, array }])
  } catch (error) {
    if (error !== NOT_IN_PLACE) throw error
    return undefined
  }
}

/**
 * Adds an edit's operations to `change`, and returns the new array for the view. They come in the order of author.ts:
 * removals, replacements, the list's tag, and additions.
 */
const editItems = (
  preamble: Preamble,
  list: EncodedMap,
  change: ListChange,
  { was, elements, isDeclared }: ListEdit,
  { removed, written }: ReturnType<typeof itemsOf>,
): readonly Value[] => {
  const oldIds = elementIdsOf(was as object)!
  // The entries of new elements are undefined at first, and are filled in below.
  const ids = elements.map(({ from }) => oldIds[from!]!)
  const array = elements.map(({ from }) => (was as Value[])[from!]!)
  const show = (index: number, live: LiveOp) => {
    array[index] = valueIn([new Map([[VALUE, [live]]])], VALUE)!
  }
  const elementAt = (index: number) => new EncodedMap(preamble, list.opOf(ids[index]!))
  const contentOf = ({ contentAt }: EncodedOp) =>
    new ByteReader(preamble.cursor.bytes.subarray(contentAt), 'RECORD_INVALID')
  for (const from of removed) change.remove(oldIds[from]!)
  const added = [...written.keys()].filter((index) => elements[index]!.from === undefined)
  for (const [index, value] of written)
    if (!added.includes(index)) show(index, change.overwrite(elementAt(index), VALUE, value))
  // A removal leaves no live operation. Writing the list's tag again leaves one, so that a concurrent replacement of
  // the list can report the edit as dropped.
  if (change.ops.length > 0) change.overwrite(list, TAG_KEY, contentOf(list.opOf(TAG_KEY)).bytes(MAX_COUNTER))
  if (added.length > 0) {
    const idFor = isDeclared ? undefined : idsByValue([{ has: (id) => list.find(id) !== undefined }])
    const newIds = idFor && added.map((index) => idFor(written.get(index)!))
    // Only the neighbours of new elements need their positions decoded. The empty text stands in for the others.
    const old = elements.map(({ from }, index) => {
      if (from === undefined) return undefined
      if (!added.includes(index - 1) && !added.includes(index + 1)) return ''
      const position = elementAt(index).opOf(POSITION)
      return contentOf(orGiveUp(position.type === TYPE_CODE.text && position)).text(MAX_COUNTER)
    })
    const seed = seedOf(newIds, () => tokenOf(change.nextId))
    const positions = fillPositions(old, seed)
    // Give up if an existing element had to get a new position to make room.
    orGiveUp(old.every((position, index) => position === undefined || position === positions[index]))
    for (const [at, index] of added.entries()) {
      const key = newIds?.[at] ?? elementIdOf(tokenOf(change.nextId))
      const live = change.add(key, elementContent(positions[index]!, written.get(index)!)) as LiveMap
      ids[index] = key
      show(index, live.value.registers.get(VALUE)![0]!)
    }
  }
  copyIdentity(array, was as object)
  identifyElements(array, ids)
  return Object.freeze(array)
}
