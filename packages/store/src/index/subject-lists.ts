/**
 * Finds the sessions of a *subject* (a user) in the index. It is a chained hash table in typed arrays, whose entries
 * are *slots* (a record's position in those arrays). It takes ten bytes per slot, and none until a subject appears.
 */
import type { SubjectHash } from '@sojourn/core/internal'

/** The average number of slots per chain. All sessions of a subject are in the same chain. */
const SLOTS_PER_CHAIN = 2

/** Reduces a subject's hash to a nonzero 32-bit word. Collisions are harmless, because callers check the records. */
const wordOf = (subject: SubjectHash): number => Number.parseInt(subject.slice(0, 8), 16) || 1

export class SubjectLists {
  /** The subject word of each slot, or 0 for no subject. */
  #words = new Uint32Array(0)
  /** The slot of the first session in a chain plus 1, or 0. */
  #heads = new Int32Array(0)
  /** The slot of the next session in the chain plus 1, or 0. */
  #next = new Int32Array(0)
  #capacity = 0
  #hasSubjects = false

  get bytes(): number {
    return this.#words.byteLength + this.#heads.byteLength + this.#next.byteLength
  }

  grow(capacity: number): void {
    this.#capacity = capacity
    if (this.#hasSubjects) this.#rebuild()
  }

  #rebuild(): void {
    const words = this.#words
    this.#words = new Uint32Array(this.#capacity)
    this.#words.set(words)
    this.#heads = new Int32Array(Math.ceil(this.#capacity / SLOTS_PER_CHAIN))
    this.#next = new Int32Array(this.#capacity)
    for (const [slot, word] of words.entries()) if (word !== 0) this.#link(slot, word)
  }

  #link(slot: number, word: number): void {
    const chain = word % this.#heads.length
    this.#next[slot] = this.#heads[chain]!
    this.#heads[chain] = slot + 1
  }

  #unlink(slot: number, word: number): void {
    const chain = word % this.#heads.length
    const nextLink = this.#next[slot]!
    if (this.#heads[chain] === slot + 1) {
      this.#heads[chain] = nextLink
      return
    }
    let previousSlot = this.#heads[chain]! - 1
    while (this.#next[previousSlot] !== slot + 1) previousSlot = this.#next[previousSlot]! - 1
    this.#next[previousSlot] = nextLink
  }

  /** @param subject undefined for a session without a subject */
  set(slot: number, subject: SubjectHash | undefined): void {
    this.setWord(slot, subject === undefined ? 0 : wordOf(subject))
  }

  setWord(slot: number, word: number): void {
    if (!this.#hasSubjects) {
      if (word === 0) return
      this.#hasSubjects = true
      this.#rebuild()
    }
    const previousWord = this.#words[slot]!
    if (previousWord === word) return
    if (previousWord !== 0) this.#unlink(slot, previousWord)
    this.#words[slot] = word
    if (word !== 0) this.#link(slot, word)
  }

  /** Returns the subject word of a slot, for the saved index. */
  wordAt(slot: number): number {
    return this.#hasSubjects ? this.#words[slot]! : 0
  }

  /** Returns the slots of a subject, unordered. A hash collision can add slots of another subject. */
  slotsOf(subject: SubjectHash): number[] {
    const slots: number[] = []
    if (!this.#hasSubjects) return slots
    const word = wordOf(subject)
    for (let link = this.#heads[word % this.#heads.length]!; link !== 0; link = this.#next[link - 1]!)
      if (this.#words[link - 1] === word) slots.push(link - 1)
    return slots
  }
}
