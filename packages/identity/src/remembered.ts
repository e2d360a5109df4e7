/** Caches the results of verifying signed cookies and tokens, so that each signature is checked only once. */

/**
 * An approximate LRU cache of at most `max` entries, in two generations. A hit moves an entry to the young generation.
 * When that is full, it replaces the old one, whose entries are dropped. A hit in the young generation writes nothing.
 *
 * The secret texts are not hashed, because anyone who can read this memory can also read incoming requests.
 */
export class Remembered<T> {
  readonly #generationSize: number
  #young = new Map<string, T>()
  #old = new Map<string, T>()

  constructor(max: number) {
    this.#generationSize = Math.floor(max / 2)
  }

  get size(): number {
    return this.#young.size + this.#old.size
  }

  get(text: string): T | undefined {
    const young = this.#young.get(text)
    if (young !== undefined) return young
    const old = this.#old.get(text)
    if (old !== undefined) {
      this.#old.delete(text)
      this.add(text, old)
    }
    return old
  }

  add(text: string, value: T): void {
    if (this.#young.size >= this.#generationSize) {
      this.#old = this.#young
      this.#young = new Map()
    }
    this.#young.set(text, value)
  }

  delete(text: string): void {
    this.#young.delete(text)
    this.#old.delete(text)
  }

  clear(): void {
    this.#young.clear()
    this.#old.clear()
  }
}
