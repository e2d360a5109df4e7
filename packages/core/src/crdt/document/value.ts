/**
 * The values that session data may contain. This file validates, compares and copies them, and converts them to and
 * from the maps and scalars that a document stores.
 */
import { SojournError } from '../../base/errors/errors.js'
import { formatValue } from '../../base/errors/wording.js'
import { fromBase64, isBytes, isDate, utf8, utf8Length } from '../../base/ports/platform.js'
import { type ActorId, NO_PREDS, type Op, type OpId, type Scalar } from './automerge/op.js'
import type { Data, Value } from './data.js'
import { DeferredValue } from './deferred.js'
import { isOrdinaryJson, JsonText } from './json-text.js'
import { fits, type KeyOrder, SORTED, sameKeys } from './order/key-order.js'
import { isPlainJson } from './plain-json.js'
import { childOf, type Pointer, type PointerSet, segmentFault } from './pointer.js'

export type { Data, Value }

/**
 * The first byte of a bytes scalar is a tag. Automerge has no scalars for arrays and atomic objects, so both are stored
 * as tagged JSON. Plain bytes therefore need a tag too.
 */
const TAG_BYTES = 0
const TAG_ARRAY = 1
const TAG_OBJECT = 2
/** The tags of an array that became a list, the marker of a list, and a session as one object. */
export const TAG_CONVERTED = 3
export const TAG_LIST = 4
export const TAG_WHOLE = 5

const hasTag =
  (tag: number) =>
  (value: unknown): value is Uint8Array =>
    value instanceof Uint8Array && value[0] === tag

/** True for an array that is stored as one value. */
export const isArrayScalar = hasTag(TAG_ARRAY)
/** True for an object that is stored as one value. */
export const isAtomicObject = hasTag(TAG_OBJECT)
export const isConverted = hasTag(TAG_CONVERTED)
export const isListTag = hasTag(TAG_LIST)
export const isWholeData = hasTag(TAG_WHOLE)

/** True for a converted array, the marker of a list, and a session as one object. */
export const isListOrWholeMarker = (value: unknown): boolean =>
  value instanceof Uint8Array && value[0]! >= TAG_CONVERTED

/** The scalar that remains of an array once it has become a list: only the hash of its content. */
export const convertedScalar = (hash: string): Scalar => utf8(String.fromCharCode(TAG_CONVERTED) + hash)
export const listTag = (name: string): Scalar => utf8(String.fromCharCode(TAG_LIST) + name)
/** Retags an atomic object as the whole data of a session. */
export const wholeData = (object: Scalar): Scalar => (object as Uint8Array).with(0, TAG_WHOLE)

const throwInvalid = (path: Pointer, problem: string): never => {
  throw new SojournError('INVALID_DATA', `${problem} at ${path === '' ? 'the top level' : formatValue(path)}`, { path })
}

const throwTooDeep = (path: Pointer): never =>
  throwInvalid(path, 'the data is nested too deep (limits.maxDepth), or in a cycle,')

export const isPlainObject = (value: unknown): value is Record<string, unknown> => {
  if (typeof value !== 'object' || value === null) return false
  const prototype = Object.getPrototypeOf(value)
  return prototype === Object.prototype || prototype === null || isOtherRealmPrototype(prototype)
}

/**
 * True for the `Object.prototype` of another realm. Jest runs tests in their own realm, but gives them the outer
 * `structuredClone`. It is recognised by its null prototype and its own `isPrototypeOf`.
 */
const isOtherRealmPrototype = (prototype: object): boolean =>
  Object.getPrototypeOf(prototype) === null && Object.hasOwn(prototype, 'isPrototypeOf')

/** Checks the top level of a session's data. @throws INVALID_DATA if it is not a plain object */
export const checkTopLevel = (data: unknown): Record<string, unknown> => {
  if (!isPlainObject(data))
    throw new SojournError('INVALID_DATA', 'the data of a session must be a plain object', { path: '' })
  return data
}

/** A value to write: a scalar, or a map with the fields of an object. */
export type Content = Scalar | ContentMap
export type ContentMap = ReadonlyMap<string, Content>

export const isContentMap = (content: Content): content is ContentMap => content instanceof Map

