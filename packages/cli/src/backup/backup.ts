/**
 * `sojourn backup` copies the records of a running region to a file. It writes a temporary file, reads it back, and
 * only then renames it, so a file with the final name is always complete. Standard output cannot be read back, so a
 * backup to it is verified on its way, and only the exit code says that it is complete.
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
import { NO_PROGRESS } from '../terminal/progress.js'
import type { AgeRecipients } from './age.js'
import { ageEncoding, type BackupEncoding, type BackupSummary, plainEncoding } from './backup-encoding.js'

export interface BackupOptions {
  /** The file to create, which must not exist, or `-` for standard output. */
  readonly file: string
  /** Recipients of the encrypted file. Without them, the region's key ring encrypts it, if there is one. */
  readonly recipients?: AgeRecipients | undefined
  /** True to leave out corrupt records, instead of failing. */
  readonly skipsCorrupt?: boolean
}

const STDOUT_NAME = 'standard output'
const INTERRUPTED_MESSAGE =
  'the backup broke off, because the connection was lost, the output was blocked for a minute, or the server could not read a shard'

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

/** Starts the region's backup, and returns it in the form in which it is written. */
const requestContent = async (
  client: AdminClient,
  { recipients, skipsCorrupt }: BackupOptions,
  encoding: BackupEncoding,
  onCopied: (bytes: number) => void,
): Promise<AsyncIterable<Uint8Array>> => {
  // `seal: 'none'` asks the region not to encrypt the stream with its key ring.
  const stream = await client.askRaw('backup', {
    seal: recipients && 'none',
    corrupt: skipsCorrupt ? 'skip' : undefined,
  })
  return encoding.toFileContent(countBytes(stream, onCopied))
}

/** Writes and verifies a backup. `corrupt` counts the records that it has skipped. */
type BackupWriter = (
  client: AdminClient,
  options: BackupOptions,
  encoding: BackupEncoding,
  out: Output,
) => Promise<BackupSummary & { readonly bytes: number; readonly corrupt: number }>

const writeToFile: BackupWriter = async (client, options, encoding, out) => {
  const { file, skipsCorrupt } = options
  if (existsSync(file)) throw usageError('file', `${file} exists already. Give another name`)
  const tempFile = `${file}.part`
  // The file contains sessions, so only its owner may read it. A leftover file may have other permissions.
  rmSync(tempFile, { force: true })
  const progress = out.progress()
  const fileStream = createWriteStream(tempFile, { flags: 'wx', mode: 0o600, flush: true })
  const onWriteError = rethrowIoError(`${tempFile} cannot be written`)
  try {
    // Open the file first, because a client with `--location` may switch to another user until it is closed.
    await once(fileStream, 'open').catch(onWriteError)
    const onCopied = (bytes: number) => progress.report(() => `${file}: ${formatMegabytes(bytes)} copied`)
    await pipeline(await requestContent(client, options, encoding, onCopied), fileStream)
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
    return { header, rows, bytes: fileStream.bytesWritten, corrupt }
  } catch (error) {
    fileStream.destroy()
    await client.close()
    rmSync(tempFile, { force: true })
    throw error
  }
}

const writeToStdout: BackupWriter = async (client, options, encoding, out) => {
  const { binary } = out
  if (!binary) throw usageError('file', 'standard output is a terminal. Pipe the backup to a program, or give a file')
  const progress = out.isMerged ? NO_PROGRESS : out.progress()
  const onCopied = (copied: number) => progress.report(() => `${STDOUT_NAME}: ${formatMegabytes(copied)} copied`)
  const content = await requestContent(client, options, encoding, onCopied)
  let bytes = 0
  const written = async function* () {
    for await (const chunk of content) {
      await binary(chunk).catch(rethrowIoError(`${STDOUT_NAME} cannot be written`))
      bytes += chunk.length
      yield chunk
    }
  }
  const summary = await encoding.verify(written()).catch((error) => rethrowBackupFailure(client, error))
  return { ...summary, bytes, corrupt: options.skipsCorrupt ? await countCorrupt(client) : 0 }
}

/** Checks that no warning has become a part of a backup whose stream is also standard error. @throws INVALID_OPTION */
const checkNoNotice = (out: Output): void => {
  if (!out.hasPrintedNotice()) return
  const problem = `a warning has damaged the backup, because standard error goes to ${STDOUT_NAME}, too`
  throw usageError('file', `${problem}. Leave out 2>&1, and back up again`)
}

/**
 * Backs up a region, and prints a summary: to standard error, if standard output has the backup. If both are one stream,
 * it prints none, because that would become a part of the backup.
 */
export const backUp = async (client: AdminClient, options: BackupOptions, out: Output): Promise<void> => {
  const { file, recipients } = options
  const isPiped = file === '-'
  const encoding = recipients ? ageEncoding(recipients) : plainEncoding
  const { header, rows, bytes, corrupt } = await (isPiped ? writeToStdout : writeToFile)(client, options, encoding, out)
  if (corrupt > 0) out.notice(`the backup lacks corrupt records: ${corrupt}`)
  if (isPiped && out.isMerged) {
    // Leaving a region's directory can still cause a warning.
    await client.close()
    return checkNoNotice(out)
  }
  const ringNote = header.sealed ? `, encrypted with key ${header.sealed.key}` : ''
  const ageNote = recipients ? `, encrypted to age recipients: ${recipients.count}` : ''
  const fields = { file, ...header, rows, bytes, ...(recipients && { recipients: recipients.count }) }
  const text = `${rows} rows of ${JSON.stringify(header.region)}, ${bytes} bytes${ringNote}${ageNote}`
  if (isPiped) out.notice(out.isJson ? JSON.stringify(fields) : `${STDOUT_NAME}: ${text}`)
  else out.result(fields, () => `${file}: ${text}`)
}
