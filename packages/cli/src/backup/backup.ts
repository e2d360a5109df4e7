/** `sojourn backup` copies a region's records to a file. */
import { once } from 'node:events'
import { createWriteStream, existsSync, renameSync, rmSync } from 'node:fs'
import { dirname } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { isSojournError, SojournError } from '@sojourn/core/internal'
import { syncDirectory } from '@sojourn/server/parts'
import type { AdminClient } from '../admin/admin-client.js'
import { EXIT } from '../exit-codes.js'
import { counted, failed, megabytes, percent, readCounted } from '../terminal/counted.js'
import type { Output } from '../terminal/output.js'
import type { AgeRecipients } from './age.js'
import { encryptedCopy, plainCopy } from './backup-copy.js'

export interface BackupOptions {
  /** The new file. */
  readonly file: string
  /** Recipients of the encrypted file. Without them, the region's key ring encrypts it, if there is one. */
  readonly recipients?: AgeRecipients | undefined
  /** True to leave out corrupt records, instead of failing. */
  readonly skipsCorrupt?: boolean
  readonly isJson: boolean
  readonly isQuiet: boolean
}

const BROKEN_OFF = 'the backup broke off, because the connection was lost or the server could not read a shard'

/** The number of records that the region has found corrupt, and not repaired; 0 if it does not answer. */
const corruptIn = async (client: AdminClient): Promise<number> => {
  const totals = (await client.ask('status', {}).catch(() => undefined))?.replica.totals
  return totals ? totals.corrupt - totals.repaired.corrupt : 0
}

/** Explains why a backup broke off, which its stream cannot say. @throws STORE_CORRUPT, CONNECTION_LOST, or the error */
export const explainBreak = async (client: AdminClient, cause: unknown): Promise<never> => {
  const isReset = (cause as NodeJS.ErrnoException).code === 'ECONNRESET'
  const corrupt = isReset || isSojournError(cause, 'STORE_CORRUPT') ? await corruptIn(client) : 0
  if (corrupt <= 0) throw isReset ? new SojournError('CONNECTION_LOST', BROKEN_OFF, { cause }) : cause
  const remedy = 'Try again when peers have repaired them, or save the others with `sojourn backup --skip-corrupt`'
  throw new SojournError('STORE_CORRUPT', `the backup would lack corrupt records: ${corrupt}. ${remedy}`, { cause })
}

/** Backs up a region. The file gets its name after it was written and read back. */
export const backUp = async (
  client: AdminClient,
  { file, recipients, skipsCorrupt, isJson, isQuiet }: BackupOptions,
  out: Output,
): Promise<number> => {
  if (existsSync(file))
    throw new SojournError('INVALID_OPTION', `${file} exists already. Give another name`, { option: 'file' })
  const draft = `${file}.part`
  // The file contains sessions, so only its owner may read it. An existing draft may have other permissions.
  rmSync(draft, { force: true })
  const copy = recipients ? encryptedCopy(recipients) : plainCopy
  const progress = out.progress(isQuiet)
  const to = createWriteStream(draft, { flags: 'wx', mode: 0o600, flush: true })
  const unwritten = failed(`${draft} cannot be written`)
  try {
    // A client that joins a region may act as another user until it is closed.
    await once(to, 'open').catch(unwritten)
    const from = await client.open('backup', { seal: recipients && 'none', corrupt: skipsCorrupt ? 'skip' : undefined })
    const copied = (bytes: number) => progress.report(() => `${file}: ${megabytes(bytes)} copied`)
    await pipeline(from, (stream) => copy.written(counted(stream, copied)), to)
      .catch((error) => explainBreak(client, error))
      .catch(unwritten)
    const corrupt = skipsCorrupt ? await corruptIn(client) : 0
    await client.close()
    const readBack = (bytes: number) => progress.report(() => `${file}: ${percent(bytes, to.bytesWritten)} read back`)
    const { header, rows } = await copy
      .check(readCounted(draft, readBack))
      .catch(failed(`${draft} cannot be read back`))
    progress.end()
    renameSync(draft, file)
    syncDirectory(dirname(file))
    if (corrupt > 0) out.aside(`the backup lacks corrupt records: ${corrupt}`)
    if (isJson)
      out.json({ file, ...header, rows, bytes: to.bytesWritten, ...(recipients && { recipients: recipients.count }) })
    else {
      const sealed = header.sealed ? `, sealed with key ${header.sealed.key}` : ''
      const encrypted = recipients ? `, encrypted to age recipients: ${recipients.count}` : ''
      out.text(
        `${file}: ${rows} rows of ${JSON.stringify(header.region)}, ${to.bytesWritten} bytes${sealed}${encrypted}`,
      )
    }
    return EXIT.ok
  } catch (error) {
    progress.end()
    to.destroy()
    await client.close()
    rmSync(draft, { force: true })
    throw error
  }
}
