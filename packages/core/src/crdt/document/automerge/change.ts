/**
 * Encodes and decodes changes as Automerge's change chunks, the form in which regions exchange writes.
 *
 * The format (https://automerge.org/automerge-binary-format-spec/#change-chunks) is used uncompressed, for the subset
 * in op.ts. The output must match Automerge's byte for byte: Automerge recomputes hashes when it loads a document, so
 * an equivalent encoding would count as a different change.
 *
 * The file builds the format up: the encodings of columns, the chunk, and the operations inside it.
 */
import { hash as digest } from 'node:crypto'
import { BLOCK_BYTES, ByteReader, ByteWriter, wordOf } from '../../../base/encoding/bytes.js'
import { SojournError } from '../../../base/errors/errors.js'
import { isInteger } from '../value.js'
import {
  ACTOR_BYTES,
  type ActorId,
  type Change,
  type ChangeHash,
  type ChangeLimits,
  compareOpIds,
  MAX_COUNTER,
  NO_PREDS,
  NO_TIME,
  type Op,
  type OpId,
  type Scalar,
} from './op.js'

// Encodes and decodes the columns of an Automerge change chunk, which hold run-length encoded integers and strings
// (https://automerge.org/automerge-binary-format-spec/#column-encodings). Each run starts with a signed LEB128 integer:
// - `n > 1`, then one value: that value n times.
// - `-n`, then n values: a literal run, in which no two neighbours are equal.
// - `0`, then a length: that many nulls. Only the object columns have nulls, because the root map has no id.
//
// Each list of values has exactly one valid encoding: Automerge's, with the longest possible runs. A decoded change can
// therefore be encoded again without changing its hash.

type WriteValue<T> = (out: ByteWriter, value: T) => void

const writeRuns = <T extends number | string>(
  out: ByteWriter,
  values: readonly (T | null)[],
  write: WriteValue<T>,
): void => {
  const count = values.length
  let at = 0
  while (at < count) {
    const first = values[at]!
    let end = at + 1
    while (end < count && values[end] === first) end++
    if (first === null) out.u8(0).uint(end - at)
    else if (end - at > 1) {
      out.int(end - at)
      write(out, first)
    } else {
      // A literal run: distinct values, up to the next repetition or null.
      while (end < count && values[end] !== null && (end + 1 === count || values[end] !== values[end + 1])) end++
      out.int(at - end)
      for (let index = at; index < end; index++) write(out, values[index]!)
    }
    at = end
  }
}

const writeUint: WriteValue<number> = (out, value) => void out.uint(value)
const writeInt: WriteValue<number> = (out, value) => void out.int(value)
const writeText: WriteValue<string> = (out, value) => void out.text(value)

/** Not all of its values may be null: the caller must omit such a column. */
type Column<T> = (T | null)[]

/** All columns are one kind of array for V8. With several, it discards the compiled `writeRuns` again and again. */
const newColumn = <T>(length: number): Column<T> => {
  const column = new Array<T | null>(length)
  // `fill` is a call into C++, which takes longer than this loop.
  for (let index = 0; index < length; index++) column[index] = null
  return column
}

const writeUints = (out: ByteWriter, values: Column<number>): void => writeRuns(out, values, writeUint)
const writeInts = (out: ByteWriter, values: Column<number>): void => writeRuns(out, values, writeInt)
const writeTexts = (out: ByteWriter, values: Column<string>): void => writeRuns(out, values, writeText)

type ReadValue<T> = (reader: ByteReader, bound: number) => T

/**
 * Reads a column of `size` bytes with at most `max` values, and refuses any encoding but the canonical one. The length
 * of a run is checked first, because six bytes can announce a billion values. `bound` is passed on to `read`.
 */
