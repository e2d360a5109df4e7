/**
 * Converts between the bytes of a document (layout.ts) and its structure in memory (live.ts). This is the general path,
 * which handles every document.
 *
 * Bytes from a peer or a damaged disk must not become a state that no sequence of writes could reach, so reading
 * validates everything. Bytes that have passed that once are *trusted*. They are read without the checks, and their
 * nested maps stay encoded until they are used ({@link EncodedNode}).
 *
 * The fast paths read the same bytes with a cursor (cursor.ts), which decodes nothing.
 */
import { afterUint, ByteReader, type ByteWriter, uintAt, wordAt } from '../../../base/encoding/bytes.js'
import { POSITION, VALUE } from '../arrays/list.js'
import { ACTOR_BYTES, type ActorId, compareOpIds, MAX_COUNTER, type Scalar } from '../automerge/op.js'
import { type ActorProgress, type FoldedDocument, type Frontier, type Head, MAX_MAP_DEPTH } from '../fold.js'
import {
  formatOpId,
  isInitialOp,
  isMap,
  type LiveMap,
  type LiveOp,
  liveOp,
  MapNode,
  NOTHING_OVERWRITTEN,
  type Register,
  type Registers,
  type SummaryMap,
  type ValueSummary,
} from '../live.js'
import { internSegment, segmentFault } from '../pointer.js'
import { isInteger, scalarFault } from '../value.js'
import { DocumentCursor } from './cursor.js'
import { HASH_BYTES, SCALAR_HASH_BYTES, TIME_PREFIX, TYPE_CODE } from './layout.js'

/** The largest time, before or after the epoch, that a `Date` can have. */
const MAX_DATE_MS = 8.64e15

/** Decodes a document that was validated before. Its nested maps are decoded on first access. */
export const decodeDocument = (bytes: Uint8Array): FoldedDocument =>
  readDocument(new ByteReader(bytes, 'RECORD_INVALID'), new DocumentCursor(bytes))

/**
 * Visits the first eight bytes of each head's hash as two 32-bit words, in order. It decodes nothing else, because it
 * runs at every commit.
 */
export const forEachHeadWord = (document: Uint8Array, visit: (word: number) => void): void => {
  // Skip the table of actors (id, seq, maxOp). Then each head is an actor's index, a seq and a hash.
  let at = afterUint(document, 0)
  for (let count = uintAt(document, 0); count > 0; count--)
    at = afterUint(document, afterUint(document, at + ACTOR_BYTES))
  let count = uintAt(document, at)
  for (at = afterUint(document, at); count > 0; count--) {
    at = afterUint(document, afterUint(document, at))
    visit(wordAt(document, at))
    visit(wordAt(document, at + 4))
    at += HASH_BYTES
  }
}

/** Appends the bytes of a document to `out`. */
export const writeDocument = (out: ByteWriter, fold: FoldedDocument): ByteWriter => {
  const actorIndexes = new Map<ActorId, number>()
  out.uint(fold.seen.size)
  for (const [actor, seen] of fold.seen) {
    actorIndexes.set(actor, actorIndexes.size)
    out.hex(actor).uint(seen.seq).uint(seen.maxOp)
  }
  out.uint(fold.heads.length)
  for (const head of fold.heads) out.uint(actorIndexes.get(head.actor)!).uint(head.seq).hex(head.hash)
  writeRegisters(out, fold.registers, actorIndexes)
  return out
}

/**
 * Writes the fields of a map.
 * @param map the operation that created the map. Undefined for the root
 */
const writeRegisters = (out: ByteWriter, registers: Registers, actorIndexes: ActorIndexes, map?: LiveMap): void => {
  out.uint(registers.size)
  // A map that is still encoded has not changed, so its bytes are copied. Neighbours are collected in the run from
  // `runStart` to `runEnd`, and copied at once.
  let runStart: EncodedNode | undefined
  let runEnd: EncodedNode | undefined
  registers.forEach((register, key) => {
    const node = register.length === 1 ? register[0]!.value : undefined
    if (node instanceof EncodedNode && runEnd?.precedes(node)) runEnd = node
    else {
      runStart?.copyTo(out, runEnd!)
      runStart = runEnd = node instanceof EncodedNode && node.fits(actorIndexes) ? node : undefined
      if (runStart) return
      out.text(key).uint(register.length)
      for (const op of register) writeOp(out, op, actorIndexes, map)
    }
  })
  runStart?.copyTo(out, runEnd!)
}

