/**
 * A list whose items point to their neighbors, for a collection that is constantly filled and emptied.
 *
 * A `Set` or `Map` would leave a chain of outgrown tables behind. Once V8 has moved one of them to its old generation,
 * all later tables and their items follow, until the next full collection (ADR 80).
 */

/** An item can be in one list at a time. Only the list sets these fields. */
export interface Linked<T> {
  older: T | undefined
  newer: T | undefined
}

export class LinkedList<T extends Linked<T>> {
  oldest: T | undefined
  #newest: T | undefined
  size = 0

  has(item: T): boolean {
    return item.older !== undefined || item === this.oldest
  }

  push(item: T): void {
    item.older = this.#newest
    if (this.#newest) this.#newest.newer = item
    else this.oldest = item
    this.#newest = item
    this.size++
  }

  /** Returns false if the item was not in the list. */
  remove(item: T): boolean {
    if (!this.has(item)) return false
    const { older, newer } = item
    if (older) older.newer = newer
    else this.oldest = newer
    if (newer) newer.older = older
    else this.#newest = older
    item.older = item.newer = undefined
    this.size--
    return true
  }

  /** Returns the items, oldest first. */
  toArray(): T[] {
    const items: T[] = []
    for (let item = this.oldest; item; item = item.newer) items.push(item)
    return items
  }
}
