/**
 * Packs messages into frames with msgpackr, and reads them back. Incoming bytes are validated before
 * msgpackr sees them, and the result is then checked against the message's shape (shape.ts).
 */

import { isUtf8 } from 'node:buffer'
import { ByteWriter, SojournError } from '@sojourn/core/internal'
import { Packr, RESET_BUFFER_MODE } from 'msgpackr/pack'
import { type Messages, refuse } from './shape.js'

// Disables msgpackr's native part, which would parse untrusted input.

const BASE_OPTIONS = { useRecords: false, structuredClone: false, moreTypes: false } as const

/** Packs each value independently. `toJSON` is not called, because a session may have a field of that name. */
const packr = new Packr({ ...BASE_OPTIONS, variableMapSize: true, useToJSON: false })

/** Copies byte strings instead of returning views. */
const copyingPackr = new Packr({ ...BASE_OPTIONS, copyBuffers: true })

/** Packs a value into a shared buffer. The result is valid only until the next call. */
export const pack = (value: unknown): Uint8Array => packr.pack(value, RESET_BUFFER_MODE)

/**
 * Unpacks bytes that hold exactly one value. The result shares no memory with them.
 * @throws FRAME_INVALID
 */
export const unpack = (source: Uint8Array, grammar: Grammar): unknown => unpackWhole(copyingPackr, source, grammar)

const unpackWhole = (unpacker: Packr, source: Uint8Array, grammar: Grammar): unknown => {
  const end = endOfValue(source, 0, grammar)
  if (end !== source.length) refuse(`${source.length - end} bytes are left over`)
  return unpackValidated(unpacker, source, 0, end)
}

const unpackValidated = (unpacker: Packr, source: Uint8Array, start: number, end: number): unknown => {
  try {
    return unpacker.unpack(source, { start, end })
  } catch (error) {
    throw new SojournError('FRAME_INVALID', 'the frame cannot be decompressed', { cause: error })
  }
}

/** The MessagePack type byte of an array with up to 15 items, such as a message. Its low bits are the length. */
const FIXARRAY = 0x90
const BIN_8 = 0xc4
const BIN_16 = 0xc5
const BIN_32 = 0xc6

const tail = new ByteWriter()

/** Appends a message to a frame, as an array of its slots followed by its tail of bytes (see shape.ts). */
export const writeMessage = <T>(writer: ByteWriter, messages: Messages<T>, message: T): void => {
  const values: unknown[] = []
  // A failed call may have left a part of its tail.
  tail.clear()
  messages.pack(message, values, tail)
  const head = pack(values)
  // The tail is written by hand, so patch the array's header to count one more item.
  if (tail.length > 0) head[0] = FIXARRAY | (values.length + 1)
  writer.raw(head)
  if (tail.length > 0) writeTail(writer, tail.length)
}

/** Writes the tail as one MessagePack byte string, as msgpackr would. */
const writeTail = (writer: ByteWriter, size: number): void => {
  if (size < 0x100) writer.u8(BIN_8)
  else if (size < 0x1_0000) writer.u8(BIN_16)
  else
    writer
      .u8(BIN_32)
      .u8(size >>> 24)
      .u8((size >>> 16) & 0xff)
  if (size >= 0x100) writer.u8((size >>> 8) & 0xff)
  writer.u8(size & 0xff).append(tail)
}

/**
 * Yields the messages of a frame, validating each just before it is yielded. Byte strings are views of the frame.
 * @throws FRAME_TOO_LARGE or FRAME_INVALID only
 */
export function* readMessages<T>(
  messages: Messages<T>,
  frame: Uint8Array,
  maxFrameBytes: number,
): Generator<T, undefined> {
  const source = checkSize(frame, maxFrameBytes)
  for (let offset = 0; offset < source.length;) {
    const end = endOfValue(source, offset, MESSAGE_GRAMMAR)
    yield messages.check(unpackValidated(packr, source, offset, end))
    offset = end
  }
  return undefined
}

/**
 * Reads the only message of a frame.
 * @throws FRAME_TOO_LARGE or FRAME_INVALID only
 */
export const readMessage = <T>(messages: Messages<T>, frame: Uint8Array, maxFrameBytes: number): T =>
  messages.check(unpackWhole(packr, checkSize(frame, maxFrameBytes), MESSAGE_GRAMMAR))

const checkSize = (frame: Uint8Array, limit: number): Buffer => {
  if (frame.length > limit)
    throw new SojournError('FRAME_TOO_LARGE', `a frame has ${frame.length} bytes, and maxFrameBytes is ${limit}`, {
      limit,
    })
  return Buffer.isBuffer(frame) ? frame : Buffer.from(frame.buffer, frame.byteOffset, frame.byteLength)
}

// Validates untrusted MessagePack before msgpackr reads it. Only the forms that our own `Packr` writes are accepted.
// This excludes record definitions, from which msgpackr generates code; extensions, which become regular expressions
// and errors; 64-bit integers, which become bigints; and lengths beyond the end of the input.

