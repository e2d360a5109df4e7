/**
 * Validates untrusted MessagePack before msgpackr reads it. Only the forms that our own `Packr` writes are accepted.
 * This excludes record definitions, from which msgpackr generates code; extensions, which become regular expressions
 * and errors; 64-bit integers, which become bigints; and lengths beyond the end of the input.
 */
import { isUtf8 } from 'node:buffer'
import { SojournError } from '@sojourn/core/internal'

/** Limits the structures that a value may contain. */
export interface Grammar {
  /** The limit for nested arrays and maps. */
  readonly maxDepth: number
  /** True to allow maps and dates. Messages consist of arrays only. */
  readonly isData: boolean
}

export const MESSAGE_GRAMMAR: Grammar = { maxDepth: 6, isData: false }

/** Deeper than any valid session. */
export const DATA_GRAMMAR: Grammar = { maxDepth: 300, isData: true }

/** The extension type of dates. */
const TIMESTAMP = 0xff

/** The latest time that a `Date` can hold, milliseconds. */
const MAX_TIME = 8.64e15

/** Up to this length, a loop is faster than the UTF-8 decoder. */
const SHORT_TEXT = 64

const double = new Float64Array(1)
const doubleBytes = new Uint8Array(double.buffer)

const refuse = (problem: string, offset: number): never => {
  throw new SojournError('FRAME_INVALID', `${problem} (at byte ${offset})`)
}

const requireBytes = (bytes: Uint8Array, offset: number, count: number): void => {
  if (count > bytes.length - offset) refuse(`${count} bytes are announced, ${bytes.length - offset} are left`, offset)
}

/**
 * Validates the value that starts at `offset`, and returns the offset of its end.
 * @throws FRAME_INVALID for anything that `Packr` would not write
 */
export const endOfValue = (bytes: Uint8Array, offset: number, grammar: Grammar, depth = 0): number => {
  if (offset >= bytes.length) refuse('the bytes end too soon', offset)
  const token = bytes[offset]!
  const next = offset + 1
  // The first byte is the type. Up to 0xbf: fixint, fixmap, fixarray, fixstr. Then c0-c3 nil and booleans, c4-c6 bin,
  // cb float 64, cc-ce uint, d0-d2 int, d9-db str, dc-dd array, de-df map, and from e0 negative fixint.
  if (token < 0x80 || token >= 0xe0) return next
  if (token < 0x90) return endOfMap(bytes, next, token & 0x0f, grammar, depth)
  if (token < 0xa0) return endOfArray(bytes, next, token & 0x0f, grammar, depth)
  if (token < 0xc0) return endOfText(bytes, next, token & 0x1f)
  switch (token) {
    case 0xc0:
    case 0xc2:
    case 0xc3:
      return next
    case 0xc4:
      return endOfBytes(bytes, next + 1, readUnsigned(bytes, next, 1, 0))
    case 0xc5:
      return endOfBytes(bytes, next + 2, readUnsigned(bytes, next, 2, 0x100))
    case 0xc6:
      return endOfBytes(bytes, next + 4, readUnsigned(bytes, next, 4, 0x1_0000))
    case 0xcb:
      return endOfDouble(bytes, next)
    case 0xcc:
      // `readUnsigned` only validates here. It never returns 0, so the `&&` yields the size.
      return next + (readUnsigned(bytes, next, 1, 0x80) && 1)
    case 0xcd:
      return next + (readUnsigned(bytes, next, 2, 0x100) && 2)
    case 0xce:
      return next + (readUnsigned(bytes, next, 4, 0x1_0000) && 4)
    case 0xd0:
      return endOfNegative(bytes, next, 1, 0x100 - 0x20)
    case 0xd1:
      return endOfNegative(bytes, next, 2, 0x1_0000 - 0x80)
    case 0xd2:
      return endOfNegative(bytes, next, 4, 0x1_0000_0000 - 0x8000)
    case 0xd9:
      return endOfText(bytes, next + 1, readUnsigned(bytes, next, 1, 0x20))
    case 0xda:
      return endOfText(bytes, next + 2, readUnsigned(bytes, next, 2, 0x100))
    case 0xdb:
      return endOfText(bytes, next + 4, readUnsigned(bytes, next, 4, 0x1_0000))
    case 0xdc:
      return endOfArray(bytes, next + 2, readUnsigned(bytes, next, 2, 0x10), grammar, depth)
    case 0xdd:
      return endOfArray(bytes, next + 4, readUnsigned(bytes, next, 4, 0x1_0000), grammar, depth)
    case 0xde:
      return endOfMap(bytes, next + 2, readUnsigned(bytes, next, 2, 0x10), grammar, depth)
    case 0xdf:
      return endOfMap(bytes, next + 4, readUnsigned(bytes, next, 4, 0x1_0000), grammar, depth)
    default:
      return endOfDate(bytes, next, token, grammar)
  }
}