export interface ContentOptions {
  /** The limit for nested objects and arrays below the value. */
  readonly maxDepth: number
  /** The limit for a key of an object, in bytes. Default: none. */
  readonly maxKeyBytes?: number | undefined
  /** Default: no limit. */
  readonly allowance?: Allowance | undefined
  /** Objects that are stored as one value. */
  readonly atomic?: PointerSet | undefined
  /** Returns true for a field to leave out, because it is written in another way. */
  readonly skips?: ((path: Pointer, value: unknown, maxDepth: number) => boolean) | undefined
}

/** Converts a value to maps and scalars. @throws INVALID_DATA for a value that could not be read back unchanged */
export const contentOf = (value: unknown, path: Pointer, options: ContentOptions): Content => {
  const { maxDepth, maxKeyBytes, allowance, atomic, skips } = options
  if (!isPlainObject(value) || atomic?.has(path)) return toScalar(value, path, maxDepth, allowance)
  if (maxDepth === 0) throwTooDeep(path)
  const content = new Map<string, Content>()
  const childOptions = { maxDepth: maxDepth - 1, maxKeyBytes, allowance, atomic, skips }
  for (const key of dataKeys(value, path, maxKeyBytes, allowance)) {
    const item = value[key]
    if (skips === undefined && isValidPrimitive(item)) {
      if (typeof item === 'string') allowance?.spend(item.length)
      content.set(key, item)
      continue
    }
    const child = childOf(path, key)
    if (!skips?.(child, item, childOptions.maxDepth)) content.set(key, contentOf(item, child, childOptions))
  }
  return content
}

/** True for valid primitives. They take a fast path that builds no pointer for an error message. */
const isValidPrimitive = (value: unknown): value is string | number | boolean | null =>
  typeof value === 'string'
    ? value.isWellFormed()
    : typeof value === 'number'
      ? Number.isFinite(value)
      : typeof value === 'boolean' || value === null

export const contentToValue = (content: Content): Value =>
  isContentMap(content)
    ? Object.fromEntries([...content].map(([key, value]) => [key, contentToValue(value)]))
    : fromScalar(content)

/** Appends the operations that write fields into empty keys of `obj`, each map before its fields. `ops[0]` is `startOp`. */
export const appendOps = (ops: Op[], map: ContentMap, obj: OpId | undefined, actor: ActorId, startOp: number): Op[] => {
  for (const [key, value] of map) {
    if (isContentMap(value)) {
      ops.push({ action: 'make', obj, key, pred: NO_PREDS })
      appendOps(ops, value, { counter: startOp + ops.length - 1, actor }, actor, startOp)
    } else ops.push({ action: 'set', obj, key, value, pred: NO_PREDS })
  }
  return ops
}

/**
 * Validates and returns the keys of an object.
 * @param base the object before the write. Its keys may be longer, if a region with a higher limit has written them
 * @throws INVALID_DATA
 */
export const dataKeys = (
  object: Record<string, unknown>,
  path: Pointer,
  maxKeyBytes = Number.POSITIVE_INFINITY,
  allowance?: Allowance,
  base?: object,
): string[] => {
  const keys = Object.keys(object)
  allowance?.spend(keys.length * FIELD_BYTES)
  for (const key of keys) {
    allowance?.spend(key.length)
    const fault = segmentFault(key)
    if (fault) throwInvalid(path, fault)
    const excess = lengthFault(key, maxKeyBytes)
    if (excess && !(base && Object.hasOwn(base, key))) throwInvalid(path, excess)
  }
  for (const symbol of Object.getOwnPropertySymbols(object)) throwInvalid(path, `a symbol key (${String(symbol)})`)
  return keys
}

/** A UTF-16 code unit takes at most three bytes of UTF-8. */
const MAX_UNIT_BYTES = 3

/** Returns the reason if a key is too long. */
export const lengthFault = (key: string, maxKeyBytes: number): string | undefined =>
  key.length * MAX_UNIT_BYTES > maxKeyBytes && utf8Length(key) > maxKeyBytes
    ? `a key of more than ${maxKeyBytes} bytes (limits.maxKeyBytes)`
    : undefined