/** The index of each actor in the table. */
type ActorIndexes = ReadonlyMap<ActorId, number>

/**
 * Reads a document, and validates it unless `trusted` is given.
 * @param trusted a cursor on the same bytes, if they were validated before
 */
export const readDocument = (reader: ByteReader, trusted?: DocumentCursor): FoldedDocument => {
  const { actors, seen, heads } = readFrontier(reader)
  const context: DecodeContext = { actors, seen, maps: trusted ? undefined : new Set(), trusted }
  return { seen, heads, registers: readRegisters(reader, context, ROOT_MAP) }
}

/**
 * Validates a document like {@link readDocument}, but copies none of its texts and bytes. Returns the bytes from the
 * document's start on, without copying them.
 */
export const checkDocument = (reader: ByteReader): Uint8Array => {
  const bytes = reader.rest
  const { actors, seen } = readFrontier(reader)
  readRegisters(reader, { actors, seen, maps: new Set(), trusted: undefined, isDiscarded: true }, ROOT_MAP)
  return bytes
}

/**
 * A map whose fields stay encoded until they are accessed. An edit therefore decodes and encodes only the objects and
 * list elements that it changes.
 */
class EncodedNode extends MapNode {
  readonly #context: DecodeContext
  readonly #enclosing: EnclosingMap
  /** The offset of the key under which the map is stored. */
  readonly #keyAt: number
  /** The offset of the number of its fields. */
  readonly #fieldsAt: number
  /** The offset after its last field. */
  readonly #endAt: number
  readonly #latestTime: number
  /** The position in its list, if the map is a list's element (arrays/list.ts). */
  readonly #position: string | undefined
  #registers: Registers | undefined

