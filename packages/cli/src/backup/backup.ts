/**
 * `sojourn backup` copies the records of a running region to a file. It writes a temporary file, reads it back, and
 * only then renames it, so a file with the final name is always complete.
 */
import { once } from 'node:events'
import { createWriteStream, existsSync, renameSync, rmSync } from 'node:fs'
import { dirname } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { isSojournError, SojournError } from '@sojourn/core/internal'
import { syncDirectory } from '@sojourn/store'
import type { AdminClient } from '../admin/admin-client.js'
import { usageError } from '../flags/flags.js'
import { countBytes, formatMegabytes, formatPercent, readWithProgress, rethrowIoError } from '../terminal/counted.js'
import type { Output } from '../terminal/output.js'
import type { AgeRecipients } from './age.js'
import { ageEncoding, plainEncoding } from './backup-encoding.js'

export interface BackupOptions {
  /** The file to create. It must not exist. */
  readonly file: string
  /** Recipients of the encrypted file. Without them, the region's key ring encrypts it, if there is one. */
  readonly recipients?: AgeRecipients | undefined
  /** True to leave out corrupt records, instead of failing. */
  readonly skipsCorrupt?: boolean
}

const INTERRUPTED_MESSAGE = 'the backup broke off, because the connection was lost or the server could not read a shard'

/** Returns the number of corrupt records that the region has not repaired, or 0 if it does not answer. */
const countCorrupt = async (client: AdminClient): Promise<number> => {
  const totals = (await client.ask('status', {}).catch(() => undefined))?.replica.totals
  return totals ? totals.corrupt - totals.repaired.corrupt : 0
}

/**
 * Explains why a backup stream broke off. The stream cannot carry an error, so this asks for the region's status.
 * @throws STORE_CORRUPT, CONNECTION_LOST, or `cause`
 */
export const rethrowBackupFailure = async (client: AdminClient, cause: unknown): Promise<never> => {
  const isReset = (cause as NodeJS.ErrnoException).code === 'ECONNRESET'
  const corrupt = isReset || isSojournError(cause, 'STORE_CORRUPT') ? await countCorrupt(client) : 0
  if (corrupt <= 0) throw isReset ? new SojournError('CONNECTION_LOST', INTERRUPTED_MESSAGE, { cause }) : cause
  const remedy = 'Try again when peers have repaired them, or save the others with `sojourn backup --skip-corrupt`'
  throw new SojournError('STORE_CORRUPT', `the backup would lack corrupt records: ${corrupt}. ${remedy}`, { cause })
}

/** Backs up a region, and prints a summary. */
export const backUp = async (
  client: AdminClient,
  { file, recipients, skipsCorrupt }: BackupOptions,
  out: Output,
): Promise<void> => {
  if (existsSync(file)) throw usageError('file', `${file} exists already. Give another name`)
  const tempFile = `${file}.part`
  // The file contains sessions, so only its owner may read it. A leftover file may have other permissions.
  rmSync(tempFile, { force: true })
  const encoding = recipients ? ageEncoding(recipients) : plainEncoding
  const progress = out.progress()
  const fileStream = createWriteStream(tempFile, { flags: 'wx', mode: 0o600, flush: true })
  const onWriteError = rethrowIoError(`${tempFile} cannot be written`)
  try {
    // Open the file first, because a client with `--location` may switch to another user until it is closed.
    await once(fileStream, 'open').catch(onWriteError)
    // `seal: 'none'` asks the region not to encrypt the stream with its key ring.
    const backupStream = await client.askRaw('backup', {
      seal: recipients && 'none',
      corrupt: skipsCorrupt ? 'skip' : undefined,
    })
    const onCopied = (bytes: number) => progress.report(() => `${file}: ${formatMegabytes(bytes)} copied`)
    await pipeline(backupStream, (stream) => encoding.toFileContent(countBytes(stream, onCopied)), fileStream)
      .catch((error) => rethrowBackupFailure(client, error))
      .catch(onWriteError)
    const corrupt = skipsCorrupt ? await countCorrupt(client) : 0
    await client.close()
    const onReadBack = (bytes: number) =>
      progress.report(() => `${file}: ${formatPercent(bytes, fileStream.bytesWritten)} read back`)
    const { header, rows } = await encoding
      .verify(readWithProgress(tempFile, onReadBack))
      .catch(rethrowIoError(`${tempFile} cannot be read back`))
    renameSync(tempFile, file)
    syncDirectory(dirname(file))
    if (corrupt > 0) out.notice(`the backup lacks corrupt records: ${corrupt}`)
    const bytes = fileStream.bytesWritten
    const ringNote = header.sealed ? `, encrypted with key ${header.sealed.key}` : ''
    const ageNote = recipients ? `, encrypted to age recipients: ${recipients.count}` : ''
    if (out.isJson) out.json({ file, ...header, rows, bytes, ...(recipients && { recipients: recipients.count }) })
    else out.text(`${file}: ${rows} rows of ${JSON.stringify(header.region)}, ${bytes} bytes${ringNote}${ageNote}`)
  } catch (error) {
    fileStream.destroy()
    await client.close()
    rmSync(tempFile, { force: true })
    throw error
  }
}
