/**
 * The per-record data of the index, stored in typed arrays instead of objects. Each record has a *slot*, its position
 * in every array. With all lookup structures, a record takes at most 80 bytes, and 12 more with subjects.
 *
 * {@link Columns} has the values. The other classes find slots: by key ({@link KeyTable}), by position in the feed
 * ({@link FeedOrder}), by deadline ({@link DueHeap}) and by user ({@link SubjectLists}). {@link RangeDigests} sums the
 * slots' versions.
 */
import { type FeedId, nibble, type SessionKey, type SubjectHash } from '@sojourn/core/internal'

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
const copyInto = <A extends Pick<Uint8Array, 'set'>>(array: ArrayLike<number>, target: A): A => {
  target.set(array)
  return target
}

export class Columns {
  /** The keys, as four 32-bit words per slot. */
  words = new Uint32Array(0)
  sequences = new Float64Array(0)
  /** The hashes of each record's key and version, as two 32-bit halves per slot. */
  versions = new Uint32Array(0)
  flags = new Uint16Array(0)
  /** For each slot, the index of its origin in `#feeds` plus 1, or 0 for none. */
  #originFeeds = new Uint16Array(0)
  #originSequences = new Float64Array(0)
  readonly #feeds: FeedId[] = []
  readonly #feedNumbers = new Map<FeedId, number>()

