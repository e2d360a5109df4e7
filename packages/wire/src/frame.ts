/**
 * Packs messages into frames with msgpackr, and reads them back. Incoming bytes are validated (plain.ts) before
 * msgpackr sees them, and the result is then checked against the message's shape (shape.ts).
 */
import { type ByteWriter, SojournError } from '@sojourn/core/internal'
// Disables msgpackr's native part, which would parse untrusted input.
import { Packr, RESET_BUFFER_MODE } from 'msgpackr/pack'
import { endOfPlain, type Grammar, MESSAGE } from './plain.js'
import { type Messages, type OutgoingTail, refuse } from './shape.js'

const PLAIN_OPTIONS = { useRecords: false, structuredClone: false, moreTypes: false } as const

/**
 * Packs each message and each value independently. `toJSON` is not called, because a session may have a field of that
 * name.
 */
const packr = new Packr({ ...PLAIN_OPTIONS, variableMapSize: true, useToJSON: false })

/** Copies byte strings instead of returning views. */
const copyingPackr = new Packr({ ...PLAIN_OPTIONS, copyBuffers: true })

/** Packs a value into a shared buffer. The result is valid only until the next call. */
export const pack = (value: unknown): Uint8Array => packr.pack(value, RESET_BUFFER_MODE)

/**
 * Unpacks bytes that hold exactly one value. The result shares no memory with them.
 * @throws FRAME_INVALID
 */
export const unpack = (source: Uint8Array, grammar: Grammar): unknown => {
  const end = endOfPlain(source, 0, grammar)
  if (end !== source.length) refuse(`${source.length - end} bytes are left over`)
  return unpackPlain(copyingPackr, source, 0, end)
}

const unpackPlain = (unpacker: Packr, source: Uint8Array, start: number, end: number): unknown => {
  try {
    return unpacker.unpack(source, { start, end })
  } catch (error) {
    throw new SojournError('FRAME_INVALID', 'the frame cannot be decompressed', { cause: error })
  }
}

/** The MessagePack fixarray marker. Arrays of up to 15 items, such as messages, have their length in this byte. */
const SHORT_ARRAY = 0x90
const [BIN_8, BIN_16, BIN_32] = [0xc4, 0xc5, 0xc6]

/** Appends a message to a frame. */
export const writeMessage = <T>(out: ByteWriter, messages: Messages<T>, message: T): void => {
  const values: unknown[] = []
  const tail: OutgoingTail = []
  messages.pack(message, values, tail)
  const head = pack(values)
  let tailBytes = 0
  for (const part of tail) tailBytes += typeof part === 'string' ? part.length / 2 : part.length
  if (tailBytes > 0) head[0] = SHORT_ARRAY | (values.length + 1)
  out.raw(head)
  if (tailBytes > 0) writeTail(out, tail, tailBytes)
}

/** Writes the parts of the tail as one MessagePack byte string, as msgpackr would. */
const writeTail = (out: ByteWriter, tail: OutgoingTail, size: number): void => {
  if (size < 0x100) out.u8(BIN_8)
  else if (size < 0x1_0000) out.u8(BIN_16)
  else
    out
      .u8(BIN_32)
      .u8(size >>> 24)
      .u8((size >>> 16) & 0xff)
  if (size >= 0x100) out.u8((size >>> 8) & 0xff)
  out.u8(size & 0xff)
  for (const part of tail) {
    if (typeof part === 'string') out.hex(part)
    else out.raw(part)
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
  for (let at = 0; at < source.length; ) {
    const end = endOfPlain(source, at, MESSAGE)
    yield messages.check(unpackPlain(packr, source, at, end))
    at = end
  }
  return undefined
}

/**
 * Reads the only message of a frame.
 * @throws FRAME_TOO_LARGE or FRAME_INVALID only
 */
export const readMessage = <T>(messages: Messages<T>, frame: Uint8Array, maxFrameBytes: number): T => {
  const source = checkSize(frame, maxFrameBytes)
  const end = endOfPlain(source, 0, MESSAGE)
  if (end !== source.length) refuse(`${source.length - end} bytes are left over`)
  return messages.check(unpackPlain(packr, source, 0, end))
}

const checkSize = (frame: Uint8Array, maxFrameBytes: number): Buffer => {
  if (frame.length > maxFrameBytes)
    throw new SojournError(
      'FRAME_TOO_LARGE',
      `a frame has ${frame.length} bytes, and maxFrameBytes is ${maxFrameBytes}`,
      {
        limit: maxFrameBytes,
      },
    )
  return Buffer.isBuffer(frame) ? frame : Buffer.from(frame.buffer, frame.byteOffset, frame.byteLength)
}
