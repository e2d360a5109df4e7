/**
 * Encodes and decodes the document inside a record (the layout is in SPEC.md). An encoded document has a table of
 * actors, its heads, and the fields of its root map. Heads and operations refer to actors by their index in the table.
 */
import { afterUint, ByteReader, type ByteWriter, uintAt } from '../../encoding/bytes.js'
import { POSITION, VALUE } from '../arrays/list.js'
import type { ActorId, Scalar } from '../automerge/op.js'
import { compareOpIds, isInteger } from '../automerge/op.js'
import { MAX_COUNTER } from '../automerge/operation-columns.js'
import { type Fold, type Head, MAX_MAP_DEPTH, type Seen } from '../fold.js'
import type { LiveMap, LiveOp, Lost, LostMap, Register, Registers } from '../live.js'
import { hasListTag, isInitialOp, isMap, liveOp, MapNode, NOTHING_LOST, nameOf, TAG_KEY } from '../live.js'
import { internSegment, segmentFault } from '../pointer.js'
import { scalarFault } from '../value.js'
import { DocumentCursor } from './cursor.js'
import { ACTOR_BYTES, HASH_BYTES, LOST_BYTES, SCALAR, TIMED } from './layout.js'

/**
 * The limit for sequences and operation numbers. Writers have lower limits, so that every document can be read back.
 */
const MAX_COUNT = MAX_COUNTER

export interface DocumentLimits {
  readonly maxKeyBytes: number
}

/** Decodes a document that was validated before. The elements of its lists are decoded on first access. */
export const decodeDocument = (bytes: Uint8Array): Fold =>
  readDocument(
    new ByteReader(bytes, 'RECORD_INVALID'),
    { maxKeyBytes: Number.MAX_SAFE_INTEGER },
    new DocumentCursor(bytes),
  )

/**
 * Visits the first eight bytes of each head's hash as two 32-bit words, in order. It decodes nothing else, because it
 * runs at every commit.
 */
export const eachHeadWord = (document: Uint8Array, visit: (word: number) => void): void => {
  let at = afterUint(document, 0)
  for (let left = uintAt(document, 0); left > 0; left--) at = afterUint(document, afterUint(document, at + ACTOR_BYTES))
  let left = uintAt(document, at)
  for (at = afterUint(document, at); left > 0; left--) {
    at = afterUint(document, afterUint(document, at))
    visit(wordAt(document, at))
    visit(wordAt(document, at + 4))
    at += HASH_BYTES
  }
}

const wordAt = (bytes: Uint8Array, at: number): number =>
  (bytes[at]! << 24) | (bytes[at + 1]! << 16) | (bytes[at + 2]! << 8) | bytes[at + 3]!

export const writeDocument = (out: ByteWriter, fold: Fold): void => {
  const actorIndexes = new Map<ActorId, number>()
  out.uint(fold.seen.size)
  for (const [actor, seen] of fold.seen) {
    actorIndexes.set(actor, actorIndexes.size)
    out.hex(actor).uint(seen.seq).uint(seen.maxOp)
  }
  out.uint(fold.heads.length)
  for (const head of fold.heads) out.uint(actorIndexes.get(head.actor)!).uint(head.seq).hex(head.hash)
  writeRegisters(out, fold.registers, actorIndexes)
}

const writeRegisters = (out: ByteWriter, registers: Registers, actorIndexes: ActorIndexes, map?: LiveMap): void => {
  out.uint(registers.size)
  // Adjacent elements that are still encoded are copied in one piece.
  let first: EncodedNode | undefined
  let last: EncodedNode | undefined
  registers.forEach((register, key) => {
    const node = register.length === 1 ? register[0]!.value : undefined
    if (node instanceof EncodedNode && last?.precedes(node)) last = node
    else {
      first?.copyTo(out, last!)
      first = last = node instanceof EncodedNode && node.fits(actorIndexes) ? node : undefined
      if (first) return
      out.text(key).uint(register.length)
      for (const op of register) writeOp(out, op, actorIndexes, map)
    }
  })
  first?.copyTo(out, last!)
}

/** The index of each actor in the table. */
type ActorIndexes = ReadonlyMap<ActorId, number>

