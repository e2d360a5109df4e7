/**
 * Encodes the operations of a change as the columns of an Automerge chunk. change.ts writes the header around them, and
 * read-operations.ts decodes them.
 */
import { ByteWriter } from '../../encoding/bytes.js'
import { SojournError } from '../../errors/errors.js'
import { newColumn, writeInts, writeTexts, writeUints } from './columns.js'
import { type ActorId, type Change, compareOpIds, isInteger, type Op, type OpId, type Scalar } from './op.js'
import {
  ACTION,
  BYTES,
  COLUMNS,
  COUNTER,
  DEL,
  F64,
  FALSE,
  INC,
  INSERT,
  INT,
  KEY,
  MAKE_MAP,
  NULL,
  OBJECT_ACTOR,
  OBJECT_COUNTER,
  PRED_ACTOR,
  PRED_COUNT,
  PRED_COUNTER,
  SET,
  STR,
  TIMESTAMP,
  TRUE,
  VALUE_META,
  VALUE_RAW,
} from './operation-columns.js'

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
    return STR
  }
  if (typeof value === 'number') {
    if (isInteger(value)) {
      valueWriter.int(value)
      return COUNTER
    }
    valueWriter.f64(value)
    return F64
  }
  if (value === null) return NULL
  if (typeof value === 'boolean') return value ? TRUE : FALSE
  if (value instanceof Uint8Array) {
    valueWriter.raw(value)
    return BYTES
  }
  writeInteger(value.getTime())
  return TIMESTAMP
}

/** Writes the operation's value, and returns its metadata: the length in bytes times 16, plus the type. */
const writeValue = (op: Op): number => {
  if (op.action === 'del' || op.action === 'make') return NULL
  const start = valueWriter.length
  if (op.action === 'inc') writeInteger(op.value)
  const type = op.action === 'inc' ? INT : writeScalar(op.value)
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

const ACTIONS: { readonly [action in Op['action']]: number } = { make: MAKE_MAP, set: SET, del: DEL, inc: INC }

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
    actions[index] = ACTIONS[op.action]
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
  const { keys, actions, metas, predCounts, objectActors, objectCounters, predActors, predDeltas } = columnsOf(
    ops,
    others,
  )
  const hasValues = valueWriter.length > 0
  // The number of columns. Objects and predecessors have two optional columns each, and the values have one.
  header.uint(COLUMNS.length - (objectActors ? 0 : 2) - (hasValues ? 0 : 1) - (predActors ? 0 : 2))

  let start = 0
  const endColumn = (column: number): void => {
    header.u8(column).uint(columns.length - start)
    start = columns.length
  }
  if (objectActors && objectCounters) {
    writeUints(columns, objectActors)
    endColumn(OBJECT_ACTOR)
    writeUints(columns, objectCounters)
    endColumn(OBJECT_COUNTER)
  }
  writeTexts(columns, keys)
  endColumn(KEY)
  // A boolean column alternates counts of false and true; here, all values are false.
  columns.uint(keys.length)
  endColumn(INSERT)
  writeUints(columns, actions)
  endColumn(ACTION)
  writeUints(columns, metas)
  endColumn(VALUE_META)
  if (hasValues) {
    columns.append(valueWriter)
    endColumn(VALUE_RAW)
  }
  writeUints(columns, predCounts)
  endColumn(PRED_COUNT)
  if (predActors && predDeltas) {
    writeUints(columns, predActors)
    endColumn(PRED_ACTOR)
    writeInts(columns, predDeltas)
    endColumn(PRED_COUNTER)
  }
}
