/**
 * Simulates the files of version stamps in a shared directory. The owner of a shard changes a session's stamp on every
 * write, and other processes compare the stamp before they use a cache entry. Faults can fill, break or delete the
 * files. The storage port calls version stamps marks.
 */
import type { MarkFile, MarkFiles } from '@sojourn/core/internal'

/** The contents of a file, which stay usable after it is unlinked. */
interface Inode {
  stamps: Uint32Array
}

export class StampDisk {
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
  filesFor(host: { isAlive(): boolean }): MarkFiles {
    const canTruncate = () => host.isAlive() && this.state !== 'broken'
    const handleOf = (inode: Inode): MarkFile => ({
      read: (index) => inode.stamps[index],
      write: (stamps, index, count) => {
        this.beforeWrite?.(host)
        if (!host.isAlive() || this.state !== 'sound') return false
        inode.stamps.set(stamps.subarray(index, index + count), index)
        return true
      },
      truncate(count) {
        if (canTruncate()) inode.stamps = inode.stamps.slice(0, count)
        return canTruncate()
      },
      close() {},
    })
    return {
      create: (member, stamps) => {
        if (this.state !== 'sound') return undefined
        this.#files.set(member, { stamps: stamps.slice() })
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
