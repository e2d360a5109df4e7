/**
 * The index's data of each session in flat arrays: at most 80 bytes per session with all lookup structures, and 12 more
 * once there are subjects.
 */
import type { FeedId, SessionKey } from '@sojourn/core/internal'
import { KEY_WORDS, keyOfWords } from './key-table.js'

/** The feed and sequence under which a commit first reached this store, if the record contains nothing else. */
export interface Origin {
  readonly feed: FeedId
  readonly sequence: number
}

/**
 * The limit of feeds that can be origins. For others, the origin is not stored, and the record may be sent once more.
 */
const MAX_FEEDS = 0xffff
const FEED_BYTES = 16

/** The bytes of a slot in a copy: key, sequence, version, origin, flags, due time, subject. */
export const SLOT_BYTES = 16 + 8 + 8 + 2 + 8 + 1 + 8 + 4
export const SUBJECT_AT = SLOT_BYTES - 4

export class Columns {
  /** Four per slot. */
  words = new Uint32Array(0)
  sequences = new Float64Array(0)
  /** Two halves per slot. */
  versions = new Uint32Array(0)
  flags = new Uint8Array(0)
  /** The index in `#feeds` plus 1, or 0. */
  #originFeeds = new Uint16Array(0)
  #originSequences = new Float64Array(0)
  readonly #feeds: FeedId[] = []
  readonly #places = new Map<FeedId, number>()

  grow(capacity: number): void {
    const grown = <A extends Uint32Array | Float64Array | Uint16Array | Uint8Array>(array: A, into: A): A => {
      into.set(array)
      return into
    }
    this.words = grown(this.words, new Uint32Array(capacity * KEY_WORDS))
    this.sequences = grown(this.sequences, new Float64Array(capacity))
    this.versions = grown(this.versions, new Uint32Array(capacity * 2))
    this.flags = grown(this.flags, new Uint8Array(capacity))
    this.#originFeeds = grown(this.#originFeeds, new Uint16Array(capacity))
    this.#originSequences = grown(this.#originSequences, new Float64Array(capacity))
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
    const place = this.#originFeeds[slot]!
    return place === 0 ? undefined : { feed: this.#feeds[place - 1]!, sequence: this.#originSequences[slot]! }
  }

  setOrigin(slot: number, origin: Origin | undefined): void {
    this.#originFeeds[slot] = origin ? this.#placeOf(origin.feed) : 0
    this.#originSequences[slot] = origin?.sequence ?? 0
  }

  #placeOf(feed: FeedId): number {
    const known = this.#places.get(feed)
    if (known !== undefined) return known
    if (this.#feeds.length >= MAX_FEEDS) return 0
    const place = this.#feeds.push(feed)
    this.#places.set(feed, place)
    return place
  }

  /** The list of feeds, for a copy. */
  packFeeds(): Buffer {
    return Buffer.from(this.#feeds.join(''), 'hex')
  }

  unpackFeeds(from: Buffer): void {
    for (let at = 0; at < from.length; at += FEED_BYTES) this.#placeOf(from.toString('hex', at, at + FEED_BYTES))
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

  /** Returns the flags without setting them. */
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
