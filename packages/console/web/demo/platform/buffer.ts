/**
 * The part of `node:buffer` that the replica uses, for the browser. The package `buffer` would add 6 kB to the page.
 */

type Encoding = 'utf8' | 'hex' | 'latin1' | 'base64' | 'base64url'

const encoder = new TextEncoder()
const decoder = new TextDecoder('utf-8', { ignoreBOM: true })

const encode = (text: string, encoding: Encoding = 'utf8'): Uint8Array => {
  if (encoding === 'utf8') return encoder.encode(text)
  if (encoding === 'hex') return Uint8Array.fromHex(text)
  if (encoding === 'latin1') return Uint8Array.from(text, (char) => char.charCodeAt(0))
  return Uint8Array.fromBase64(text, { alphabet: encoding })
}

const decode = (bytes: Uint8Array, encoding: Encoding): string => {
  if (encoding === 'utf8') return decoder.decode(bytes)
  if (encoding === 'hex') return bytes.toHex()
  if (encoding === 'latin1') return Array.from(bytes, (byte) => String.fromCharCode(byte)).join('')
  return bytes.toBase64({ alphabet: encoding, omitPadding: encoding === 'base64url' })
}

const compare = (a: Uint8Array, b: Uint8Array): number => {
  for (let at = 0; at < a.length && at < b.length; at++) if (a[at] !== b[at]) return Math.sign(a[at]! - b[at]!)
  return Math.sign(a.length - b.length)
}

class Bytes extends Uint8Array {
  override toString(encoding: Encoding = 'utf8', start?: number, end?: number): string {
    return decode(this.subarray(start, end), encoding)
  }

  /** The replica also calls it on a plain `Uint8Array`. */
  latin1Slice(start: number, end: number): string {
    return decode(this.subarray(start, end), 'latin1')
  }

  /** Returns a view, as `Buffer` does. A `Uint8Array` would return a copy. */
  override slice(start?: number, end?: number) {
    return this.subarray(start, end)
  }

  /** Unlike `Buffer`, it throws if the text does not fit. */
  write(text: string, at: number, lengthOrEncoding?: number | Encoding, encoding?: Encoding): number {
    const bytes =
      typeof lengthOrEncoding === 'string'
        ? encode(text, lengthOrEncoding)
        : encode(text, encoding).subarray(0, lengthOrEncoding)
    this.set(bytes, at)
    return bytes.length
  }

  copy(target: Uint8Array, at = 0, start = 0, end = this.length): number {
    const part = this.subarray(start, Math.min(end, start + target.length - at))
    target.set(part, at)
    return part.length
  }

  equals(other: Uint8Array): boolean {
    return compare(this, other) === 0
  }

  compare(other: Uint8Array, otherStart?: number, otherEnd?: number, start?: number, end?: number): number {
    return compare(this.subarray(start, end), other.subarray(otherStart, otherEnd))
  }
}

/** Number types: the name in `Buffer`, the name in `DataView`, and the size. */
const NUMBERS = [
  ['UInt8', 'Uint8', 1],
  ['UInt16', 'Uint16', 2],
  ['UInt32', 'Uint32', 4],
  ['Double', 'Float64', 8],
  ['BigUInt64', 'BigUint64', 8],
] as const

const viewOf = ({ buffer, byteOffset, length }: Uint8Array) => new DataView(buffer, byteOffset, length)

for (const [name, type, size] of NUMBERS)
  for (const order of size === 1 ? [''] : ['LE', 'BE'])
    Object.assign(Bytes.prototype, {
      [`read${name}${order}`](this: Bytes, at = 0) {
        return viewOf(this)[`get${type}`](at, order === 'LE')
      },
      [`write${name}${order}`](this: Bytes, value: never, at = 0) {
        viewOf(this)[`set${type}`](at, value, order === 'LE')
        return at + size
      },
    })

const alloc = (length: number) => new Bytes(length)

export const Buffer = Object.assign(Bytes, {
  alloc,
  allocUnsafe: alloc,
  allocUnsafeSlow: alloc,
  compare,
  concat: (parts: readonly Uint8Array[]) => new Bytes(parts.flatMap((part) => [...part])),
  isBuffer: (value: unknown) => value instanceof Bytes,
  byteLength: (text: string) => encode(text).length,
  from: (source: string | ArrayBuffer, encodingOrOffset?: never, length?: number) =>
    typeof source === 'string'
      ? new Bytes(encode(source, encodingOrOffset))
      : new Bytes(source, encodingOrOffset, length),
}) as unknown as BufferConstructor

/** Decoding replaces invalid bytes, so only valid UTF-8 survives a round trip unchanged. */
export const isUtf8 = (bytes: Uint8Array): boolean => compare(encode(decode(bytes, 'utf8')), bytes) === 0
