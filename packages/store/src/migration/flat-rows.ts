/** Converts the rows of version 0.1.0 (the *flat* format 1) to the current format, from a directory or a backup. */
import type { Row, SessionKey, SessionRecord } from '@sojourn/core/internal'
import {
  ByteReader,
  CompactRecord,
  decodeRecord,
  type ErrorCode,
  encodeRecord,
  isSojournError,
  KEY_BYTES,
  readEnd,
  readIdleDeadline,
  SojournError,
} from '@sojourn/core/internal'
import { encodeRecordRow, isRecordRow, keyOfRecordRow, rowOf, STATE_KEY, verifyChecksum } from '../records/row.js'
import { encodeState, readFeedPositions, type StoreState } from '../records/state.js'
import { nestedDocument } from './flat-document.js'

const FLAT_FORMAT = 1
const FLAT_STATE_KEY: Uint8Array = Buffer.from('mstate')

/** Format 1 indexed records by sequence (`f` and a number) and by expiry (`x`, a time and a key). Both are dropped. */
const isFeedRow = (key: Uint8Array): boolean => key[0] === 0x66 && key.length === 9
const isExpiryRow = (key: Uint8Array): boolean => key[0] === 0x78 && key.length === 9 + KEY_BYTES
const isStateRow = (key: Uint8Array): boolean => Buffer.compare(key, FLAT_STATE_KEY) === 0

/** The progress of a conversion. */
export interface MigrationProgress {
  /** The number of converted records: sessions and tombstones. */
  readonly records: number
  /** The total number of records, or 0 if unknown. */
  readonly of: number
  /** Records that were already corrupt. Peers supply them, if there are any. */
  readonly corrupt: number
}

/** Returns true if the first rows of a backup are from version 0.1.0, whose feed and state rows precede all records. */
export const isFlatBackup = ([first]: readonly Row[]): boolean =>
  first !== undefined && (isFeedRow(first[0]) || isStateRow(first[0]))

/**
 * Converts rows in their stored order. Sequences and the store's state are kept, so that converted peers resume
 * replication where they stopped.
 * @param report called after each chunk with records
 * @throws STORE_FORMAT
 */
export const migrateRows = async function* (
  rows: AsyncIterable<readonly Row[]>,
  report: (progress: MigrationProgress) => void = () => {},
): AsyncGenerator<readonly Row[]> {
  let state: Uint8Array | undefined
  let head = 0
  const progress = { records: 0, of: 0, corrupt: 0 }
  for await (const chunk of rows) {
    const migrated: Row[] = []
    for (const [rowKey, value] of chunk) {
      // Each record has one feed row, and those come first, so they give the total.
      if (isFeedRow(rowKey)) progress.of++
      else if (isStateRow(rowKey)) state = new Uint8Array(value)
      else if (isRecordRow(rowKey)) {
        const { sequence, row } = migrateRecordRow(rowKey, value)
        head = Math.max(head, sequence)
        migrated.push([new Uint8Array(rowKey), row ?? CORRUPT_ROW])
        progress.records++
        if (row === undefined) progress.corrupt++
      } else if (!isExpiryRow(rowKey)) throw new SojournError('STORE_FORMAT', 'the backup has an unknown row')
    }
    if (migrated.length === 0) continue
    yield migrated
    report(progress)
  }
  if (state) yield [[STATE_KEY, migrateStateRow(state, head)]]
}

/** No valid row is empty, so the record counts as corrupt and is requested from the peers. */
const CORRUPT_ROW = new Uint8Array(0)

/** The error codes that indicate a corrupt record. */
const CORRUPTION_CODES: readonly ErrorCode[] = ['STORE_CORRUPT', 'RECORD_INVALID']

const migrateRecordRow = (rowKey: Uint8Array, value: Uint8Array): { sequence: number; row?: Uint8Array } => {
  const body = verifyChecksum(rowKey, value)
  if (body === undefined) return { sequence: 0 }
  try {
    const reader = new ByteReader(body, 'STORE_CORRUPT')
    const sequence = reader.uint()
    const key: SessionKey = keyOfRecordRow(rowKey)
    const record = readFlatRecord(reader)
    const encoded = encodeRecord(record)
    // Verify that the record can be read back while the old files still exist.
    decodeRecord(encoded)
    return { sequence, row: encodeRecordRow(rowKey, rowOf(key, record, encoded, sequence, undefined)) }
  } catch (error) {
    if (CORRUPTION_CODES.some((code) => isSojournError(error, code))) return { sequence: 0 }
    throw error
  }
}

/** Reads an old record: `00` and an end, or `01` and an idle deadline, limit and document, without tags or lengths. */
const readFlatRecord = (reader: ByteReader): SessionRecord => {
  if (!reader.flag()) {
    const end = readEnd(reader)
    reader.end()
    return { kind: 'ended', end }
  }
  const idle = readIdleDeadline(reader)
  const limit = { createdAt: reader.uint(), deadline: reader.uint(), retainUntil: reader.uint() }
  // The format is the current one, except that keys are pointers.
  const { document } = new CompactRecord(reader.raw(reader.left), { idle, limit })
  return { kind: 'live', idle, limit, document: nestedDocument(document) }
}

/** Converts the state row. After a crash, its head may be below `head`, the highest sequence of any record. */
const migrateStateRow = (value: Uint8Array, head: number): Uint8Array => {
  const state = readFlatState(value)
  return state ? encodeState({ ...state, head: Math.max(state.head, head) }) : CORRUPT_ROW
}

const readFlatState = (value: Uint8Array): StoreState | undefined => {
  const body = verifyChecksum(FLAT_STATE_KEY, value)
  if (body === undefined) return undefined
  const reader = new ByteReader(body, 'STORE_FORMAT')
  const format = reader.uint()
  if (format !== FLAT_FORMAT)
    reader.fail(`the rows of version 0.1.0 have format ${FLAT_FORMAT}, and these have format ${format}`)
  const header = { actor: reader.hex(16), head: reader.uint(), expiredThrough: reader.uint() }
  const lineage = readFeedPositions(reader)
  const vector = readFeedPositions(reader)
  reader.end()
  return { ...header, lineage, vector, checkpoint: 0 }
}
