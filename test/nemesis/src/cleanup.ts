import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

/** Registers a cleanup, which runs before all earlier ones. Returns a function that withdraws it. */
export const atExit = (cleanUp: () => unknown): (() => void) => {
  const listener = () => {
    try {
      cleanUp()
    } catch (error) {
      console.error('A cleanup has failed:', error)
    }
  }
  process.prependListener('exit', listener)
  return () => void process.off('exit', listener)
}

/** Makes an empty directory, which lasts until the exit. */
export const scratchDirectory = (name: string): string => {
  const path = mkdtempSync(join(tmpdir(), `sojourn-${name}-`))
  atExit(() => rmSync(path, { recursive: true, force: true, maxRetries: 5 }))
  return path
}
