/**
 * Remembers a fact about the latest session ids. It passes that fact between two steps of a request that share no
 * object, only the id. The oldest entries are forgotten first, and by then their requests have long ended.
 */

/** The least number of ids that are kept. It is more than the requests that run at one time. */
const MIN_IDS = 4_096

export class RecentIds<T> {
  #latest = new Map<string, T>()
  /** They are forgotten together, because each search for the oldest entry of a `Map` passes all deleted ones. */
  #earlier = new Map<string, T>()

  set(id: string, value: T): void {
    if (this.#latest.set(id, value).size < MIN_IDS) return
    this.#earlier = this.#latest
    this.#latest = new Map()
  }

  get(id: string): T | undefined {
    return this.#latest.get(id) ?? this.#earlier.get(id)
  }

  /** Returns the value of an id, and forgets it. */
  take(id: string): T | undefined {
    const value = this.get(id)
    this.#latest.delete(id)
    this.#earlier.delete(id)
    return value
  }
}
