/** The data directory of a region, on its own file system if that is requested and permitted. */

import { execFileSync } from 'node:child_process'
import {
  closeSync,
  cpSync,
  existsSync,
  fstatSync,
  ftruncateSync,
  mkdirSync,
  openSync,
  rmSync,
  writeSync,
} from 'node:fs'
import { join } from 'node:path'
import { atExit } from './cleanup.js'

/** Enough for the data of a run, but small enough to fill quickly. */
const SMALL_BYTES = 96 * 1024 * 1024
const FILLER = 'filler'
const BLOCK = Buffer.alloc(1024 * 1024)

export class Directory {
  /** The directory for `sojourn serve`. */
  readonly path: string
  readonly #root: string
  readonly #backup: string
  #isMounted = false
  /** The time of the backup in milliseconds of the run; undefined without a backup. */
  backedUpAt: number | undefined

  constructor(parent: string, region: string) {
    this.#root = join(parent, region)
    this.path = join(this.#root, 'data')
    this.#backup = join(parent, `${region}-backup`)
    mkdirSync(this.#root, { recursive: true })
  }

  get isSmall(): boolean {
    return this.#isMounted
  }

  /** Mounts a small file system. Returns the reason if that is impossible. */
  mount(): string | undefined {
    try {
      execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${SMALL_BYTES},mode=0700`, 'sojourn-nemesis', this.#root], {
        stdio: ['ignore', 'ignore', 'pipe'],
      })
    } catch (error) {
      const { stderr, message } = error as { stderr?: Buffer; message: string }
      return stderr?.toString().trim() || message
    }
    this.#isMounted = true
    atExit(() => this.unmount(false))
    return undefined
  }

  /** Undoes {@link mount}. `keep`: keeps the content as ordinary files. */
  unmount(keep: boolean): void {
    if (!this.#isMounted) return
    const kept = `${this.#root}-kept`
    if (keep && existsSync(this.path)) cpSync(this.path, kept, { recursive: true })
    execFileSync('umount', ['--lazy', this.#root], { stdio: 'ignore' })
    this.#isMounted = false
    if (existsSync(kept)) {
      cpSync(kept, this.path, { recursive: true })
      rmSync(kept, { recursive: true })
    }
  }

  /** Fills the file system, leaving this many bytes. */
  fill(left: number): void {
    const fd = openSync(join(this.#root, FILLER), 'w')
    try {
      for (const size of [BLOCK.length, 4_096, 1])
        try {
          for (;;) writeSync(fd, BLOCK, 0, size)
        } catch (error) {
          if ((error as NodeJS.ErrnoException).code !== 'ENOSPC') throw error
        }
      ftruncateSync(fd, Math.max(0, fstatSync(fd).size - left))
    } finally {
      closeSync(fd)
    }
  }

  free(): void {
    rmSync(join(this.#root, FILLER), { force: true })
  }

  empty(): void {
    rmSync(this.path, { recursive: true, force: true })
  }

  /** Copies the directory. The region must not be running. */
  backUp(at: number): void {
    rmSync(this.#backup, { recursive: true, force: true })
    cpSync(this.path, this.#backup, { recursive: true, preserveTimestamps: true })
    this.backedUpAt = at
  }

  restore(): void {
    this.empty()
    cpSync(this.#backup, this.path, { recursive: true, preserveTimestamps: true })
  }
}
