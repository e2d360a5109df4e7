/** Encodes session data as MessagePack for the client protocol, so that every valid value arrives unchanged. */
import {
  type Data,
  type DataEdit,
  isBytes,
  isDate,
  isPlainObject,
  SojournError,
  type Value,
} from '@sojourn/core/internal'
import { pack, unpack } from '../frame.js'
import { DATA_GRAMMAR } from '../plain.js'

/**
 * Most data is packed as it is. Data that msgpackr would alter (minus zero, strings that begin with a byte order mark,
 * objects of another JavaScript realm) is escaped: it becomes the only item of an array, each string and key gets a
 * leading `.`, and minus zero becomes `-`. For example, `{ a: -0, b: 'x' }` becomes `[{ '.a': '-', '.b': '.x' }]`.
 */
const ESCAPE = '.'
const MINUS_ZERO = '-'
const BYTE_ORDER_MARK = '\ufeff'

export interface PackedData {
  readonly bytes: Uint8Array
  /** True if the data has no dates or bytes, which stay mutable even in a frozen object. */
  readonly isPlain: boolean
}

/** Encodes session data, which must have been validated. */
export const packData = (data: object): PackedData => {
  const kind = classify(data)
  const packed = pack(kind === NEEDS_ESCAPING ? [escapeValue(data)] : data)
  return { bytes: new Uint8Array(packed), isPlain: kind === PLAIN }
}

/** Like {@link packData}, but returns the bytes only. */
export const encodeData = (data: object): Uint8Array => packData(data).bytes

/** The kinds of data, in ascending order: a container has the highest kind of its values. `PLAIN` fits JSON. */
const PLAIN = 0
const WITH_DATES_OR_BYTES = 1
const NEEDS_ESCAPING = 2

const classify = (value: unknown): number => {
  if (typeof value === 'string') return value.startsWith(BYTE_ORDER_MARK) ? NEEDS_ESCAPING : PLAIN
  if (typeof value === 'number') return Object.is(value, -0) ? NEEDS_ESCAPING : PLAIN
  if (typeof value !== 'object' || value === null) return PLAIN
  let kind = PLAIN
  if (Array.isArray(value)) {
    for (const item of value) kind = Math.max(kind, classify(item))
    return kind
  }
  if (isDate(value)) return value instanceof Date ? WITH_DATES_OR_BYTES : NEEDS_ESCAPING
  if (isBytes(value)) return value instanceof Uint8Array ? WITH_DATES_OR_BYTES : NEEDS_ESCAPING
  for (const key in value) {
    if (key.startsWith(BYTE_ORDER_MARK)) return NEEDS_ESCAPING
    kind = Math.max(kind, classify((value as Record<string, unknown>)[key]))
  }
  return kind
}

const escapeValue = (value: unknown): unknown => {
  if (typeof value === 'string') return ESCAPE + value
  if (Object.is(value, -0)) return MINUS_ZERO
  if (isDate(value)) return new Date(value.getTime())
  if (isBytes(value)) return Buffer.from(value.buffer, value.byteOffset, value.length)
  if (Array.isArray(value)) return value.map(escapeValue)
  if (!isPlainObject(value)) return value
  return Object.fromEntries(Object.entries(value).map(([key, item]) => [ESCAPE + key, escapeValue(item)]))
}

/**
 * Decodes the result of {@link packData}. The caller must check that a session can hold it.
 * @throws FRAME_INVALID
 */
export const decodeData = (bytes: Uint8Array): Data => {
  const unpacked = unpack(new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length), DATA_GRAMMAR)
  const data = Array.isArray(unpacked) && unpacked.length === 1 ? unescapeValue(unpacked[0]) : unpacked
  if (!isPlainObject(data)) throw malformedError('it is not an object')
  return data as Data
}

export const encodeEdit = (edit: DataEdit): Uint8Array => encodeData({ edit })

/** `applyEdit` validates the result. @throws FRAME_INVALID */
export const decodeEdit = (bytes: Uint8Array): DataEdit => decodeData(bytes).edit as DataEdit

/** Freezes a decoded value deeply. Returns false if it contains dates or bytes. */
export const deepFreeze = (value: unknown): boolean => {
  if (typeof value !== 'object' || value === null) return true
  if (!Array.isArray(value) && !isPlainObject(value)) return false
  let isFullyFrozen = true
  for (const child of Array.isArray(value) ? value : Object.values(value))
    if (typeof child === 'object' && !deepFreeze(child)) isFullyFrozen = false
  Object.freeze(value)
  return isFullyFrozen
}

const malformedError = (problem: string) =>
  new SojournError('FRAME_INVALID', `the data of a session is malformed: ${problem}`)

const unescapeValue = (value: unknown): Value => {
  if (value === MINUS_ZERO) return -0
  if (typeof value === 'string') return unescapeText(value)
  if (Array.isArray(value)) return value.map(unescapeValue)
  if (!isPlainObject(value)) return value as Value
  return Object.fromEntries(
    Object.entries(value).map(([key, item]) => {
      const name = unescapeText(key)
      if (name === '__proto__') throw malformedError('the key __proto__')
      return [name, unescapeValue(item)]
    }),
  )
}

const unescapeText = (text: string): string => {
  if (!text.startsWith(ESCAPE)) throw malformedError('a text is not escaped as it must be')
  return text.slice(ESCAPE.length)
}
