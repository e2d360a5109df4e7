/** Encrypts an engine's journal. Each entry is bound to its number, so none can be moved, repeated or altered. */
import type { Journal } from '@sojourn/core/internal'
import { forwardJournal } from '../engines/complete.js'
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

export const encryptedJournal = (journal: Journal, keys: DataKeys): Required<Journal> => {
  const encryptAndAppend: Journal['append'] = (after, bytes, isEssential) => {
    const reservation = keys.reserveUses(1)
    // Rows draw on the same reservation, so check again until it suffices in the tick that encrypts.
    if (reservation) return reservation.then(() => encryptAndAppend(after, bytes, isEssential))
    return journal.append(after, keys.encrypt(associatedDataOf(after + 1), bytes), isEssential)
  }
  return forwardJournal(journal, {
    // The engine will refuse an append at the wrong position, so there is no need to encrypt it.
    append: (after, bytes, isEssential) =>
      after === journal.head ? encryptAndAppend(after, bytes, isEssential) : journal.append(after, bytes, isEssential),
    async *read(after) {
      for await (const entries of journal.read(after))
        yield entries.map(({ number, bytes }) => ({
          number,
          bytes: bytes && keys.decrypt(associatedDataOf(number), bytes),
        }))
    },
  })
}
