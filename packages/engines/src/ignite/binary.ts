/** Encodes and decodes the data types of Apache Ignite's binary client protocol. All numbers are little-endian. */
import { SojournError } from '@sojourn/core/internal'

// The type codes that precede a value.
const STRING = 9
const BYTE_ARRAY = 12
const NULL = 101

/** Returns an encoder for integers of 1, 2, 4 or 8 bytes. The values themselves must fit into 32 bits. */
const integerEncoder =
  (size: number) =>
  (value: number): Buffer => {
    const bytes = Buffer.alloc(size)
    bytes.writeIntLE(value, 0, Math.min(size, 4))
    return bytes
  }
export const byte = integerEncoder(1)
export const short = integerEncoder(2)
export const int = integerEncoder(4)
export const long = integerEncoder(8)

/** The chunks of a message, which are concatenated only when it is sent. */
export type MessageParts = readonly Uint8Array[]

/** Prefixes the parts with their total length. */
export const withLength = (parts: MessageParts): MessageParts => [
  int(parts.reduce((sum, { length }) => sum + length, 0)),
  ...parts,
]
export const string = (text: string): MessageParts => [byte(STRING), ...withLength([Buffer.from(text)])]
export const byteArray = (bytes: Uint8Array): MessageParts => [byte(BYTE_ARRAY), ...withLength([bytes])]

/** Java's `String.hashCode`. Ignite identifies a cache by this hash of its name. */
export const hashCode = (text: string): number => {
  let hash = 0
  for (let index = 0; index < text.length; index++) hash = (Math.imul(hash, 31) + text.charCodeAt(index)) | 0
  return hash
}

const malformedError = () =>
  new SojournError('STORE_FAILED', 'an answer of Ignite is malformed, or has a value of another program')

/** Reads the fields of a response in order. @throws STORE_FAILED if the response is malformed */
export class ResponseReader {
  readonly #bytes: Buffer
  #offset = 0

  constructor(bytes: Buffer) {
    this.#bytes = bytes
  }

  raw(size: number): Buffer {
    if (size < 0 || this.#offset + size > this.#bytes.length) throw malformedError()
    this.#offset += size
    return this.#bytes.subarray(this.#offset - size, this.#offset)
  }

  integer(size: 1 | 2 | 4 | 8): number {
    return this.raw(size).readIntLE(0, Math.min(size, 4))
  }

  /** Reads a string or a byte array. Returns an empty buffer for null. */
  object(): Buffer {
    const type = this.integer(1)
    if (type !== STRING && type !== BYTE_ARRAY && type !== NULL) throw malformedError()
    return this.raw(type === NULL ? 0 : this.integer(4))
  }
}