/** Limits the structures that a value may contain. */
interface Grammar {
  /** The limit for nested arrays and maps. */
  readonly maxDepth: number
  /** True to allow maps and dates. Messages consist of arrays only. */
  readonly isData: boolean
}

const MESSAGE_GRAMMAR: Grammar = { maxDepth: 6, isData: false }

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

const refuseAt = (problem: string, offset: number): never => {
  throw new SojournError('FRAME_INVALID', `${problem} (at byte ${offset})`)
}

const requireBytes = (bytes: Uint8Array, offset: number, count: number): void => {
  if (count > bytes.length - offset) refuseAt(`${count} bytes are announced, ${bytes.length - offset} are left`, offset)
}

/**
 * Validates the value that starts at `offset`, and returns the offset of its end.
 * @throws FRAME_INVALID for anything that `Packr` would not write
 */
const endOfValue = (bytes: Uint8Array, offset: number, grammar: Grammar, depth = 0): number => {
  if (offset >= bytes.length) refuseAt('the bytes end too soon', offset)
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
  if (value < min) refuseAt('an integer is not in its shortest form', offset)
  return value
}

/** @param shorterFrom the lowest two's complement value that has a shorter form */
const endOfNegative = (bytes: Uint8Array, offset: number, count: number, shorterFrom: number): number => {
  if (readUnsigned(bytes, offset, count, 2 ** (8 * count - 1)) >= shorterFrom)
    refuseAt('an integer is not in its shortest form', offset)
  return offset + count
}

/** Doubles are only for numbers other than 32-bit integers. Minus zero is escaped instead: see `client/data.ts`. */
const endOfDouble = (bytes: Uint8Array, offset: number): number => {
  requireBytes(bytes, offset, 8)
  // Converts big endian to little endian.
  for (let index = 0; index < 8; index++) doubleBytes[7 - index] = bytes[offset + index]!
  const value = double[0]!
  if (!Number.isFinite(value)) refuseAt('a number is not finite', offset)
  if (value >>> 0 === value || value >> 0 === value) refuseAt('an integer is written as a double', offset)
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
    refuseAt('a text begins with a byte order mark, which msgpackr removes', offset)
  if (!isUtf8(bytes.subarray(offset, end))) refuseAt('a text is not well-formed UTF-8', offset)
  return end
}

/** Each item takes at least one byte, so an impossible length is refused before the loop. */
const endOfArray = (bytes: Uint8Array, offset: number, count: number, grammar: Grammar, depth: number): number => {
  requireBytes(bytes, offset, count)
  if (depth >= grammar.maxDepth) refuseAt('it is nested too deep', offset)
  let end = offset
  for (let index = 0; index < count; index++) end = endOfValue(bytes, end, grammar, depth + 1)
  return end
}

const endOfMap = (bytes: Uint8Array, offset: number, count: number, grammar: Grammar, depth: number): number => {
  if (!grammar.isData) refuseAt('a map, which no message has', offset)
  requireBytes(bytes, offset, 2 * count)
  if (depth >= grammar.maxDepth) refuseAt('it is nested too deep', offset)
  let end = offset
  for (let index = 0; index < count; index++) {
    const token = bytes[end]!
    if (!((token >= 0xa0 && token < 0xc0) || (token >= 0xd9 && token <= 0xdb))) refuseAt('a key is not a text', end)
    const start = end + 1
    end = endOfValue(bytes, end, grammar)
    // msgpackr would silently rename this key.
    if (token === PROTO_TOKEN && PROTO.equals(bytes.subarray(start, end))) refuseAt('the key __proto__', start)
    end = endOfValue(bytes, end, grammar, depth + 1)
  }
  return end
}

const PROTO = Buffer.from('__proto__')
const PROTO_TOKEN = 0xa0 | PROTO.length

/** Validates a timestamp extension of 4, 8 or 12 bytes. This is also where all unknown types are refused. */
const endOfDate = (bytes: Uint8Array, offset: number, token: number, grammar: Grammar): number => {
  const count = token === 0xd6 ? 4 : token === 0xd7 ? 8 : token === 0xc7 && bytes[offset] === 12 ? 12 : 0
  if (count === 0 || !grammar.isData) refuseAt(`a token that no message has (0x${token.toString(16)})`, offset)
  const typeAt = count === 12 ? offset + 1 : offset
  requireBytes(bytes, typeAt, 1 + count)
  if (bytes[typeAt] !== TIMESTAMP) refuseAt('an extension that no message has', typeAt)
  if (count === 12) {
    const view = new DataView(bytes.buffer, bytes.byteOffset + typeAt + 1, count)
    const nanoseconds = view.getUint32(0)
    const time = Number(view.getBigInt64(4)) * 1_000 + nanoseconds / 1e6
    if (nanoseconds >= 1e9 || Math.abs(time) > MAX_TIME) refuseAt('a date is out of range', typeAt)
  }
  return typeAt + 1 + count
}
