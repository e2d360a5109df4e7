/**
 * The compact form of the most common write, which sets or deletes a few scalars. Instead of the data, the client sends
 * a list such as `[{ path: ['cart', 'count'], was: 1, is: 2 }]`, and the server answers with the changed fields too.
 */
import { childOf, copyIdentity, type Data, isPlainObject, type Pointer } from '@sojourn/core/internal'
import { list, refuse, type Shape, single, struct } from '../shape.js'

/** Larger or deeper changes are sent as data. */
const MAX_EDITS = 32
const MAX_DEPTH = 8

/** The value of a scalar field; undefined if the field does not exist. */
export type ScalarValue = string | number | boolean | null | undefined

export interface FieldValue {
  /** The keys from the top down. */
  readonly path: readonly string[]
  /** The value after the write. */
  readonly is: ScalarValue
}

export interface FieldEdit extends FieldValue {
  /** The value that the client read. */
  readonly was: ScalarValue
}

const BYTE_ORDER_MARK = 0xfeff

/** True for the scalars that msgpackr returns unchanged. */
const isScalar = (value: unknown): value is Exclude<ScalarValue, undefined> => {
  if (typeof value === 'string') return value.charCodeAt(0) !== BYTE_ORDER_MARK && value.isWellFormed()
  if (typeof value === 'number') return Number.isFinite(value) && !Object.is(value, -0)
  return typeof value === 'boolean' || value === null
}

const isKey = (key: unknown): boolean => typeof key === 'string' && key !== '__proto__' && isScalar(key)

/** On the wire, an empty array stands for a missing field. */
const ABSENT: readonly never[] = []

const field = single<ScalarValue>(
  (value) => {
    if (Array.isArray(value) && value.length === 0) return undefined
    return isScalar(value) ? value : refuse('a field is not a scalar')
  },
  (value) => (value === undefined ? ABSENT : value),
)

const path = single<readonly string[]>((keys) =>
  Array.isArray(keys) && keys.length > 0 && keys.length <= MAX_DEPTH && keys.every(isKey)
    ? keys
    : refuse('a path is not a list of keys'),
)

export const fieldValues: Shape<readonly FieldValue[]> = list(struct({ path, is: field }), MAX_EDITS)
export const fieldEdits: Shape<readonly FieldEdit[]> = list(struct({ path, was: field, is: field }), MAX_EDITS)

type PlainObject = Record<string, unknown>

/** Compares the objects and arrays of two states. */
export interface Comparison {
  /** Returns true if `after` is the object `before` with edits made in place, and not a replacement for it. */
  continues(after: object, before: object, pointer: Pointer): boolean
  /** Compares two objects or arrays that were not edited in place. Returns true if they are equal. */
  isSame(after: unknown, before: unknown): boolean
}

/** Lists the changed scalars. Returns undefined if anything else differs, or if there are too many. */
export const editsBetween = (base: object, next: object, comparison: Comparison): FieldEdit[] | undefined => {
  const edits: FieldEdit[] = []
  return collectEdits(base as PlainObject, next as PlainObject, [], '', comparison, edits) ? edits : undefined
}

/** Adds the differences of two objects to `edits`. Returns false if they cannot be expressed as edits. */
const collectEdits = (
  base: PlainObject,
  next: PlainObject,
  keys: readonly string[],
  pointer: Pointer,
  comparison: Comparison,
  edits: FieldEdit[],
): boolean => {
  let commonKeys = 0
  for (const key of Object.keys(next)) {
    const after = next[key]
    if (after === undefined) return false
    const before = Object.hasOwn(base, key) ? base[key] : undefined
    if (before !== undefined) commonKeys++
    if (Object.is(before, after)) continue
    if (typeof after !== 'object' || after === null) {
      if (!addEdit(edits, keys, key, before, after)) return false
      continue
    }
    const childPointer = isPlainObject(after) && isPlainObject(before) && isKey(key) ? childOf(pointer, key) : undefined
    const isInPlace =
      childPointer !== undefined &&
      keys.length + 1 < MAX_DEPTH &&
      comparison.continues(after, before as object, childPointer)
    const isExpressible = isInPlace
      ? collectEdits(before as PlainObject, after as PlainObject, [...keys, key], childPointer, comparison, edits)
      : comparison.isSame(after, before)
    if (!isExpressible) return false
  }
  // Finally, the deleted keys.
  const baseKeys = Object.keys(base)
  if (commonKeys < baseKeys.length)
    for (const key of baseKeys) if (!Object.hasOwn(next, key) && !addEdit(edits, keys, key, base[key])) return false
  return Object.getOwnPropertySymbols(next).length === 0
}

/** Returns false if the list cannot hold the edit. */
const addEdit = (edits: FieldEdit[], keys: readonly string[], key: string, before: unknown, after?: unknown): boolean =>
  isKey(key) &&
  (before === undefined ? isScalar(after) : isScalar(before) && (after === undefined || isScalar(after))) &&
  edits.push({ path: [...keys, key], was: before as ScalarValue, is: after as ScalarValue }) <= MAX_EDITS

/**
 * Builds an object with only the edited fields, with their values before (`was`) or after (`is`) the write.
 * @throws FRAME_INVALID if a path leads through a scalar
 */
export const editedPart = (edits: readonly FieldEdit[], side: 'was' | 'is'): PlainObject => {
  const part: PlainObject = {}
  for (const edit of edits) {
    const { path } = edit
    let object = part
    for (let depth = 0; depth < path.length - 1; depth++) {
      const key = path[depth]!
      if (!Object.hasOwn(object, key)) object[key] = {}
      object = objectAt(object, key)
    }
    const value = side === 'was' ? edit.was : edit.is
    if (value !== undefined) object[path[path.length - 1]!] = value
  }
  return part
}

const objectAt = (object: PlainObject, key: string): PlainObject => {
  const child = Object.hasOwn(object, key) ? object[key] : undefined
  return isPlainObject(child) ? child : refuse('a path does not lead to an object')
}

/**
 * Returns a copy of the data with these values: frozen and with sorted keys, like the data of a replica. Copied objects
 * keep their identity, by which later writes name them.
 * @throws FRAME_INVALID if a path does not fit the data
 */
export const withValues = (data: Data, values: readonly FieldValue[]): Data => {
  let result = data as PlainObject
  for (const { path, is: newValue } of values) result = withValue(result, path, 0, newValue)
  return result as Data
}

const withValue = (object: PlainObject, path: readonly string[], depth: number, newValue: ScalarValue): PlainObject => {
  const key = path[depth]!
  const value = depth === path.length - 1 ? newValue : withValue(objectAt(object, key), path, depth + 1, newValue)
  const names = Object.hasOwn(object, key) ? Object.keys(object) : [...Object.keys(object), key].sort()
  const result: PlainObject = {}
  for (const name of names)
    if (name !== key) result[name] = object[name]
    else if (value !== undefined) result[name] = value
  if (depth > 0) copyIdentity(result, object)
  return Object.freeze(result)
}

export const editBytes = (edits: readonly FieldEdit[]): number => {
  let bytes = 0
  for (const { path, was, is } of edits) {
    for (const key of path) bytes += Buffer.byteLength(key)
    bytes += fieldBytes(was) + fieldBytes(is)
  }
  return bytes
}

/** The packed size of a number, which is the largest scalar other than a string. */
const SCALAR_BYTES = 9

export const fieldBytes = (value: unknown): number =>
  typeof value === 'string' ? Buffer.byteLength(value) : SCALAR_BYTES
