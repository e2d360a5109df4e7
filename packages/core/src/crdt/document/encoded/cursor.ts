/**
 * Moves through an encoded document (layout.ts) without decoding it. The fast paths use it to find a field, and then
 * read or change that field in place.
 *
 * Unlike the reader of `codec.ts`, it builds no values and does not validate the document. It checks only enough to
 * make sure that every loop ends on malformed bytes.
 */
import { hexAt } from '../../../base/encoding/bytes.js'
import { SCALAR_HASH_BYTES, TIME_PREFIX, TYPE_CODE } from './layout.js'

/**
 * Thrown inside a fast path when it meets a case that it does not handle. The fast path's entry catches it, and the
 * general path takes over. It is a symbol because an `Error` would capture a stack.
 */
export const NOT_IN_PLACE = Symbol('not in place')

/** Returns a value, or throws {@link NOT_IN_PLACE} if it is undefined or false. Also used to assert a condition. */
export const orGiveUp = <T>(value: T | undefined | false): T => {
  if (value === undefined || value === false) throw NOT_IN_PLACE
  return value
}

/** A read position in an encoded document. */
export class DocumentCursor {
  readonly bytes: Uint8Array
  /** The offset of the next byte. Callers may set it. */
  at = 0
  /** The latest time of the visited operations. */
  latestTime = 0

  constructor(bytes: Uint8Array) {
    this.bytes = bytes
  }

  /** Reads an unsigned integer in LEB128: seven bits a byte, the lowest first. */
  uint(): number {
    const byte = this.bytes[this.at++]!
    return byte < 0x80 ? byte : this.#longUint(byte)
  }

  /** Reads the rest of an integer of several bytes. It is separate so that V8 inlines {@link uint} into loops. */
  #longUint(firstByte: number): number {
    let value = firstByte & 0x7f
    for (let scale = 0x80; ; scale *= 0x80) {
      const next = orGiveUp(this.bytes[this.at++])
      value += (next & 0x7f) * scale
      if (next < 0x80) return value
    }
  }

  /** Reads a length, or a number of parts, which cannot exceed the remaining bytes. */
  count(): number {
    const count = this.uint()
    if (count <= this.bytes.length - this.at) return count
    throw NOT_IN_PLACE
  }

  /** Reads a signed integer in LEB128. */
  int(): number {
    let value = 0
    for (let scale = 1; ; scale *= 0x80) {
      const byte = orGiveUp(this.bytes[this.at++])
      const low = byte & 0x7f
      if (byte < 0x80) return value + (low & 0x40 ? low - 0x80 : low) * scale
      value += low * scale
    }
  }

  /** Returns the type of the next value. A time that precedes it is consumed, and counts toward `latestTime`. */
  type(): number {
    const type = this.bytes[this.at++]!
    if (type !== TIME_PREFIX) return type
    this.latestTime = Math.max(this.latestTime, this.uint())
    return this.bytes[this.at++]!
  }

  #skipInt(): void {
    while (this.bytes[this.at++]! >= 0x80);
  }

  /** Skips a key, a text or bytes, and returns their length. */
  skipBytes(): number {
    const length = this.count()
    this.at += length
    return length
  }

  /**
   * Skips a value of the type `bytes`, and returns its first byte: the *tag*, which says what it encodes (value.ts).
   */
  skipTagged(): number | undefined {
    const length = this.skipBytes()
    return length > 0 ? this.bytes[this.at - length] : undefined
  }

  /** Skips an operation's actor and counter, and returns the type of its value. */
  enterOp(): number {
    this.#skipInt()
    this.#skipInt()
    return this.type()
  }

  /** Reads `count` bytes as hexadecimal text. */
  hex(count: number): string {
    this.at += count
    return hexAt(this.bytes, this.at - count, count)
  }

  /** True if the next field has this one-letter key and exactly one operation. */
  isAtSingleOpField(key: string): boolean {
    const { bytes, at } = this
    // The three bytes are the key's length, the key, and the count of operations.
    return bytes[at] === 1 && bytes[at + 1] === key.charCodeAt(0) && bytes[at + 2] === 1
  }

  /** Moves to the first value of the next field, and returns its type. */
  skipToValue(): number {
    this.skipBytes()
    // The count of operations.
    this.#skipInt()
    return this.enterOp()
  }

  /** Skips `count` fields. By default it reads the count first, and so skips a whole map. */
  skipFields(count = this.count()): void {
    for (let fields = count; fields > 0; fields--) {
      this.skipBytes()
      this.skipOps()
    }
  }

  /** Skips the operations of a field. */
  skipOps(): void {
    for (let ops = this.count(); ops > 0; ops--) this.skipValue(this.enterOp())
  }

  /** Skips the value that follows a type. */
  skipValue(type: number): void {
    if (type === TYPE_CODE.map) this.enterMap()
    this.skipContent(type)
  }

  /** Moves from a map's type to its fields. Returns the number of later operations in the change that created it. */
  enterMap(): number {
    // The flag `isFresh`.
    this.at++
    const laterOps = this.uint()
    this.#skipOverwrittenValues()
    return laterOps
  }

  /** Skips a scalar, or the fields of a map. */
  skipContent(type: number): void {
    if (type === TYPE_CODE.text || type === TYPE_CODE.bytes) this.skipBytes()
    else if (type === TYPE_CODE.map) this.skipFields()
    else if (type === TYPE_CODE.date) this.#skipInt()
    else if (type === TYPE_CODE.float) this.at += FLOAT_BYTES
    else if (type === TYPE_CODE.integer) {
      // The value, then an actor and a sum for each writer that has incremented it.
      this.#skipInt()
      for (let count = this.count(); count > 0; count--) {
        this.#skipInt()
        this.#skipInt()
      }
    }
  }

  /** Skips a map's overwritten initial values. Each key is followed by 0 and a hash, or by 1 and a nested map. */
  #skipOverwrittenValues(): void {
    for (let count = this.count(); count > 0; count--) {
      this.skipBytes()
      if (this.bytes[this.at++] === 0) this.at += SCALAR_HASH_BYTES
      else this.#skipOverwrittenValues()
    }
  }
}

const FLOAT_BYTES = 8