const readRuns = <T extends number | string>(
  reader: ByteReader,
  size: number,
  max: number,
  read: ReadValue<T>,
  bound: number,
  mayBeNull = false,
): T[] => {
  if (size > reader.left) reader.fail('a column is longer than the change')
  const end = reader.offset + size
  const values: (T | null)[] = []
  let previous: T | null | undefined
  let isInLiteralRun = false
  while (reader.offset < end) {
    const count = reader.int()
    if (count === 1 || (count === 0 && !mayBeNull)) reader.fail('a column has a null, or a repetition of one')
    const length = count === 0 ? reader.uint() : Math.abs(count)
    if (length > max - values.length) reader.fail(`a column has more than ${max} values`)
    if (count === 0) {
      if (length === 0 || previous === null) reader.fail('a column has an empty row of nulls, or splits one')
      for (let index = 0; index < length; index++) values.push(null)
      previous = null
      isInLiteralRun = false
    } else if (count > 0) {
      const value = read(reader, bound)
      if (value === previous) reader.fail('a column splits a repetition')
      for (let index = 0; index < length; index++) values.push(value)
      previous = value
      isInLiteralRun = false
    } else {
      if (isInLiteralRun) reader.fail('a column splits a row of single values')
      for (let index = 0; index < length; index++) {
        const value = read(reader, bound)
        if (value === previous) reader.fail('a column spells out a repetition')
        values.push(value)
        previous = value
      }
      isInLiteralRun = true
    }
  }
  if (reader.offset !== end) reader.fail('a value runs past the end of its column')
  return values as T[]
}

const readUint: ReadValue<number> = (reader, bound) => reader.uint(bound)
const readInt: ReadValue<number> = (reader) => reader.int()
const readText: ReadValue<string> = (reader, bound) => reader.text(bound)

const checkCount = (reader: ByteReader, values: number[], count: number): number[] =>
  values.length === count ? values : reader.fail('the columns differ in their number of values')

/** Reads a column of `count` integers from 0 to `bound`. */
const readUints = (reader: ByteReader, size: number, count: number, bound = Number.MAX_SAFE_INTEGER): number[] =>
  checkCount(reader, readRuns(reader, size, count, readUint, bound), count)

/** Reads a column of at most `max` values, each null or an integer from 0 to `bound`. */
const readNullableUints = (reader: ByteReader, size: number, max: number, bound: number): (number | null)[] =>
  readRuns(reader, size, max, readUint, bound, true)

/** Reads a column of `count` differences, and returns their running sums, which must be from 1 to 2^53 - 1. */
const readDeltas = (reader: ByteReader, size: number, count: number): number[] => {
  const values = checkCount(reader, readRuns(reader, size, count, readInt, 0), count)
  let sum = 0
  for (let index = 0; index < values.length; index++) {
    sum += values[index]!
    if (sum < 1 || sum > Number.MAX_SAFE_INTEGER) reader.fail('a counter is out of range')
    values[index] = sum
  }
  return values
}

/** Reads a column of at most `max` strings. */
const readTexts = (reader: ByteReader, size: number, max: number): string[] =>
  readRuns(reader, size, max, readText, Number.MAX_SAFE_INTEGER)

export interface EncodedChange {
  readonly bytes: Uint8Array
  readonly hash: ChangeHash
}

const MAGIC = [0x85, 0x6f, 0x4a, 0x83] as const
const CHUNK_CHANGE = 1
const CHUNK_DEFLATED = 2
/** The length of the magic bytes and the checksum, which the hash does not cover. */
const UNHASHED_BYTES = 8
/** The start of a change chunk. The checksum replaces the zeros. */
const CHUNK_HEADER = Uint8Array.of(...MAGIC, 0, 0, 0, 0, CHUNK_CHANGE)

const hashOf = (bytes: Uint8Array): ChangeHash => digest('sha256', bytes.subarray(UNHASHED_BYTES), 'hex')

/** The checksum of a chunk is the first four bytes of its hash. */
const checksumOf = (hash: ChangeHash): number => wordOf(hash, 0) >>> 0

// Shared by all calls, because encoding is synchronous.
const contentWriter = new ByteWriter()
const columnWriter = new ByteWriter()
const chunkWriter = new ByteWriter(BLOCK_BYTES)

