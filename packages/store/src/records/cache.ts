/**
 * The cache of decoded records: an approximate LRU map that is bounded by both count and size.
 *
 * It has two generations. Used entries go to the young one. When that takes half of the allowed space, it becomes the
 * old one, and the previous old one is dropped. (A single `Map` in order of use costs 50 µs per entry when full,
 * because each search for the oldest entry passes all deleted ones.)
 */

/** The box for a key's value. It is never reused for another key, and is emptied when the value is evicted. */
export interface CacheSlot<V> {
  value: V | undefined
  /** The generation that holds it, or {@link NONE}. */
  generation: number
}

/**
 * Remembers a key's slot, so that a caller that uses the key repeatedly can skip the lookup. In a large map, a lookup
 * misses the CPU cache several times, which costs more than the rest of a read. Only the cache sets it.
 */
export interface Bookmark<V> {
  slot: CacheSlot<V> | undefined
}

const NONE = -1

export class Cache<V extends { readonly size: number }> {
  readonly #maxEntries: number
  readonly #maxBytes: number
  #young = new Map<string, CacheSlot<V>>()
  #old = new Map<string, CacheSlot<V>>()
  /** The number of the young generation. */
  #generation = 0
  #youngBytes = 0
  #oldBytes = 0

  constructor(maxEntries: number, maxBytes: number) {
    this.#maxEntries = maxEntries
    this.#maxBytes = maxBytes
  }

  get count(): number {
    return this.#young.size + this.#old.size
  }

  get bytes(): number {
    return this.#youngBytes + this.#oldBytes
  }

  has(key: string): boolean {
    return this.#young.has(key) || this.#old.has(key)
  }

  /** @param bookmark must always be used with the same key and cache */
  get(key: string, bookmark?: Bookmark<V>): V | undefined {
    const youngSlot = this.#youngSlot(key, bookmark)
    if (youngSlot !== undefined) return youngSlot.value
    const oldValue = this.#old.get(key)?.value
    if (oldValue !== undefined) this.set(key, oldValue)
    return oldValue
  }

  #youngSlot(key: string, bookmark: Bookmark<V> | undefined): CacheSlot<V> | undefined {
    if (bookmark === undefined) return this.#young.get(key)
    if (bookmark.slot?.generation !== this.#generation) bookmark.slot = this.#young.get(key)
    return bookmark.slot
  }

  set(key: string, value: V, bookmark?: Bookmark<V>): void {
    const youngSlot = this.#youngSlot(key, bookmark)
    // Replace the value in place if it fits, because deletions make V8 rebuild the map from time to time.
    if (youngSlot !== undefined && 2 * (this.#youngBytes - youngSlot.value!.size + value.size) <= this.#maxBytes) {
      this.#youngBytes -= youngSlot.value!.size
      youngSlot.value = value
    } else {
      this.delete(key)
      if (2 * (this.#young.size + 1) > this.#maxEntries || 2 * (this.#youngBytes + value.size) > this.#maxBytes)
        this.#startGeneration()
      this.#young.set(key, { value, generation: this.#generation })
    }
    this.#youngBytes += value.size
    // With very small limits, a generation can exceed half.
    if (this.#isOverLimit) this.#evictOld()
    if (this.#isOverLimit) this.delete(key)
  }

  delete(key: string): void {
    const slot = this.#young.get(key) ?? this.#old.get(key)
    if (slot === undefined) return
    if (slot.generation === this.#generation) {
      this.#young.delete(key)
      this.#youngBytes -= slot.value!.size
    } else {
      this.#old.delete(key)
      this.#oldBytes -= slot.value!.size
    }
    slot.value = undefined
    slot.generation = NONE
  }

  get #isOverLimit(): boolean {
    return this.count > this.#maxEntries || this.bytes > this.#maxBytes
  }

  #startGeneration(): void {
    this.#evictOld()
    this.#old = this.#young
    this.#oldBytes = this.#youngBytes
    this.#young = new Map()
    this.#youngBytes = 0
    this.#generation++
  }

  #evictOld(): void {
    // Empty the slots, so that bookmarks do not keep evicted values in memory.
    for (const slot of this.#old.values()) slot.value = undefined
    this.#old = new Map()
    this.#oldBytes = 0
  }
}
