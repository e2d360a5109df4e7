/** `sojourn backup` copies a region's records to a file. */
import { once } from 'node:events'
import { createWriteStream, existsSync, renameSync, rmSync } from 'node:fs'
import { dirname } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { SojournError } from '@sojourn/core/internal'
import { syncDirectory } from '@sojourn/server/parts'
import type { AdminClient } from './admin-client.js'
import type { AgeRecipients } from './age.js'
import { encryptedCopy, plainCopy } from './backup-copy.js'
import { counted, failed, megabytes, percent, readCounted } from './counted.js'
import { EXIT } from './exit-codes.js'
import type { Output } from './output.js'

export interface BackupOptions {
  /** The new file. */
  readonly file: string
  /** Recipients of the encrypted file. Without them, the region's key ring encrypts it, if there is one. */
  readonly recipients?: AgeRecipients | undefined
  readonly isJson: boolean
  readonly isQuiet: boolean
}

const BROKEN_OFF = 'the backup broke off, because the connection was lost or the server could not read a shard'

/** Tells a failure of the server from one of the file. @throws CONNECTION_LOST, STORE_FAILED */
const copyFailed =
  (draft: string) =>
  (cause: NodeJS.ErrnoException): never => {
    if (cause.code === 'ECONNRESET') throw new SojournError('CONNECTION_LOST', BROKEN_OFF, { cause })
    return failed(`${draft} cannot be written`)(cause)
  }

/** Backs up a region. The file gets its name after it was written and read back. */
export const backUp = async (
  client: AdminClient,
  { file, recipients, isJson, isQuiet }: BackupOptions,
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
  try {
    // A client that joins a region may act as another user until it is closed.
    await once(to, 'open').catch(copyFailed(draft))
    const from = await client.open('backup', recipients ? { seal: 'none' } : {})
    const copied = (bytes: number) => progress.report(() => `${file}: ${megabytes(bytes)} copied`)
    await pipeline(from, (stream) => copy.written(counted(stream, copied)), to).catch(copyFailed(draft))
    await client.close()
    const readBack = (bytes: number) => progress.report(() => `${file}: ${percent(bytes, to.bytesWritten)} read back`)
    const { header, rows } = await copy
      .check(readCounted(draft, readBack))
      .catch(failed(`${draft} cannot be read back`))
    progress.end()
    renameSync(draft, file)
    syncDirectory(dirname(file))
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
