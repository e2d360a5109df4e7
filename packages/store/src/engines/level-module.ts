/** Loads LevelDB at its first use, because it is a native module, which clients and regions in databases do not need. */
import type { Level } from 'level'
import { fileError } from '../directory/small-files.js'

/** In Node.js, `Level` is LevelDB. Its types leave out the methods that browsers lack. */
type LevelDb = typeof Level & { repair(directory: string): Promise<void> }

/**
 * A program that changes its user calls this first, if that user may not read the code.
 * @example await loadLevel()
 * @throws STORE_FAILED
 */
export const loadLevel = async (): Promise<LevelDb> => {
  try {
    return (await import('level')).Level as LevelDb
  } catch (cause) {
    throw fileError("LevelDB's native module, which a directory needs, cannot be loaded", cause)
  }
}

export const codeOf = (error: unknown): string | undefined => (error as { code?: string } | undefined)?.code

/** An error of `open` wraps its reason. */
export const reasonOf = (error: unknown): unknown =>
  codeOf(error) === 'LEVEL_DATABASE_NOT_OPEN' ? ((error as Error).cause ?? error) : error

export const isLocked = (error: unknown): boolean => codeOf(reasonOf(error)) === 'LEVEL_LOCKED'