  /**
   * Skips the map's fields, and remembers where they are.
   * @param reader stands at the number of the fields
   */
  constructor(
    reader: ByteReader,
    context: DecodeContext,
    enclosing: EnclosingMap,
    keyAt: number,
    isFresh: boolean,
    overwritten: SummaryMap,
  ) {
    super(undefined, isFresh, enclosing.end, overwritten)
    const cursor = context.trusted!
    this.#context = context
    this.#enclosing = enclosing
    this.#keyAt = keyAt
    this.#fieldsAt = reader.offset
    cursor.at = reader.offset
    cursor.latestTime = 0
    let fields = cursor.uint()
    let position: string | undefined
    // Every read of a list sorts its elements, so the position is decoded now if this map looks like an element: it has
    // exactly two fields, the position and then the value.
    if (fields === 2 && cursor.isAtSingleOpField(POSITION) && cursor.skipToValue() === TYPE_CODE.text) {
      reader.skip(cursor.at - reader.offset)
      position = reader.text(reader.left)
      cursor.at = reader.offset
      fields--
      if (!cursor.isAtSingleOpField(VALUE)) position = undefined
    } else cursor.at = afterUint(cursor.bytes, this.#fieldsAt)
    cursor.skipFields(fields)
    this.#position = position
    this.#endAt = cursor.at
    this.#latestTime = cursor.latestTime
    reader.skip(this.#endAt - reader.offset)
  }

  // `registers` decodes the fields at its first use. TypeScript does not let a getter override a field, so the getter
  // is defined by hand.
  static {
    Object.defineProperty(EncodedNode.prototype, 'registers', {
      get(this: EncodedNode): Registers {
        if (this.#registers) return this.#registers
        const reader = new ByteReader(this.#context.trusted!.bytes, 'RECORD_INVALID')
        reader.skip(this.#fieldsAt)
        this.#registers = readRegisters(reader, this.#context, this.#enclosing)
        return this.#registers
      },
    })
  }

  override get isDecoded(): boolean {
    return this.#registers !== undefined
  }

  override get latestTime(): number {
    return this.#latestTime
  }

  override get position(): string | undefined {
    return this.#position
  }

  /** True if the bytes can be copied as they are, because the actors still have the same indexes. */
  fits(actorIndexes: ActorIndexes): boolean {
    return this.#context.actors.every((actor, at) => actorIndexes.get(actor) === at)
  }

  /** True if the bytes of `next` directly follow this node's in the same document. */
  precedes(next: EncodedNode): boolean {
    return this.#context === next.#context && this.#endAt === next.#keyAt
  }

  /** Copies the encoded keys and values from this node through `last`. */
  copyTo(out: ByteWriter, last: EncodedNode): void {
    out.copy(this.#context.trusted!.bytes, this.#keyAt, last.#endAt)
  }
}

/** Decodes the map whose operation begins at an offset of a trusted document. A time that it inherits reads as 0. */
export const decodeMapAt = (bytes: Uint8Array, at: number): MapNode => {
  const reader = new ByteReader(bytes, 'RECORD_INVALID')
  const { actors, seen } = readFrontier(reader)
  const trusted = new DocumentCursor(bytes)
  reader.skip(at - reader.offset)
  return readOp(reader, { actors, seen, maps: undefined, trusted }, ROOT_MAP, at).value as MapNode
}

/** Reads only the actors and heads, which say which changes a document includes. The bytes must be trusted. */
export const decodeFrontier = (bytes: Uint8Array): Frontier => readFrontier(new ByteReader(bytes, 'RECORD_INVALID'))

/** Reads and validates the table of actors and the heads. */
const readFrontier = (reader: ByteReader): Frontier & { readonly actors: readonly ActorId[] } => {
  const actors: ActorId[] = []
  const seen = new Map<ActorId, ActorProgress>()
  for (let count = reader.uint(reader.left); count > 0; count--) {
    const actor = reader.hex(ACTOR_BYTES)
    actors.push(actor)
    const seq = reader.uint(MAX_COUNTER)
    const maxOp = reader.uint(MAX_COUNTER)
    if (seq === 0 || maxOp < seq) reader.fail('an actor has changes without operations')
    seen.set(actor, { seq, maxOp })
  }
  if (seen.size !== actors.length) reader.fail('an actor appears twice')
  const heads: Head[] = []
  for (let count = reader.uint(reader.left); count > 0; count--) {
    const actor = actors[reader.uint()] ?? reader.fail('an unknown actor')
    const head: Head = { actor, seq: reader.uint(), hash: reader.hex(HASH_BYTES) }
    if (heads.length > 0 && heads[heads.length - 1]!.hash >= head.hash) reader.fail('the heads are not in order')
    // A head is a change that the document includes, so the table of actors must cover it.
    if (head.seq === 0 || head.seq > seen.get(actor)!.seq) reader.fail('a head is ahead of its actor')
    heads.push(head)
  }
  return { actors, seen, heads }
}

/** The state that all steps of reading one document share. */
interface DecodeContext {
  readonly actors: readonly ActorId[]
  readonly seen: ReadonlyMap<ActorId, ActorProgress>
  /** The ids of the maps found so far, if validating. Edits refer to a map by its id, so each must occur once. */
  readonly maps: Set<string> | undefined
  /** A cursor on the same bytes if they were validated before, so that checks can be skipped. */
  readonly trusted: DocumentCursor | undefined
  /** True if the document is only validated, so that its values need not be built. */
  readonly isDiscarded?: boolean
}

/** The map whose fields are being read: the id and time of the operation that created it, and its nesting depth. */
interface EnclosingMap {
  readonly counter: number
  readonly actor: ActorId
  /** The last operation of the change that created the map. */
  end: number
  readonly time: number
  readonly depth: number
}
const ROOT_MAP: EnclosingMap = { counter: 0, actor: '', end: 0, time: 0, depth: 0 }

/** Reads the fields of a map, each with its operations in the order of their ids. */
const readRegisters = (reader: ByteReader, context: DecodeContext, enclosing: EnclosingMap): Registers => {
  const registers = new Map<string, Register>()
  for (let count = reader.uint(reader.left); count > 0; count--) {
    const keyAt = reader.offset
    const key = readKey(reader, context)
    if (!context.trusted && registers.has(key)) reader.fail('a field appears twice')
    const opCount = reader.uint(reader.left)
    if (opCount === 0) reader.fail('a field has no value')
    const register = [readOp(reader, context, enclosing, context.trusted && opCount === 1 ? keyAt : undefined)]
    for (let index = 1; index < opCount; index++) {
      const op = readOp(reader, context, enclosing)
      if (compareOpIds(register[index - 1]!, op) >= 0) reader.fail('the operations are not in order')
      register.push(op)
    }
    registers.set(key, register)
  }
  return registers
}

const readKey = (reader: ByteReader, { trusted }: DecodeContext): string => {
  const text = reader.text(reader.left)
  return trusted ? text : (internSegment(text) ?? reader.fail(segmentFault(text)!))
}

/**
 * Writes an operation with its value.
 * @param map the operation that created the enclosing map. Undefined in the root, or to write the time in any case
 */
export const writeOp = (out: ByteWriter, op: LiveOp, actorIndexes: ActorIndexes, map: LiveMap | undefined): void => {
  out.uint(actorIndexes.get(op.actor)!).uint(op.counter)
  // The time is omitted if a reader can infer it: the map's time for an operation that came with the map, otherwise 0.
  if (op.time !== (map && isInitialOp(map, op) ? map.time : 0)) out.u8(TIME_PREFIX).uint(op.time)
  if (isMap(op)) {
    const { isFresh, end, overwritten, registers } = op.value
    writeMapHeader(out, isFresh, end - op.counter, overwritten)
    writeRegisters(out, registers, actorIndexes, op)
    return
  }
  writeScalar(out, op.value as Scalar)
  if (!isInteger(op.value)) return
  out.uint(op.increments?.size ?? 0)
  for (const [actor, by] of op.increments ?? []) out.uint(actorIndexes.get(actor)!).int(by)
}

/**
 * Writes the part of a map's value that precedes its fields.
 * @param laterOps the number of operations that follow the map's own in the change that created it
 */
export const writeMapHeader = (out: ByteWriter, isFresh: boolean, laterOps: number, overwritten: SummaryMap): void =>
  writeInitialValues(out.u8(TYPE_CODE.map).u8(Number(isFresh)).uint(laterOps), overwritten)

/**
 * Reads an operation with its value.
 * @param keyAt the offset of the field's key. It is given only if a map in this operation may stay encoded
 */
const readOp = (reader: ByteReader, context: DecodeContext, enclosing: EnclosingMap, keyAt?: number): LiveOp => {
  const { actors, seen } = context
  const actor = actors[reader.uint()] ?? reader.fail('an unknown actor')
  const { maxOp } = seen.get(actor)!
  const counter = reader.uint()
  // In the root, this refuses the number 0. Peers would refuse a change that overwrites such an operation.
  if (counter <= enclosing.counter) reader.fail('an operation is not later than the map that it is in')
  if (counter > maxOp) reader.fail('an operation is ahead of its actor')
  let type = reader.u8()
  // An operation without a time of its own has the map's time if it came with the map, and otherwise none (0).
  let time = actor === enclosing.actor && counter <= enclosing.end ? enclosing.time : 0
  if (type === TIME_PREFIX) {
    const impliedTime = time
    time = reader.uint()
    if (time === impliedTime) reader.fail('a time is not in its own form')
    type = reader.u8()
  }
  if (type === TYPE_CODE.map) {
    // If adding the id does not grow the set, the map has occurred before.
    if (context.maps && context.maps.size === context.maps.add(formatOpId({ counter, actor })).size)
      reader.fail('a map appears twice')
    const node = readMap(reader, context, { counter, actor, end: maxOp, time, depth: enclosing.depth + 1 }, keyAt)
    return liveOp(counter, actor, node, undefined, time)
  }
  const value = readScalar(reader, type, context)
  const count = isInteger(value) ? reader.uint(reader.left) : 0
  if (count === 0) return liveOp(counter, actor, value, undefined, time)
  const increments = new Map<ActorId, number>()
  for (let index = 0; index < count; index++)
    increments.set(actors[reader.uint()] ?? reader.fail('an unknown actor'), reader.int())
  if (increments.size !== count) reader.fail('an increment appears twice')
  return liveOp(counter, actor, value, increments, time)
}

/**
 * Reads the value of a map.
 * @param map the map itself. On entry, its `end` is only an upper bound, and this function sets it to the stored value
 */
const readMap = (reader: ByteReader, context: DecodeContext, map: EnclosingMap, keyAt: number | undefined): MapNode => {
  if (map.depth > MAX_MAP_DEPTH) reader.fail(`maps are nested deeper than ${MAX_MAP_DEPTH}`)
  const isFresh = reader.flag()
  const end = map.counter + reader.uint(MAX_COUNTER)
  if (end > map.end) reader.fail('the making of a map ends ahead of its actor')
  map.end = end
  const overwritten = readInitialValues(reader, context, map.depth)
  if (keyAt !== undefined) return new EncodedNode(reader, context, map, keyAt, isFresh, overwritten)
  return new MapNode(readRegisters(reader, context, map), isFresh, end, overwritten)
}

/** Writes the overwritten initial values of a map. Each key is followed by 1 and a map, or by 0 and a hash. */
export const writeInitialValues = (out: ByteWriter, overwritten: SummaryMap): void => {
  out.uint(overwritten.size)
  for (const [key, summary] of overwritten) {
    out.text(key).u8(typeof summary === 'string' ? 0 : 1)
    if (typeof summary === 'string') out.hex(summary)
    else writeInitialValues(out, summary)
  }
}

const readInitialValues = (reader: ByteReader, context: DecodeContext, depth: number): SummaryMap => {
  if (depth > MAX_MAP_DEPTH) reader.fail(`maps are nested deeper than ${MAX_MAP_DEPTH}`)
  let count = reader.uint(reader.left)
  if (count === 0) return NOTHING_OVERWRITTEN
  const overwritten = new Map<string, ValueSummary>()
  for (; count > 0; count--) {
    const key = readKey(reader, context)
    if (overwritten.has(key)) reader.fail('an overwritten field appears twice')
    const kind = reader.u8()
    if (kind > 1) reader.fail('an overwritten field has an unknown kind')
    overwritten.set(key, kind === 0 ? reader.hex(SCALAR_HASH_BYTES) : readInitialValues(reader, context, depth + 1))
  }
  return overwritten
}

export const writeScalar = (out: ByteWriter, value: Scalar): void => {
  if (value === null) out.u8(TYPE_CODE.null)
  else if (typeof value === 'boolean') out.u8(value ? TYPE_CODE.true : TYPE_CODE.false)
  else if (typeof value === 'string') out.u8(TYPE_CODE.text).text(value)
  else if (value instanceof Date) out.u8(TYPE_CODE.date).int(value.getTime())
  else if (value instanceof Uint8Array) out.u8(TYPE_CODE.bytes).bytes(value)
  else if (isInteger(value)) out.u8(TYPE_CODE.integer).int(value)
  else out.u8(TYPE_CODE.float).f64(value)
}

/** Reads a value other than a map. It refuses what no write produces, such as an integer stored as a float. */
const readScalar = (reader: ByteReader, type: number, { trusted, isDiscarded }: DecodeContext): Scalar => {
  switch (type) {
    case TYPE_CODE.null:
      return null
    case TYPE_CODE.false:
      return false
    case TYPE_CODE.true:
      return true
    case TYPE_CODE.text:
      return isDiscarded ? reader.skipText() : reader.text(reader.left)
    case TYPE_CODE.integer:
      return reader.int()
    case TYPE_CODE.float: {
      const value = reader.f64()
      return Number.isFinite(value) && !isInteger(value) ? value : reader.fail('a number is not in its own form')
    }
    case TYPE_CODE.date: {
      const ms = reader.int()
      return Math.abs(ms) <= MAX_DATE_MS ? new Date(ms) : reader.fail('a date is out of range')
    }
    case TYPE_CODE.bytes: {
      const view = reader.bytes(reader.left)
      // Trusted bytes never change, so they need no copy. But the value must not be a `Buffer`, whose `slice` makes none.
      if (trusted) return new Uint8Array(view.buffer, view.byteOffset, view.length)
      const bytes = isDiscarded ? view : new Uint8Array(view)
      const fault = scalarFault(bytes)
      return fault ? reader.fail(fault) : bytes
    }
    default:
      return reader.fail('a value has an unknown type')
  }
}
