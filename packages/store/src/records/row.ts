/**
 * The keys and the encoding of a store's *rows*, the key-value pairs in its engine: one for each record, and a few for
 * the store's own state (formats.md). In memory, a record's row becomes an {@link Entry}.
 */
import { crc32 } from 'node:zlib'
import {
  type Bookmark,
  ByteReader,
  ByteWriter,
  expiresAt,
  invisibleEverywhereAt,
  isEndedRecord,
  isSojournError,
  KEY_BYTES,
  type LoginInfo,
  nibble,
  type Row,
  type RowWrite,
  type SessionKey,
  type SessionRecord,
  type View,
  versionHash,
} from '@sojourn/core/internal'
import type { IndexChange } from '../index/index-entry.js'
import type { Origin } from '../index/session-index.js'

/**
 * The first byte of each kind of key. Add a new kind to `encryption/rekey.ts` too; otherwise, a rekey deletes the data
 * keys that its rows are encrypted with.
 */
const KEY_PREFIX = {
  body: 0x62, // 'b': bodies/head.ts
  dataKeys: 0x64, // 'd': encryption/data-key-row.ts
  erased: 0x65, // 'e': records/erasure.ts
  format: 0x66, // 'f': opening/format.ts
  handover: 0x68, // 'h': opening/handover.ts
  index: 0x69, // 'i': index/saved-index.ts
  readers: 0x6a, // 'j': journal/readers.ts
  bodyLog: 0x6c, // 'l': bodies/body-log.ts
  memo: 0x6d, // 'm': records/memo.ts
  record: 0x72, // 'r': this file
  state: 0x73, // 's': opening/state.ts
  unverified: 0x75, // 'u': records/unverified.ts
  writeIds: 0x77, // 'w': journal/write-ids.ts
} as const

/** The data keys are stored twice, so that one corrupt row does not destroy the store. */
export const DATA_KEY_ROWS: readonly Uint8Array[] = [0, 1].map((copy) => Uint8Array.of(KEY_PREFIX.dataKeys, copy))

export const isDataKeyRow = (rowKey: Uint8Array): boolean => rowKey[0] === KEY_PREFIX.dataKeys && rowKey.length === 2

export const STATE_KEY: Uint8Array = Uint8Array.of(KEY_PREFIX.state)

export const ERASED_KEY: Uint8Array = Uint8Array.of(KEY_PREFIX.erased)

export const FORMAT_KEY: Uint8Array = Uint8Array.of(KEY_PREFIX.format)

export const READERS_KEY: Uint8Array = Uint8Array.of(KEY_PREFIX.readers)

export const WRITE_IDS_KEY: Uint8Array = Uint8Array.of(KEY_PREFIX.writeIds)
export const UNVERIFIED_KEY: Uint8Array = Uint8Array.of(KEY_PREFIX.unverified)

export const MEMO_KEYS = { peers: Uint8Array.of(KEY_PREFIX.memo, 0), outbox: Uint8Array.of(KEY_PREFIX.memo, 1) }

export const HANDOVER_KEY: Uint8Array = Uint8Array.of(KEY_PREFIX.handover)

export const BODY_LOG_KEY: Uint8Array = Uint8Array.of(KEY_PREFIX.bodyLog)

const POSITION_KEY_BYTES = 6

/**
 * Returns the key of the body at a position of the log. The newest bodies sort last, next to all other rows, so that a
 * new table of LevelDB spans no older body.
 */
export const bodyKey = (position: number): Uint8Array => {
  const rowKey = Buffer.allocUnsafe(1 + POSITION_KEY_BYTES)
  rowKey[0] = KEY_PREFIX.body
  rowKey.writeUIntBE(position, 1, POSITION_KEY_BYTES)
  return rowKey
}

/** A key after all bodies, and before all other rows. */
export const END_OF_BODIES: Uint8Array = Uint8Array.of(KEY_PREFIX.body + 1)

export const isBodyKey = (rowKey: Uint8Array): boolean => rowKey[0] === KEY_PREFIX.body

export const positionOfBody = (rowKey: Uint8Array): number => Buffer.from(rowKey).readUIntBE(1, POSITION_KEY_BYTES)

/** Returns the key of one part of the saved index. */
export const indexRowKey = (part: number): Uint8Array => {
  const rowKey = Buffer.alloc(5)
  rowKey[0] = KEY_PREFIX.index
  rowKey.writeUInt32BE(part, 1)
  return rowKey
}

export const isIndexRow = (rowKey: Uint8Array): boolean => rowKey[0] === KEY_PREFIX.index

export const RECORD_KEY_BYTES = 1 + KEY_BYTES

