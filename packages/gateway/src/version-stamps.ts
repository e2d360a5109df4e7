/**
 * Publishes version stamps in a shared file, so that other processes on this machine can validate their cached copies
 * of sessions without a round trip (ADR 26).
 *
 * The file has one stamp for all sessions whose keys begin with the same 16 bits. A copy is handed out with its current
 * stamp. The stamp changes once a commit is in the journal, before any caller is answered. So a reader that still finds
 * the same stamp has the latest state, and no write waits for a reader.
 *
 * The port (`MarkFile`) and the protocol (`revision.mark`) call a stamp a mark.
 */
import type { MarkFile, MarkFiles, SessionKey } from '@sojourn/core/internal'
import type { HeldState } from '@sojourn/replica'
import { FIRST_STAMP, GRANTED_FLAG, type Pushed, STAMP_FILE_LENGTH, stampIndexOf } from '@sojourn/wire'
import { revisionOf } from './revision.js'

/**
 * How many changes of a session are pushed to a process after its last call about it. Its cache hits are not visible
 * here, so pushes must stop by themselves.
 */
const PUSHES_PER_CALL = 3

/** The connection of a process that validates its copies by their stamps. */
export interface StampReader {
  /** For each stamp index, how many more changes will be pushed to this process. */
  readonly pushesLeft: Uint8Array
  /** Sends an update to a cached copy. It is only an optimization, and may be dropped. */
  push(message: Pushed): void
  /** Called when stamps can no longer be written. The connection must then end. */
  onStampsLost(): void
}

/**
 * Returns the next stamp in Gray code, in which only one bit changes, so a read that overlaps the write sees either the
 * old or the new stamp. Skips 0, which is what a hole in the file reads as.
 */
const nextStamp = (stamp: number): number => {
  let count = stamp
  for (let shift = 1; shift < 32; shift *= 2) count ^= count >>> shift
  count = (count + 1) >>> 0 || 1
  return count ^ (count >>> 1)
}

export class VersionStamps {
  readonly #memberId: string
  readonly #onFileStuck: () => void
  /** Undefined if the region is stored in a database, and after a write has failed. */
  #files: MarkFiles | undefined
  /** The stamp file. It is created when the first reader connects. */
  #file: MarkFile | undefined
  /** The content of the file. Until the file exists, this has only its flags. */
  #stamps = new Uint32Array(FIRST_STAMP)
  /** For each index, 1 if some copy carries the current stamp. Other stamps need not change on a write. */
  #hasCopy = new Uint8Array()
  #stampsInUse = 0
  /**
   * True if the file can be neither written nor removed, so it wrongly tells the next owner that nothing was granted.
   */
  #isFileMisleading = false
  readonly #readers = new Set<StampReader>()

  /**
   * @param onFileStuck called once if the file can be neither written nor emptied, so copies stay valid until they time
   * out
   */
  constructor(memberId: string, onFileStuck: () => void) {
    this.#memberId = memberId
    this.#onFileStuck = onFileStuck
  }

  /** Must be called once the storage is connected. */
  use(files: MarkFiles | undefined): void {
    this.#files = files
  }

  /** Undefined if this process cannot use stamp files. */
  get files(): MarkFiles | undefined {
    return this.#files
  }