/** Converts a whole value to a scalar. @throws INVALID_DATA */
export const toScalar = (value: unknown, path: Pointer, maxDepth: number, allowance?: Allowance): Scalar => {
  // A text is encoded already, so the allowance would spare no work.
  if (value instanceof JsonText && value.depth <= maxDepth)
    return taggedText(value.text[0] === '[' ? TAG_ARRAY : TAG_OBJECT, value.text)
  if (value instanceof DeferredValue) return toScalar(value.value, path, maxDepth, allowance)
  allowance?.spend(lengthOf(value), Array.isArray(value) ? path : undefined)
  if (isBytes(value)) {
    const tagged = new Uint8Array(value.length + 1)
    tagged[0] = TAG_BYTES
    tagged.set(value, 1)
    return tagged
  }
  if (Array.isArray(value)) return taggedText(TAG_ARRAY, JSON.stringify(toJson(value, path, maxDepth, allowance)))
  if (isPlainObject(value))
    return taggedText(TAG_OBJECT, JSON.stringify(fieldsToJson(value, path, maxDepth, allowance)))
  return checkLeaf(value, path)
}

/** Like {@link toScalar}, for a value that is already validated. */
export const asScalar = (value: Value): Scalar => toScalar(value, '', Number.POSITIVE_INFINITY)

/** A lower bound on the encoded size: a UTF-16 code unit takes at least one byte. */
const lengthOf = (value: unknown): number => {
  if (Array.isArray(value)) return ITEM_BYTES * value.length
  return typeof value === 'string' || isBytes(value) ? value.length : 0
}

/** Encodes tagged JSON. The tag is ASCII, so it takes a single byte. */
const taggedText = (tag: number, json: string): Uint8Array => utf8(String.fromCharCode(tag) + json)

const checkLeaf = (value: unknown, path: Pointer): null | boolean | string | number | Date => {
  switch (typeof value) {
    case 'boolean':
      return value
    case 'string':
      return value.isWellFormed() ? value : throwInvalid(path, 'a string with a lone surrogate')
    case 'number':
      return Number.isFinite(value) ? value : throwInvalid(path, String(value))
    case 'undefined':
      return throwInvalid(path, 'undefined (remove it, or use null)')
    case 'object':
      if (value === null) return null
      // Copied, because the caller could change its Date later.
      if (isDate(value)) return Number.isNaN(value.getTime()) ? throwInvalid(path, 'an invalid Date') : new Date(value)
      return throwInvalid(path, `an instance of ${value.constructor?.name ?? 'a class'}; sessions hold plain data`)
    default:
      return throwInvalid(path, `a ${typeof value}`)
  }
}

/**
 * Converts a value inside an array or atomic object to JSON. Types that JSON lacks become `{ $date }`, `{ $bytes }` or
 * `{ $number: '-0' }`. To keep these unambiguous, a key in the data that starts with `$` gets a second `$`.
 */
const toJson = (value: unknown, path: Pointer, maxDepth: number, allowance?: Allowance): unknown => {
  if (Array.isArray(value)) {
    if (maxDepth === 0) throwTooDeep(path)
    // Array indexes come first, in order, so the last key reveals additional ones.
    const keys = Object.keys(value)
    if (keys.length !== value.length || (keys.length > 0 && keys.at(-1) !== String(keys.length - 1)))
      throwInvalid(path, 'an array with holes or with extra keys')
    return value.map((item, index) => {
      allowance?.spend(lengthOf(item))
      return isOwnJson(item) ? item : toJson(item, `${path}/${index}`, maxDepth - 1, allowance)
    })
  }
  if (isBytes(value)) return { $bytes: value.toBase64() }
  if (isPlainObject(value)) return fieldsToJson(value, path, maxDepth, allowance)
  const leaf = checkLeaf(value, path)
  if (leaf instanceof Date) return { $date: leaf.getTime() }
  return Object.is(leaf, -0) ? { $number: '-0' } : leaf
}

const isOwnJson = (value: unknown): boolean => isValidPrimitive(value) && !Object.is(value, -0)

/** Validates a value like {@link contentOf}, but does not encode it. @throws INVALID_DATA */
export const checkValue = (value: unknown, path: Pointer, maxDepth: number): void => void toJson(value, path, maxDepth)

const fieldsToJson = (
  value: Record<string, unknown>,
  path: Pointer,
  maxDepth: number,
  allowance?: Allowance,
): object => {
  if (maxDepth === 0) throwTooDeep(path)
  const json: Record<string, unknown> = {}
  for (const key of dataKeys(value, path, undefined, allowance)) {
    const field = value[key]
    allowance?.spend(lengthOf(field))
    json[key.startsWith('$') ? `$${key}` : key] = isOwnJson(field)
      ? field
      : toJson(field, childOf(path, key), maxDepth - 1, allowance)
  }
  return json
}

/** Never leaves this file: {@link scalarFault} and {@link dataFromJson} catch it. */
class MalformedError extends Error {}

