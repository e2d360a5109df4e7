/**
 * Simulates the files of version stamps in a shared directory. The owner of a shard changes a session's stamp on every
 * write, and other processes compare the stamp before they use a cached copy. Faults can fill, break or delete the
 * files.
 */
import type { MarkFile, MarkFiles } from '@sojourn/core/internal'

interface Inode {
  marks: Uint32Array
}

export class StampDisk {
  readonly #files = new Map<string, Inode>()
  /** A `full` disk can still shorten and remove files, and a `broken` one can only read them. */
  state: 'sound' | 'full' | 'broken' = 'sound'
  /** Called before each write to a file. It may kill the writer. */
  writing: ((writer: object) => void) | undefined

  /** Unlinks all files. Processes can still use the ones that they have open. */
  deleteAll(): void {
    this.#files.clear()
  }

  /** Returns the file API for one process. */
  of(host: { isAlive(): boolean }): MarkFiles {
    const canTruncate = () => host.isAlive() && this.state !== 'broken'
    const opened = (inode: Inode): MarkFile => ({
      read: (index) => inode.marks[index],
      write: (marks, index, count) => {
        this.writing?.(host)
        if (!host.isAlive() || this.state !== 'sound') return false
        inode.marks.set(marks.subarray(index, index + count), index)
        return true
      },
      truncate(count) {
        if (canTruncate()) inode.marks = inode.marks.slice(0, count)
        return canTruncate()
      },
      close() {},
    })
    return {
      create: (member, marks) => {
        if (this.state !== 'sound') return undefined
        this.#files.set(member, { marks: marks.slice() })
        return opened(this.#files.get(member)!)
      },
      open: (member) => (this.#files.has(member) ? opened(this.#files.get(member)!) : undefined),
      remove: (member) => {
        if (canTruncate()) this.#files.delete(member)
        return !this.#files.has(member)
      },
    }
  }
}
