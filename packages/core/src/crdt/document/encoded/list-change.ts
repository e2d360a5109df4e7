/**
 * Adds, removes and replaces elements of a list (arrays/list.ts) in an encoded document. Each step yields operations,
 * and patches for the bytes (splice.ts). `list-splice.ts` takes the steps from a local edit, and `peer-list-splice.ts`
 * from a peer's change.
 *
 * Any step may throw `NOT_IN_PLACE` (cursor.ts), which leaves the write to the general path.
 */
import { afterUint } from '../../../base/encoding/bytes.js'
import { isConversion } from '../arrays/conversion.js'
import type { ActorId, Op, OpId } from '../automerge/op.js'
import { type LiveOp, liveOp, MapNode, summarize, type ValueSummary } from '../live.js'
import { type Content, isContentMap } from '../value.js'
import { decodeMapAt, writeInitialValues, writeOp } from './codec.js'
import { orGiveUp } from './cursor.js'
import { TYPE_CODE } from './layout.js'
import { keyEquals, type Patch, type Preamble, patchBytes } from './splice.js'

/** The most elements that an edit may add, remove or replace. Each costs a scan of the list's keys. */
export const MAX_CHANGED_ITEMS = 8

/** An operation in the encoded document. */
export interface EncodedOp extends OpId {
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
export class EncodedMap {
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

  /** Returns the patch that adds to the map's number of fields. */
  countPatch(addedFields: number): Patch {
    const start = patchBytes.length
    patchBytes.uint(this.offsets.length - 1 + addedFields)
    return { from: this.#map.contentAt, to: this.offsets[0]!, start, end: patchBytes.length }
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
export const readOp = ({ cursor, actors }: Preamble): EncodedOp => {
  const { at } = cursor
  const actor = actors[cursor.uint()]!.id
  const counter = cursor.uint()
  const type = cursor.type()
  // In a map's value, the overwritten initial values follow the flag `isFresh` and one number.
  const overwrittenAt = type === TYPE_CODE.map ? afterUint(cursor.bytes, cursor.at + 1) : 0
  const end = type === TYPE_CODE.map ? counter + cursor.enterMap() : counter
  return { actor, counter, at, type, contentAt: cursor.at, end, overwrittenAt }
}

/** Collects the operations of one change, and the bytes that they replace. */
export class ListChange {
  readonly ops: Op[] = []
  /**
   * The ranges of the old document that change. Each gives way to a new field (`key` and `live`), to a new operation
   * (`live` alone), or to nothing.
   */
  readonly #replaced: { from: number; to: number; key?: string; live?: LiveOp }[] = []
  /** The maps that the change creates. */
  readonly #nodes: MapNode[] = []
  /** The existing maps in which the change overwrites or deletes a field. */
  readonly #changedMaps = new Set<EncodedMap>()
  /** The number of added elements, less that of the removed ones. */
  #growth = 0
  readonly #list: EncodedMap
  readonly actor: ActorId
  readonly startOp: number
  readonly time: number

  constructor(list: EncodedMap, actor: ActorId, startOp: number, time: number) {
    this.#list = list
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
  #put(obj: OpId, key: string, content: Content, old?: OpId): LiveOp {
    const id = this.nextId
    const pred = old ? [{ counter: old.counter, actor: old.actor }] : []
    if (!isContentMap(content)) {
      this.ops.push({ action: 'set', obj, key, value: content, pred })
      return liveOp(id.counter, id.actor, content, undefined, this.time)
    }
    this.ops.push({ action: 'make', obj, key, pred })
    const registers = new Map<string, LiveOp[]>()
    for (const [name, value] of content) registers.set(name, [this.#put(id, name, value)])
    this.#nodes.push(new MapNode(registers, /* isFresh */ old === undefined, /* end, see `patches` */ 0))
    return liveOp(id.counter, id.actor, this.#nodes.at(-1)!, undefined, this.time)
  }

  /** Replaces the value of an existing field. */
  overwrite(map: EncodedMap, key: string, content: Content): LiveOp {
    const old = map.opToOverwrite(key)
    const live = this.#put(map.id, key, content, old)
    this.#replaced.push({ from: old.at, to: old.endAt, live })
    this.#changedMaps.add(map)
    return live
  }

  /** Adds an element under a key that the list does not have. */
  add(key: string, content: Content): LiveOp {
    const live = this.#put(this.#list.id, key, content)
    const endAt = this.#list.offsets.at(-1)!
    this.#replaced.push({ from: endAt, to: endAt, key, live })
    this.#growth++
    return live
  }

  remove(key: string): void {
    const list = this.#list
    const { counter, actor, endAt } = list.opToOverwrite(key)
    this.ops.push({ action: 'del', obj: list.id, key, pred: [{ counter, actor }] })
    this.#replaced.push({ from: list.find(key)!, to: endAt })
    this.#changedMaps.add(list)
    this.#growth--
  }

  /** Encodes the new values, and returns the sorted patches. Call it after the last operation has been added. */
  patches(actorIndex: number): Patch[] {
    // Each new map records the last operation of its change, which is known only now.
    for (const node of this.#nodes) Object.assign(node, { end: this.nextId.counter - 1 })
    const actorIndexes = new Map([[this.actor, actorIndex]])
    const patches = this.#replaced.map(({ from, to, key, live }) => {
      const start = patchBytes.length
      if (key !== undefined) patchBytes.text(key).uint(1)
      if (live) writeOp(patchBytes, live, actorIndexes, undefined)
      return { from, to, start, end: patchBytes.length }
    })
    patches.push(this.#list.countPatch(this.#growth))
    for (const map of this.#changedMaps) patches.push(...map.initialValuesPatch())
    return patches.sort((a, b) => a.from - b.from)
  }
}
