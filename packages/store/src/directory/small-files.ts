/** Reads and writes small files whole, and explains the errors of files. */
import { closeSync, fsyncSync, openSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { SojournError } from '@sojourn/core/internal'

/** LevelDB's errors have only the system's text. */
const NOT_ALLOWED = /\bEACCES\b|Permission denied/
const OTHER_USER =
  '. The user of this process may not use it. If the app has run as another user, such as root, stop it and give the whole directory back with `chown -R`'

/** Windows refuses to replace a file while another process, or a virus scanner, reads it. */
const REPLACE_ATTEMPTS = process.platform === 'win32' ? 50 : 1
const REPLACE_PAUSE_MS = 10

/**
 * The error for a file that cannot be used, with the remedy if there is a usual one.
 * @example throw fileError(`${path} cannot be read`, cause)
 */
export const fileError = (what: string, cause: unknown): SojournError => {
  if (cause instanceof SojournError) return cause
  const text = cause instanceof Error ? cause.message : String(cause)
  return new SojournError('STORE_FAILED', `${what} (${text})${NOT_ALLOWED.test(text) ? OTHER_USER : ''}`, { cause })
}

/**
 * Undefined if the step throws, for callers that have another way, whatever the cause.
 * @example tried(() => readFileSync('/proc/self/stat', 'utf8')) ?? ''
 */
export const tried = <T>(step: () => T): T | undefined => {
  try {
    return step()
  } catch {
    return undefined
  }
}

/**
 * The text of a file, or undefined if it does not exist.
 * @example readIfThere('./data/members.json') ?? '{}'
 * @throws STORE_FAILED
 */
export const readIfThere = (path: string): string | undefined => {
  try {
    return readFileSync(path, 'utf8')
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code === 'ENOENT') return undefined
    throw fileError(`${path} cannot be read`, cause)
  }
}

/**
 * Writes a file that others see whole or not at all.
 * @example writeWhole('./data/members.json', '{}')
 * @param writer tells the drafts apart if several processes may write at the same time
 * @param isSynced false for a file that no restart needs
 * @throws STORE_FAILED
 */
export const writeWhole = (path: string, text: string, writer = 'new', isSynced = true): void => {
  const draft = `${path}.${writer}`
  try {
    // A draft that a crash has left would keep its mode.
    rmSync(draft, { force: true })
    const file = openSync(draft, 'w', 0o600)
    try {
      writeFileSync(file, text)
      if (isSynced) fsyncSync(file)
    } finally {
      closeSync(file)
    }
    replace(draft, path)
    if (isSynced) syncDirectory(dirname(path))
  } catch (cause) {
    tried(() => rmSync(draft))
    throw fileError(`${path} cannot be written`, cause)
  }
}

const replace = (draft: string, path: string): void => {
  for (let attempt = 1; attempt < REPLACE_ATTEMPTS; attempt++) {
    if (tried(() => renameSync(draft, path) ?? true)) return
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, REPLACE_PAUSE_MS)
  }
  renameSync(draft, path)
}

/**
 * Syncs a directory, so that new names in it survive a power failure. Ignored where it is not supported.
 * @example syncDirectory('./data')
 */
export const syncDirectory = (path: string): void => {
  let directory: number | undefined
  try {
    directory = openSync(path, 'r')
    fsyncSync(directory)
  } catch {
    // Windows cannot open directories.
  } finally {
    if (directory !== undefined) closeSync(directory)
  }
}