  /** Creates the file if necessary. Returns false if another process would not be able to open it. */
  prepare(): boolean {
    if (this.#files && this.#file === undefined) {
      const stamps = new Uint32Array(STAMP_FILE_LENGTH).fill(1)
      stamps.set(this.#stamps)
      this.#file = this.#files.create(this.#memberId, stamps)
      if (this.#file === undefined) return false
      this.#stamps = stamps
      this.#hasCopy = new Uint8Array(STAMP_FILE_LENGTH)
    }
    const opened = this.#files?.open(this.#memberId)
    opened?.close()
    return opened !== undefined
  }

  enter(reader: StampReader): void {
    this.#readers.add(reader)
  }

  leave(reader: StampReader): void {
    this.#readers.delete(reader)
  }

  /** True if any copy may still be valid. */
  get hasGrants(): boolean {
    return this.#stampsInUse > 0
  }

  isGranted(key: SessionKey): boolean {
    return this.#hasCopy[stampIndexOf(key)] === 1
  }

  /** Returns the stamp for a copy of the session's latest state, which must already be in the journal. */
  grant(key: SessionKey, reader: StampReader): number | undefined {
    const index = stampIndexOf(key)
    reader.pushesLeft[index] = PUSHES_PER_CALL
    return this.#useStamp(index)
  }

  #useStamp(index: number): number | undefined {
    if (this.#file === undefined) return undefined
    if (this.#hasCopy[index] === 0) this.#stampsInUse++
    this.#hasCopy[index] = 1
    return this.#stamps[index]
  }

  /** Stops pushes to a reader that is changing the session itself, and will get the result as its answer. */
  release(key: SessionKey, reader: StampReader): void {
    reader.pushesLeft[stampIndexOf(key)] = 0
  }

  /** Returns true if a change of the session would be pushed to some reader. */
  isFollowed(key: SessionKey): boolean {
    const index = stampIndexOf(key)
    for (const { pushesLeft } of this.#readers) if (pushesLeft[index]! > 0) return true
    return false
  }

  /** Pushes a change to the processes that recently used the session, which saves their next request a round trip. */
  push(key: SessionKey, before: HeldState, after: HeldState): void {
    const index = stampIndexOf(key)
    const revision = revisionOf(before, after, this.#useStamp(index))
    if (revision?.mark === undefined) return
    const message: Pushed = { type: 'pushed', key, from: before.written, revision }
    for (const reader of this.#readers)
      if (reader.pushesLeft[index]! > 0) {
        reader.pushesLeft[index]!--
        reader.push(message)
      }
  }

  /** Invalidates the copies of these sessions. */
  changed(keys: readonly SessionKey[]): void {
    for (let at = 0; at < keys.length && this.#stampsInUse > 0; at++) {
      const index = stampIndexOf(keys[at]!)
      if (this.#advanceStamp(index)) this.#write(index, 1)
    }
  }

  /** Invalidates all copies, because another process may change the sessions from now on. */
  changedAll(): void {
    if (this.#stampsInUse === 0) return
    for (let index = FIRST_STAMP; index < STAMP_FILE_LENGTH; index++) this.#advanceStamp(index)
    this.#write(FIRST_STAMP, STAMP_FILE_LENGTH - FIRST_STAMP)
  }

  /** Advances a stamp in memory. Returns false, and leaves it alone, if no copy carries it. */
  #advanceStamp(index: number): boolean {
    if (this.#hasCopy[index] !== 1) return false
    this.#hasCopy[index] = 0
    this.#stampsInUse--
    this.#stamps[index] = nextStamp(this.#stamps[index]!)
    return true
  }

  /**
   * Flags for later owners that some copies are not validated by this file. Returns false if the flag is not stored.
   */
  mayGrant(): boolean {
    this.#setFlag(GRANTED_FLAG, true)
    return !this.#isFileMisleading
  }

  /** @param isSettled true while this process runs the shard, and no copy from an earlier owner is still valid */
  settle(shard: number, isSettled: boolean): void {
    this.#setFlag(shard, isSettled)
  }

  /** Invalidates the copies that a dead owner handed out. Returns true if no other copies of the shard can exist. */
  endFormer(owner: string | undefined, shard: number): boolean {
    const file = owner === undefined ? undefined : this.#files?.open(owner)
    if (file === undefined) return false
    const isComplete = file.truncate(FIRST_STAMP) && file.read(shard) === 1 && file.read(GRANTED_FLAG) === 0
    file.close()
    return isComplete
  }

  #setFlag(index: number, isSet: boolean): void {
    if (this.#stamps[index] === Number(isSet)) return
    this.#stamps[index] = Number(isSet)
    this.#write(index, 1)
  }

  /** Writes stamps to the file. If that fails, gives up the file and disconnects all readers. */
  #write(index: number, count: number): void {
    if (this.#file?.write(this.#stamps, index, count) !== false) return
    const isEmptied = this.#file.truncate(0)
    this.close()
    if (!isEmptied) this.#onFileStuck()
    for (const reader of [...this.#readers]) reader.onStampsLost()
  }

  /** Removes the file. A later owner that finds none waits until all copies have timed out. */
  close(): void {
    if (this.#file) this.#isFileMisleading = !this.#files!.remove(this.#memberId)
    this.#file?.close()
    this.#file = this.#files = undefined
  }
}
