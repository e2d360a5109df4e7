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
import { afterUint, ByteReader } from '../../encoding/bytes.js'
import { hasMaxConversions, isConversion } from '../arrays/conversion.js'
import { elementContent, POSITION, VALUE } from '../arrays/list.js'
import { idsByValue, seedOf } from '../arrays/list-order.js'
import { fillPositions } from '../arrays/position.js'
import { type ActorId, MAX_COUNTER, type Op, type OpId } from '../automerge/op.js'
import type { ListEdit } from '../edit.js'
import { copyIdentity, elementIdOf, elementIdsOf, identifyElements, tokenOf } from '../identity.js'
import { type LiveMap, type LiveOp, liveOp, MapNode, summarize, TAG_KEY, type ValueSummary } from '../live.js'
import { keysOf } from '../pointer.js'
import { type Content, type Data, isContentMap, type Value } from '../value.js'
import { valueIn } from '../view.js'
import { decodeMapAt, writeInitialValues, writeOp } from './codec.js'
import { NOT_IN_PLACE, orGiveUp } from './cursor.js'
import { TYPE_CODE } from './layout.js'
import { maxOpOf, type Patch, type Preamble, patchBytes, readPreamble, type SplicedEdits, spliceOps } from './splice.js'
import { isAscii, isOnPath, keyEquals, targetOf, walkTargets } from './targets.js'

/** The most elements that an edit may add, remove or replace. Each costs a scan of the list's keys. */
const MAX_CHANGED_ITEMS = 8

/** An operation in the encoded document. */
interface EncodedOp extends OpId {
  /** The offset of the operation. */
  readonly at: number
  readonly type: number
  /** The offset of a scalar's content, or of a map's fields. */
  readonly contentAt: number
  /** For a map: the number of the last operation of the change that created it. */
  readonly end: number
  /** For a map: the offset of its overwritten initial values. */
  readonly overwrittenAt: number
}

/** A list or one of its elements in the encoded document. Both are maps, whose fields this class finds by key. */
class EncodedMap {
  readonly id: OpId
  /** The offset of each field, followed by the offset after the last one. */
  readonly offsets: number[] = []
  readonly #map: EncodedOp
  readonly #preamble: Preamble
  /** Set once the change overwrites a value that the map was created with, which the map must remember. */
  #initial: { readonly node: MapNode; readonly overwritten: Map<string, ValueSummary> } | undefined

  constructor(preamble: Preamble, map: EncodedOp) {
    const { cursor } = preamble
    orGiveUp(map.type === TYPE_CODE.map)
    this.id = { counter: map.counter, actor: map.actor }
    this.#map = map
    this.#preamble = preamble
    cursor.at = map.contentAt
    for (let count = cursor.uint(); count > 0; count--) {
      this.offsets.push(cursor.at)
      cursor.skipFields(1)
    }
    this.offsets.push(cursor.at)
  }

  /** Returns the offset of a field, and leaves the cursor after its key. */
  find(key: string): number | undefined {
    const { cursor } = this.#preamble
    for (let index = 0; index < this.offsets.length - 1; index++) {
      cursor.at = this.offsets[index]!
      const length = cursor.skipBytes()
      if (keyEquals(cursor.bytes, cursor.at - length, length, key)) return this.offsets[index]
    }
    return undefined
  }

