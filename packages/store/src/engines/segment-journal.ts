/**
 * The journal of the default engine, stored in *segment* files that are named after their first entry. Appends are
 * synchronous writes on the main thread, as in Redis's append-only file; syncs run in the thread pool. The end of this
 * file has the format of an entry.
 */
import {
  closeSync,
  fdatasync,
  fsync,
  ftruncateSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  readSync,
  statSync,
  unlinkSync,
  writeSync,
} from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { crc32 } from 'node:zlib'
import { type Journal, type JournalEntry, SojournError, tryOrUndefined } from '@sojourn/core/internal'
import { fileError, withDescriptor } from '../directory/small-files.js'

const SUFFIX = '.journal'
const NAME_DIGITS = 16
const SEGMENT_NAME = /^\d{16}\.journal$/
/** The first bytes of a segment: "SJRN" and the format version. */
const FILE_HEADER = Buffer.from([0x53, 0x4a, 0x52, 0x4e, 1, 0, 0, 0])
const VERSION_AT = 4
/** A new segment is started at this size. Entries are dropped in whole segments. */
const SEGMENT_BYTES = 4 * 1024 * 1024
export interface SegmentJournalOptions {
  /** The size at which a new segment is started. Default: 4 MiB. */
  readonly segmentBytes?: number
}

/** Longer frames use a temporary buffer, so that one large entry does not occupy memory forever. */
const MAX_SCRATCH_BYTES = 1024 * 1024

interface Segment {
  /** The number of its first entry. */
  readonly first: number
  readonly path: string
  bytes: number
  /** The entry number and file offset at which the last read ended, so that the next read can continue there. */
  resumeAt?: { readonly number: number; readonly at: number }
}

const syncData = promisify(fdatasync)
const syncAll = promisify(fsync)

export class SegmentJournal implements Required<Journal> {
  readonly readsAnytime = true
  readonly #directory: string
  readonly #segmentBytes: number
  /** The segments, oldest first. Entries are appended to the last one. */
  readonly #segments: Segment[]
  #earlierSegmentBytes: number
  #file: number
  #head: number
  /** True if a failed append left bytes that could not be removed. */
  #hasTornTail = false
  /** The descriptors of earlier segments that still have unsynced entries. */
  #unsyncedFiles: number[] = []
  /** The earlier segments that the opening has found. A killed process may have left them unsynced. */
  #inheritedSegments: Segment[]
  #isDirectoryUnsynced = true
  /** The running sync, and the one that starts after it. */
  #syncing: Promise<void> | undefined
  #nextSync: Promise<void> | undefined
  #scratch = Buffer.alloc(64 * 1024)

  private constructor(directory: string, segments: Segment[], file: number, head: number, segmentBytes: number) {
    this.#directory = directory
    this.#segmentBytes = segmentBytes
    this.#segments = segments
    this.#inheritedSegments = segments.slice(0, -1)
    this.#earlierSegmentBytes = segments.slice(0, -1).reduce((sum, { bytes }) => sum + bytes, 0)
    this.#file = file
    this.#head = head
  }

  /** Opens the journal, and truncates an incomplete entry at its end. @throws STORE_FAILED, STORE_FORMAT */
  static open(directory: string, { segmentBytes = SEGMENT_BYTES }: SegmentJournalOptions = {}): SegmentJournal {
    try {
      mkdirSync(directory, { recursive: true, mode: 0o700 })
      const segments = readdirSync(directory)
        .filter((name) => SEGMENT_NAME.test(name))
        .sort()
        .map((name): Segment => ({ first: Number.parseInt(name, 10), path: join(directory, name), bytes: 0 }))
      if (segments.length === 0) segments.push(newSegment(directory, 1))
      for (const segment of segments) segment.bytes = statSync(segment.path).size
      removeSegmentAfterTornTail(segments)
      const last = segments.at(-1)!
      const { entries, end, hasHeader } = readSegment(last)
      const head = entries.at(-1)?.number ?? last.first - 1
      last.bytes = end
      const file = openSync(last.path, 'r+', 0o600)
      if (!hasHeader) writeAll(file, FILE_HEADER, FILE_HEADER.length, 0)
      ftruncateSync(file, last.bytes)
      return new SegmentJournal(directory, segments, file, head, segmentBytes)
    } catch (error) {
      throw fileError('opening the journal', error)
    }
  }

