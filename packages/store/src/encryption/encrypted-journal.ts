/** A journal with encrypted entries, each bound to its number, so that none can be moved, repeated or altered. */
import type { Journal, JournalEntry } from '@sojourn/core/internal'
import type { DataKeys } from './data-keys.js'

/** The first byte of a place, which differs from that of rows. */
const ENTRY = 0x6a

/** Segments store numbers in 6 bytes, so the upper ones stay 0. */
const place = Buffer.alloc(9)
place[0] = ENTRY

/** Reuses its memory: the result is valid until the next call. */
const placeOf = (number: number): Uint8Array => {
  place.writeUIntBE(number, 3, 6)
  return place
}

export class EncryptedJournal implements Required<Journal> {
  readonly #journal: Required<Journal>
  readonly #keys: DataKeys

  constructor(journal: Required<Journal>, keys: DataKeys) {
    this.#journal = journal
    this.#keys = keys
  }

  get head(): number {
    return this.#journal.head
  }

  get bytes(): number {
    return this.#journal.bytes
  }

  append(after: number, bytes: Uint8Array): Promise<void> | undefined {
    // The engine refuses it, so sealing it is unnecessary.
    if (after !== this.#journal.head) return this.#journal.append(after, bytes)
    const unready = this.#keys.ready(1)
    return unready ? this.#late(unready, after, bytes) : this.#append(after, bytes)
  }

  #append(after: number, bytes: Uint8Array): Promise<void> | undefined {
    return this.#journal.append(after, this.#keys.encrypt(placeOf(after + 1), bytes))
  }

  async #late(unready: Promise<void>, after: number, bytes: Uint8Array): Promise<void> {
    for (let more: Promise<void> | undefined = unready; more; more = this.#keys.ready(1)) await more
    await this.#append(after, bytes)
  }

  sync(): Promise<void> {
    return this.#journal.sync()
  }

  async *read(after: number): AsyncIterable<readonly JournalEntry[]> {
    for await (const entries of this.#journal.read(after))
      yield entries.map(({ number, bytes }) => ({ number, bytes: bytes && this.#keys.open(placeOf(number), bytes) }))
  }

  get readsAnytime(): boolean {
    return this.#journal.readsAnytime
  }

  drop(through: number): Promise<void> {
    return this.#journal.drop(through)
  }
}