  /** Returns the operation of a field. Gives up if the field is missing, or has concurrent values. */
  opOf(key: string): EncodedOp {
    orGiveUp(orGiveUp(this.find(key)) && this.#preamble.cursor.uint() === 1)
    return readOp(this.#preamble)
  }

  /**
   * Like {@link opOf}, for an operation that the change replaces or deletes. If the map was created with that value, a
   * summary of it is kept, because merges compare initial values (live.ts).
   */
  opToOverwrite(key: string): EncodedOp & { readonly endAt: number } {
    const op = this.opOf(key)
    const { actor, counter, end, at } = this.#map
    const { cursor } = this.#preamble
    const isInitialOp = op.actor === actor && op.counter > counter && op.counter <= end
    if (isInitialOp && !isConversion(op)) {
      const node = this.#initial?.node ?? decodeMapAt(cursor.bytes, at)
      this.#initial ??= { node, overwritten: new Map(node.overwritten) }
      this.#initial.overwritten.set(key, summarize(node.registers.get(key)![0]!))
    }
    cursor.skipContent(op.type)
    return Object.assign(op, { endAt: cursor.at })
  }

  /** Returns the patch that stores the map's overwritten initial values. Empty if the change has added none. */
  initialValuesPatch(): Patch[] {
    if (this.#initial === undefined) return []
    const start = patchBytes.length
    writeInitialValues(patchBytes, this.#initial.overwritten)
    return [{ from: this.#map.overwrittenAt, to: this.#map.contentAt, start, end: patchBytes.length }]
  }
}

/** Reads the operation at the cursor, and leaves the cursor at its content. */
const readOp = ({ cursor, actors }: Preamble): EncodedOp => {
  const { at } = cursor
  const actor = actors[cursor.uint()]!.id
  const counter = cursor.uint()
  const type = cursor.type()
  // In a map's value, the overwritten initial values follow the flag `isFresh` and one number.
  const overwrittenAt = type === TYPE_CODE.map ? afterUint(cursor.bytes, cursor.at + 1) : 0
  const end = type === TYPE_CODE.map ? counter + cursor.enterMap() : counter
  return { actor, counter, at, type, contentAt: cursor.at, end, overwrittenAt }
}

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
  // An array that was converted to a list (ADR 46) has two operations: the array's own, and then the list's.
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

/** Collects the operations of one change, and the bytes that they replace. */
class ListChange {
  readonly ops: Op[] = []
  /**
   * The ranges of the old document that change. Each gives way to a new field (`key` and `live`), to a new operation
   * (`live` alone), or to nothing.
   */
  readonly replaced: { from: number; to: number; key?: string; live?: LiveOp }[] = []
  /** The maps that the change creates. */
  readonly #nodes: MapNode[] = []
  /** The existing maps in which the change overwrites a field. */
  readonly #changedMaps: EncodedMap[] = []
  readonly actor: ActorId
  readonly startOp: number
  readonly time: number

  constructor(actor: ActorId, startOp: number, time: number) {
    this.actor = actor
    this.startOp = startOp
    this.time = time
  }

  get nextId(): OpId {
    return { counter: this.startOp + this.ops.length, actor: this.actor }
  }

  /**
   * Adds the operations that write a value, each map before its fields. Returns the value's live operation.
   * @param obj the map that gets the value
   * @param old the operation that it overwrites, if any
   */
  put(obj: OpId, key: string, content: Content, old?: OpId): LiveOp {
    const id = this.nextId
    const pred = old ? [{ counter: old.counter, actor: old.actor }] : []
    if (!isContentMap(content)) {
      this.ops.push({ action: 'set', obj, key, value: content, pred })
      return liveOp(id.counter, id.actor, content, undefined, this.time)
    }
    this.ops.push({ action: 'make', obj, key, pred })
    const registers = new Map<string, LiveOp[]>()
    for (const [name, value] of content) registers.set(name, [this.put(id, name, value)])
    this.#nodes.push(new MapNode(registers, /* isFresh */ old === undefined, /* end, see `patches` */ 0))
    return liveOp(id.counter, id.actor, this.#nodes.at(-1)!, undefined, this.time)
  }

  /** Replaces the value of an existing field. */
  overwrite(map: EncodedMap, key: string, content: Content): LiveOp {
    const old = map.opToOverwrite(key)
    const live = this.put(map.id, key, content, old)
    this.replaced.push({ from: old.at, to: old.endAt, live })
    this.#changedMaps.push(map)
    return live
  }

  /** Encodes the new values, and returns the patches. Call it after the last operation has been added. */
  patches(actorIndex: number): Patch[] {
    // Each new map records the last operation of its change, which is known only now.
    for (const node of this.#nodes) Object.assign(node, { end: this.nextId.counter - 1 })
    const actorIndexes = new Map([[this.actor, actorIndex]])
    const fields = this.replaced.map(({ from, to, key, live }) => {
      const start = patchBytes.length
      if (key !== undefined) patchBytes.text(key).uint(1)
      if (live) writeOp(patchBytes, live, actorIndexes, undefined)
      return { from, to, start, end: patchBytes.length }
    })
    return fields.concat(...this.#changedMaps.map((map) => map.initialValuesPatch()))
  }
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
    const listOp = findList(preamble, edit, path)
    const list = new EncodedMap(preamble, listOp)
    const startOp = maxOpOf(preamble.actors) + 1
    const change = new ListChange(actorFor(actorIds), startOp, timeAfter(preamble.cursor.latestTime))
    const array = editItems(preamble, list, change, edit, items)
    orGiveUp(change.ops.length > 0 && change.nextId.counter <= MAX_COUNTER)
    const patchesFor = (actorIndex: number) => {
      // The first patch is the list's new number of fields.
      patchBytes.uint(list.offsets.length - 1 + array.length - was.length)
      const count = { from: listOp.contentAt, to: list.offsets[0]!, start: 0, end: patchBytes.length }
      return [count, ...change.patches(actorIndex)].sort((a, b) => a.from - b.from)
    }
    return spliceOps(preamble, change, patchesFor, [{ path, array }])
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
  for (const key of removed.map((from) => oldIds[from]!)) {
    const { counter, actor, endAt } = list.opToOverwrite(key)
    change.ops.push({ action: 'del', obj: list.id, key, pred: [{ counter, actor }] })
    change.replaced.push({ from: list.find(key)!, to: endAt })
  }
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
      const live = change.put(list.id, key, elementContent(positions[index]!, written.get(index)!)) as LiveMap
      change.replaced.push({ from: list.offsets.at(-1)!, to: list.offsets.at(-1)!, key, live })
      ids[index] = key
      show(index, live.value.registers.get(VALUE)![0]!)
    }
  }
  copyIdentity(array, was as object)
  identifyElements(array, ids)
  return Object.freeze(array)
}
