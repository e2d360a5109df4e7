/**
 * Maps a session's key to its *slot*, its position in the index's arrays. It is an open-addressing hash table for
 * 16-byte keys in a typed array, which needs far less memory than a `Map` of strings.
 */
import { nibble, type SessionKey } from '@sojourn/core/internal'

/** The number of 32-bit words in a key. */
export const KEY_WORDS = 4

/** Above this load factor, probes get too long. */
const MAX_LOAD = 0.8
const MIN_BUCKETS = 1_024
const GROWTH = 1.25

const HEX_OF_BYTE = Array.from({ length: 256 }, (_, byte) => byte.toString(16).padStart(2, '0'))

/** Writes the words of a key (32 lower-case hex digits) to `words`. */
export const writeKeyWords = (key: SessionKey, words: Uint32Array): void => {
  for (let word = 0, digit = 0; word < KEY_WORDS; word++) {
    let value = 0
    for (let end = digit + 8; digit < end; digit++) value = (value << 4) | nibble(key.charCodeAt(digit))
    words[word] = value
  }
}

const hexOf = (word: number): string =>
  HEX_OF_BYTE[word >>> 24]! +
  HEX_OF_BYTE[(word >>> 16) & 0xff]! +
  HEX_OF_BYTE[(word >>> 8) & 0xff]! +
  HEX_OF_BYTE[word & 0xff]!

/** Returns the key whose words start at `offset`. */
export const keyOfWords = (words: Uint32Array, offset: number): SessionKey =>
  hexOf(words[offset]!) + hexOf(words[offset + 1]!) + hexOf(words[offset + 2]!) + hexOf(words[offset + 3]!)

/** The table stores only slots. The caller keeps the keys of all slots in one array, and passes it as `words`. */
export class KeyTable {
  /** Each bucket has a slot plus 1, or 0 if it is free. Collisions use the next free bucket (linear probing). */
  #buckets = new Int32Array(MIN_BUCKETS)
  #count = 0
  /** Random, so that clients who choose ids cannot cause collisions. */
  readonly #seed: number
  /** The words of the key to find. They stay until the next search, so that a missing key can be added. */
  readonly #searchWords = new Uint32Array(KEY_WORDS)

  /** @param seed 32 random bits */
  constructor(seed: number) {
    this.#seed = seed
  }

  get bytes(): number {
    return this.#buckets.byteLength
  }

  /** Returns the slot of a key, or -1. */
  find(key: SessionKey, words: Uint32Array): number {
    writeKeyWords(key, this.#searchWords)
    return this.#buckets[this.#probe(words)]! - 1
  }

  /** Like {@link find}, for the key of a saved entry. */
  findPacked(view: DataView, start: number, words: Uint32Array): number {
    for (let word = 0; word < KEY_WORDS; word++) this.#searchWords[word] = view.getUint32(start + 4 * word, true)
    return this.#buckets[this.#probe(words)]! - 1
  }

  /** Adds the key that the last search has not found, and writes its words to the slot. */
  addSearched(slot: number, words: Uint32Array): void {
    for (let word = 0; word < KEY_WORDS; word++) words[slot * KEY_WORDS + word] = this.#searchWords[word]!
    if (this.#count + 1 > this.#buckets.length * MAX_LOAD) this.#grow(this.#buckets.length * GROWTH, words)
    this.#count++
    this.#insert(slot, words)
  }

  /** Removes a key, whose words must still be at its slot. */
  remove(slot: number, words: Uint32Array): void {
    for (let word = 0; word < KEY_WORDS; word++) this.#searchWords[word] = words[slot * KEY_WORDS + word]!
    const size = this.#buckets.length
    let hole = this.#probe(words)
    this.#count--
    // Backward-shift deletion: move each following entry into the hole, unless that puts it before its home bucket.
    for (let bucket = (hole + 1) % size; this.#buckets[bucket] !== 0; bucket = (bucket + 1) % size) {
      const home = this.#homeBucket(words, this.#buckets[bucket]! - 1)
      if ((bucket - home + size) % size < (bucket - hole + size) % size) continue
      this.#buckets[hole] = this.#buckets[bucket]!
      hole = bucket
    }
    this.#buckets[hole] = 0
  }

  /** Hashes the first two words of a key. The hash is scaled to a bucket, so the size need not be a power of two. */
  #bucketFor(first: number, second: number): number {
    let hash = Math.imul(first ^ this.#seed, 0x9e3779b1)
    hash = Math.imul(hash ^ (hash >>> 15) ^ second, 0x85ebca6b)
    hash = (hash ^ (hash >>> 13)) >>> 0
    return Math.floor((hash * this.#buckets.length) / 2 ** 32)
  }

  #homeBucket(words: Uint32Array, slot: number): number {
    return this.#bucketFor(words[slot * KEY_WORDS]!, words[slot * KEY_WORDS + 1]!)
  }

  /** Returns the bucket of the key in `#searchWords`, or the free bucket at which the search ends. */
  #probe(words: Uint32Array): number {
    const a = this.#searchWords[0]!
    const b = this.#searchWords[1]!
    const c = this.#searchWords[2]!
    const d = this.#searchWords[3]!
    const size = this.#buckets.length
    let bucket = this.#bucketFor(a, b)
    for (;;) {
      const occupant = this.#buckets[bucket]!
      if (occupant === 0) return bucket
      const offset = (occupant - 1) * KEY_WORDS
      if (words[offset] === a && words[offset + 1] === b && words[offset + 2] === c && words[offset + 3] === d)
        return bucket
      if (++bucket === size) bucket = 0
    }
  }

  #insert(slot: number, words: Uint32Array): void {
    const size = this.#buckets.length
    let bucket = this.#homeBucket(words, slot)
    while (this.#buckets[bucket] !== 0) if (++bucket === size) bucket = 0
    this.#buckets[bucket] = slot + 1
  }

  /** Grows the table to hold `count` keys. */
  reserve(count: number, words: Uint32Array): void {
    if (count > this.#buckets.length * MAX_LOAD) this.#grow(count / MAX_LOAD, words)
  }

  #grow(size: number, words: Uint32Array): void {
    const oldBuckets = this.#buckets
    this.#buckets = new Int32Array(Math.ceil(size))
    for (const occupant of oldBuckets) if (occupant !== 0) this.#insert(occupant - 1, words)
  }
}
