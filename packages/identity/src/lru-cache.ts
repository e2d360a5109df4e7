/** Caches the results of verifying signed cookies and tokens, so that each signature is checked only once. */

/**
 * An approximate LRU cache of at most `max` entries, in two generations. New and recently used entries are in the young
 * one. When that is full, it becomes the old one, and the previous old one is dropped. So most hits need no write.
 *
 * The keys are secrets, but are not hashed: anyone who can read this memory can also read incoming requests.
 */
export class LruCache<T> {
  readonly #generationSize: number
  #young = new Map<string, T>()
  #old = new Map<string, T>()

  constructor(max: number) {
    this.#generationSize = Math.floor(max / 2)
  }

  get size(): number {
    return this.#young.size + this.#old.size
  }

  get(key: string): T | undefined {
    const young = this.#young.get(key)
    if (young !== undefined) return young
    const old = this.#old.get(key)
    if (old !== undefined) {
      this.#old.delete(key)
      this.add(key, old)
    }
    return old
  }

  add(key: string, value: T): void {
    if (this.#young.size >= this.#generationSize) {
      this.#old = this.#young
      this.#young = new Map()
    }
    this.#young.set(key, value)
  }

  delete(key: string): void {
    this.#young.delete(key)
    this.#old.delete(key)
  }

  clear(): void {
    this.#young.clear()
    this.#old.clear()
  }
}
