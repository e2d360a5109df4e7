/**
 * Stores a process's *generations* in a file beside its socket. A generation is a number that changes with a session,
 * so other processes on the machine can validate their cache entries with one read of this file (ADR 26).
 */
import { closeSync, constants, fstatSync, ftruncateSync, openSync, readSync, rmSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import type { GenerationFile, GenerationFiles } from '@sojourn/core/internal'
import { tryOrUndefined } from '@sojourn/core/internal'
import { GENERATION_FILE_LENGTH } from '@sojourn/wire'

const GENERATION_BYTES = Uint32Array.BYTES_PER_ELEMENT
const { O_RDWR, O_CREAT, O_TRUNC, O_NOATIME = 0 } = constants

/** Implements `GenerationFiles`. Nothing is synced, as no cache entry survives a reboot. */
export const generationFilesIn = (directory: string): GenerationFiles => {
  const pathOf = (member: string) => join(directory, `${member}.marks`)
  const open = (member: string, flags: number): OpenGenerationFile | undefined => {
    const openWith = (extraFlags: number) =>
      tryOrUndefined(() => new OpenGenerationFile(openSync(pathOf(member), flags | extraFlags, 0o600)))
    // Without O_NOATIME, the first read after each write updates the inode. Only the file's owner may set it.
    return openWith(O_NOATIME) ?? openWith(0)
  }
  const remove = (member: string) => tryOrUndefined(() => rmSync(pathOf(member), { force: true }) ?? true) === true
  return {
    create(member, generations) {
      const file = open(member, O_RDWR | O_CREAT | O_TRUNC)
      // The whole file is written now, so that later writes succeed on a full disk.
      if (file?.write(generations, 0, generations.length) && file.writeInode()) return file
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

const readBuffer = new Uint32Array(1)

class OpenGenerationFile implements GenerationFile {
  readonly #fd: number

  constructor(fd: number) {
    this.#fd = fd
  }

  get #inode(): number | undefined {
    return tryOrUndefined(() => Number(BigInt.asUintN(32, fstatSync(this.#fd, { bigint: true }).ino)))
  }

  /** Appends the file's inode number to the generations, for {@link isCopy}. Returns false if that fails. */
  writeInode(): boolean {
    return this.write(Uint32Array.of(this.#inode ?? 0), 0, 1, GENERATION_FILE_LENGTH)
  }

  /** True if a tool has replaced the file with a copy, whose generations never change. */
  get isCopy(): boolean {
    const storedInode = this.read(GENERATION_FILE_LENGTH)
    return storedInode !== undefined && storedInode !== this.#inode
  }

  read(index: number): number | undefined {
    return tryOrUndefined(() => readSync(this.#fd, readBuffer, 0, GENERATION_BYTES, index * GENERATION_BYTES)) ===
      GENERATION_BYTES
      ? readBuffer[0]
      : undefined
  }

  write(generations: Uint32Array, index: number, count: number, indexInFile = index): boolean {
    const offset = index * GENERATION_BYTES
    const bytes = count * GENERATION_BYTES
    return (
      tryOrUndefined(() => writeSync(this.#fd, generations, offset, bytes, indexInFile * GENERATION_BYTES)) === bytes
    )
  }

  truncate(count: number): boolean {
    return tryOrUndefined(() => ftruncateSync(this.#fd, count * GENERATION_BYTES) ?? true) === true
  }

  close(): void {
    tryOrUndefined(() => closeSync(this.#fd))
  }
}
