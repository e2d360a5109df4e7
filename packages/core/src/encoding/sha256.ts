/**
 * A synchronous SHA-256 (FIPS 180-4) for edge runtimes, whose Web Crypto API hashes only asynchronously. On Node.js,
 * ports/platform.ts uses the native one.
 */

const BLOCK_BYTES = 64
const LENGTH_BYTES = 8

/** The first 32 bits of the fractional part of a number. */
const fraction = (root: number): number => ((root - Math.floor(root)) * 2 ** 32) | 0

const primes = (count: number): number[] => {
  const found: number[] = []
  for (let candidate = 2; found.length < count; candidate++)
    if (found.every((prime) => candidate % prime !== 0)) found.push(candidate)
  return found
}

/** The round constants. They are computed on first use, because Node.js never needs them. */
let roundConstants: readonly number[] | undefined

const rotateRight = (word: number, bits: number): number => (word >>> bits) | (word << (32 - bits))

/** @example sha256(new TextEncoder().encode('abc')) // 'ba7816bf…' */
export const sha256 = (message: Uint8Array): string => {
  roundConstants ??= primes(64).map((prime) => fraction(Math.cbrt(prime)))
  const state = primes(8).map((prime) => fraction(Math.sqrt(prime)))
  const blocks = Math.ceil((message.length + 1 + LENGTH_BYTES) / BLOCK_BYTES)
  const padded = new DataView(new ArrayBuffer(blocks * BLOCK_BYTES))
  new Uint8Array(padded.buffer).set(message)
  padded.setUint8(message.length, 0x80)
  padded.setBigUint64(padded.byteLength - LENGTH_BYTES, BigInt(message.length) * 8n)
  const words = new Int32Array(64)
  for (let start = 0; start < padded.byteLength; start += BLOCK_BYTES) {
    for (let at = 0; at < 16; at++) words[at] = padded.getInt32(start + 4 * at)
    for (let at = 16; at < 64; at++) {
      const w15 = words[at - 15]!
      const w2 = words[at - 2]!
      const sigma0 = rotateRight(w15, 7) ^ rotateRight(w15, 18) ^ (w15 >>> 3)
      const sigma1 = rotateRight(w2, 17) ^ rotateRight(w2, 19) ^ (w2 >>> 10)
      words[at] = words[at - 16]! + sigma0 + words[at - 7]! + sigma1
    }
    let [a, b, c, d, e, f, g, h] = state as [number, number, number, number, number, number, number, number]
    for (let at = 0; at < 64; at++) {
      const choice = (e & f) ^ (~e & g)
      const sum =
        h + (rotateRight(e, 6) ^ rotateRight(e, 11) ^ rotateRight(e, 25)) + choice + roundConstants[at]! + words[at]!
      const majority = (a & b) ^ (a & c) ^ (b & c)
      const next = sum + (rotateRight(a, 2) ^ rotateRight(a, 13) ^ rotateRight(a, 22)) + majority
      h = g
      g = f
      f = e
      e = (d + sum) | 0
      d = c
      c = b
      b = a
      a = next | 0
    }
    for (const [at, word] of [a, b, c, d, e, f, g, h].entries()) state[at] = (state[at]! + word) | 0
  }
  return state.map((word) => (word >>> 0).toString(16).padStart(8, '0')).join('')
}
