/**
 * Packs messages into frames with msgpackr, and reads them back. Incoming bytes are validated (plain.ts) before
 * msgpackr sees them, and the result is then checked against the message's shape (shape.ts).
 */
import { type ByteWriter, SojournError } from '@sojourn/core/internal'
// Disables msgpackr's native part, which would parse untrusted input.
import { Packr, RESET_BUFFER_MODE } from 'msgpackr/pack'
import { endOfValue, type Grammar, MESSAGE_GRAMMAR } from './plain.js'
import { type Messages, type OutgoingTail, refuse } from './shape.js'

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

/** Appends a message to a frame, as an array of its slots followed by its tail of bytes (see shape.ts). */
export const writeMessage = <T>(writer: ByteWriter, messages: Messages<T>, message: T): void => {
  const values: unknown[] = []
  const tail: OutgoingTail = []
  messages.pack(message, values, tail)
  const head = pack(values)
  let tailBytes = 0
  for (const part of tail) tailBytes += typeof part === 'string' ? part.length / 2 : part.length
  // The tail is written by hand, so patch the array's header to count one more item.
  if (tailBytes > 0) head[0] = FIXARRAY | (values.length + 1)
  writer.raw(head)
  if (tailBytes > 0) writeTail(writer, tail, tailBytes)
}

/** Writes the parts of the tail as one MessagePack byte string, as msgpackr would. */
const writeTail = (writer: ByteWriter, tail: OutgoingTail, size: number): void => {
  if (size < 0x100) writer.u8(BIN_8)
  else if (size < 0x1_0000) writer.u8(BIN_16)
  else
    writer
      .u8(BIN_32)
      .u8(size >>> 24)
      .u8((size >>> 16) & 0xff)
  if (size >= 0x100) writer.u8((size >>> 8) & 0xff)
  writer.u8(size & 0xff)
  for (const part of tail) {
    if (typeof part === 'string') writer.hex(part)
    else writer.raw(part)
  }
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
  for (let offset = 0; offset < source.length; ) {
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
