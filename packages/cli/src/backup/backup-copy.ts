/** Writes a backup to a file, and verifies it. */
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { PassThrough } from 'node:stream'
import { SojournError } from '@sojourn/core/internal'
import { checkBackup } from '@sojourn/server/parts'
import type { AgeRecipients } from './age.js'

type Bytes = AsyncIterable<Uint8Array>
type Checked = Awaited<ReturnType<typeof checkBackup>>

export interface BackupCopy {
  /** Returns the contents of the file. */
  written(from: Bytes): Bytes
  /** Verifies the file after it was written. @throws STORE_CORRUPT */
  check(file: Bytes): Promise<Checked>
}

/** Writes the backup unchanged. */
export const plainCopy: BackupCopy = {
  written: (from) => from,
  check: (file) => checkBackup(file, 'closed'),
}

/** Passes chunks on and gives them to a second reader at the same pace. */
const shared = async function* <T>(from: Bytes, read: (copy: Bytes) => Promise<T>, done: (result: T) => void) {
  const copy = new PassThrough()
  const reading = read(copy)
  // If the stream fails, so does this reader, and nobody awaits it.
  reading.catch(() => {})
  try {
    for await (const chunk of from) {
      if (!copy.write(chunk)) await Promise.race([once(copy, 'drain'), reading])
      yield chunk
    }
    copy.end()
    done(await reading)
  } finally {
    copy.destroy()
  }
}

/**
 * Encrypts the backup. This process cannot decrypt it, so it checks the backup while it writes, and compares the
 * file with what was written.
 */
export const encryptedCopy = (recipients: AgeRecipients): BackupCopy => {
  const sum = createHash('sha256')
  let checked: Checked | undefined
  return {
    async *written(from) {
      const read = (copy: Bytes) => checkBackup(copy, 'closed')
      const noted = (result: Checked): void => {
        if (result.header.sealed)
          throw new SojournError(
            'UNAVAILABLE',
            'the server is older than --age-recipient, and sealed the backup with its key ring. Update the server first',
          )
        checked = result
      }
      for await (const chunk of recipients.encrypt(shared(from, read, noted))) {
        sum.update(chunk)
        yield chunk
      }
    },
    async check(file) {
      const again = createHash('sha256')
      for await (const chunk of file) again.update(chunk)
      if (checked !== undefined && again.digest().equals(sum.digest())) return checked
      throw new SojournError(
        'STORE_CORRUPT',
        'the file differs from the data that was written. Check the disk, and back up again',
      )
    },
  }
}
