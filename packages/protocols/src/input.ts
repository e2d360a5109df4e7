/** Buffers the unparsed input of a connection. Time and memory stay linear in the input, however it is chunked. */
import { SojournError } from '@sojourn/core/internal'
import type { ByteString } from './keyspace/values.js'

const CR = 13
const LF = 10
const EMPTY: Buffer = Buffer.alloc(0)

export class Input {
  #buffer = EMPTY
  #start = 0
  #end = 0
  /** The number of bytes after `#start` that are known to contain no line feed. */
  #scannedBytes = 0

  get length(): number {
    return this.#end - this.#start
  }

  /** The size of the underlying buffer, for memory accounting. */
  get capacity(): number {
    return this.#buffer.length
  }

  get firstByte(): number | undefined {
    return this.length === 0 ? undefined : this.#buffer[this.#start]
  }

  push(chunk: Buffer): void {
    const { length } = this
    if (length === 0) this.#buffer = chunk
    else {
      // Grow by doubling, and drop the bytes that were consumed.
      if (this.#end + chunk.length > this.#buffer.length) {
        this.#buffer = Buffer.concat([this.#buffer.subarray(this.#start, this.#end)], 2 * length + chunk.length)
        this.#start = 0
        this.#end = length
      }
      chunk.copy(this.#buffer, this.#end)
    }
    this.#end += chunk.length
  }

  /** Consumes a line and returns it without its line ending, or undefined if incomplete. @throws FRAME_TOO_LARGE */
  readLine(maxBytes: number): ByteString | undefined {
    const buffer = this.#buffer
    let index = this.#start + this.#scannedBytes
    while (index < this.#end && buffer[index] !== LF) index++
    const count = index - this.#start
    this.#scannedBytes = count
    if (count > maxBytes) throw new SojournError('FRAME_TOO_LARGE', `a line of more than ${maxBytes} bytes`)
    return index === this.#end
      ? undefined
      : this.#consume(count > 0 && buffer[index - 1] === CR ? count - 1 : count, count + 1)
  }

  /** Consumes `count` bytes and the CR LF after them. Returns undefined if incomplete. @throws FRAME_INVALID */
  readBlock(count: number): ByteString | undefined {
    if (this.length < count + 2) return undefined
    const end = this.#start + count
    if (this.#buffer[end] !== CR || this.#buffer[end + 1] !== LF)
      throw new SojournError('FRAME_INVALID', 'a value does not have its declared length')
    return this.#consume(count, count + 2)
  }

  /** Consumes `count` bytes. Returns undefined if they have not all arrived. */
  readBytes(count: number): ByteString | undefined {
    return this.length < count ? undefined : this.#consume(count, count)
  }

  /** Returns the next `count` bytes, and advances by `advanceBy`, which may include a line ending. */
  #consume(count: number, advanceBy: number): ByteString {
    let bytes = ''
    // For the short names and lengths in commands, a loop is faster than a native call.
    if (count > 8) bytes = this.#buffer.toString('latin1', this.#start, this.#start + count)
    else for (let index = 0; index < count; index++) bytes += String.fromCharCode(this.#buffer[this.#start + index]!)
    this.#start += advanceBy
    this.#scannedBytes = 0
    if (this.length === 0) {
      this.#buffer = EMPTY
      this.#start = this.#end = 0
    }
    return bytes
  }
}

/** Copies a substring. V8 would otherwise keep the whole line in memory for as long as the substring is stored. */
export const copyString = (part: ByteString): ByteString => Buffer.from(part, 'latin1').toString('latin1')