export const recordRowKey = (key: SessionKey): Uint8Array => {
  const rowKey = Buffer.allocUnsafe(RECORD_KEY_BYTES)
  rowKey[0] = KEY_PREFIX.record
  for (let at = 0; at < KEY_BYTES; at++)
    rowKey[1 + at] = (nibble(key.charCodeAt(2 * at)) << 4) | nibble(key.charCodeAt(2 * at + 1))
  return rowKey
}

export const keyOfRecordRow = (rowKey: Uint8Array): SessionKey =>
  Buffer.from(rowKey.buffer, rowKey.byteOffset + 1, KEY_BYTES).toString('hex')

export const isRecordRow = (rowKey: Uint8Array): boolean =>
  rowKey[0] === KEY_PREFIX.record && rowKey.length === RECORD_KEY_BYTES

/** Returns true if a key belongs to a row that a backup may contain. */
export const isBackupRowKey = (rowKey: Uint8Array): boolean =>
  isRecordRow(rowKey) || (rowKey.length === 1 && (rowKey[0] === KEY_PREFIX.state || rowKey[0] === KEY_PREFIX.format))

/** Every value starts with a little-endian checksum, because LevelDB does not detect flipped bits. */
export const CHECKSUM_BYTES = 4

/** Stands for a row that cannot be read. It has no checksum, so the store treats the row as corrupt. */
export const UNREADABLE_ROW: Uint8Array = new Uint8Array(0)

/**
 * Prefixes a value with a CRC-32 of key and value. It detects damage, not attacks: anyone who can write to the disk has
 * the data anyway.
 */
export const withChecksum = (key: Uint8Array, body: Uint8Array): Uint8Array => {
  const row = Buffer.allocUnsafe(CHECKSUM_BYTES + body.length)
  row.set(body, CHECKSUM_BYTES)
  return fillChecksum(key, row)
}

/** Returns the write that stores a value with its checksum. */
export const checkedWrite = (key: Uint8Array, body: Uint8Array): RowWrite => putOf([key, withChecksum(key, body)])

export const putOf = ([key, value]: Row): RowWrite => ({ type: 'put', key, value })

/** Writes the checksum into the first bytes of `row`, which the caller has left free. */
const fillChecksum = (key: Uint8Array, row: Uint8Array): Uint8Array => {
  let checksum = crc32(row.subarray(CHECKSUM_BYTES), crc32(key))
  for (let index = 0; index < CHECKSUM_BYTES; index++, checksum >>>= 8) row[index] = checksum
  return row
}

/** Returns the value without its checksum, or undefined if the row is missing or its checksum is wrong. */
export const verifyChecksum = (key: Uint8Array, row: Uint8Array | undefined): Uint8Array | undefined => {
  if (row === undefined || row.length < CHECKSUM_BYTES) return undefined
  const body = row.subarray(CHECKSUM_BYTES)
  const storedChecksum = (row[0]! | (row[1]! << 8) | (row[2]! << 16) | (row[3]! << 24)) >>> 0
  return crc32(body, crc32(key)) === storedChecksum ? body : undefined
}

/** Decodes stored bytes. Returns undefined if they are corrupt. */
export const unlessCorrupt = <T>(decode: () => T): T | undefined => {
  try {
    return decode()
  } catch (error) {
    if (isSojournError(error, 'STORE_CORRUPT')) return undefined
    throw error
  }
}

/** A record's row. Its times and version can be derived, but are stored so that opening need not decode records. */
export interface RecordRow
  extends Pick<IndexChange, 'sequence' | 'origin' | 'version' | 'isEnded' | 'isCutoff' | 'subject'> {
  /** When the session expires, milliseconds since the epoch; 0 for a tombstone. */
  readonly expiresAt: number
  /** When the session is over in every region, so that the record only awaits its purge. */
  readonly dueAt: number
  readonly encoded: Uint8Array
}

export const rowOf = (
  key: SessionKey,
  record: SessionRecord,
  encoded: Uint8Array,
  sequence: number,
  origin: Origin | undefined,
): RecordRow => ({
  sequence,
  origin,
  version: versionHash(key, record),
  expiresAt: record.kind === 'live' ? expiresAt(record) : 0,
  dueAt: invisibleEverywhereAt(record),
  isEnded: record.kind === 'ended',
  isCutoff: record.kind === 'ended' && record.cutoff !== undefined,
  subject: record.kind === 'live' ? record.identity?.authentication?.subject : undefined,
  encoded,
})

/**
 * Returns the index data of a row. A record counts as expired only through `expiredThrough`, the time up to which
 * expiries have been reported, so that later ones still get their event.
 */