  get head(): number {
    return this.#head
  }

  get bytes(): number {
    return this.#earlierSegmentBytes + this.#activeSegment.bytes
  }

  append(after: number, bytes: Uint8Array): undefined {
    if (after !== this.#head)
      throw new SojournError('STORE_FENCED', `the journal ends at entry ${this.#head}, not at ${after}`)
    try {
      this.#repairTail()
      if (this.#activeSegment.bytes >= this.#segmentBytes) this.#startSegment()
      this.#write(bytes)
    } catch (error) {
      throw fileError('appending to the journal', error)
    }
    this.#head++
  }

  get #activeSegment(): Segment {
    return this.#segments.at(-1)!
  }

  #write(bytes: Uint8Array): void {
    const length = FRAME_HEADER_BYTES + bytes.length
    const frame = this.#frameBuffer(length)
    writeFrame(frame, 0, this.#head + 1, bytes)
    const segment = this.#activeSegment
    try {
      writeAll(this.#file, frame, length, segment.bytes)
      segment.bytes += length
    } catch (error) {
      this.#hasTornTail = true
      this.#repairTail()
      throw error
    }
  }

  #frameBuffer(length: number): Buffer {
    if (length > MAX_SCRATCH_BYTES) return Buffer.allocUnsafe(length)
    if (this.#scratch.length < length) this.#scratch = Buffer.alloc(Math.min(2 * length, MAX_SCRATCH_BYTES))
    return this.#scratch
  }

  /** Removes the bytes that a failed append left. */
  #repairTail(): void {
    if (!this.#hasTornTail) return
    ftruncateSync(this.#file, this.#activeSegment.bytes)
    this.#hasTornTail = false
  }

  #startSegment(): void {
    const segment = newSegment(this.#directory, this.#head + 1)
    const file = openSync(segment.path, 'r+', 0o600)
    this.#unsyncedFiles.push(this.#file)
    this.#file = file
    this.#earlierSegmentBytes += this.#activeSegment.bytes
    this.#segments.push(segment)
    this.#isDirectoryUnsynced = true
  }

  /** Runs one sync at a time. A call during a sync waits for the next one, which includes all entries so far. */
  sync(): Promise<void> {
    if (this.#syncing === undefined) {
      this.#syncing = this.#sync().finally(() => {
        this.#syncing = undefined
      })
      return this.#syncing
    }
    this.#nextSync ??= this.#syncing
      .catch(() => {})
      .then(() => {
        this.#nextSync = undefined
        return this.sync()
      })
    return this.#nextSync
  }

  async #sync(): Promise<void> {
    const file = this.#file
    const rotatedFiles = this.#unsyncedFiles
    const isDirectoryUnsynced = this.#isDirectoryUnsynced
    this.#unsyncedFiles = []
    this.#isDirectoryUnsynced = false
    try {
      if (this.#inheritedSegments.length > 0) await this.#syncInheritedSegments()
      for (const descriptor of [...rotatedFiles, file]) await syncData(descriptor)
      if (isDirectoryUnsynced) await syncDirectory(this.#directory)
      for (const descriptor of rotatedFiles) closeSync(descriptor)
    } catch (error) {
      this.#unsyncedFiles.unshift(...rotatedFiles)
      this.#isDirectoryUnsynced ||= isDirectoryUnsynced
      throw fileError('syncing the journal', error)
    }
  }

  /** Opens one file at a time, because the backlog of a peer can have hundreds. */
  async #syncInheritedSegments(): Promise<void> {
    for (const segment of this.#inheritedSegments) {
      const isDropped = segment.first < this.#segments[0]!.first
      if (isDropped) continue
      const file = openUnlessBarred(segment.path)
      if (file !== undefined) await syncData(file).finally(() => closeSync(file))
    }
    this.#inheritedSegments = []
  }

  async *read(after: number): AsyncIterable<readonly JournalEntry[]> {
    for (let lastRead = after; lastRead < this.#head;) {
      // Segments may be added or dropped during a read. If the next entry was dropped, the first remaining one follows.
      const index = Math.max(
        0,
        this.#segments.findLastIndex(({ first }) => first <= lastRead + 1),
      )
      const next = this.#segments[index + 1]
      const entries = this.#readSegmentEntries(this.#segments[index]!, lastRead, next ? next.first - 1 : this.#head)
      // Everything was dropped.
      if (entries.length === 0) return
      yield entries
      lastRead = entries.at(-1)!.number
    }
  }

  /** Reads a segment's entries after `after` and through `through`. Missing entries are returned without bytes. */
  #readSegmentEntries(segment: Segment, after: number, through: number): readonly JournalEntry[] {
    const { first, resumeAt, path, bytes } = segment
    const canResume = resumeAt?.number === after + 1
    const { entries: parsedEntries, end } = canResume
      ? readFrames(readFileRange(path, resumeAt.at, bytes), 0, resumeAt.number)
      : readSegment(segment)
    const entries = parsedEntries.filter(({ number }) => number > after && number <= through)
    const last = entries.at(-1)?.number ?? Math.max(after, first - 1)
    if (last === through) segment.resumeAt = { number: through + 1, at: canResume ? resumeAt.at + end : end }
    for (let number = last + 1; number <= through; number++) entries.push({ number, bytes: undefined })
    return entries
  }