/**
 * Encodes a change as an uncompressed chunk without a message, and computes its hash. An operation's predecessors may
 * be in any order; `deps` must be sorted. The caller must keep to the subset in op.ts and to the limits, which only
 * {@link decodeChange} checks. A lone surrogate is written as U+FFFD.
 * @throws SojournError CHANGE_INVALID if an increment is not a safe integer or a date is invalid
 */
export const encodeChange = (change: Change): EncodedChange => {
  const { actor, seq, startOp, deps, time = NO_TIME } = change
  const others = otherActors(change)
  // A failed call may have left partial output.
  contentWriter.clear()
  columnWriter.clear()
  contentWriter.uint(deps.length)
  for (const dep of deps) contentWriter.hex(dep)
  contentWriter.u8(ACTOR_BYTES).hex(actor).uint(seq).uint(startOp)
  // The message is empty.
  contentWriter.int(time).u8(0)
  contentWriter.uint(others.length)
  for (const other of others) contentWriter.u8(ACTOR_BYTES).hex(other)
  writeOps(contentWriter, columnWriter, change, others)
  chunkWriter.raw(CHUNK_HEADER).uint(contentWriter.length + columnWriter.length)
  chunkWriter.append(contentWriter).append(columnWriter)
  const bytes = chunkWriter.take()
  const hash = hashOf(bytes)
  const checksum = checksumOf(hash)
  bytes[4] = checksum >>> 24
  bytes[5] = checksum >>> 16
  bytes[6] = checksum >>> 8
  bytes[7] = checksum
  return { bytes, hash }
}

const readActor = (reader: ByteReader): ActorId => {
  if (reader.uint() !== ACTOR_BYTES) reader.fail(`an actor is not ${ACTOR_BYTES} bytes long`)
  return reader.hex(ACTOR_BYTES)
}

/**
 * Decodes a change from untrusted bytes. {@link encodeChange} turns an accepted change into the same bytes. The work is
 * limited by the length of the input and by `limits`.
 *
 * @throws SojournError CHANGE_INVALID if the input is not a complete, uncompressed chunk with a valid checksum, in
 * Automerge's encoding, of the subset in op.ts, and within `limits`
 */
export const decodeChange = (
  bytes: Uint8Array,
  limits: ChangeLimits,
): { readonly change: Change; readonly hash: ChangeHash } => {
  const reader = new ByteReader(bytes, 'CHANGE_INVALID')
  for (const byte of MAGIC) if (reader.u8() !== byte) reader.fail('the bytes are not an Automerge chunk')
  const checksum = reader.u8() * 2 ** 24 + reader.u8() * 2 ** 16 + reader.u8() * 2 ** 8 + reader.u8()
  const type = reader.u8()
  if (type === CHUNK_DEFLATED) reader.fail('the change is compressed')
  if (type !== CHUNK_CHANGE) reader.fail(`the chunk is of type ${type}, not a change`)
  const declaredLength = reader.uint()
  if (declaredLength !== reader.left) reader.fail(`${declaredLength} bytes are announced, ${reader.left} are left`)
  const hash = hashOf(bytes)
  if (checksumOf(hash) !== checksum) reader.fail('the checksum is wrong')

  const deps: ChangeHash[] = []
  for (let remaining = reader.uint(limits.maxDeps); remaining > 0; remaining--) {
    const dep = reader.hex(32)
    if (deps.length > 0 && dep <= deps[deps.length - 1]!) reader.fail('the dependencies are not in order')
    deps.push(dep)
  }
  const actor = readActor(reader)
  const seq = reader.uint()
  const startOp = reader.uint()
  if (seq < 1 || startOp < 1) reader.fail('a sequence number is 0')
  const time = reader.int()
  if (time < 0 || reader.uint() !== 0) reader.fail('the change has a negative time or a message')
  const actors: ActorId[] = [actor]
  for (let remaining = reader.uint(limits.maxPreds); remaining > 0; remaining--) {
    const other = readActor(reader)
    if (other === actor || (actors.length > 1 && other <= actors[actors.length - 1]!))
      reader.fail('the actors are not in order')
    actors.push(other)
  }
  const ops = readOps(reader, startOp, actors, limits)
  return { change: { actor, seq, startOp, deps, ops, ...(time > 0 && { time }) }, hash }
}

