/**
 * A binary min-heap of the index's *slots* (one per session), ordered by the time at which each must next be checked
 * for expiry or purge. It tracks each slot's position, so a slot can be moved or removed in logarithmic time.
 */

/** The position of a slot that is not in the heap. */
const NOWHERE = -1

export class DueHeap {
  #heap = new Int32Array(0)
  /** The position of each slot in the heap. */
  #position = new Int32Array(0)
  /** The due time of each slot in the heap, milliseconds since the epoch. */
  #dueAt = new Float64Array(0)
  #count = 0

  /** Grows the arrays to `capacity` slots. */
  grow(capacity: number): void {
    const heap = new Int32Array(capacity)
    heap.set(this.#heap)
    const place = new Int32Array(capacity).fill(NOWHERE)
    place.set(this.#position)
    const at = new Float64Array(capacity)
    at.set(this.#dueAt)
    this.#heap = heap
    this.#position = place
    this.#dueAt = at
  }

  get bytes(): number {
    return this.#heap.byteLength + this.#position.byteLength + this.#dueAt.byteLength
  }

  /** The slot with the earliest time, or -1. */
  get top(): number {
    return this.#count === 0 ? NOWHERE : this.#heap[0]!
  }

  /** The earliest time, or infinity. */
  get earliest(): number {
    return this.#count === 0 ? Number.POSITIVE_INFINITY : this.#dueAt[this.#heap[0]!]!
  }

  /** Returns the due time of a slot, or infinity if it is not in the heap. */
  timeOf(slot: number): number {
    return this.#position[slot] === NOWHERE ? Number.POSITIVE_INFINITY : this.#dueAt[slot]!
  }

  /** Adds or moves a slot. */
  set(slot: number, at: number): void {
    let place = this.#position[slot]!
    if (place === NOWHERE) {
      place = this.#count++
      this.#dueAt[slot] = at
      this.#setAt(slot, place)
      this.#siftUp(place)
      return
    }
    const before = this.#dueAt[slot]!
    this.#dueAt[slot] = at
    if (at < before) this.#siftUp(place)
    else this.#siftDown(place)
  }

  remove(slot: number): void {
    const place = this.#position[slot]!
    if (place === NOWHERE) return
    this.#position[slot] = NOWHERE
    const moved = this.#heap[--this.#count]!
    if (moved === slot) return
    this.#setAt(moved, place)
    this.#siftUp(place)
    this.#siftDown(this.#position[moved]!)
  }

  #setAt(slot: number, place: number): void {
    this.#heap[place] = slot
    this.#position[slot] = place
  }

  #siftUp(from: number): void {
    const slot = this.#heap[from]!
    const at = this.#dueAt[slot]!
    let place = from
    while (place > 0) {
      const parent = (place - 1) >> 1
      const above = this.#heap[parent]!
      if (this.#dueAt[above]! <= at) break
      this.#setAt(above, place)
      place = parent
    }
    this.#setAt(slot, place)
  }

  #siftDown(from: number): void {
    const slot = this.#heap[from]!
    const at = this.#dueAt[slot]!
    let place = from
    for (;;) {
      let child = 2 * place + 1
      if (child >= this.#count) break
      if (child + 1 < this.#count && this.#dueAt[this.#heap[child + 1]!]! < this.#dueAt[this.#heap[child]!]!) child++
      const below = this.#heap[child]!
      if (this.#dueAt[below]! >= at) break
      this.#setAt(below, place)
      place = child
    }
    this.#setAt(slot, place)
  }
}
