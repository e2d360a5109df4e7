/** Keeps the marks of each process in a file beside its socket. */
import { closeSync, constants, fstatSync, ftruncateSync, openSync, readSync, rmSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import type { MarkFile, MarkFiles } from '@sojourn/core/internal'
import { tried } from '@sojourn/store'
import { STAMP_FILE_LENGTH } from '@sojourn/wire'

const MARK_BYTES = Uint32Array.BYTES_PER_ELEMENT
const { O_RDWR, O_CREAT, O_TRUNC, O_NOATIME = 0 } = constants

/** The name of such a file, with the id of its process. */
export const STAMP_FILE = /^([0-9a-f]+)\.marks$/

/** The files are never synced, because no copy outlives the machine. */
export const stampFilesIn = (directory: string): MarkFiles => {
  const pathOf = (member: string) => join(directory, `${member}.marks`)
  const open = (member: string, flags: number): OpenMarkFile | undefined => {
    const openWith = (more: number) => tried(() => new OpenMarkFile(openSync(pathOf(member), flags | more, 0o600)))
    // Otherwise, the first read after each write updates the inode. Only the file's owner may ask for it.
    return openWith(O_NOATIME) ?? openWith(0)
  }
  const remove = (member: string) => tried(() => rmSync(pathOf(member), { force: true }) ?? true) === true
  return {
    create(member, marks) {
      const file = open(member, O_RDWR | O_CREAT | O_TRUNC)
      // Written whole, so that later writes need no new space.
      if (file?.write(marks, 0, marks.length) && file.writeInode()) return file
      file?.close()
      remove(member)
      return undefined
    },
    open(member) {
      const file = open(member, O_RDWR)
      if (!file?.isCopy) return file
      file.close()
      return undefined
    },
    remove,
  }
}

const read = new Uint32Array(1)

class OpenMarkFile implements MarkFile {
  readonly #fd: number

  constructor(fd: number) {
    this.#fd = fd
  }

  get #inode(): number | undefined {
    return tried(() => Number(BigInt.asUintN(32, fstatSync(this.#fd, { bigint: true }).ino)))
  }

  /** The number of its inode follows the marks. Returns false if it cannot be written. */
  writeInode(): boolean {
    const inode = Uint32Array.of(this.#inode ?? 0)
    return tried(() => writeSync(this.#fd, inode, 0, MARK_BYTES, STAMP_FILE_LENGTH * MARK_BYTES)) === MARK_BYTES
  }

  /** True if a tool has put a copy in its place, whose marks never change. An earlier version writes no inode. */
  get isCopy(): boolean {
    const written = this.read(STAMP_FILE_LENGTH)
    return written !== undefined && written !== this.#inode
  }

  read(index: number): number | undefined {
    return tried(() => readSync(this.#fd, read, 0, MARK_BYTES, index * MARK_BYTES)) === MARK_BYTES ? read[0] : undefined
  }

  write(marks: Uint32Array, index: number, count: number): boolean {
    const [at, bytes] = [index * MARK_BYTES, count * MARK_BYTES]
    return tried(() => writeSync(this.#fd, marks, at, bytes, at)) === bytes
  }

  truncate(count: number): boolean {
    return tried(() => ftruncateSync(this.#fd, count * MARK_BYTES) ?? true) === true
  }

  close(): void {
    tried(() => closeSync(this.#fd))
  }
}
