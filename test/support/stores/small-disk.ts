/** A very small file system to fill: a tmpfs, if this process may mount one. */
import { execFileSync } from 'node:child_process'
import { appendFileSync, mkdtempSync, rmdirSync, rmSync, statfsSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll } from 'vitest'

export interface SmallDisk {
  readonly directory: string
  /** Fills the space, leaving this many pages (4 KiB). */
  fill(pagesLeft: number): void
  /** Frees the space again. */
  free(): void
}

const PAGE_BYTES = 4_096

/** Mounted during the tests of a file. Undefined if this process may not mount; then tests must be skipped. */
export const mountSmall = (bytes: number): SmallDisk | undefined => {
  const directory = mkdtempSync(join(tmpdir(), 'sojourn-small-'))
  try {
    execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${bytes},mode=700`, 'tmpfs', directory], { stdio: 'pipe' })
  } catch {
    rmdirSync(directory)
    return undefined
  }
  afterAll(() => {
    execFileSync('umount', ['--lazy', directory])
    rmdirSync(directory)
  })
  const ballast = join(directory, 'ballast')
  return {
    directory,
    fill(pagesLeft) {
      const { bavail, bsize } = statfsSync(directory)
      try {
        appendFileSync(ballast, Buffer.alloc(Math.max(0, bavail * bsize - pagesLeft * PAGE_BYTES)))
      } catch (error) {
        // A running store has taken some of the space meanwhile.
        if ((error as NodeJS.ErrnoException).code !== 'ENOSPC') throw error
      }
    },
    free: () => rmSync(ballast, { force: true }),
  }
}
