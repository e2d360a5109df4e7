/**
 * Digests for anti-entropy: running sums of the records' version hashes, in total and for each range of keys. Stores
 * with the same records have equal digests, so regions compare them to find differences cheaply.
 */

/** A range consists of the keys that share this many leading bits. */
export const RANGE_BITS = 10
const RANGES = 2 ** RANGE_BITS

/** A sum of version hashes, in two halves of 32 bits, each modulo 2^32. */
export interface VersionDigest {
  readonly high: number
  readonly low: number
}

export class RangeDigests {
  /** The low halves of the digests of all ranges, which are enough to find differences. */
  readonly ranges = new Uint32Array(RANGES)
  #totalHigh = 0
  #totalLow = 0

  /** Adds a version hash to the range of the key whose first word is `word`. Negated halves subtract it. */
  add(word: number, high: number, low: number): void {
    this.ranges[word >>> (32 - RANGE_BITS)]! += low
    this.#totalHigh = (this.#totalHigh + high) >>> 0
    this.#totalLow = (this.#totalLow + low) >>> 0
  }

  /** The digest of all keys. */
  get total(): VersionDigest {
    return { high: this.#totalHigh, low: this.#totalLow }
  }
}