  /**
   * Deletes the segments whose entries are all at or before `through`. If the current segment has such entries, it
   * starts a new one, however small the old one is. Otherwise, a quiet store would keep deleted data forever.
   */
  async drop(through: number): Promise<void> {
    try {
      // Delete first, because a full disk may have no space for the new segment.
      this.#removeThrough(through)
      if (this.#activeSegment.first > through) return
      this.#startSegment()
      this.#removeThrough(through)
    } catch (error) {
      throw fileError('dropping a part of the journal', error)
    }
  }

  /** Removes the oldest files first, so that the rest never has a gap. */
  #removeThrough(through: number): void {
    while (this.#segments.length > 1 && this.#segments[1]!.first <= through + 1) {
      unlinkSync(this.#segments[0]!.path)
      this.#earlierSegmentBytes -= this.#segments.shift()!.bytes
    }
  }

  async close(): Promise<void> {
    await this.#nextSync?.catch(() => {})
    await this.#syncing?.catch(() => {})
    for (const file of this.#unsyncedFiles) closeSync(file)
    closeSync(this.#file)
  }
}

const readFileRange = (path: string, start: number, end: number): Buffer => {
  const buffer = Buffer.allocUnsafe(end - start)
  const length = withDescriptor(openSync(path, 'r'), (file) => readSync(file, buffer, 0, buffer.length, start))
  return buffer.subarray(0, length)
}

/** Returns undefined for a file that this process can never write, and which therefore must not fail each sync. */
const openUnlessBarred = (path: string): number | undefined => {
  try {
    return openSync(path, 'r+')
  } catch (error) {
    if (['EACCES', 'EPERM', 'EISDIR'].includes((error as NodeJS.ErrnoException).code!)) return undefined
    throw error
  }
}

/** Makes the names of new files durable. */
const syncDirectory = async (directory: string): Promise<void> => {
  // Windows cannot open directories, and its file system journals names anyway.
  if (process.platform === 'win32') return
  const file = openSync(directory, 'r')
  await syncAll(file).finally(() => closeSync(file))
}

/** Loops until all bytes are written. When a disk fills up, a write may be partial, and only the next one fails. */
const writeAll = (file: number, bytes: Buffer, length: number, offset: number): void => {
  for (let written = 0; written < length;)
    written += writeSync(file, bytes, written, length - written, offset + written)
}

const newSegment = (directory: string, first: number): Segment => {
  const path = join(directory, `${String(first).padStart(NAME_DIGITS, '0')}${SUFFIX}`)
  const file = openSync(path, 'w', 0o600)
  try {
    writeAll(file, FILE_HEADER, FILE_HEADER.length, 0)
  } catch (error) {
    // On a full disk, an incomplete file would prevent the journal from being opened.
    unlinkSync(path)
    throw error
  } finally {
    closeSync(file)
  }
  return { first, path, bytes: FILE_HEADER.length }
}

/**
 * Deletes the last segment if it has no entries, and the previous one ends early. A power cut leaves that just after a
 * segment was begun: the new file's name has reached the disk, but the latest entries before it have not. That is a torn
 * tail, although the name would make it look like a gap. If later entries exist, the gap is reported.
 */
const removeSegmentAfterTornTail = (segments: Segment[]): void => {
  const previous = segments.at(-2)
  const last = segments.at(-1)!
  if (previous === undefined || readSegment(last).entries.length > 0) return
  // A damaged segment is no torn tail, and fails only the reader that needs it.
  const { entries, hasHeader } = tryOrUndefined(() => readSegment(previous)) ?? { entries: [], hasHeader: false }
  if (!hasHeader || previous.first + entries.length >= last.first) return
  unlinkSync(last.path)
  segments.pop()
}

/** Reads a whole segment file. @throws STORE_FORMAT if it is from another version */
const readSegment = ({ first, path, bytes: length }: Segment): Frames & { readonly hasHeader: boolean } => {
  const bytes = readFileSync(path).subarray(0, length)
  const header = bytes.subarray(0, FILE_HEADER.length)
  const frames = readFrames(bytes, Math.min(FILE_HEADER.length, bytes.length), first)
  // Tell a damaged file from a foreign one. The file is ours if its header is intact, or truncated or zeroed by a power
  // failure, or has flipped bits. It is also ours if its first entry is valid, or if it has no entries (each checkpoint
  // starts such a segment) and does not name another version.
  const isReadable =
    header.equals(FILE_HEADER.subarray(0, header.length)) ||
    header.every((byte) => byte === 0) ||
    isDamagedHeader(header) ||
    (bytes.length === FILE_HEADER.length && !isOfOtherVersion(header)) ||
    frames.entries[0]?.bytes !== undefined
  if (!isReadable) throw new SojournError('STORE_FORMAT', `${path} is not a journal segment that this version reads`)
  return { ...frames, end: Math.max(frames.end, FILE_HEADER.length), hasHeader: header.equals(FILE_HEADER) }
}

/** The header of another version differs in the version byte only. */
const isOfOtherVersion = (header: Buffer): boolean =>
  header.every((byte, index) => index === VERSION_AT || byte === FILE_HEADER[index])

/**
 * Returns true if the version differs by at most one bit and most bytes match. A later version must therefore differ
 * from 1 in more than one bit: 2 may come next, but 3 must never be used.
 */
const isDamagedHeader = (header: Buffer): boolean =>
  header.length > VERSION_AT &&
  Number.isInteger(Math.log2(header[VERSION_AT]! ^ FILE_HEADER[VERSION_AT]! || 1)) &&
  header.filter((byte, index) => byte === FILE_HEADER[index]).length > FILE_HEADER.length / 2

// Frames the journal's entries in segment files. A frame has these fields (formats.md), with their sizes in bytes:
//
//     length (4) | entry number (6) | CRC-32 of the body (4) | CRC-32 of the previous fields (4) | body
//
// The reader skips damaged frames, so that one flipped bit loses only one entry.

// The offsets of a frame's fields. All integers are little endian.
const NUMBER_AT = 4
const BODY_CHECK_AT = 10
const HEADER_CHECK_AT = 14
export const FRAME_HEADER_BYTES = 18

const NUMBER_BYTES = BODY_CHECK_AT - NUMBER_AT

/** The most entries that a damaged stretch is assumed to contain, which bounds the search for the next header. */
const MAX_LOST_ENTRIES = 2 ** 20

/** Writes an entry's frame at `offset`. The frame is {@link FRAME_HEADER_BYTES} longer than the entry. */
export const writeFrame = (buffer: Buffer, offset: number, number: number, bytes: Uint8Array): void => {
  buffer.writeUInt32LE(bytes.length, offset)
  buffer.writeUIntLE(number, offset + NUMBER_AT, NUMBER_BYTES)
  buffer.writeUInt32LE(crc32(bytes), offset + BODY_CHECK_AT)
  buffer.writeUInt32LE(crc32(buffer.subarray(offset, offset + HEADER_CHECK_AT)), offset + HEADER_CHECK_AT)
  buffer.set(bytes, offset + FRAME_HEADER_BYTES)
}

interface FrameHeader {
  readonly number: number
  /** The offsets at which the body starts and ends. */
  readonly start: number
  readonly end: number
}

/** Reads a frame's header. It has its own checksum, so the end of an entry is known even if its body is damaged. */
const readHeader = (buffer: Buffer, offset: number): FrameHeader | undefined => {
  const start = offset + FRAME_HEADER_BYTES
  if (start > buffer.length) return undefined
  if (crc32(buffer.subarray(offset, offset + HEADER_CHECK_AT)) !== buffer.readUInt32LE(offset + HEADER_CHECK_AT))
    return undefined
  return { number: numberAt(buffer, offset), start, end: start + buffer.readUInt32LE(offset) }
}

const numberAt = (buffer: Buffer, offset: number): number => buffer.readUIntLE(offset + NUMBER_AT, NUMBER_BYTES)

interface Frames {
  /** Complete entries, and damaged ones with a number but no bytes. */
  readonly entries: readonly JournalEntry[]
  /** The end of the last entry. An incomplete one may follow. */
  readonly end: number
}

/** Reads the frames of a segment from `offset`, where entry `firstNumber` is expected. */
const readFrames = (buffer: Buffer, offset: number, firstNumber: number): Frames => {
  const entries: JournalEntry[] = []
  let end = offset
  let nextNumber = firstNumber
  for (;;) {
    const header = readHeader(buffer, end) ?? searchHeader(buffer, end + 1, nextNumber)
    if (header === undefined || header.number < nextNumber || header.end > buffer.length) return { entries, end }
    // Report the entries that a damaged stretch has swallowed.
    for (; nextNumber < header.number; nextNumber++) entries.push({ number: nextNumber, bytes: undefined })
    const bytes = buffer.subarray(header.start, header.end)
    const isIntact = crc32(bytes) === buffer.readUInt32LE(header.start - FRAME_HEADER_BYTES + BODY_CHECK_AT)
    entries.push({ number: header.number, bytes: isIntact ? bytes : undefined })
    nextNumber = header.number + 1
    end = header.end
  }
}

/** Finds the next valid header after a damaged one. */
const searchHeader = (buffer: Buffer, start: number, damagedNumber: number): FrameHeader | undefined => {
  for (let offset = start; offset + FRAME_HEADER_BYTES <= buffer.length; offset++) {
    const number = numberAt(buffer, offset)
    if (number <= damagedNumber || number > damagedNumber + MAX_LOST_ENTRIES) continue
    const header = readHeader(buffer, offset)
    if (header) return header
  }
  return undefined
}
