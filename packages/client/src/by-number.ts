/** A hash table in which a client looks up its pending calls by request number. */
export interface NumberedItem {
  readonly number: number
  /** The next item in the same slot. The table sets it. */
  next: this | undefined
}

/**
 * A chained hash table for items with consecutive numbers. It replaces a `Map`, which leaves old backing tables behind
 * when it is constantly filled and emptied. V8 is slow to collect those, and the items that they refer to.
 */
export class NumberTable<T extends NumberedItem> {
  readonly #slots: (T | undefined)[]
  readonly #mask: number
  #size = 0
  /** No item has a lower number. */
  #lowestNumber = 1
  #highestNumber = 0

  /** @param slotCount a power of two. The table is fast while it has fewer items than slots */
  constructor(slotCount: number) {
    this.#slots = new Array<T | undefined>(slotCount).fill(undefined)
    this.#mask = slotCount - 1
  }

  get size(): number {
    return this.#size
  }

  /** The lowest number in the table, or the next number if it is empty. */
  get lowestNumber(): number {
    if (this.#size === 0) this.#lowestNumber = this.#highestNumber + 1
    else while (this.get(this.#lowestNumber) === undefined) this.#lowestNumber++
    return this.#lowestNumber
  }

  get(number: number): T | undefined {
    let item = this.#slots[number & this.#mask]
    while (item !== undefined && item.number !== number) item = item.next
    return item
  }

  /** @param item must have the next number, starting at 1 */
  add(item: T): void {
    const slot = item.number & this.#mask
    item.next = this.#slots[slot]
    this.#slots[slot] = item
    this.#highestNumber = item.number
    this.#size++
  }

  /** @param item must be in the table */
  delete(item: T): void {
    const slot = item.number & this.#mask
    let previous = this.#slots[slot]
    if (previous === item) this.#slots[slot] = item.next
    else {
      while (previous!.next !== item) previous = previous!.next
      previous!.next = item.next
    }
    item.next = undefined
    this.#size--
  }

  /** Returns all items, in the order of their numbers. */
  all(): T[] {
    const items: T[] = []
    for (let item of this.#slots) for (; item !== undefined; item = item.next) items.push(item)
    return items.sort((a, b) => a.number - b.number)
  }
}
