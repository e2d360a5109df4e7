/**
 * The cache of records, sessions, ids and cookies: a map that is bounded by count and by size.
 *
 * A new entry joins a short queue, which keeps it for the rest of its request. From there it moves to the main queue if
 * that has room. Otherwise it is dropped, unless it has come before and an entry has gone unused for `MIN_STAY_SECONDS`.
 * So with more users than fit, the cache keeps some of them, instead of replacing all its entries every few seconds.
 * That would save few reads, and fill V8's old generation with garbage.
 */
import { LinkedList } from './linked-list.js'
import type { Clock } from './ports/ports.js'

const MIN_STAY_SECONDS = 10
/** The queue of new entries has this share of the limits, but never more entries than the requests of a moment. */
const NEW_SHARE = 0.25
const MAX_NEW_ENTRIES = 256

/** The box for a key's value. It is never reused, and is emptied when the value is removed. A class: see ADR 80. */
class Slot<V> {
  readonly key: string
  value: V | undefined
  size: number
  /** True if it was used since `since`, the monotonic second in which it last joined the main queue. */
  isUsed = false
  since = 0
  queue: Queue<V> | undefined
  older: Slot<V> | undefined
  newer: Slot<V> | undefined

  constructor(key: string, value: V, size: number) {
    this.key = key
    this.value = value
    this.size = size
  }
}

/**
 * Remembers a key's slot, so that a caller that uses the key repeatedly can skip the lookup. In a large map, a lookup
 * misses the CPU cache several times, which costs more than the rest of a read. Only the cache sets it.
 */
export interface Bookmark<V> {
  slot: Slot<V> | undefined
}

/** A linked list. The order of a `Map` would not do: each search for its oldest entry passes all deleted ones. */
class Queue<V> extends LinkedList<Slot<V>> {
  bytes = 0

  override push(slot: Slot<V>): void {
    slot.queue?.remove(slot)
    slot.queue = this
    this.bytes += slot.size
    super.push(slot)
  }

  override remove(slot: Slot<V>): boolean {
    slot.queue = undefined
    this.bytes -= slot.size
    return super.remove(slot)
  }
}

/** 2^32 divided by the golden ratio. It spreads every character over the high bits of a hash. */
const HASH_FACTOR = 0x9e37_79b1

/** A bit for the hash of each key that has found the cache full. A collision lets one key in a hundred in early. */
class RecentKeys {
  #bits = new Uint8Array()
  #notesLeft = 0

  /** Returns true if the key was noted before. All are forgotten after twice as many notes as the cache has entries. */
  note(key: string, entries: number): boolean {
    if (this.#notesLeft-- === 0) {
      this.#bits = new Uint8Array(16 * entries)
      this.#notesLeft = 2 * entries
    }
    let hash = 0
    for (let at = 0; at < key.length; at++) hash = Math.imul(hash ^ key.charCodeAt(at), HASH_FACTOR)
    const index = Math.floor(((hash >>> 0) / 2 ** 32) * 8 * this.#bits.length)
    const place = index >> 3
    const bit = 1 << (index & 7)
    const wasNoted = (this.#bits[place]! & bit) !== 0
    this.#bits[place]! |= bit
    return wasNoted
  }
}

/** Read at each insertion, so they may change. */
export interface CacheLimits {
  readonly maxEntries: number
  readonly maxBytes: number
}

export class Cache<V> {
  readonly #limits: CacheLimits
  readonly #clock: Pick<Clock, 'monotonic'>
  readonly #onRemoved: ((value: V) => void) | undefined
  readonly #slots = new Map<string, Slot<V>>()
  readonly #new = new Queue<V>()
  readonly #main = new Queue<V>()
  readonly #turnedAway = new RecentKeys()

  /** @param onRemoved called when a key is deleted or evicted */
  constructor(limits: CacheLimits, clock: Pick<Clock, 'monotonic'>, onRemoved?: (value: V) => void) {
    this.#limits = limits
    this.#clock = clock
    this.#onRemoved = onRemoved
  }

  get count(): number {
    return this.#slots.size
  }

  get bytes(): number {
    return this.#new.bytes + this.#main.bytes
  }

  has(key: string): boolean {
    return this.#slots.has(key)
  }

  /** @param bookmark must always be used with the same key and cache */
  get(key: string, bookmark?: Bookmark<V>): V | undefined {
    const slot = this.#slotOf(key, bookmark)
    if (slot === undefined) return undefined
    slot.isUsed = true
    return slot.value
  }

  #slotOf(key: string, bookmark: Bookmark<V> | undefined): Slot<V> | undefined {
    if (bookmark === undefined) return this.#slots.get(key)
    if (bookmark.slot?.queue === undefined) bookmark.slot = this.#slots.get(key)
    return bookmark.slot
  }

  /** Stores a value. It is there afterwards, unless it alone exceeds the limits. */
  set(key: string, value: V, size = 0, bookmark?: Bookmark<V>): void {
    let slot = this.#slotOf(key, bookmark)
    if (slot) {
      slot.queue!.bytes += size - slot.size
      slot.value = value
      slot.size = size
      slot.isUsed = true
    } else {
      slot = new Slot(key, value, size)
      this.#slots.set(key, slot)
      this.#new.push(slot)
    }
    if (size > this.#limits.maxBytes) this.#remove(slot)
    else this.#makeRoom(slot)
  }

  #makeRoom(latest: Slot<V>): void {
    for (let oldest = this.#new.oldest; oldest && oldest !== latest && this.#hasManyNew; oldest = this.#new.oldest) {
      const now = Math.floor(this.#clock.monotonic() / 1_000)
      if (this.#isOverLimit && this.#turnedAway.note(oldest.key, this.count)) this.#evictUnused(now)
      if (this.#isOverLimit) this.#remove(oldest)
      else this.#keep(oldest, now)
    }
    // A value has grown, or the limits have shrunk.
    const oldestOther = ({ oldest }: Queue<V>) => (oldest === latest ? oldest.newer : oldest)
    while (this.#isOverLimit) this.#remove(oldestOther(this.#main) ?? oldestOther(this.#new) ?? latest)
  }

  #evictUnused(now: number): void {
    for (let slot = this.#main.oldest; slot && this.#isOverLimit; slot = this.#main.oldest) {
      if (now - slot.since < MIN_STAY_SECONDS) return
      if (slot.isUsed) this.#keep(slot, now)
      else this.#remove(slot)
    }
  }

  #keep(slot: Slot<V>, now: number): void {
    slot.isUsed = false
    slot.since = now
    this.#main.push(slot)
  }

  get #hasManyNew(): boolean {
    const { maxEntries, maxBytes } = this.#limits
    return this.#new.size > Math.min(MAX_NEW_ENTRIES, maxEntries * NEW_SHARE) || this.#new.bytes > maxBytes * NEW_SHARE
  }

  get #isOverLimit(): boolean {
    return this.count > this.#limits.maxEntries || this.bytes > this.#limits.maxBytes
  }

  /** Drops the oldest entries until the rest fit. Call it after the limits have shrunk. */
  trim(): void {
    while (this.#isOverLimit) this.#remove((this.#main.oldest ?? this.#new.oldest)!)
  }

  delete(key: string): void {
    const slot = this.#slots.get(key)
    if (slot) this.#remove(slot)
  }

  clear(): void {
    for (const slot of this.#slots.values()) this.#remove(slot)
  }

  #remove(slot: Slot<V>): void {
    const value = slot.value!
    this.#slots.delete(slot.key)
    slot.queue!.remove(slot)
    // A bookmark must not keep the value in memory.
    slot.value = undefined
    this.#onRemoved?.(value)
  }
}