// Encodes and decodes the operations of a change as the columns of an Automerge chunk
// (https://automerge.org/automerge-binary-format-spec/#operation-columns). change.ts handles the header around them.
//
// The bytes to decode come from a peer, so every count and reference is checked, and only the canonical encoding that
// `writeOps` gives is accepted.

// In the order of their specifications (column id * 16 + type), which is also their order in the chunk. Columns for
// list positions are not needed.
const COLUMN = {
  objectActor: 0x01,
  objectCounter: 0x02,
  key: 0x15,
  insert: 0x34,
  action: 0x42,
  valueMeta: 0x56,
  valueRaw: 0x57,
  predCount: 0x70,
  predActor: 0x71,
  predCounter: 0x73,
} as const
const COLUMNS: readonly number[] = Object.values(COLUMN)
const COLUMN_DEFLATED = 0x08

const ACTION = { make: 0, set: 1, del: 3, inc: 5 } as const

// The type of a value is in the low four bits of its metadata. The higher bits hold its length in bytes.
const TYPE = { null: 0, false: 1, true: 2, int: 4, f64: 5, str: 6, bytes: 7, counter: 8, timestamp: 9 } as const

/** The largest absolute time of a Date, in milliseconds. */
const MAX_TIMESTAMP = 8.64e15

// Shared by all calls, because encoding is synchronous.
const valueWriter = new ByteWriter()

/** Writes an integer. It rejects NaN, the time of an invalid date, on which the LEB128 loop would never end. */
const writeInteger = (value: number): void => {
  if (!Number.isSafeInteger(value)) throw new SojournError('CHANGE_INVALID', `${value} is not a safe integer`)
  valueWriter.int(value)
}

/** Writes a value and returns its type. */
const writeScalar = (value: Scalar): number => {
  if (typeof value === 'string') {
    valueWriter.rawText(value)
    return TYPE.str
  }
  if (typeof value === 'number') {
    if (isInteger(value)) {
      valueWriter.int(value)
      return TYPE.counter
    }
    valueWriter.f64(value)
    return TYPE.f64
  }
  if (value === null) return TYPE.null
  if (typeof value === 'boolean') return value ? TYPE.true : TYPE.false
  if (value instanceof Uint8Array) {
    valueWriter.raw(value)
    return TYPE.bytes
  }
  writeInteger(value.getTime())
  return TYPE.timestamp
}

/** Writes the operation's value, and returns its metadata: the length in bytes times 16, plus the type. */
const writeValue = (op: Op): number => {
  if (op.action === 'del' || op.action === 'make') return TYPE.null
  const start = valueWriter.length
  if (op.action === 'inc') writeInteger(op.value)
  const type = op.action === 'inc' ? TYPE.int : writeScalar(op.value)
  return (valueWriter.length - start) * 16 + type
}

const NO_ACTORS: readonly ActorId[] = Object.freeze([])

/** Returns the sorted actors that the operations refer to, without the author. In the chunk, the author has index 0. */
const otherActors = (change: Change): readonly ActorId[] => {
  let others: ActorId[] | undefined
  for (const { obj, pred } of change.ops) {
    others = addOtherActor(others, obj, change.actor)
    for (const predId of pred) others = addOtherActor(others, predId, change.actor)
  }
  return others === undefined ? NO_ACTORS : others.sort()
}

const addOtherActor = (
  others: ActorId[] | undefined,
  reference: OpId | undefined,
  author: ActorId,
): ActorId[] | undefined => {
  if (reference === undefined || reference.actor === author || others?.includes(reference.actor)) return others
  if (others === undefined) return [reference.actor]
  others.push(reference.actor)
  return others
}

