/**
 * Remembers a fact about the latest session ids. It passes that fact between two steps of a request that share no
 * object, only the id. The oldest entry is forgotten first, and by then its request has long ended.
 */

/** The number of ids that are kept. It is more than the requests that run at one time. */
const MAX_IDS = 4_096

export class RecentIds<T> {
  readonly #values = new Map<string, T>()

  set(id: string, value: T): void {
    // Delete it first, so that an id which is set again counts as the latest.
    this.#values.delete(id)
    this.#values.set(id, value)
    if (this.#values.size > MAX_IDS) this.#values.delete(this.#values.keys().next().value!)
  }

  get(id: string): T | undefined {
    return this.#values.get(id)
  }

  /** Returns the value of an id, and forgets it. */
  take(id: string): T | undefined {
    const value = this.#values.get(id)
    this.#values.delete(id)
    return value
  }
}
