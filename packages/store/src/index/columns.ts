/**
 * The per-record data of the index, stored in typed arrays instead of objects. Each record has a *slot*, its position
 * in every array. With all lookup structures, a record takes at most 80 bytes, and 12 more with subjects.
 */
import type { FeedId, SessionKey } from '@sojourn/core/internal'
import { KEY_WORDS, keyOfWords } from './key-table.js'

/**
 * Where a record came from: a peer's *feed* (its numbered writes) and the number in it. Only a record whose whole
 * content came from that feed has one. Links use it to skip records that the other region already has.
 */
export interface Origin {
  readonly feed: FeedId
  readonly sequence: number
}

/** The maximum number of distinct origin feeds. Further origins are not stored, so their records may be sent twice. */
const MAX_FEEDS = 0xffff
const FEED_BYTES = 16

/** The size of a saved slot: key, sequence, version, origin feed and sequence, flags, due time, subject. */
export const SLOT_BYTES = 16 + 8 + 8 + 2 + 8 + 1 + 8 + 4
export const FLAGS_AT = 42
export const DUE_AT = 43
export const SUBJECT_AT = 51

/** Copies an array to the start of a larger one, and returns that. */
export const copyInto = <A extends Pick<Uint8Array, 'set'>>(array: ArrayLike<number>, target: A): A => {
  target.set(array)
  return target
}

export class Columns {
  /** The keys, as four 32-bit words per slot. */
  words = new Uint32Array(0)
  sequences = new Float64Array(0)
  /** The hashes of each record's key and version, as two 32-bit halves per slot. */
  versions = new Uint32Array(0)
  flags = new Uint8Array(0)
  /** For each slot, the index of its origin in `#feeds` plus 1, or 0 for none. */
  #originFeeds = new Uint16Array(0)
  #originSequences = new Float64Array(0)
  readonly #feeds: FeedId[] = []
  readonly #feedNumbers = new Map<FeedId, number>()

  grow(capacity: number): void {
    this.words = copyInto(this.words, new Uint32Array(capacity * KEY_WORDS))
    this.sequences = copyInto(this.sequences, new Float64Array(capacity))
    this.versions = copyInto(this.versions, new Uint32Array(capacity * 2))
    this.flags = copyInto(this.flags, new Uint8Array(capacity))
    this.#originFeeds = copyInto(this.#originFeeds, new Uint16Array(capacity))
    this.#originSequences = copyInto(this.#originSequences, new Float64Array(capacity))
  }

  get bytes(): number {
    const { words, sequences, versions, flags } = this
    const arrays = [words, sequences, versions, flags, this.#originFeeds, this.#originSequences]
    return arrays.reduce((sum, array) => sum + array.byteLength, 0)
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

  /** Encodes the list of origin feeds for the saved index. */
  packFeeds(): Buffer {
    return Buffer.from(this.#feeds.join(''), 'hex')
  }

  unpackFeeds(packed: Uint8Array): void {
    const bytes = Buffer.from(packed)
    for (let offset = 0; offset < bytes.length; offset += FEED_BYTES)
      this.#feedNumberOf(bytes.toString('hex', offset, offset + FEED_BYTES))
  }

  /** Writes a slot up to its flags for the saved index, little endian, in the order of {@link SLOT_BYTES}. */
  pack(slot: number, view: DataView, start: number): void {
    for (let word = 0; word < KEY_WORDS; word++)
      view.setUint32(start + 4 * word, this.words[slot * KEY_WORDS + word]!, true)
    view.setFloat64(start + 16, this.sequences[slot]!, true)
    view.setUint32(start + 24, this.versions[2 * slot]!, true)
    view.setUint32(start + 28, this.versions[2 * slot + 1]!, true)
    view.setUint16(start + 32, this.#originFeeds[slot]!, true)
    view.setFloat64(start + 34, this.#originSequences[slot]!, true)
  }

  /** The inverse of {@link pack}, for a slot that already has its key. */
  unpack(slot: number, view: DataView, start: number): void {
    this.sequences[slot] = view.getFloat64(start + 16, true)
    this.versions[2 * slot] = view.getUint32(start + 24, true)
    this.versions[2 * slot + 1] = view.getUint32(start + 28, true)
    this.#originFeeds[slot] = view.getUint16(start + 32, true)
    this.#originSequences[slot] = view.getFloat64(start + 34, true)
  }
}
