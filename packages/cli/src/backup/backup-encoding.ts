/**
 * The two ways in which `sojourn backup` writes a region's stream to a file: unchanged, or encrypted with `age`. Each
 * can verify the file afterwards, so that a damaged backup is noticed when it is taken.
 */
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { PassThrough } from 'node:stream'
import { SojournError } from '@sojourn/core/internal'
import { checkBackup } from '@sojourn/server/parts'
import type { AgeRecipients } from './age.js'

type Bytes = AsyncIterable<Uint8Array>
export type BackupSummary = Awaited<ReturnType<typeof checkBackup>>

export interface BackupEncoding {
  /** Turns the stream from the region into the content of the file. */
  toFileContent(source: Bytes): Bytes
  /** Verifies the content that was written. @throws STORE_CORRUPT */
  verify(file: Bytes): Promise<BackupSummary>
}

export const plainEncoding: BackupEncoding = {
  toFileContent: (source) => source,
  verify: (file) => checkBackup(file, 'closed'),
}

/** Passes a backup through, and verifies a copy of it, with backpressure. `onChecked` gets its summary. */
const checkWhileCopying = async function* (source: Bytes, onChecked: (summary: BackupSummary) => void) {
  const copy = new PassThrough()
  const pendingResult = checkBackup(copy, 'closed')
  // If the stream fails, the reader fails too, and nobody awaits it.
  pendingResult.catch(() => {})
  try {
    for await (const chunk of source) {
      if (!copy.write(chunk)) await Promise.race([once(copy, 'drain'), pendingResult])
      yield chunk
    }
    copy.end()
    onChecked(await pendingResult)
  } finally {
    copy.destroy()
  }
}

/**
 * Encrypts the backup. This process cannot decrypt the result, so it verifies the plain stream while it writes, and
 * later compares the file's checksum with that of the written bytes.
 */
export const ageEncoding = (recipients: AgeRecipients): BackupEncoding => {
  const writtenHash = createHash('sha256')
  let summary: BackupSummary | undefined
  return {
    async *toFileContent(source) {
      const onChecked = (result: BackupSummary): void => {
        summary = result
      }
      for await (const chunk of recipients.encrypt(checkWhileCopying(source, onChecked))) {
        writtenHash.update(chunk)
        yield chunk
      }
    },
    async verify(file) {
      const fileHash = createHash('sha256')
      for await (const chunk of file) fileHash.update(chunk)
      if (summary !== undefined && fileHash.digest().equals(writtenHash.digest())) return summary
      throw new SojournError(
        'STORE_CORRUPT',
        'the file differs from the data that was written. Check the disk, and back up again',
      )
    },
  }
}
