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
import { DATA_GRAMMAR, pack, unpack } from '../frame.js'

/**
 * Most data is packed as it is. Data that msgpackr would alter (minus zero, strings that begin with a byte order mark,
 * objects of another JavaScript realm) is escaped: it becomes the only item of an array, each string and key gets a
 * leading `.`, and minus zero becomes `-`. For example, `{ a: -0, b: 'x' }` becomes `[{ '.a': '-', '.b': '.x' }]`.
 */
const ESCAPE = '.'
const MINUS_ZERO = '-'
const BYTE_ORDER_MARK = '\ufeff'

/** Encodes session data, which must have been validated. */
export const encodeData = (data: object): Uint8Array =>
  new Uint8Array(pack(needsEscaping(data) ? [escapeValue(data)] : data))

/** True if an answer's data is a document. That begins with its number of actors, and packed data with a higher byte. */
export const isDocument = (bytes: Uint8Array): boolean => bytes[0]! < 0x80

const needsEscaping = (value: unknown): boolean => {
  if (typeof value === 'string') return value.startsWith(BYTE_ORDER_MARK)
  if (typeof value !== 'object' || value === null) return Object.is(value, -0)
  if (Array.isArray(value)) return value.some(needsEscaping)
  if (isDate(value) || isBytes(value)) return !(value instanceof Date || value instanceof Uint8Array)
  for (const key in value)
    if (key.startsWith(BYTE_ORDER_MARK) || needsEscaping((value as Record<string, unknown>)[key])) return true
  return false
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
 * Decodes the result of {@link encodeData}. The caller must check that a session can hold it.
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

/** Freezes the objects and arrays of a decoded value. */
export const deepFreeze = <T>(value: T): T => {
  if (!Array.isArray(value) && !isPlainObject(value)) return value
  for (const child of Array.isArray(value) ? value : Object.values(value)) deepFreeze(child)
  return Object.freeze(value)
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