/** Splits operations into one array for each column (undefined if it is empty), and writes values to `valueWriter`. */
const columnsOf = (ops: readonly Op[], others: readonly ActorId[]) => {
  const count = ops.length
  const predCount = ops.reduce((sum, { pred }) => sum + pred.length, 0)
  const hasObjects = ops.some(({ obj }) => obj !== undefined)
  const keys = newColumn<string>(count)
  const actions = newColumn<number>(count)
  const metas = newColumn<number>(count)
  const predCounts = newColumn<number>(count)
  const objectActors = hasObjects ? newColumn<number>(count) : undefined
  const objectCounters = hasObjects ? newColumn<number>(count) : undefined
  const predActors = predCount > 0 ? newColumn<number>(predCount) : undefined
  const predDeltas = predCount > 0 ? newColumn<number>(predCount) : undefined
  // Most changes name only their author.
  const actorIndexes = others.length === 0 ? undefined : new Map(others.map((other, index) => [other, index + 1]))
  for (let index = 0, predIndex = 0, previousCounter = 0; index < count; index++) {
    const op = ops[index]!
    const { obj, pred } = op
    if (obj) {
      objectActors![index] = actorIndexes?.get(obj.actor) ?? 0
      objectCounters![index] = obj.counter
    }
    keys[index] = op.key
    actions[index] = ACTION[op.action]
    metas[index] = writeValue(op)
    predCounts[index] = pred.length
    for (const { actor, counter } of pred.length > 1 ? pred.toSorted(compareOpIds) : pred) {
      predActors![predIndex] = actorIndexes?.get(actor) ?? 0
      predDeltas![predIndex++] = counter - previousCounter
      previousCounter = counter
    }
  }
  return { keys, actions, metas, predCounts, objectActors, objectCounters, predActors, predDeltas }
}

/**
 * Writes the number, specifications and lengths of the columns to `header`, and their content to `columns`, which must
 * be empty. As in Automerge, empty columns are left out.
 */
const writeOps = (header: ByteWriter, columns: ByteWriter, { ops }: Change, others: readonly ActorId[]): void => {
  if (ops.length === 0) {
    header.u8(0)
    return
  }
  // A failed call may have left partial output.
  valueWriter.clear()
  const split = columnsOf(ops, others)
  const hasValues = valueWriter.length > 0
  // The number of columns. Objects and predecessors have two optional columns each, and the values have one.
  header.uint(COLUMNS.length - (split.objectActors ? 0 : 2) - (hasValues ? 0 : 1) - (split.predActors ? 0 : 2))

  const writeColumn = <T>(column: number, content: T | undefined, write: (out: ByteWriter, content: T) => void) => {
    if (content === undefined) return
    const start = columns.length
    write(columns, content)
    header.u8(column).uint(columns.length - start)
  }
  writeColumn(COLUMN.objectActor, split.objectActors, writeUints)
  writeColumn(COLUMN.objectCounter, split.objectCounters, writeUints)
  writeColumn(COLUMN.key, split.keys, writeTexts)
  writeColumn(COLUMN.insert, ops.length, writeAllFalse)
  writeColumn(COLUMN.action, split.actions, writeUints)
  writeColumn(COLUMN.valueMeta, split.metas, writeUints)
  writeColumn(COLUMN.valueRaw, hasValues ? valueWriter : undefined, writeRaw)
  writeColumn(COLUMN.predCount, split.predCounts, writeUints)
  writeColumn(COLUMN.predActor, split.predActors, writeUints)
  writeColumn(COLUMN.predCounter, split.predDeltas, writeInts)
}

/** A boolean column alternates counts of false and true. */
const writeAllFalse = (out: ByteWriter, count: number): void => void out.uint(count)
const writeRaw = (out: ByteWriter, values: ByteWriter): void => void out.append(values)

const readInteger = (reader: ByteReader, size: number, max: number): number => {
  const end = reader.offset + size
  const value = reader.int()
  if (reader.offset !== end) reader.fail('an integer has another length than announced')
  if (Math.abs(value) > max) reader.fail(`an integer is beyond ${max}`)
  return value
}

