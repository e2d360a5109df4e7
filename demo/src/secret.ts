/** Creates and reads the files that hold the demo's secrets. */
import { randomBytes } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'

/** Creates a random secret that only the owner of the file can read, unless the file exists. */
export const makeSecret = (file: string): void => {
  try {
    writeFileSync(file, `${randomBytes(32).toString('base64url')}\n`, { flag: 'wx', mode: 0o600 })
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error
  }
}

export const readSecret = (file: string): string => readFileSync(file, 'utf8').trim()
