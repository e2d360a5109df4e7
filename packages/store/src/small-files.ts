/** Reads and writes small files whole. */
import { closeSync, fchmodSync, fsyncSync, openSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { SojournError } from '@sojourn/core/internal'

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
    throw new SojournError('STORE_FAILED', `${path} cannot be read (${(cause as Error).message})`, { cause })
  }
}

/**
 * Writes a file atomically and syncs it.
 * @example writeWhole('./data/members.json', '{}')
 * @param writer tells the drafts apart if several processes may write at the same time
 * @throws STORE_FAILED
 */
export const writeWhole = (path: string, text: string, writer = 'new'): void => {
  const draft = `${path}.${writer}`
  try {
    const file = openSync(draft, 'w', 0o600)
    try {
      // A draft left by a crash keeps its former mode otherwise.
      fchmodSync(file, 0o600)
      writeFileSync(file, text)
      fsyncSync(file)
    } catch (error) {
      rmSync(draft, { force: true })
      throw error
    } finally {
      closeSync(file)
    }
    renameSync(draft, path)
    syncDirectory(dirname(path))
  } catch (cause) {
    throw new SojournError('STORE_FAILED', `${path} cannot be written (${(cause as Error).message})`, { cause })
  }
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
