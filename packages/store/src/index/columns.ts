/**
 * The per-session data of the index, stored in typed arrays instead of objects. Each session has a *slot*, its position
 * in every array. With all lookup structures, a session takes at most 80 bytes, and 12 more with subjects.
 */
import type { FeedId, SessionKey } from '@sojourn/core/internal'
import { KEY_WORDS, keyOfWords } from './key-table.js'

/**
 * The peer's feed and sequence from which a record came, if it contains nothing else. Links use it to avoid sending a
 * record to a region that has it already.
 */
export interface Origin {
  readonly feed: FeedId
  readonly sequence: number
}

/** The maximum number of distinct origin feeds. Further origins are not stored, so their records may be sent twice. */
const MAX_FEEDS = 0xffff
const FEED_BYTES = 16

/** The size of a slot in a stored copy of the index: key, sequence, version, origin, flags, due time, subject. */
export const SLOT_BYTES = 16 + 8 + 8 + 2 + 8 + 1 + 8 + 4
export const SUBJECT_AT = SLOT_BYTES - 4

export class Columns {
  /** The keys, as four 32-bit words per slot. */
  words = new Uint32Array(0)
  sequences = new Float64Array(0)
  /** The version hashes, as two 32-bit halves per slot. */
  versions = new Uint32Array(0)
  flags = new Uint8Array(0)
  /** For each slot, the index of its origin in `#feeds` plus 1, or 0 for none. */
  #originFeeds = new Uint16Array(0)
  #originSequences = new Float64Array(0)
  readonly #feeds: FeedId[] = []
  readonly #feedNumbers = new Map<FeedId, number>()

  grow(capacity: number): void {
    const copyInto = <A extends Uint32Array | Float64Array | Uint16Array | Uint8Array>(array: A, into: A): A => {
      into.set(array)
      return into
    }
    this.words = copyInto(this.words, new Uint32Array(capacity * KEY_WORDS))
    this.sequences = copyInto(this.sequences, new Float64Array(capacity))
    this.versions = copyInto(this.versions, new Uint32Array(capacity * 2))
    this.flags = copyInto(this.flags, new Uint8Array(capacity))
    this.#originFeeds = copyInto(this.#originFeeds, new Uint16Array(capacity))
    this.#originSequences = copyInto(this.#originSequences, new Float64Array(capacity))
  }

  get bytes(): number {
    const { words, sequences, versions, flags } = this
    const all = [words, sequences, versions, flags, this.#originFeeds, this.#originSequences]
    return all.reduce((sum, array) => sum + array.byteLength, 0)
  }

  keyAt(slot: number): SessionKey {
    return keyOfWords(this.words, slot * KEY_WORDS)
  }

  originAt(slot: number): Origin | undefined {
    const feedNumber = this.#originFeeds[slot]!
    return feedNumber === 0 ? undefined : { feed: this.#feeds[feedNumber - 1]!, sequence: this.#originSequences[slot]! }
  }

  setOrigin(slot: number, origin: Origin | undefined): void {
    this.#originFeeds[slot] = origin ? this.#feedNumberOf(origin.feed) : 0
    this.#originSequences[slot] = origin?.sequence ?? 0
  }

  #feedNumberOf(feed: FeedId): number {
    const existing = this.#feedNumbers.get(feed)
    if (existing !== undefined) return existing
    if (this.#feeds.length >= MAX_FEEDS) return 0
    const feedNumber = this.#feeds.push(feed)
    this.#feedNumbers.set(feed, feedNumber)
    return feedNumber
  }

  /** Encodes the list of origin feeds for a stored copy. */
  packFeeds(): Buffer {
    return Buffer.from(this.#feeds.join(''), 'hex')
  }

  unpackFeeds(from: Buffer): void {
    for (let at = 0; at < from.length; at += FEED_BYTES) this.#feedNumberOf(from.toString('hex', at, at + FEED_BYTES))
  }

  /** Writes a slot and its due time to a copy, little endian. */
  pack(slot: number, dueAt: number, into: DataView, start: number): void {
    for (let word = 0; word < KEY_WORDS; word++)
      into.setUint32(start + 4 * word, this.words[slot * KEY_WORDS + word]!, true)
    into.setFloat64(start + 16, this.sequences[slot]!, true)
    into.setUint32(start + 24, this.versions[2 * slot]!, true)
    into.setUint32(start + 28, this.versions[2 * slot + 1]!, true)
    into.setUint16(start + 32, this.#originFeeds[slot]!, true)
    into.setFloat64(start + 34, this.#originSequences[slot]!, true)
    into.setUint8(start + 42, this.flags[slot]!)
    into.setFloat64(start + 43, dueAt, true)
  }

  /** Reads a slot from a stored copy. The flags and due time are returned instead of set. */
  unpack(slot: number, from: DataView, start: number): { readonly flags: number; readonly dueAt: number } {
    for (let word = 0; word < KEY_WORDS; word++)
      this.words[slot * KEY_WORDS + word] = from.getUint32(start + 4 * word, true)
    this.sequences[slot] = from.getFloat64(start + 16, true)
    this.versions[2 * slot] = from.getUint32(start + 24, true)
    this.versions[2 * slot + 1] = from.getUint32(start + 28, true)
    this.#originFeeds[slot] = from.getUint16(start + 32, true)
    this.#originSequences[slot] = from.getFloat64(start + 34, true)
    return { flags: from.getUint8(start + 42), dueAt: from.getFloat64(start + 43, true) }
  }
}
