/**
 * Encodes and decodes the operations of a change as the columns of an Automerge chunk
 * (https://automerge.org/automerge-binary-format-spec/#operation-columns). change.ts handles the header around them.
 *
 * The bytes to decode come from a peer, so every count and reference is checked, and only the canonical encoding that
 * `writeOps` gives is accepted.
 */
import { type ByteReader, ByteWriter } from '../../../base/encoding/bytes.js'
import { SojournError } from '../../../base/errors/errors.js'
import {
  newColumn,
  readDeltas,
  readNullableUints,
  readTexts,
  readUints,
  writeInts,
  writeTexts,
  writeUints,
} from './columns.js'
import type { ActorId, Change, ChangeLimits, Op, OpId, Scalar } from './op.js'
import { compareOpIds, isInteger, MAX_COUNTER, NO_PREDS } from './op.js'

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
export const otherActors = (change: Change): readonly ActorId[] => {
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
export const writeOps = (
  header: ByteWriter,
  columns: ByteWriter,
  { ops }: Change,
  others: readonly ActorId[],
): void => {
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
export const readOps = (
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
