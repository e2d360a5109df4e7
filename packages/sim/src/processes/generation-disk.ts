/**
 * Simulates the generation files in a shared directory. The owner of a shard changes a session's generation on every
 * write, and other processes compare the generation before they use a cache entry. Faults can fill, break or delete the
 * files. The storage port calls generations `marks`.
 */
import type { GenerationFile, GenerationFiles } from '@sojourn/core/internal'

/** The contents of a file, which stay usable after it is unlinked. */
interface Inode {
  generations: Uint32Array
}

export class GenerationDisk {
  readonly #files = new Map<string, Inode>()
  /** `sound` is healthy. A `full` disk can still shorten and remove files, and a `broken` one can only read them. */
  state: 'sound' | 'full' | 'broken' = 'sound'
  /** Called before each write to a file. It may kill the writer. */
  beforeWrite: ((writer: object) => void) | undefined

  /** Unlinks all files. Processes can still use the ones that they have open. */
  deleteAll(): void {
    this.#files.clear()
  }

  /** Returns the file API for one process. */
  filesFor(host: { isAlive(): boolean }): GenerationFiles {
    const canTruncate = () => host.isAlive() && this.state !== 'broken'
    const handleOf = (inode: Inode): GenerationFile => ({
      read: (index) => inode.generations[index],
      write: (generations, index, count) => {
        this.beforeWrite?.(host)
        if (!host.isAlive() || this.state !== 'sound') return false
        inode.generations.set(generations.subarray(index, index + count), index)
        return true
      },
      truncate(count) {
        if (canTruncate()) inode.generations = inode.generations.slice(0, count)
        return canTruncate()
      },
      close() {},
    })
    return {
      create: (member, generations) => {
        if (this.state !== 'sound') return undefined
        this.#files.set(member, { generations: generations.slice() })
        return handleOf(this.#files.get(member)!)
      },
      open: (member) => (this.#files.has(member) ? handleOf(this.#files.get(member)!) : undefined),
      remove: (member) => {
        if (canTruncate()) this.#files.delete(member)
        return !this.#files.has(member)
      },
    }
  }
}