/** @param order undefined to keep the keys in the order of the JSON */
const fromJson = (json: unknown, depth: number, order: KeyOrder | undefined): Value => {
  if (depth > MAX_STORED_DEPTH) throw new MalformedError('it is nested too deep')
  if (typeof json !== 'object' || json === null) return json as Value
  if (Array.isArray(json)) return Object.freeze(json.map((item, at) => fromJson(item, depth + 1, order?.at(at))))
  const keys = Object.keys(json)
  if (keys.length === 1 && keys[0]![0] === '$' && /^\$[^$]/.test(keys[0]!))
    return decodeSpecialValue(keys[0]!, json[keys[0] as never])
  return fieldsFromJson(json as Record<string, unknown>, depth, order, keys)
}

const fieldsFromJson = (
  json: Record<string, unknown>,
  depth: number,
  order: KeyOrder | undefined,
  keys = Object.keys(json),
): Data => {
  const unescapedKeys = keys.map(unescapeKey)
  const arrangement = order?.arrange(unescapedKeys)
  // Only freshly parsed JSON has an order. Its objects usually have the right keys already, and then need no copy.
  const data = (arrangement?.isAsGiven && sameKeys(keys, unescapedKeys) ? json : {}) as Record<string, Value>
  for (let position = 0; position < keys.length; position++) {
    const at = arrangement ? arrangement.indexes[position]! : position
    const field = json[keys[at]!]
    const value = fromJson(field, depth + 1, arrangement && (arrangement.inner[at] ?? SORTED))
    if (data !== json || value !== field) data[unescapedKeys[at]!] = value
  }
  return Object.freeze(data)
}

const UNKNOWN_SPECIAL_VALUE = 'it has an unknown special value. A key that begins with $ needs a second $'

const unescapeKey = (key: string): string => {
  const isEscaped = key[0] === '$'
  const dataKey = isEscaped ? key.slice(1) : key
  const fault = isEscaped && key[1] !== '$' ? UNKNOWN_SPECIAL_VALUE : segmentFault(dataKey)
  if (fault) throw new MalformedError(fault)
  return dataKey
}

const decodeSpecialValue = (kind: string, body: unknown): Value => {
  if (kind === '$date' && typeof body === 'number' && Math.abs(body) <= 8.64e15) return new Date(body)
  if (kind === '$bytes' && typeof body === 'string')
    try {
      return fromBase64(body)
    } catch {
      throw new MalformedError('the value of $bytes is not Base64')
    }
  if (kind === '$number' && body === '-0') return -0
  throw new MalformedError(UNKNOWN_SPECIAL_VALUE)
}

/** Deeper than any sensible limits.maxDepth. It protects the stack from malicious input. */
const MAX_STORED_DEPTH = 256

const jsonTextOf = (scalar: Uint8Array): string =>
  Buffer.from(scalar.buffer, scalar.byteOffset + 1, scalar.length - 1).toString()

/** True if the parsed JSON of a scalar is its value already, with the keys in this order. */
const isAsParsed = (scalar: Uint8Array, json: unknown, order: KeyOrder | undefined, containers: object[]): boolean =>
  (scalar[0] === TAG_ARRAY ? Array.isArray(json) : isPlainObject(json)) &&
  isOrdinaryJson(json, containers) &&
  (order === undefined || fits(json, order))

/** Implements `ValueSource.parse` for a scalar. @throws SyntaxError */
export const parseScalar = (scalar: Uint8Array, order: KeyOrder, containers: object[]) => {
  const text = isArrayScalar(scalar) || isAtomicObject(scalar) ? jsonTextOf(scalar) : undefined
  // A special value would waste the parsing.
  if (text === undefined || text.includes('{"$')) return undefined
  const value: object = JSON.parse(text)
  return isAsParsed(scalar, value, order, containers) ? { value, text } : undefined
}

const decodeTaggedJson = (scalar: Uint8Array, order: KeyOrder | undefined): Value => {
  const json: unknown = JSON.parse(jsonTextOf(scalar))
  const containers: object[] = []
  if (isAsParsed(scalar, json, order, containers)) {
    for (const container of containers) Object.freeze(container)
    return json as Value
  }
  if (scalar[0] === TAG_ARRAY && Array.isArray(json)) return fromJson(json, 0, order)
  if (scalar[0] !== TAG_ARRAY && isPlainObject(json)) return fieldsFromJson(json, 0, order)
  throw new MalformedError(`it is not an ${scalar[0] === TAG_ARRAY ? 'array' : 'object'}`)
}

