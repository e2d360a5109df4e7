/**
 * Loads LevelDB on first use, and classifies its errors. It is a native module, which clients and regions that use a
 * database do not need.
 */
import type { Level } from 'level'
import { fileError } from '../directory/small-files.js'

/** In Node.js, `Level` is LevelDB. Its types leave out the methods that browsers lack. */
type LevelDb = typeof Level & { repair(directory: string): Promise<void> }

let loaded: LevelDb | undefined

/**
 * Loads LevelDB. A program that drops its privileges calls this first, in case the new user cannot read the module.
 * @example await loadLevel()
 * @throws STORE_FAILED
 */
export const loadLevel = async (): Promise<LevelDb> => {
  try {
    loaded ??= (await import('level')).Level as LevelDb
    return loaded
  } catch (cause) {
    throw fileError("LevelDB's native module, which a directory needs, cannot be loaded", cause)
  }
}

export const codeOf = (error: unknown): string | undefined => (error as { code?: string } | undefined)?.code

/** Unwraps the cause of a failed `open`. */
export const unwrapOpenError = (error: unknown): unknown =>
  codeOf(error) === 'LEVEL_DATABASE_NOT_OPEN' ? ((error as Error).cause ?? error) : error

export const isLocked = (error: unknown): boolean => codeOf(unwrapOpenError(error)) === 'LEVEL_LOCKED'