  grow(capacity: number): void {
    this.words = copyInto(this.words, new Uint32Array(capacity * KEY_WORDS))
    this.sequences = copyInto(this.sequences, new Float64Array(capacity))
    this.versions = copyInto(this.versions, new Uint32Array(capacity * 2))
    this.flags = copyInto(this.flags, new Uint16Array(capacity))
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

// Maps a session's key to its *slot*, its position in the index's arrays. It is an open-addressing hash table for
// 16-byte keys in a typed array, which needs far less memory than a `Map` of strings.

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

// Keeps the order of the store's *feed*: each record occurs once, at the sequence number of its latest commit. Backups
// and moves walk it with cursors while writes continue.

/** The end of the list. */
const NONE = -1

/** A position in the feed that stays valid while sessions move. Everything before it has been visited. */
export interface FeedCursor {
  /** The last visited slot, or -1 at the start. */
  slot: number
}

/** A doubly linked list of *slots* (a record's position in the index's arrays). A commit moves its slot to the end. */
export class FeedOrder {
  #previous = new Int32Array(0)
  #next = new Int32Array(0)
  #first = NONE
  #last = NONE
  readonly #cursors = new Set<FeedCursor>()

  grow(capacity: number): void {
    this.#previous = copyInto(this.#previous, new Int32Array(capacity))
    this.#next = copyInto(this.#next, new Int32Array(capacity))
  }

  get bytes(): number {
    return this.#previous.byteLength + this.#next.byteLength
  }

  get first(): number {
    return this.#first
  }

  get last(): number {
    return this.#last
  }

  before(slot: number): number {
    return this.#previous[slot]!
  }

  /** Returns the slot after `slot`, or the first one for -1. */
  after(slot: number): number {
    return slot === NONE ? this.#first : this.#next[slot]!
  }

  /** Appends a slot that is not in the list. */
  append(slot: number): void {
    this.#previous[slot] = this.#last
    this.#next[slot] = NONE
    if (this.#last === NONE) this.#first = slot
    else this.#next[this.#last] = slot
    this.#last = slot
  }

  remove(slot: number): void {
    const previous = this.#previous[slot]!
    const next = this.#next[slot]!
    // Cursors at the removed slot move to the previous one, so that they miss nothing.
    for (const cursor of this.#cursors) if (cursor.slot === slot) cursor.slot = previous
    if (previous === NONE) this.#first = next
    else this.#next[previous] = next
    if (next === NONE) this.#last = previous
    else this.#previous[next] = previous
  }

  rebuild(slots: Int32Array): void {
    this.#first = this.#last = NONE
    for (const slot of slots) this.append(slot)
  }

  /** Opens a cursor after `slot`, or at the start for -1. It must be closed with {@link close}. */
  open(slot: number): FeedCursor {
    const cursor = { slot }
    this.#cursors.add(cursor)
    return cursor
  }

  close(cursor: FeedCursor): void {
    this.#cursors.delete(cursor)
  }
}

/** A radix sort by sequence, 16 bits at a time. It is ten times as fast as a comparison sort for a million slots. */
export const sortedBySequence = (slots: Int32Array, sequences: Float64Array): Int32Array => {
  let source: Int32Array = slots
  let target: Int32Array = new Int32Array(slots.length)
  const highest = sequences.reduce((a, b) => Math.max(a, b), 0)
  for (let scale = 1; scale <= highest; scale *= 2 ** 16) {
    const offsets = new Uint32Array(2 ** 16 + 1)
    const digitOf = (slot: number): number => (sequences[slot]! / scale) & 0xffff
    // Count the slots per digit, and turn the counts into start offsets.
    for (const slot of source) offsets[digitOf(slot) + 1]!++
    for (let digit = 1; digit < offsets.length; digit++) offsets[digit]! += offsets[digit - 1]!
    for (const slot of source) target[offsets[digitOf(slot)]!++] = slot
    ;[source, target] = [target, source]
  }
  return source
}

/** The position of a slot that is not in the heap. */
const NOT_IN_HEAP = -1

/**
 * A binary min-heap of the index's *slots* (one per session), ordered by the time at which each must next be checked
 * for expiry or purge. It tracks each slot's position, so a slot can be moved or removed in logarithmic time.
 */
export class DueHeap {
  #heap = new Int32Array(0)
  /** The position of each slot in the heap. */
  #position = new Int32Array(0)
  /** The due time of each slot in the heap, milliseconds since the epoch. */
  #dueAt = new Float64Array(0)
  #count = 0

  grow(capacity: number): void {
    this.#heap = copyInto(this.#heap, new Int32Array(capacity))
    this.#position = copyInto(this.#position, new Int32Array(capacity).fill(NOT_IN_HEAP))
    this.#dueAt = copyInto(this.#dueAt, new Float64Array(capacity))
  }

  get bytes(): number {
    return this.#heap.byteLength + this.#position.byteLength + this.#dueAt.byteLength
  }

  /** The slot with the earliest time, or -1. */
  get top(): number {
    return this.#count === 0 ? NOT_IN_HEAP : this.#heap[0]!
  }

  /** The earliest time, or infinity. */
  get earliest(): number {
    return this.#count === 0 ? Number.POSITIVE_INFINITY : this.#dueAt[this.#heap[0]!]!
  }

  /** Returns the due time of a slot, or infinity if it is not in the heap. */
  timeOf(slot: number): number {
    return this.#position[slot] === NOT_IN_HEAP ? Number.POSITIVE_INFINITY : this.#dueAt[slot]!
  }

  /** Adds or moves a slot. */
  set(slot: number, dueAt: number): void {
    const isNew = this.#position[slot] === NOT_IN_HEAP
    const mayRise = isNew || dueAt < this.#dueAt[slot]!
    if (isNew) this.#setAt(slot, this.#count++)
    this.#dueAt[slot] = dueAt
    if (mayRise) this.#siftUp(slot)
    else this.#siftDown(slot)
  }

  remove(slot: number): void {
    const position = this.#position[slot]!
    if (position === NOT_IN_HEAP) return
    this.#position[slot] = NOT_IN_HEAP
    // Fill the hole with the heap's last slot, which may belong further up or further down.
    const lastSlot = this.#heap[--this.#count]!
    if (lastSlot === slot) return
    this.#setAt(lastSlot, position)
    this.#siftUp(lastSlot)
    this.#siftDown(lastSlot)
  }

  #setAt(slot: number, position: number): void {
    this.#heap[position] = slot
    this.#position[slot] = position
  }

  #siftUp(slot: number): void {
    const dueAt = this.#dueAt[slot]!
    let position = this.#position[slot]!
    while (position > 0) {
      const parent = (position - 1) >> 1
      const parentSlot = this.#heap[parent]!
      if (this.#dueAt[parentSlot]! <= dueAt) break
      this.#setAt(parentSlot, position)
      position = parent
    }
    this.#setAt(slot, position)
  }

  #siftDown(slot: number): void {
    const dueAt = this.#dueAt[slot]!
    let position = this.#position[slot]!
    for (;;) {
      let child = 2 * position + 1
      if (child >= this.#count) break
      if (child + 1 < this.#count && this.#dueAt[this.#heap[child + 1]!]! < this.#dueAt[this.#heap[child]!]!) child++
      const childSlot = this.#heap[child]!
      if (this.#dueAt[childSlot]! >= dueAt) break
      this.#setAt(childSlot, position)
      position = child
    }
    this.#setAt(slot, position)
  }
}

/** The average number of slots per chain. All sessions of a subject are in the same chain. */
const SLOTS_PER_CHAIN = 2

/** Reduces a subject's hash to a nonzero 32-bit word. Collisions are harmless, because callers check the records. */
const wordOf = (subject: SubjectHash): number => Number.parseInt(subject.slice(0, 8), 16) || 1

/**
 * Finds the sessions of a *subject* (a user) in the index. It is a chained hash table in typed arrays, whose entries
 * are *slots* (a record's position in those arrays). It takes ten bytes per slot, and none until a subject appears.
 */
export class SubjectLists {
  /** The subject word of each slot, or 0 for no subject. */
  #words = new Uint32Array(0)
  /** The slot of the first session in a chain plus 1, or 0. */
  #heads = new Int32Array(0)
  /** The slot of the next session in the chain plus 1, or 0. */
  #next = new Int32Array(0)
  #capacity = 0
  #hasSubjects = false

  get bytes(): number {
    return this.#words.byteLength + this.#heads.byteLength + this.#next.byteLength
  }

  grow(capacity: number): void {
    this.#capacity = capacity
    if (this.#hasSubjects) this.#rebuild()
  }

  #rebuild(): void {
    const words = this.#words
    this.#words = new Uint32Array(this.#capacity)
    this.#words.set(words)
    this.#heads = new Int32Array(Math.ceil(this.#capacity / SLOTS_PER_CHAIN))
    this.#next = new Int32Array(this.#capacity)
    for (const [slot, word] of words.entries()) if (word !== 0) this.#link(slot, word)
  }

  #link(slot: number, word: number): void {
    const chain = word % this.#heads.length
    this.#next[slot] = this.#heads[chain]!
    this.#heads[chain] = slot + 1
  }

  #unlink(slot: number, word: number): void {
    const chain = word % this.#heads.length
    const nextLink = this.#next[slot]!
    if (this.#heads[chain] === slot + 1) {
      this.#heads[chain] = nextLink
      return
    }
    let previousSlot = this.#heads[chain]! - 1
    while (this.#next[previousSlot] !== slot + 1) previousSlot = this.#next[previousSlot]! - 1
    this.#next[previousSlot] = nextLink
  }

  /** @param subject undefined for a session without a subject */
  set(slot: number, subject: SubjectHash | undefined): void {
    this.setWord(slot, subject === undefined ? 0 : wordOf(subject))
  }

  setWord(slot: number, word: number): void {
    if (!this.#hasSubjects) {
      if (word === 0) return
      this.#hasSubjects = true
      this.#rebuild()
    }
    const previousWord = this.#words[slot]!
    if (previousWord === word) return
    if (previousWord !== 0) this.#unlink(slot, previousWord)
    this.#words[slot] = word
    if (word !== 0) this.#link(slot, word)
  }

  /** Returns the subject word of a slot, for the saved index. */
  wordAt(slot: number): number {
    return this.#hasSubjects ? this.#words[slot]! : 0
  }

  /** Returns the slots of a subject, unordered. A hash collision can add slots of another subject. */
  slotsOf(subject: SubjectHash): number[] {
    const slots: number[] = []
    if (!this.#hasSubjects) return slots
    const word = wordOf(subject)
    for (let link = this.#heads[word % this.#heads.length]!; link !== 0; link = this.#next[link - 1]!)
      if (this.#words[link - 1] === word) slots.push(link - 1)
    return slots
  }
}

/** A range consists of the keys that share this many leading bits. */
export const RANGE_BITS = 10
const RANGES = 2 ** RANGE_BITS

/** A sum of version hashes, in two halves of 32 bits, each modulo 2^32. */
export interface VersionDigest {
  readonly high: number
  readonly low: number
}

/**
 * Digests for anti-entropy: running sums of the records' version hashes, in total and for each range of keys. Stores
 * with the same records have equal digests, so regions compare them to find differences cheaply.
 */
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
