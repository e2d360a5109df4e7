/** Helpers for the small files in a data directory: atomic writes, tolerant reads, and errors that name the remedy. */
import { closeSync, fsyncSync, openSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { errorMessage, SojournError, tryOrUndefined } from '@sojourn/core/internal'

/** Matches the system's message as well as its code, because LevelDB's errors carry only the message. */
const PERMISSION_DENIED = /\bEACCES\b|Permission denied/
const OWNERSHIP_HINT =
  '. The user of this process may not use it. If the app has run as another user, such as root, stop it and give the whole directory back with `chown -R`'

/** Windows refuses to replace a file while another process, or a virus scanner, reads it. */
const REPLACE_ATTEMPTS = process.platform === 'win32' ? 50 : 1
const REPLACE_PAUSE_MS = 10

/**
 * Creates the error for a file that cannot be used, with the remedy if there is a common one.
 * @example throw fileError(`${path} cannot be read`, cause)
 */
export const fileError = (description: string, cause: unknown): SojournError => {
  if (cause instanceof SojournError) return cause
  const text = errorMessage(cause)
  const hint = PERMISSION_DENIED.test(text) ? OWNERSHIP_HINT : ''
  return new SojournError('STORE_FAILED', `${description} (${text})${hint}`, { cause })
}

/** Uses an open file, and closes it afterwards. */
export const withDescriptor = <T>(file: number, use: (file: number) => T): T => {
  try {
    return use(file)
  } finally {
    closeSync(file)
  }
}

/**
 * Returns the text of a file, or undefined if it does not exist.
 * @example readIfExists('./data/members.json') ?? '{}'
 * @throws STORE_FAILED
 */
export const readIfExists = (path: string): string | undefined => {
  try {
    return readFileSync(path, 'utf8')
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code === 'ENOENT') return undefined
    throw fileError(`${path} cannot be read`, cause)
  }
}

/**
 * Replaces a file atomically, by writing a draft and renaming it.
 * @example writeWhole('./data/members.json', '{}')
 * @param draftSuffix a unique suffix for the draft, if several processes may write at the same time
 * @param isSynced false for a file that need not survive a restart
 * @throws STORE_FAILED
 */
export const writeWhole = (path: string, text: string, draftSuffix = 'new', isSynced = true): void => {
  const draft = `${path}.${draftSuffix}`
  try {
    // Remove any draft that a crash left, because it would keep its old mode.
    rmSync(draft, { force: true })
    withDescriptor(openSync(draft, 'w', 0o600), (file) => {
      writeFileSync(file, text)
      if (isSynced) fsyncSync(file)
    })
    renameWithRetries(draft, path)
    if (isSynced) syncDirectory(dirname(path))
  } catch (cause) {
    tryOrUndefined(() => rmSync(draft))
    throw fileError(`${path} cannot be written`, cause)
  }
}

const renameWithRetries = (draft: string, path: string): void => {
  for (let attempt = 1; attempt < REPLACE_ATTEMPTS; attempt++) {
    if (tryOrUndefined(() => renameSync(draft, path) ?? true)) return
    // Sleep synchronously.
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, REPLACE_PAUSE_MS)
  }
  renameSync(draft, path)
}

/**
 * Syncs a directory, so that new names in it survive a power failure. Ignored where it is not supported.
 * @example syncDirectory('./data')
 */
export const syncDirectory = (path: string): void =>
  // Windows cannot open directories.
  tryOrUndefined(() => withDescriptor(openSync(path, 'r'), fsyncSync))
