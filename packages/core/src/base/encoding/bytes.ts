/**
 * `ByteWriter` and `ByteReader`, on which all of Sojourn's binary formats are built.
 *
 * The encodings are LEB128 integers (as in DWARF and WebAssembly), length-prefixed bytes, and UTF-8. The reader checks
 * each length against the remaining input and the caller's limit before it copies anything, and accepts only the
 * shortest encoding of an integer.
 *
 * Ids are hex strings in memory and bytes in those formats, so the conversions between the two are here as well.
 */
import { type ErrorCode, SojournError } from '../errors/errors.js'
import { isUtf8 } from '../ports/platform.js'

/** Up to this length, strings are first tried as ASCII, which is faster than the native UTF-8 codec. */
const SHORT_TEXT_CHARS = 48

/** A growing buffer. It can be reused after {@link finish}, {@link toPooledBytes} or {@link take}. */
export class ByteWriter {
  readonly #initialBytes: number
  #buffer: ArrayBuffer
  #bytes: Buffer
  /** The same memory as a plain Uint8Array, whose `slice` copies in one call. */
  #memory: Uint8Array
  /** The bounds of the content. The memory before it belongs to the results of {@link take}. */
  #start = 0
  #end = 0

  constructor(initialBytes = 512) {
    this.#initialBytes = initialBytes
    this.#buffer = new ArrayBuffer(initialBytes)
    this.#bytes = Buffer.from(this.#buffer)
    this.#memory = new Uint8Array(this.#buffer)
  }

  get length(): number {
    return this.#end - this.#start
  }

  /** Extends the content by `count` bytes, and returns their offset. It may replace `#memory` and `#bytes`. */
  #reserve(count: number): number {
    if (this.#end + count > this.#memory.length) this.#grow(count)
    const at = this.#end
    this.#end = at + count
    return at
  }

