/** Encrypts an engine's journal. Each entry is bound to its number, so none can be moved, repeated or altered. */
import type { Journal, JournalEntry } from '@sojourn/core/internal'
import type { DataKeys } from './data-keys.js'

/** The first byte of an entry's associated data. Rows use a different one. */
const ENTRY_TAG = 0x6a

/** `ENTRY_TAG`, and the entry's number in 8 bytes. Numbers have at most 6 bytes, so the upper two stay 0. */
const associatedData = Buffer.alloc(9)
associatedData[0] = ENTRY_TAG

/** Returns the associated data for an entry. It reuses a buffer, so the result is valid only until the next call. */
const associatedDataOf = (number: number): Uint8Array => {
  associatedData.writeUIntBE(number, 3, 6)
  return associatedData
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
    // The engine will refuse an append at the wrong position, so there is no need to encrypt it.
    if (after !== this.#journal.head) return this.#journal.append(after, bytes)
    const reservation = this.#keys.reserveUses(1)
    return reservation ? this.#appendAfterReservation(reservation, after, bytes) : this.#encryptAndAppend(after, bytes)
  }

  #encryptAndAppend(after: number, bytes: Uint8Array): Promise<void> | undefined {
    return this.#journal.append(after, this.#keys.encrypt(associatedDataOf(after + 1), bytes))
  }

  async #appendAfterReservation(reservation: Promise<void>, after: number, bytes: Uint8Array): Promise<void> {
    // Rows draw on the same reservation, so check again until it suffices in the tick that encrypts.
    for (let pending: Promise<void> | undefined = reservation; pending; pending = this.#keys.reserveUses(1))
      await pending
    await this.#encryptAndAppend(after, bytes)
  }

  sync(): Promise<void> {
    return this.#journal.sync()
  }

  async *read(after: number): AsyncIterable<readonly JournalEntry[]> {
    for await (const entries of this.#journal.read(after))
      yield entries.map(({ number, bytes }) => ({
        number,
        bytes: bytes && this.#keys.decrypt(associatedDataOf(number), bytes),
      }))
  }

  get readsAnytime(): boolean {
    return this.#journal.readsAnytime
  }

  drop(through: number): Promise<void> {
    return this.#journal.drop(through)
  }
}