/** Converts session data to JSON, with `$date` and the like as in stored arrays. @throws INVALID_DATA */
export const dataToJson = (data: object): object => fieldsToJson(checkTopLevel(data), '', MAX_STORED_DEPTH)

/** The reverse of {@link dataToJson}. The result is frozen. @throws INVALID_DATA */
export const dataFromJson = (json: unknown): Data => {
  try {
    return fieldsFromJson(checkTopLevel(json), 0, undefined)
  } catch (error) {
    if (error instanceof MalformedError)
      throw new SojournError('INVALID_DATA', `the data is malformed: ${error.message}`)
    throw error
  }
}

const ARRAY_HASH = /^[0-9a-f]{16}$/

/** Returns the reason why a scalar from a socket or disk is invalid, or undefined. */
export const scalarFault = (scalar: Scalar): string | undefined => {
  if (!(scalar instanceof Uint8Array)) return undefined
  const [tag] = scalar
  if (tag === TAG_BYTES || tag === TAG_LIST) return undefined
  if ((tag === TAG_ARRAY || tag === TAG_OBJECT) && isPlainJson(scalar, 1, tag === TAG_ARRAY ? 'array' : 'object'))
    return undefined
  if (tag === TAG_CONVERTED)
    return ARRAY_HASH.test(String.fromCharCode(...scalar.subarray(1, 18)))
      ? undefined
      : 'a converted array is malformed'
  if (tag !== TAG_ARRAY && tag !== TAG_OBJECT && tag !== TAG_WHOLE) return 'a bytes value has an unknown tag'
  try {
    decodeTaggedJson(scalar, undefined)
    return undefined
  } catch (error) {
    return `a stored ${tag === TAG_ARRAY ? 'array' : 'object'} is malformed: ${(error as Error).message}`
  }
}

/**
 * The value of a scalar, copied if it is mutable. The keys of its objects are sorted unless an order is given, whatever
 * their order in the stored JSON. Conversions and the ids of elements depend on that, and must agree in all versions.
 */
export const fromScalar = (scalar: Scalar, order = SORTED): Value => {
  if (scalar instanceof Date) return new Date(scalar)
  if (!(scalar instanceof Uint8Array)) return scalar
  // These are visible only in a forged document.
  if (scalar[0] === TAG_CONVERTED || scalar[0] === TAG_LIST) return null
  return scalar[0] === TAG_BYTES ? scalar.slice(1) : decodeTaggedJson(scalar, order)
}

/** Unlike `Object.hasOwn`, V8 optimizes this away inside a for-in loop. */
const { hasOwnProperty: hasKey } = Object.prototype

/** Compares data by content, without the order of keys; -0 and 0 differ. Values that are nested too deeply are never equal. */
export const sameValue = (a: unknown, b: unknown, depth = 0): boolean => {
  if (Object.is(a, b)) return true
  if (depth > MAX_STORED_DEPTH) return false
  if (typeof a !== 'object' || typeof b !== 'object' || a === null || b === null) return false
  if (Array.isArray(a)) {
    if (!Array.isArray(b) || a.length !== b.length) return false
    // `every` is slow on a frozen array.
    for (let at = 0; at < a.length; at++) if (!sameValue(a[at], b[at], depth + 1)) return false
    return true
  }
  if (!isPlainObject(a) || !isPlainObject(b)) {
    if (isDate(a)) return isDate(b) && a.getTime() === b.getTime()
    return isBytes(a) && isBytes(b) && a.length === b.length && a.every((byte, at) => byte === b[at])
  }
  let count = 0
  for (const key in a) {
    if (!hasKey.call(a, key)) continue
    if (!hasKey.call(b, key) || !sameValue(a[key], b[key], depth + 1)) return false
    count++
  }
  for (const key in b) if (hasKey.call(b, key)) count--
  return count === 0
}

/** Like {@link sameValue}, but the keys of all objects must also have the same order. */
export const sameInOrder = (a: unknown, b: unknown, depth = 0): boolean => {
  if (Object.is(a, b)) return true
  if (depth > MAX_STORED_DEPTH) return false
  if (Array.isArray(a) && Array.isArray(b)) {
    for (let at = 0; at < a.length; at++) if (!sameInOrder(a[at], b[at], depth + 1)) return false
    return a.length === b.length
  }
  if (!isPlainObject(a) || !isPlainObject(b)) return sameValue(a, b, depth)
  const keys = Object.keys(b)
  let count = 0
  for (const key in a)
    if (hasKey.call(a, key) && (key !== keys[count++] || !sameInOrder(a[key], b[key], depth + 1))) return false
  return count === keys.length
}