export const indexChangeOf = (row: RecordRow, now: number, expiredThrough = Number.NEGATIVE_INFINITY): IndexChange => {
  const { sequence, origin, version, isEnded, isCutoff, subject, expiresAt } = row
  const isExpired = !isEnded && expiresAt <= Math.min(now, expiredThrough)
  const dueAt = isEnded || isExpired ? row.dueAt : expiresAt
  // List the fields instead of spreading the row, which would take a tenth of a commit's time.
  return { sequence, origin, version, isEnded, isExpired, isDue: row.dueAt <= now, isCutoff, subject, dueAt }
}

const ROW_FLAG = { origin: 1, subject: 2, cutoff: 4 } as const

const writer = new ByteWriter(4096)
const NO_CHECKSUM = new Uint8Array(CHECKSUM_BYTES)

export const encodeRecordRow = (rowKey: Uint8Array, row: RecordRow): Uint8Array => {
  writer
    .raw(NO_CHECKSUM)
    .uint(row.sequence)
    .uint(row.expiresAt)
    .uint(row.dueAt)
    .uint(row.version.high)
    .uint(row.version.low)
  writer.u8(
    (row.origin ? ROW_FLAG.origin : 0) | (row.subject ? ROW_FLAG.subject : 0) | (row.isCutoff ? ROW_FLAG.cutoff : 0),
  )
  if (row.origin) writer.hex(row.origin.feed).uint(row.origin.sequence)
  if (row.subject) writer.hex(row.subject)
  return fillChecksum(rowKey, writer.raw(row.encoded).toPooledBytes())
}

/** Decodes a record's row, or returns undefined if it is corrupt. The record's bytes share memory with the row. */
export const decodeRecordRow = (rowKey: Uint8Array, row: Uint8Array | undefined): RecordRow | undefined => {
  const body = verifyChecksum(rowKey, row)
  if (body === undefined) return undefined
  const reader = new ByteReader(body, 'STORE_CORRUPT')
  const sequence = reader.uint()
  const expiresAt = reader.uint()
  const dueAt = reader.uint()
  const version = { high: reader.uint(), low: reader.uint() }
  const flags = reader.u8()
  const origin = flags & ROW_FLAG.origin ? { feed: reader.hex(16), sequence: reader.uint() } : undefined
  const subject = flags & ROW_FLAG.subject ? reader.hex(KEY_BYTES) : undefined
  const encoded = body.subarray(reader.offset)
  const isCutoff = (flags & ROW_FLAG.cutoff) !== 0
  return { sequence, origin, version, expiresAt, dueAt, isEnded: isEndedRecord(encoded), isCutoff, subject, encoded }
}

// The in-memory form of a record, as the cache keeps it and reads return it.

/**
 * A class, because V8 would allocate a literal in its old generation once a cache has filled with them. Each entry that
 * the cache does not keep would then hold its record and its view until a full collection (ADR 80).
 */
export class Entry {
  /** `held` means that the record exists. The other results of a read are `absent` and `corrupt`. */
  readonly state = 'held'
  readonly record: SessionRecord
  /** The sequence number of its latest commit. */
  readonly sequence: number
  /** The size of the encoded record in bytes. */
  readonly size: number
  /**
   * Copies of the fields that every read needs; 0 and false for a tombstone. In the record, they are spread over eight
   * objects, each of which would miss the CPU cache.
   */
  readonly createdAt: number
  readonly expiresAt: number
  readonly lastUsedAt: number
  readonly hasSubject: boolean
  /** The session's data as callers see it, built on first use. */
  view: View | undefined
  /** The same for its login. */
  login: LoginInfo | undefined
  /** The last session id whose secret matched the record, so that the next request need not hash it again. */
  verifiedId: object | undefined

  constructor(record: SessionRecord, sequence: number, size: number) {
    const live = record.kind === 'live' ? record : undefined
    this.record = record
    this.sequence = sequence
    this.size = size
    this.createdAt = live ? live.limit.createdAt : 0
    this.expiresAt = live ? expiresAt(live) : 0
    this.lastUsedAt = live ? live.idle.timestamp.time : 0
    this.hasSubject = live?.identity?.authentication !== undefined
  }
}

export type RecordBookmark = Bookmark<Entry>

/** A record that cannot be returned. `corrupt` means that it exists but cannot be read here. */
export type MissingRecord = { readonly state: 'absent' } | { readonly state: 'corrupt' }

/** The result of a read: the latest state of a record, or the reason why there is none. */
export type RecordRead = Entry | MissingRecord
