/**
 * The format of journal entries (SPEC.md). An entry contains the commits of one tick of the event loop, and may also
 * record the start of a run, write ids, or the store's replication progress.
 */
import type { SessionKey, WriteId } from '@sojourn/core/internal'
import {
  ByteReader,
  ByteWriter,
  CALLER_BYTES,
  FORMATS,
  isSojournError,
  KEY_BYTES,
  keyOfItem,
} from '@sojourn/core/internal'
import type { Origin } from '../index/session-index.js'
import { checkFormat } from '../opening/format.js'
import {
  type Incarnation,
  readIncarnation,
  readProgress,
  type StoreProgress,
  writeIncarnation,
  writeProgress,
} from '../opening/state.js'

/** A commit in the journal. */
export interface JournalCommit {
  readonly key: SessionKey
  /** Its sequence in the feed; for a purge, which has none, that of the previous commit. */
  readonly sequence: number
  /** The sequence of the commit on which it builds; 0 if there was no readable record. Not stored for purges. */
  readonly base: number
  /** The encoded item; undefined for a purge. */
  readonly item: Uint8Array | undefined
  /** The peer's feed and sequence, if the record contains nothing but that peer's changes. */
  readonly origin: Origin | undefined
}

/** Extra data that the store's user attaches to an entry. See `notes.ts`. */
export interface Notes {
  /** When the entry was written, milliseconds since the epoch; 0 if unknown. */
  readonly time: number
  /** The sequence of its last commit; 0 without commits. */
  readonly sequence: number
  readonly bytes: Uint8Array
}

/** The first byte of an entry with notes. Builds that predate notes refuse it as an unknown format. */
const WITH_NOTES = 127

const NO_NOTES: Notes = { time: 0, sequence: 0, bytes: new Uint8Array(0) }

const readNotes = (from: ByteReader): Notes => {
  from.skip(1)
  return { time: from.f64(), sequence: from.uint(), bytes: from.bytes(from.left) }
}

/**
 * Returns the notes of an entry, or undefined if it has commits that were written without notes.
 * @throws STORE_CORRUPT
 */
export const decodeNotes = (bytes: Uint8Array): Notes | undefined => {
  if (bytes[0] === WITH_NOTES) return readNotes(new ByteReader(bytes, 'STORE_CORRUPT'))
  return decodeCommits(bytes)?.length === 0 ? NO_NOTES : undefined
}

/** The content of one entry, in the order in which it is encoded. */
export interface EntryContent {
  /** The format of the store. Default: the first one that this version writes. */
  readonly format?: number
  /** Set in the first entry of each incarnation (each run of the store). */
  readonly incarnation: Incarnation | undefined
  readonly commits: readonly JournalCommit[]
  /** The ids of the writes from other processes that these commits apply. See `write-ids.ts`. */
  readonly writeIds?: readonly WriteId[] | undefined
  /** The store's progress after these commits. */
  readonly progress: StoreProgress | undefined
}

const PART = { incarnation: 1, item: 2, itemOfPeer: 3, purge: 4, progress: 5 } as const

/** The most writes between a caller's oldest unanswered one and its latest. The journal stores this in two bytes. */
export const MAX_UNSETTLED_WRITES = 0xffff

/**
 * Encodes a write id like a purge at sequence 0, which no record has. Versions without write ids then purge a key that
 * does not exist, and so can still take over the shard.
 */
const writeWriteId = (out: ByteWriter, { caller, number, settled }: WriteId): void => {
  writeIdScratch.writeUIntBE(number, 0, NUMBER_BYTES)
  writeIdScratch.writeUInt16BE(Math.min(number - settled, MAX_UNSETTLED_WRITES), NUMBER_BYTES)
  out.u8(PART.purge).uint(0).hex(caller).raw(writeIdScratch)
}