/** The approximate minimum size of data in a record. Values that are nested too deeply count as 0. */
export const estimateBytes = (value: unknown, depth = 0): number => {
  if (depth > MAX_STORED_DEPTH) return 0
  if (Array.isArray(value))
    return value.reduce((sum: number, item) => sum + ITEM_BYTES + estimateBytes(item, depth + 1), 0)
  if (!isPlainObject(value)) return lengthOf(value)
  return Object.keys(value).reduce(
    (sum, key) => sum + FIELD_BYTES + key.length + estimateBytes(value[key], depth + 1),
    0,
  )
}

type CopyTyped = (value: Date | Uint8Array) => unknown

const sameType: CopyTyped = (value) => (isBytes(value) ? new Uint8Array(value) : new Date(value))

/**
 * Returns a mutable copy. Invalid values are kept, and refused when the copy is written. A spread copies a frozen
 * object or array several times faster than a loop.
 * @param onCopy called with each object and array of the copy and its original
 * @param copyTyped copies a date or bytes, perhaps to another type
 */
export const mutableCopy = <T>(value: T, onCopy?: OnCopy, copyTyped: CopyTyped = sameType): T => {
  if (Array.isArray(value)) {
    const items = [...value]
    for (let at = 0; at < items.length; at++)
      if (typeof items[at] === 'object') items[at] = mutableCopy(items[at], onCopy, copyTyped)
    onCopy?.(items, value)
    return items as T
  }
  if (!isPlainObject(value)) return (isBytes(value) || isDate(value) ? copyTyped(value) : value) as T
  const copy: Record<string, unknown> = { ...value }
  for (const key in copy)
    if (typeof copy[key] === 'object' && hasKey.call(copy, key)) copy[key] = mutableCopy(copy[key], onCopy, copyTyped)
  onCopy?.(copy, value)
  return copy as T
}

export type OnCopy = (copy: object, original: object) => void

/** True for numbers that are stored as counters (see {@link Scalar}). */
export const isInteger = (value: unknown): value is number => Number.isSafeInteger(value) && !Object.is(value, -0)

/** The minimum overhead of a field in a record. */
const FIELD_BYTES = 5
/** The minimum size of an array's item in JSON: a digit and a comma. */
const ITEM_BYTES = 2
/**
 * Leaves a margin, because the estimate may exceed the encoded size. Data that is only slightly too large is refused
 * later, with an error that names its largest fields.
 */
const MARGIN_FACTOR = 2

/**
 * Rejects a write that is far too large while its data is still being traversed, because encoding all of it would block
 * the process for seconds. An `Allowance` is a budget of bytes, from which the traversal pays for each field.
 */
export class Allowance {
  readonly #maxBytes: number
  readonly #measureBaseBytes: () => number
  #limitBytes: number
  #spentBytes = 0

  /**
   * @param measureBaseBytes returns the size of the data before the write, because a write that does not grow the data
   * is always accepted. It is called only when the limit is exceeded
   */
  constructor(maxBytes: number, measureBaseBytes: () => number) {
    this.#maxBytes = maxBytes
    this.#measureBaseBytes = measureBaseBytes
    this.#limitBytes = MARGIN_FACTOR * maxBytes
  }

  /**
   * @param path the array that takes these bytes. The error names it if it is too large by itself
   * @throws SESSION_TOO_LARGE
   */
  spend(bytes: number, path?: Pointer): void {
    this.#spentBytes += bytes
    if (this.#spentBytes <= this.#limitBytes) return
    this.#limitBytes = MARGIN_FACTOR * Math.max(this.#maxBytes, this.#measureBaseBytes())
    if (this.#spentBytes <= this.#limitBytes) return
    const isCause = path !== undefined && bytes > this.#maxBytes
    const remedy = isCause ? `Keep large values such as ${formatValue(path)} elsewhere` : 'Keep large values elsewhere'
    throw new SojournError(
      'SESSION_TOO_LARGE',
      `the data has more than ${this.#limitBytes} bytes, and limits.maxSessionBytes is ${this.#maxBytes}. ${remedy}`,
      { limit: this.#maxBytes, ...(isCause && { path }) },
    )
  }
}
