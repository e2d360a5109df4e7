/**
 * A binary min-heap of the index's *slots* (one per session), ordered by the time at which each must next be checked
 * for expiry or purge. It tracks each slot's position, so a slot can be moved or removed in logarithmic time.
 */
import { copyInto } from './columns.js'

/** The position of a slot that is not in the heap. */
const NOT_IN_HEAP = -1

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