/** Reads a document, and validates it unless `trusted` is given: a cursor on the same, already validated bytes. */
export const readDocument = (from: ByteReader, { maxKeyBytes }: DocumentLimits, trusted?: DocumentCursor): Fold => {
  const { actors, seen, heads } = readFrontier(from)
  const reading: DocumentReading = { actors, seen, maps: trusted ? undefined : new Set(), maxKeyBytes, trusted }
  return { seen, heads, registers: readRegisters(from, reading, ROOT) }
}

/**
 * A list element, or its value, whose fields stay encoded until they are accessed. An edit of a list therefore decodes
 * and encodes only the elements that it changes.
 */
class EncodedNode extends MapNode {
  readonly #reading: DocumentReading
  readonly #within: EnclosingMap
  /** The offsets of its key, of its fields, and of their end. */
  readonly #keyAt: number
  readonly #from: number
  readonly #to: number
  readonly #latestTime: number
  readonly #position: string | undefined
  #registers: Registers | undefined

  constructor(
    from: ByteReader,
    reading: DocumentReading,
    within: EnclosingMap,
    keyAt: number,
    isFresh: boolean,
    lost: LostMap,
  ) {
    super(undefined, isFresh, within.end, lost)
    const cursor = reading.trusted!
    this.#reading = reading
    this.#within = within
    this.#keyAt = keyAt
    this.#from = from.offset
    cursor.at = from.offset
    cursor.latestTime = 0
    let fields = cursor.uint()
    let position: string | undefined
    if (fields === 2 && cursor.isSingleAt(POSITION) && cursor.skipToValue() === SCALAR.text) {
      from.skip(cursor.at - from.offset)
      position = from.text(from.left)
      cursor.at = from.offset
      fields--
      if (!cursor.isSingleAt(VALUE)) position = undefined
    } else cursor.at = afterUint(cursor.bytes, this.#from)
    cursor.skipFields(fields)
    this.#position = position
    this.#to = cursor.at
    this.#latestTime = cursor.latestTime
    from.skip(this.#to - from.offset)
  }

  // TypeScript does not let a getter override a field.
  static {
    Object.defineProperty(EncodedNode.prototype, 'registers', {
      get(this: EncodedNode): Registers {
        if (this.#registers) return this.#registers
        const from = new ByteReader(this.#reading.trusted!.bytes, 'RECORD_INVALID')
        from.skip(this.#from)
        this.#registers = readRegisters(from, this.#reading, this.#within)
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
    return this.#reading.actors.every((actor, at) => actorIndexes.get(actor) === at)
  }

  precedes(next: EncodedNode): boolean {
    return this.#reading === next.#reading && this.#to === next.#keyAt
  }

  /** Copies the encoded keys and values from this node through `last`. */
  copyTo(out: ByteWriter, last: EncodedNode): void {
    out.copy(this.#reading.trusted!.bytes, this.#keyAt, last.#to)
  }
}

/** Reads only which changes an encoded document includes. The bytes must have been validated before. */
export const frontierIn = (bytes: Uint8Array): Pick<Fold, 'seen' | 'heads'> =>
  readFrontier(new ByteReader(bytes, 'RECORD_INVALID'))

const readFrontier = (from: ByteReader): Pick<Fold, 'seen' | 'heads'> & { readonly actors: readonly ActorId[] } => {
  const actors: ActorId[] = []
  const seen = new Map<ActorId, Seen>()
  for (let count = from.uint(from.left); count > 0; count--) {
    const actor = from.hex(ACTOR_BYTES)
    actors.push(actor)
    const { seq, maxOp } = { seq: from.uint(MAX_COUNT), maxOp: from.uint(MAX_COUNT) }
    if (seq === 0 || maxOp < seq) from.fail('an actor has changes without operations')
    seen.set(actor, { seq, maxOp })
  }
  if (seen.size !== actors.length) from.fail('an actor appears twice')
  const heads: Head[] = []
  for (let count = from.uint(from.left); count > 0; count--) {
    const actor = actors[from.uint()] ?? from.fail('an unknown actor')
    const head: Head = { actor, seq: from.uint(), hash: from.hex(HASH_BYTES) }
    if (heads.length > 0 && heads[heads.length - 1]!.hash >= head.hash) from.fail('the heads are not in order')
    // No document could contain such a change.
    if (head.seq === 0 || head.seq > seen.get(actor)!.seq) from.fail('a head is ahead of its actor')
    heads.push(head)
  }
  return { actors, seen, heads }
}

interface DocumentReading {
  readonly actors: readonly ActorId[]
  readonly seen: ReadonlyMap<ActorId, Seen>
  /** The maps found so far. Edits refer to a map by its operation, so each must occur once. */
  readonly maps: Set<string> | undefined
  readonly maxKeyBytes: number
  readonly trusted: DocumentCursor | undefined
}

/** The map that is being read. */
interface EnclosingMap {
  readonly counter: number
  readonly actor: ActorId
  /** The last operation of the change that created the map. */
  end: number
  readonly time: number
  readonly depth: number
}
const ROOT: EnclosingMap = { counter: 0, actor: '', end: 0, time: 0, depth: 0 }

const readRegisters = (from: ByteReader, reading: DocumentReading, within: EnclosingMap): Registers => {
  const registers = new Map<string, Register>()
  let isList = false
  for (let count = from.uint(from.left); count > 0; count--) {
    const keyAt = from.offset
    const key = readKey(from, reading)
    if (!reading.trusted && registers.has(key)) from.fail('a field appears twice')
    const staysBytes = reading.trusted && (isList || key === VALUE)
    registers.set(key, readRegister(from, reading, within, staysBytes ? keyAt : undefined))
    if (key === TAG_KEY) isList = hasListTag(registers)
  }
  return registers
}

const readKey = (from: ByteReader, { maxKeyBytes, trusted }: DocumentReading): string => {
  const text = from.text(maxKeyBytes)
  return trusted ? text : (internSegment(text) ?? from.fail(segmentFault(text)!))
}

/** @param keyAt the offset of the key, given if a map that is its only value may stay encoded */
const readRegister = (from: ByteReader, reading: DocumentReading, within: EnclosingMap, keyAt?: number): Register => {
  const count = from.uint(from.left)
  if (count === 0) from.fail('a field has no value')
  const register = [readOp(from, reading, within, count === 1 ? keyAt : undefined)]
  for (let index = 1; index < count; index++) {
    const op = readOp(from, reading, within)
    if (compareOpIds(register[index - 1]!, op) >= 0) from.fail('the operations are not in order')
    register.push(op)
  }
  return register
}

const writeOp = (out: ByteWriter, op: LiveOp, actorIndexes: ActorIndexes, map: LiveMap | undefined): void => {
  out.uint(actorIndexes.get(op.actor)!).uint(op.counter)
  if (op.time !== (map && isInitialOp(map, op) ? map.time : 0)) out.u8(TIMED).uint(op.time)
  if (isMap(op)) {
    const node = op.value
    const { isFresh, end, lost } = node
    out
      .u8(SCALAR.map)
      .u8(isFresh ? 1 : 0)
      .uint(end - op.counter)
    writeLost(out, lost)
    writeRegisters(out, node.registers, actorIndexes, op)
    return
  }
  writeScalar(out, op.value as Scalar)
  if (!isInteger(op.value)) return
  out.uint(op.increments?.size ?? 0)
  for (const [actor, by] of op.increments ?? []) out.uint(actorIndexes.get(actor)!).int(by)
}

const readOp = (from: ByteReader, reading: DocumentReading, within: EnclosingMap, keyAt?: number): LiveOp => {
  const { actors, seen } = reading
  const actor = actors[from.uint()] ?? from.fail('an unknown actor')
  const { maxOp } = seen.get(actor)!
  const counter = from.uint()
  // This also applies in the root, because peers refuse a change that overwrites an operation with number 0.
  if (counter <= within.counter) from.fail('an operation is not later than the map that it is in')
  if (counter > maxOp) from.fail('an operation is ahead of its actor')
  let type = from.u8()
  let time = actor === within.actor && counter <= within.end ? within.time : 0
  if (type === TIMED) {
    const implied = time
    time = from.uint()
    if (time === implied) from.fail('a time is not in its own form')
    type = from.u8()
  }
  if (type === SCALAR.map) {
    if (reading.maps && reading.maps.size === reading.maps.add(nameOf({ counter, actor })).size)
      from.fail('a map appears twice')
    const node = readMap(from, reading, { counter, actor, end: maxOp, time, depth: within.depth + 1 }, keyAt)
    return liveOp(counter, actor, node, undefined, time)
  }
  const value = readScalar(from, type, reading.trusted !== undefined)
  if (!isInteger(value)) return liveOp(counter, actor, value, undefined, time)
  const count = from.uint(from.left)
  if (count === 0) return liveOp(counter, actor, value, undefined, time)
  const increments = new Map<ActorId, number>()
  for (let index = 0; index < count; index++)
    increments.set(actors[from.uint()] ?? from.fail('an unknown actor'), from.int())
  if (increments.size !== count) from.fail('an increment appears twice')
  return liveOp(counter, actor, value, increments, time)
}

/** @param map its `end` is the last operation of its actor at first, and is set to the stored value here */
const readMap = (from: ByteReader, reading: DocumentReading, map: EnclosingMap, keyAt: number | undefined): MapNode => {
  if (map.depth > MAX_MAP_DEPTH) from.fail(`maps are nested deeper than ${MAX_MAP_DEPTH}`)
  const isFresh = from.flag()
  const end = map.counter + from.uint(MAX_COUNT)
  if (end > map.end) from.fail('the making of a map ends ahead of its actor')
  map.end = end
  const lost = readLost(from, reading, map.depth)
  if (keyAt !== undefined) return new EncodedNode(from, reading, map, keyAt, isFresh, lost)
  return new MapNode(readRegisters(from, reading, map), isFresh, end, lost)
}

/** Writes the overwritten initial values of a map. Each key is followed by 1 and a map, or by 0 and a hash. */
const writeLost = (out: ByteWriter, lost: LostMap): void => {
  out.uint(lost.size)
  for (const [key, one] of lost) {
    out.text(key).u8(typeof one === 'string' ? 0 : 1)
    if (typeof one === 'string') out.hex(one)
    else writeLost(out, one)
  }
}

const readLost = (from: ByteReader, reading: DocumentReading, depth: number): LostMap => {
  if (depth > MAX_MAP_DEPTH) from.fail(`maps are nested deeper than ${MAX_MAP_DEPTH}`)
  let count = from.uint(from.left)
  if (count === 0) return NOTHING_LOST
  const lost = new Map<string, Lost>()
  for (; count > 0; count--) {
    const key = readKey(from, reading)
    if (lost.has(key)) from.fail('an overwritten field appears twice')
    const kind = from.u8()
    if (kind > 1) from.fail('an overwritten field has an unknown kind')
    lost.set(key, kind === 0 ? from.hex(LOST_BYTES) : readLost(from, reading, depth + 1))
  }
  return lost
}

export const writeScalar = (out: ByteWriter, value: Scalar): void => {
  if (value === null) out.u8(SCALAR.null)
  else if (typeof value === 'boolean') out.u8(value ? SCALAR.true : SCALAR.false)
  else if (typeof value === 'string') out.u8(SCALAR.text).text(value)
  else if (value instanceof Date) out.u8(SCALAR.date).int(value.getTime())
  else if (value instanceof Uint8Array) out.u8(SCALAR.bytes).bytes(value)
  else if (isInteger(value)) out.u8(SCALAR.integer).int(value)
  else out.u8(SCALAR.float).f64(value)
}

const readScalar = (from: ByteReader, type: number, isTrusted: boolean): Scalar => {
  switch (type) {
    case SCALAR.null:
      return null
    case SCALAR.false:
      return false
    case SCALAR.true:
      return true
    case SCALAR.text:
      return from.text(from.left)
    case SCALAR.integer:
      return from.int()
    case SCALAR.float: {
      const value = from.f64()
      return Number.isFinite(value) && !isInteger(value) ? value : from.fail('a number is not in its own form')
    }
    case SCALAR.date: {
      const ms = from.int()
      return Math.abs(ms) <= 8.64e15 ? new Date(ms) : from.fail('a date is out of range')
    }
    case SCALAR.bytes: {
      const bytes = new Uint8Array(from.bytes(from.left))
      const fault = isTrusted ? undefined : scalarFault(bytes)
      return fault ? from.fail(fault) : bytes
    }
    default:
      return from.fail('a value has an unknown type')
  }
}
