/**
 * Helpers for NDJSON files (one JSON value per line) that several processes on one machine may append to. The file sink
 * and the directory archive use them.
 */
import { type FileHandle, mkdir, open } from 'node:fs/promises'
import { dirname } from 'node:path'
import { SojournError } from '@sojourn/core/internal'

export const NEWLINE = 0x0a

/** Characters that `JSON.stringify` does not escape, but that can control a terminal or reorder a line. */
const CONTROL_CHARACTERS = /[\u007f-\u009f\u2028-\u202e\u2066-\u2069]/g
const escapeControl = (control: string): string => `\\u${control.charCodeAt(0).toString(16).padStart(4, '0')}`

export const jsonLines = (values: readonly object[]): string =>
  values.map((value) => `${JSON.stringify(value).replace(CONTROL_CHARACTERS, escapeControl)}\n`).join('')

/** A `catch` handler that ignores ENOENT, because another process may have rotated or deleted the file. */
export const ignoreMissing = (error: NodeJS.ErrnoException): undefined => {
  if (error.code !== 'ENOENT') throw error
}

/** Uses a file once it is open, and closes it afterwards. */
export const withFile = async <T>(opening: Promise<FileHandle>, use: (file: FileHandle) => Promise<T>): Promise<T> => {
  const file = await opening
  try {
    return await use(file)
  } finally {
    await file.close()
  }
}

export const makeDirectory = (path: string) => mkdir(path, { recursive: true, mode: 0o700 })

/** Appends the values in a single write, so that other processes cannot interleave, and syncs the file. */
export const appendLines = (path: string, values: readonly object[], mode = 0o600): Promise<void> =>
  withFile(open(path, 'a+', mode), async (file) => {
    const { size } = await file.stat()
    // A crash or a full disk may have left a partial line. Terminate it, so that it does not corrupt the next one.
    const isTorn = size > 0 && (await file.read(Buffer.alloc(1), 0, 1, size - 1)).buffer[0] !== NEWLINE
    const bytes = Buffer.from(`${isTorn ? '\n' : ''}${jsonLines(values)}`)
    if ((await file.write(bytes)).bytesWritten < bytes.length) throw new SojournError('SINK_FAILED', 'the disk is full')
    await file.datasync()
    // A new file is durable only once its directory is synced too.
    if (size === 0 && process.platform !== 'win32') await withFile(open(dirname(path), 'r'), (folder) => folder.sync())
  })