/** Reads a big-endian integer of `count` bytes. It must be at least `min`, as smaller ones have a shorter form. */
const readUnsigned = (bytes: Uint8Array, offset: number, count: number, min: number): number => {
  requireBytes(bytes, offset, count)
  let value = 0
  for (let index = offset; index < offset + count; index++) value = value * 0x100 + bytes[index]!
  if (value < min) refuse('an integer is not in its shortest form', offset)
  return value
}

/** @param shorterFrom the lowest two's complement value that has a shorter form */
const endOfNegative = (bytes: Uint8Array, offset: number, count: number, shorterFrom: number): number => {
  if (readUnsigned(bytes, offset, count, 2 ** (8 * count - 1)) >= shorterFrom)
    refuse('an integer is not in its shortest form', offset)
  return offset + count
}

/** Doubles are only for numbers other than 32-bit integers. Minus zero is escaped instead: see `client/data.ts`. */
const endOfDouble = (bytes: Uint8Array, offset: number): number => {
  requireBytes(bytes, offset, 8)
  // Converts big endian to little endian.
  for (let index = 0; index < 8; index++) doubleBytes[7 - index] = bytes[offset + index]!
  const value = double[0]!
  if (!Number.isFinite(value)) refuse('a number is not finite', offset)
  if (value >>> 0 === value || value >> 0 === value) refuse('an integer is written as a double', offset)
  return offset + 8
}

const endOfBytes = (bytes: Uint8Array, offset: number, count: number): number => {
  requireBytes(bytes, offset, count)
  return offset + count
}

const endOfText = (bytes: Uint8Array, offset: number, count: number): number => {
  requireBytes(bytes, offset, count)
  const end = offset + count
  if (count <= SHORT_TEXT) {
    let index = offset
    while (index < end && bytes[index]! < 0x80) index++
    if (index === end) return end
  }
  if (bytes[offset] === 0xef && bytes[offset + 1] === 0xbb && bytes[offset + 2] === 0xbf)
    refuse('a text begins with a byte order mark, which msgpackr removes', offset)
  if (!isUtf8(bytes.subarray(offset, end))) refuse('a text is not well-formed UTF-8', offset)
  return end
}

/** Each item takes at least one byte, so an impossible length is refused before the loop. */
const endOfArray = (bytes: Uint8Array, offset: number, count: number, grammar: Grammar, depth: number): number => {
  requireBytes(bytes, offset, count)
  if (depth >= grammar.maxDepth) refuse('it is nested too deep', offset)
  let end = offset
  for (let index = 0; index < count; index++) end = endOfValue(bytes, end, grammar, depth + 1)
  return end
}

const endOfMap = (bytes: Uint8Array, offset: number, count: number, grammar: Grammar, depth: number): number => {
  if (!grammar.isData) refuse('a map, which no message has', offset)
  requireBytes(bytes, offset, 2 * count)
  if (depth >= grammar.maxDepth) refuse('it is nested too deep', offset)
  let end = offset
  for (let index = 0; index < count; index++) {
    const token = bytes[end]!
    if (!((token >= 0xa0 && token < 0xc0) || (token >= 0xd9 && token <= 0xdb))) refuse('a key is not a text', end)
    const start = end + 1
    end = endOfValue(bytes, end, grammar)
    // msgpackr would silently rename this key.
    if (token === PROTO_TOKEN && PROTO.equals(bytes.subarray(start, end))) refuse('the key __proto__', start)
    end = endOfValue(bytes, end, grammar, depth + 1)
  }
  return end
}

const PROTO = Buffer.from('__proto__')
const PROTO_TOKEN = 0xa0 | PROTO.length

/** Validates a timestamp extension of 4, 8 or 12 bytes. This is also where all unknown types are refused. */
const endOfDate = (bytes: Uint8Array, offset: number, token: number, grammar: Grammar): number => {
  const count = token === 0xd6 ? 4 : token === 0xd7 ? 8 : token === 0xc7 && bytes[offset] === 12 ? 12 : 0
  if (count === 0 || !grammar.isData) refuse(`a token that no message has (0x${token.toString(16)})`, offset)
  const typeAt = count === 12 ? offset + 1 : offset
  requireBytes(bytes, typeAt, 1 + count)
  if (bytes[typeAt] !== TIMESTAMP) refuse('an extension that no message has', typeAt)
  if (count === 12) {
    const view = new DataView(bytes.buffer, bytes.byteOffset + typeAt + 1, count)
    const nanoseconds = view.getUint32(0)
    const time = Number(view.getBigInt64(4)) * 1_000 + nanoseconds / 1e6
    if (nanoseconds >= 1e9 || Math.abs(time) > MAX_TIME) refuse('a date is out of range', typeAt)
  }
  return typeAt + 1 + count
}