const decodeWriteId = (key: SessionKey): WriteId => {
  writeIdScratch.write(key.slice(2 * CALLER_BYTES), 'hex')
  const number = writeIdScratch.readUIntBE(0, NUMBER_BYTES)
  return { caller: key.slice(0, 2 * CALLER_BYTES), number, settled: number - writeIdScratch.readUInt16BE(NUMBER_BYTES) }
}

const NUMBER_BYTES = 6
const writeIdScratch = Buffer.alloc(KEY_BYTES - CALLER_BYTES)
const writer = new ByteWriter(16 * 1024)

export const encodeEntry = (content: EntryContent, notes?: Notes): Uint8Array => {
  const { format = FORMATS.first, incarnation, commits, writeIds, progress } = content
  if (notes) writer.u8(WITH_NOTES).f64(notes.time).uint(notes.sequence).bytes(notes.bytes)
  writer.uint(format)
  if (incarnation) writeIncarnation(writer.u8(PART.incarnation), incarnation)
  let feed: string | undefined
  for (const { key, sequence, base, item, origin } of commits) {
    const baseDistance = base === 0 ? 0 : sequence - base
    if (item === undefined) writer.u8(PART.purge).uint(Math.max(1, sequence)).hex(key)
    else if (origin) {
      // The commits of a tick mostly come from one or two peers, so a repeated feed is written only once.
      writer.u8(PART.itemOfPeer).uint(sequence).uint(baseDistance).uint(origin.sequence)
      writer.u8(origin.feed === feed ? 0 : 1)
      if (origin.feed !== feed) writer.hex(origin.feed)
      feed = origin.feed
      writer.bytes(item)
    } else writer.u8(PART.item).uint(sequence).uint(baseDistance).bytes(item)
  }
  if (writeIds) for (const id of writeIds) writeWriteId(writer, id)
  if (progress) writeProgress(writer.u8(PART.progress), progress)
  return writer.toPooledBytes()
}

/** Returns the commits of an entry, or undefined if it is corrupt. @throws STORE_FORMAT */
export const decodeCommits = (bytes: Uint8Array): readonly JournalCommit[] | undefined => {
  try {
    return decodeEntry(bytes).commits
  } catch (error) {
    if (!isSojournError(error, 'STORE_CORRUPT')) throw error
    return undefined
  }
}

/** Decodes an entry. Its items share memory with `bytes`. @throws STORE_FORMAT, STORE_CORRUPT */
export const decodeEntry = (bytes: Uint8Array): EntryContent => {
  const from = new ByteReader(bytes, 'STORE_CORRUPT')
  if (bytes[0] === WITH_NOTES) readNotes(from)
  const format = checkFormat(from.uint(), 'the journal')
  let incarnation: Incarnation | undefined
  let progress: StoreProgress | undefined
  const commits: JournalCommit[] = []
  let writeIds: WriteId[] | undefined
  let feed: string | undefined
  while (from.left > 0) {
    const part = from.u8()
    if (part === PART.incarnation) incarnation = readIncarnation(from)
    else if (part === PART.progress) progress = readProgress(from)
    else if (part === PART.purge) {
      const [sequence, key] = [from.uint(), from.hex(KEY_BYTES)]
      if (sequence > 0) commits.push({ sequence, key, base: 0, item: undefined, origin: undefined })
      else {
        writeIds ??= []
        writeIds.push(decodeWriteId(key))
      }
    } else if (part === PART.item || part === PART.itemOfPeer) {
      const sequence = from.uint()
      const baseDistance = from.uint(sequence)
      const base = baseDistance === 0 ? 0 : sequence - baseDistance
      let origin: Origin | undefined
      if (part === PART.itemOfPeer) {
        const originSequence = from.uint()
        if (from.u8() === 1) feed = from.hex(16)
        origin = { feed: feed ?? from.fail('an item names no feed'), sequence: originSequence }
      }
      const item = from.bytes(from.left)
      commits.push({ key: keyOfItem(item), sequence, base, item, origin })
    } else from.fail('an entry has an unknown part')
  }
  return { format, incarnation, commits, writeIds, progress }
}