const readScalar = (reader: ByteReader, type: number, size: number): Scalar => {
  switch (type) {
    case TYPE.str:
      return reader.rawText(size)
    case TYPE.counter:
      return readInteger(reader, size, Number.MAX_SAFE_INTEGER)
    case TYPE.f64: {
      if (size !== 8) reader.fail('a float is not 8 bytes long')
      const value = reader.f64()
      if (!Number.isFinite(value) || isInteger(value)) reader.fail('a float is an integer or not finite')
      return value
    }
    case TYPE.timestamp:
      return new Date(readInteger(reader, size, MAX_TIMESTAMP))
    case TYPE.bytes:
      // Copied, so that the value does not keep the whole frame in memory.
      return new Uint8Array(reader.raw(size))
    case TYPE.null:
    case TYPE.false:
    case TYPE.true:
      if (size !== 0) reader.fail('a null or a boolean has a length')
      return type === TYPE.null ? null : type === TYPE.true
    default:
      return reader.fail(`values of type ${type} are not part of the subset`)
  }
}

/** @param counter the number of the operation that has these predecessors */
const checkPreds = (reader: ByteReader, preds: readonly OpId[], counter: number): void => {
  for (let index = 0; index < preds.length; index++) {
    if (index > 0 && compareOpIds(preds[index - 1]!, preds[index]!) >= 0) reader.fail('predecessors are not in order')
    // In Automerge, an operation's number is higher than all that its author has seen.
    if (preds[index]!.counter >= counter) reader.fail('a predecessor is later than its operation')
  }
}

/** Returns the id of the map that an operation writes to; undefined for the root. */
const takeObject = (
  reader: ByteReader,
  actors: readonly ActorId[],
  actor: number | null,
  counter: number | null,
): OpId | undefined => {
  if (actor === null && counter === null) return undefined
  if (actor === null || counter === null || counter === 0) return reader.fail('an operation names half a map')
  return { counter, actor: actors[actor]! }
}

/** Reads the length of each column in bytes, in the order of {@link COLUMNS}. A missing column has length 0. */
const readColumnSizes = (reader: ByteReader): number[] => {
  const sizes = COLUMNS.map(() => 0)
  let previous = -1
  for (let count = reader.uint(COLUMNS.length); count > 0; count--) {
    const column = reader.u8()
    if ((column & COLUMN_DEFLATED) !== 0) reader.fail('a column is compressed')
    const index = COLUMNS.indexOf(column)
    if (index <= previous) reader.fail('a column is out of order or not part of the subset')
    const size = reader.uint()
    if (size === 0) reader.fail('a column is empty')
    sizes[index] = size
    previous = index
  }
  return sizes
}

/** Reads the value of each set and increment from the two value columns. Other operations get null. */
const readOperands = (reader: ByteReader, sizes: readonly number[], actions: readonly number[]): Scalar[] => {
  const metas = readUints(reader, sizes[5]!, actions.length)
  const end = reader.offset + sizes[6]!
  const operands: Scalar[] = []
  for (let index = 0; index < metas.length; index++) {
    const meta = metas[index]!
    const type = meta % 16
    const size = (meta - type) / 16
    const action = actions[index]
    if (action === ACTION.set) operands.push(readScalar(reader, type, size))
    else if (action === ACTION.inc) {
      if (type !== TYPE.int) reader.fail('an increment is not an integer')
      operands.push(readInteger(reader, size, Number.MAX_SAFE_INTEGER))
    } else if (action === ACTION.del || action === ACTION.make) {
      if (meta !== TYPE.null) reader.fail('a deletion or a making has a value')
      operands.push(null)
    } else reader.fail(`action ${action} is not part of the subset`)
  }
  if (reader.offset !== end) reader.fail('the values have another length than announced')
  return operands
}

