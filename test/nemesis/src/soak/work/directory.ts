/** Observes the data directory of a running server: counts LevelDB's tables, measures the files, and takes snapshots. */
import { copyFileSync, mkdirSync, readdirSync, rmSync, statSync, watch } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { until } from '../../pause.js'

const IDLE_MS = 500

const namesIn = (directory: string): string[] => readdirSync(directory, { recursive: true, encoding: 'utf8' })

/** Returns the size of each file, by its relative path. */
export const filesIn = (directory: string): Map<string, number> =>
  new Map(
    namesIn(directory).flatMap((name) => {
      const stats = statSync(join(directory, name), { throwIfNoEntry: false })
      return stats?.isFile() ? [[name, stats.size] as const] : []
    }),
  )

/** Counts the tables that LevelDB creates. It numbers them in rising order. */
export class TableCounter {
  count = 0
  #lastNumber = 0
  #onTable = () => {}

  constructor(directory: string) {
    watch(join(directory, namesIn(directory).find((name) => basename(name) === 'rows')!), (_, name) => {
      const number = name?.endsWith('.ldb') ? Number.parseInt(name, 10) : 0
      if (number <= this.#lastNumber) return
      this.#lastNumber = number
      this.count++
      this.#onTable()
    })
  }

  /** Resolves with true when the count reaches `wanted`, and with false if LevelDB becomes idle first. */
  reaches(wanted: number): Promise<boolean> {
    return new Promise((resolve) => {
      const timer = setTimeout(resolve, IDLE_MS, false)
      this.#onTable = () => (this.count >= wanted ? resolve(true) : timer.refresh())
      this.#onTable()
    })
  }
}

/** Copies the files as a crash would leave them. It tries again if LevelDB's threads have changed one meanwhile. */
export const takeSnapshot = (directory: string, target: string): Promise<void> =>
  until('the files to stop changing', () => {
    const files = filesIn(directory)
    rmSync(target, { recursive: true, force: true })
    try {
      for (const name of files.keys()) {
        // Closing a descriptor of this file would release the server's lock.
        if (basename(name) === 'LOCK') continue
        mkdirSync(dirname(join(target, name)), { recursive: true, mode: 0o700 })
        copyFileSync(join(directory, name), join(target, name))
      }
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return false
      throw error
    }
    return isDeepStrictEqual(files, filesIn(directory))
  })