  #grow(count: number): void {
    const content = this.#memory.subarray(this.#start, this.#end)
    // A buffer that `take` has used is followed by a block of the initial size. Any other doubles.
    const preferredBytes = this.#start === 0 ? 2 * this.#memory.length : this.#initialBytes
    this.#buffer = new ArrayBuffer(Math.max(content.length + count, preferredBytes))
    this.#bytes = Buffer.from(this.#buffer)
    this.#memory = new Uint8Array(this.#buffer)
    this.#memory.set(content)
    this.#start = 0
    this.#end = content.length
  }

  u8(value: number): this {
    const at = this.#reserve(1)
    this.#memory[at] = value
    return this
  }

  /** Writes a non-negative safe integer as unsigned LEB128. */
  uint(value: number): this {
    return value < 0x80 ? this.u8(value) : this.#leb128(value, 0x80)
  }

  /** Writes a safe integer as signed LEB128. */
  int(value: number): this {
    return this.#leb128(value, 0x40)
  }

  /** Writes seven bits at a time until the rest is within `bound`. Masking is exact here, and far faster than `%`. */
  #leb128(value: number, bound: number): this {
    let at = this.#reserve(MAX_INTEGER_BYTES)
    const memory = this.#memory
    let rest = value
    for (; rest >= bound || rest < -bound; rest = Math.floor(rest / 0x80)) memory[at++] = rest | 0x80
    memory[at] = rest & 0x7f
    this.#end = at + 1
    return this
  }

  /** Writes an IEEE 754 double, little endian. */
  f64(value: number): this {
    const at = this.#reserve(8)
    this.#bytes.writeDoubleLE(value, at)
    return this
  }

  /** Writes bytes without a length. */
  raw(bytes: Uint8Array): this {
    const { length } = bytes
    if (length <= MAX_LOOP_RAW_BYTES) return this.copy(bytes, 0, length)
    const at = this.#reserve(length)
    this.#memory.set(bytes, at)
    return this
  }

  copy(bytes: Uint8Array, from: number, until: number): this {
    let at = this.#reserve(until - from)
    const memory = this.#memory
    if (until - from > MAX_LOOP_COPY_BYTES) memory.set(bytes.subarray(from, until), at)
    else for (let index = from; index < until; index++) memory[at++] = bytes[index]!
    return this
  }

  /** Copies a range of another writer's content. */
  part(other: ByteWriter, from: number, until: number): this {
    if (until - from <= MAX_LOOP_COPY_BYTES) return this.copy(other.#memory, other.#start + from, other.#start + until)
    return this.raw(new Uint8Array(other.#buffer, other.#start + from, until - from))
  }

  clear(): void {
    this.#end = this.#start
  }

  /** Moves another writer's content here. */
  append(other: ByteWriter): this {
    this.part(other, 0, other.length)
    other.clear()
    return this
  }

  bytes(bytes: Uint8Array): this {
    return this.uint(bytes.length).raw(bytes)
  }

  /** Moves another writer's content here, with its length. */
  nested(other: ByteWriter): this {
    return this.uint(other.length).append(other)
  }

  /** Writes a string as length-prefixed UTF-8. */
  text(value: string): this {
    if (value.length <= SHORT_TEXT_CHARS) {
      if (this.u8(value.length).#tryAscii(value)) return this
      this.#end--
    }
    const size = Buffer.byteLength(value)
    return this.uint(size).#writeUtf8(value, size)
  }

  /** Writes a string as UTF-8, without a length. */
  rawText(value: string): this {
    return value.length <= SHORT_TEXT_CHARS && this.#tryAscii(value)
      ? this
      : this.#writeUtf8(value, Buffer.byteLength(value))
  }

  #writeUtf8(value: string, size: number): this {
    const at = this.#reserve(size)
    // ASCII can skip the UTF-8 encoder. A lone surrogate takes three bytes, so it is never mistaken for ASCII.
    this.#bytes.write(value, at, size, size === value.length ? 'latin1' : 'utf8')
    return this
  }

  /** Writes a string and returns true if it is ASCII. Otherwise, writes nothing and returns false. */
  #tryAscii(value: string): boolean {
    const at = this.#reserve(value.length)
    const memory = this.#memory
    for (let index = 0; index < value.length; index++) {
      const code = value.charCodeAt(index)
      if (code >= 0x80) {
        this.#end = at
        return false
      }
      memory[at + index] = code
    }
    return true
  }

  /** Writes lower-case hex digits as bytes, without a length. */
  hex(value: string): this {
    const { length } = value
    let at = this.#reserve(length >> 1)
    const memory = this.#memory
    for (let digit = 0; digit < length; digit += 2)
      memory[at++] = (nibble(value.charCodeAt(digit)) << 4) | nibble(value.charCodeAt(digit + 1))
    return this
  }

  /** Returns a copy of the content in its own memory, and clears the writer. */
  finish(): Uint8Array {
    const result = this.#memory.slice(this.#start, this.#end)
    this.clear()
    return result
  }

  /** Moves the content into other memory, and returns a view of it there. */
  moveTo(target: Uint8Array, at: number): Uint8Array {
    const { length } = this
    if (length > MAX_LOOP_COPY_BYTES) this.#bytes.copy(target, at, this.#start, this.#end)
    else for (let index = 0; index < length; index++) target[at + index] = this.#memory[this.#start + index]!
    this.clear()
    return target.subarray(at, at + length)
  }

  /**
   * Returns a copy in Node.js's buffer pool, and clears the writer. This is cheaper than {@link finish}, but only for
   * short-lived results, because keeping one keeps the whole pool alive.
   */
  toPooledBytes(): Uint8Array {
    const result = Buffer.allocUnsafe(this.length)
    this.#bytes.copy(result, 0, this.#start, this.#end)
    this.clear()
    return result
  }

  /**
   * Returns the content without copying it; the writer continues after it. Consecutive results share blocks of the
   * initial size, so they should be released in order. Content that would waste much of a block gets its own memory.
   */
  take(): Uint8Array {
    if (this.length * MIN_TAKES_PER_BLOCK > this.#initialBytes) return this.finish()
    const result = new Uint8Array(this.#buffer, this.#start, this.length)
    this.#start = this.#end
    return result
  }
}

/** The size of a block for {@link ByteWriter.take}. */
export const BLOCK_BYTES = 32 * 1024
const MIN_TAKES_PER_BLOCK = 8

const MAX_INTEGER_BYTES = 10

/** Up to this length, a loop is faster than creating a view to copy. */
const MAX_LOOP_COPY_BYTES = 96

/** The same for a whole byte string, which needs no view. */
const MAX_LOOP_RAW_BYTES = 16

/** Reads an integer that {@link ByteWriter.uint} wrote. The bytes must be trusted. */
export const uintAt = (bytes: Uint8Array, at: number): number => {
  let value = 0
  for (let index = at, scale = 1; ; index++, scale *= 0x80) {
    const byte = bytes[index]!
    value += (byte & 0x7f) * scale
    if (byte < 0x80) return value
  }
}

/** Returns the offset after the integer that starts at `at`. */
export const afterUint = (bytes: Uint8Array, at: number): number => {
  let end = at
  while (bytes[end++]! >= 0x80);
  return end
}

const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

/** Up to this length, a text is read without a call into C++. */
const TINY_TEXT_BYTES = 12

// biome-ignore format: one argument for each byte
const tinyText = (b: Uint8Array, at: number): string =>
  String.fromCharCode(b[at]!, b[at + 1]!, b[at + 2]!, b[at + 3]!, b[at + 4]!, b[at + 5]!, b[at + 6]!, b[at + 7]!, b[at + 8]!, b[at + 9]!, b[at + 10]!, b[at + 11]!)

const isAsciiAt = (bytes: Uint8Array, at: number, size: number): boolean => {
  for (let index = at; index < at + size; index++) if (bytes[index]! >= 0x80) return false
  return true
}

/** Decodes UTF-8 without validating it. */
export const textAt = (buffer: Buffer, at: number, size: number): string =>
  size <= TINY_TEXT_BYTES && at + TINY_TEXT_BYTES <= buffer.length && isAsciiAt(buffer, at, size)
    ? tinyText(buffer, at).slice(0, size)
    : buffer.toString(undefined, at, at + size)

/** Reads the output of {@link ByteWriter} from untrusted bytes. */
export class ByteReader {
  readonly #buffer: Buffer
  readonly #code: ErrorCode
  #at = 0
  /** The end of the input, or of the part that is being read. */
  #end: number

  /** @param code the code of all errors */
  constructor(bytes: Uint8Array, code: ErrorCode) {
    this.#buffer = Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
    this.#code = code
    this.#end = bytes.length
  }

  get offset(): number {
    return this.#at
  }

  /** The number of unread bytes. */
  get left(): number {
    return this.#end - this.#at
  }

  fail(problem: string): never {
    throw new SojournError(this.#code, `${problem} (at byte ${this.#at} of ${this.#buffer.length})`)
  }

  u8(): number {
    if (this.#at >= this.#end) this.fail('the bytes end too soon')
    return this.#buffer[this.#at++]!
  }

  /** Reads a byte that must be 0 or 1. */
  flag(): boolean {
    const flag = this.u8()
    if (flag > 1) this.fail('a flag is neither 0 nor 1')
    return flag === 1
  }

  /** Reads an unsigned LEB128 of at most `max`, which must be in its shortest form. */
  uint(max = Number.MAX_SAFE_INTEGER): number {
    let value = 0
    let scale = 1
    for (let count = 1; ; count++) {
      const byte = this.u8()
      value += (byte & 0x7f) * scale
      if (byte < 0x80) {
        if (byte === 0 && count > 1) this.fail('an integer is not in its shortest form')
        if (value > max) this.fail(`an integer is above ${max}`)
        return value
      }
      if (count === 8) this.fail('an integer is too long')
      scale *= 0x80
    }
  }

  /** Reads a signed LEB128, which must be a safe integer in its shortest form. */
  int(): number {
    let value = 0
    let scale = 1
    let previous = 0
    for (let count = 1; ; count++) {
      const byte = this.u8()
      const low = byte & 0x7f
      if (byte < 0x80) {
        // A last byte that only repeats the sign of the previous byte is redundant.
        if (count > 1 && ((low === 0 && (previous & 0x40) === 0) || (low === 0x7f && (previous & 0x40) !== 0)))
          this.fail('an integer is not in its shortest form')
        // Apply the sign with the last seven bits. Applied afterwards, the sum could exceed 2^53 and be rounded.
        value += (low & 0x40 ? low - 0x80 : low) * scale
        if (!Number.isSafeInteger(value)) this.fail('an integer is beyond 2^53')
        return value
      }
      if (count === 8) this.fail('an integer is too long')
      value += low * scale
      scale *= 0x80
      previous = byte
    }
  }

  f64(): number {
    if (this.left < 8) this.fail('the bytes end too soon')
    const value = this.#buffer.readDoubleLE(this.#at)
    this.#at += 8
    return value
  }

  /** A view of the unread bytes. */
  get rest(): Uint8Array {
    return this.#buffer.subarray(this.#at, this.#end)
  }

  /** Reads `count` bytes as a view of the input. */
  raw(count: number): Uint8Array {
    const at = this.#at
    this.skip(count)
    return this.#buffer.subarray(at, this.#at)
  }

  skip(count: number): void {
    if (count > this.left) this.fail(`${count} bytes are announced, ${this.left} are left`)
    this.#at += count
  }

  /** Reads at most `max` length-prefixed bytes as a view of the input. */
  bytes(max: number): Uint8Array {
    return this.raw(this.uint(max))
  }

  /** Reads a length-prefixed part. For `read`, the input ends with the part, and must be read completely. */
  part<T>(read: (reader: ByteReader) => T): T {
    const size = this.uint()
    const end = this.#end
    if (size > this.left) this.skip(size)
    this.#end = this.#at + size
    const value = read(this)
    this.end()
    this.#end = end
    return value
  }

  /** Reads length-prefixed, valid UTF-8 of at most `max` bytes. */
  text(max: number): string {
    return this.rawText(this.uint(max))
  }

  /** Checks a text as {@link text} does, and returns an empty one in its place. */
  skipText(): '' {
    const size = this.uint(this.left)
    if (size <= SHORT_TEXT_CHARS || isUtf8 === undefined) this.rawText(size)
    else if (!isUtf8(this.raw(size))) this.fail('a text is not well-formed UTF-8')
    return ''
  }

  /** Reads `size` bytes of valid UTF-8. */
  rawText(size: number): string {
    if (size <= SHORT_TEXT_CHARS && size <= this.left && isAsciiAt(this.#buffer, this.#at, size)) {
      this.#at += size
      return textAt(this.#buffer, this.#at - size, size)
    }
    const bytes = this.raw(size)
    try {
      return utf8.decode(bytes)
    } catch {
      return this.fail('a text is not well-formed UTF-8')
    }
  }

  /** Reads `count` bytes as lower-case hex. */
  hex(count: number): string {
    const at = this.#at
    this.skip(count)
    return this.#buffer.toString('hex', at, this.#at)
  }

  /** Asserts that the whole input has been read. */
  end(): void {
    if (this.left !== 0) this.fail(`${this.left} bytes are left over`)
  }
}

/** V8 keeps this many bytes in its heap, and must allocate a buffer for them before Node.js can read them. */
const MAX_HEAP_BYTES = 64

/** Returns the bytes from an offset on as a text, with one character for each. */
export const textOfBytes = (bytes: Uint8Array, from: number): string => {
  if (bytes.length <= MAX_HEAP_BYTES) return Reflect.apply(String.fromCharCode, undefined, bytes).slice(from)
  return from >= bytes.length ? '' : Buffer.prototype.latin1Slice.call(bytes, from, bytes.length)
}

/** Returns a Buffer over the same memory, without copying. */
export const asBuffer = (bytes: Uint8Array): Buffer => Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)

// Fast conversions between lower-case hex and bytes, for the keys, actors and hashes that every commit handles.

/** Returns the value of a lower-case hex digit. It avoids a branch, which the CPU would mispredict for hashes. */
export const nibble = (code: number): number => (code & 0x0f) + 9 * (code >> 6)

/** The number of hex digits in a 32-bit word. */
export const WORD_DIGITS = 8

/** Parses eight lower-case hex digits as a signed word. */
export const wordOf = (hex: string, at: number): number => {
  let word = 0
  for (let digit = at; digit < at + WORD_DIGITS; digit++) word = (word << 4) | nibble(hex.charCodeAt(digit))
  return word
}

/** Reads four bytes as a signed word, big endian. */
export const wordAt = (bytes: Uint8Array, at: number): number =>
  (bytes[at]! << 24) | (bytes[at + 1]! << 16) | (bytes[at + 2]! << 8) | bytes[at + 3]!

/** Reusable arrays for the character codes of hex strings, by their length in bytes. */
const hexCodes: number[][] = []
const HEX_DIGITS = Uint8Array.from('0123456789abcdef', (digit) => digit.charCodeAt(0))

/** Formats a few bytes as lower-case hex, without allocating a `Buffer`. */
export const hexAt = (bytes: Uint8Array, at: number, count: number): string => {
  hexCodes[count] ??= Array.from({ length: 2 * count }, () => 0)
  const codes = hexCodes[count]
  for (let index = 0; index < count; index++) {
    const byte = bytes[at + index]!
    codes[2 * index] = HEX_DIGITS[byte >> 4]!
    codes[2 * index + 1] = HEX_DIGITS[byte & 0x0f]!
  }
  return String.fromCharCode.apply(undefined, codes)
}
