/**
 * Marks changed sessions in a file, in which the other processes of the machine check their copies (ADR 26).
 *
 * A copy comes with the mark of its session. The mark changes when a commit is in the journal, before anybody is
 * answered. So a reader that finds the same mark has the latest state, and no write waits for a reader.
 */
import type { MarkFile, MarkFiles, SessionKey } from '@sojourn/core/internal'
import type { HeldState } from '@sojourn/replica'
import { FIRST_STAMP, GRANTED_FLAG, type Pushed, STAMP_FILE_LENGTH, stampIndexOf } from '@sojourn/wire'
import { revisionOf } from './revision.js'

/** The changes of a session that a process is sent after each of its calls about it. Its reads of a copy are unknown here. */
const PUSHES = 3

/** The connection of a process that checks its copies. */
export interface StampReader {
  /** By the index of a mark: how many more changes it is sent. */
  readonly pushesLeft: Uint8Array
  /** May drop the message. */
  push(message: Pushed): void
  /** Its marks can no longer be changed, so the connection must end. */
  onStampsLost(): void
}

/**
 * Counts in Gray code, in which one bit changes at a time: a read during a write gets the previous mark or the next
 * one. Skips 0, which a hole in a file has.
 */
const markAfter = (mark: number): number => {
  let count = mark
  for (let shift = 1; shift < 32; shift *= 2) count ^= count >>> shift
  count = (count + 1) >>> 0 || 1
  return count ^ (count >>> 1)
}

export class VersionStamps {
  readonly #member: string
  readonly #failed: () => void
  /** Undefined for a database, and after a failure. */
  #files: MarkFiles | undefined
  /** Created for the first reader. */
  #file: MarkFile | undefined
  /** The content of the file. Only its flags until there is one. */
  #marks = new Uint32Array(FIRST_STAMP)
  /** By index: 1 if a copy has the current mark. Other marks need not change. */
  #isLent = new Uint8Array()
  #lent = 0
  /** True if a file that cannot be written or removed tells the next owner that nothing was granted. */
  #isMisleading = false
  readonly #readers = new Set<StampReader>()

  /** @param failed called once if the file can be neither written nor emptied, so that copies last until their time is over */
  constructor(member: string, failed: () => void) {
    this.#member = member
    this.#failed = failed
  }

  /** Call it when the storage is connected. */
  use(files: MarkFiles | undefined): void {
    this.#files = files
  }

  /** Undefined if this process cannot check its copies. */
  get files(): MarkFiles | undefined {
    return this.#files
  }

  /** Creates the file if necessary. False if a further process could not open it. */
  prepare(): boolean {
    if (this.#files && this.#file === undefined) {
      const marks = new Uint32Array(STAMP_FILE_LENGTH).fill(1)
      marks.set(this.#marks)
      this.#file = this.#files.create(this.#member, marks)
      if (this.#file === undefined) return false
      this.#marks = marks
      this.#isLent = new Uint8Array(STAMP_FILE_LENGTH)
    }
    const opened = this.#files?.open(this.#member)
    opened?.close()
    return opened !== undefined
  }

  enter(reader: StampReader): void {
    this.#readers.add(reader)
  }

  leave(reader: StampReader): void {
    this.#readers.delete(reader)
  }

  /** True if a copy of any session may be valid. */
  get hasGrants(): boolean {
    return this.#lent > 0
  }

  isGranted(key: SessionKey): boolean {
    return this.#isLent[stampIndexOf(key)] === 1
  }

  /** Returns the mark for a copy of the latest state, which must be in the journal. */
  grant(key: SessionKey, reader: StampReader): number | undefined {
    const index = stampIndexOf(key)
    reader.pushesLeft[index] = PUSHES
    return this.#lend(index)
  }

  #lend(index: number): number | undefined {
    if (this.#file === undefined) return undefined
    if (this.#isLent[index] === 0) this.#lent++
    this.#isLent[index] = 1
    return this.#marks[index]
  }

  /** The reader changes the session itself, and gets the result as its answer. */
  release(key: SessionKey, reader: StampReader): void {
    reader.pushesLeft[stampIndexOf(key)] = 0
  }

  /** True if a change of the session would be pushed. */
  isFollowed(key: SessionKey): boolean {
    const index = stampIndexOf(key)
    for (const { pushesLeft } of this.#readers) if (pushesLeft[index]! > 0) return true
    return false
  }

  /** Sends a change to the processes that have just used the session, which saves their next request a round trip. */
  push(key: SessionKey, before: HeldState, after: HeldState): void {
    const index = stampIndexOf(key)
    const revision = revisionOf(before, after, this.#lend(index))
    if (revision?.mark === undefined) return
    const message: Pushed = { type: 'pushed', key, from: before.written, revision }
    for (const reader of this.#readers)
      if (reader.pushesLeft[index]! > 0) {
        reader.pushesLeft[index]!--
        reader.push(message)
      }
  }

  /** Ends the copies of these sessions. */
  changed(keys: readonly SessionKey[]): void {
    for (let at = 0; at < keys.length && this.#lent > 0; at++) {
      const index = stampIndexOf(keys[at]!)
      if (this.#change(index)) this.#write(index, 1)
    }
  }

  /** Ends all copies, because others may change the sessions from now on. */
  changedAll(): void {
    if (this.#lent === 0) return
    for (let index = FIRST_STAMP; index < STAMP_FILE_LENGTH; index++) this.#change(index)
    this.#write(FIRST_STAMP, STAMP_FILE_LENGTH - FIRST_STAMP)
  }

  /** Returns false if no copy has the mark. */
  #change(index: number): boolean {
    if (this.#isLent[index] !== 1) return false
    this.#isLent[index] = 0
    this.#lent--
    this.#marks[index] = markAfter(this.#marks[index]!)
    return true
  }

  /** Tells the next owners that copies may not check the file. Returns false if they cannot be told. */
  mayGrant(): boolean {
    this.#flag(GRANTED_FLAG, true)
    return !this.#isMisleading
  }

  /** @param isSettled true while this process runs the shard, and no copy of an earlier owner is left */
  settle(shard: number, isSettled: boolean): void {
    this.#flag(shard, isSettled)
  }

  /** Ends the copies that a process has left when it died. Returns true if there are no others of the shard. */
  endFormer(owner: string | undefined, shard: number): boolean {
    const file = owner === undefined ? undefined : this.#files?.open(owner)
    if (file === undefined) return false
    const isComplete = file.truncate(FIRST_STAMP) && file.read(shard) === 1 && file.read(GRANTED_FLAG) === 0
    file.close()
    return isComplete
  }

  #flag(index: number, isSet: boolean): void {
    if (this.#marks[index] === Number(isSet)) return
    this.#marks[index] = Number(isSet)
    this.#write(index, 1)
  }

  #write(index: number, count: number): void {
    if (this.#file?.write(this.#marks, index, count) !== false) return
    const haveEnded = this.#file.truncate(0)
    this.close()
    if (!haveEnded) this.#failed()
    for (const reader of [...this.#readers]) reader.onStampsLost()
  }

  /** Without the file, a next owner waits until the time of all copies is over. */
  close(): void {
    if (this.#file) this.#isMisleading = !this.#files!.remove(this.#member)
    this.#file?.close()
    this.#file = this.#files = undefined
  }
}