/** Reads the predecessors of all operations as one list (`ids`), and their number for each operation. */
const readPreds = (
  reader: ByteReader,
  sizes: readonly number[],
  count: number,
  actors: readonly ActorId[],
  { maxPreds }: ChangeLimits,
) => {
  const counts = readUints(reader, sizes[7]!, count, maxPreds)
  let total = 0
  for (const predCount of counts) total += predCount
  if (total > maxPreds) reader.fail(`there are more than ${maxPreds} predecessors`)
  const actorIndexes = readUints(reader, sizes[8]!, total, actors.length - 1)
  const counters = readDeltas(reader, sizes[9]!, total)
  const ids = counters.map((counter, index): OpId => ({ counter, actor: actors[actorIndexes[index]!]! }))
  return { counts, actorIndexes, ids }
}

/**
 * Reads the output of {@link writeOps}, up to the end of `reader`.
 *
 * @param startOp the counter of the first operation
 * @param actors the author, followed by the other actors
 */
const readOps = (
  reader: ByteReader,
  startOp: number,
  actors: readonly ActorId[],
  limits: ChangeLimits,
): readonly Op[] => {
  const sizes = readColumnSizes(reader)
  const objectActors = readNullableUints(reader, sizes[0]!, limits.maxOps, actors.length - 1)
  const objectCounters = readNullableUints(reader, sizes[1]!, limits.maxOps, MAX_COUNTER)
  const keys = readTexts(reader, sizes[2]!, limits.maxOps)
  const count = keys.length
  const hasObjects = objectActors.length > 0
  if (objectActors.length !== (hasObjects ? count : 0) || objectCounters.length !== objectActors.length)
    reader.fail('the columns differ in their number of values')
  if (hasObjects && objectActors.every((actor) => actor === null)) reader.fail('a column has nothing but nulls')
  if (startOp + count - 1 > MAX_COUNTER) reader.fail(`operations are numbered beyond ${MAX_COUNTER}`)

  // The column `insert` must be a single run of `false`, because only sequences insert.
  const insertEnd = reader.offset + sizes[3]!
  if ((count > 0 && reader.uint() !== count) || reader.offset !== insertEnd)
    reader.fail('an operation inserts, or has no key')
  const actions = readUints(reader, sizes[4]!, count, ACTION.inc)
  const operands = readOperands(reader, sizes, actions)
  const preds = readPreds(reader, sizes, count, actors, limits)
  reader.end()
  if (actors.length > 1) {
    const usedActors = new Set([0, ...preds.actorIndexes, ...objectActors.filter((actor) => actor !== null)])
    if (usedActors.size !== actors.length) reader.fail('an actor is listed that no operation names')
  }

  const ops: Op[] = []
  let predEnd = 0
  for (let index = 0; index < count; index++) {
    const predStart = predEnd
    predEnd += preds.counts[index]!
    const overwritten = predStart === predEnd ? NO_PREDS : preds.ids.slice(predStart, predEnd)
    checkPreds(reader, overwritten, startOp + index)
    const key = keys[index]!
    const obj = hasObjects ? takeObject(reader, actors, objectActors[index]!, objectCounters[index]!) : undefined
    // In Automerge, an operation's number is higher than all that its author has seen.
    if (obj && obj.counter >= startOp + index) reader.fail('a map is later than an operation in it')
    if (obj?.actor === actors[0] && obj!.counter >= startOp && ops[obj!.counter - startOp]!.action !== 'make')
      reader.fail('an operation is in something that is not a map')
    const action = actions[index]
    if (action === ACTION.set) ops.push({ action: 'set', obj, key, value: operands[index]!, pred: overwritten })
    else if (action === ACTION.make) ops.push({ action: 'make', obj, key, pred: overwritten })
    else if (overwritten.length === 0) reader.fail('a deletion or an increment has no predecessor')
    else if (action === ACTION.del) ops.push({ action: 'del', obj, key, pred: overwritten })
    else ops.push({ action: 'inc', obj, key, value: operands[index] as number, pred: overwritten })
  }
  return ops
}
