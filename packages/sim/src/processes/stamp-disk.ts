/** The simulated files in which the processes of a directory mark changed sessions. */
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

  /** Processes keep the files that they have opened. */
  deleteAll(): void {
    this.#files.clear()
  }

  /** The files, as one process sees them. */
  of(host: { isAlive(): boolean }): MarkFiles {
    const mayShorten = () => host.isAlive() && this.state !== 'broken'
    const opened = (inode: Inode): MarkFile => ({
      read: (index) => inode.marks[index],
      write: (marks, index, count) => {
        this.writing?.(host)
        if (!host.isAlive() || this.state !== 'sound') return false
        inode.marks.set(marks.subarray(index, index + count), index)
        return true
      },
      truncate(count) {
        if (mayShorten()) inode.marks = inode.marks.slice(0, count)
        return mayShorten()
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
        if (mayShorten()) this.#files.delete(member)
        return !this.#files.has(member)
      },
    }
  }
}
