/**
 * Converts between the rows of a store's copy and plain records, for copies that are kept outside of Sojourn, such as
 * in a Kafka topic.
 */
import {
  decodeRecord,
  documentFormatOf,
  FORMATS,
  NO_RECORD_LIMITS,
  type Row,
  type SessionKey,
  SojournError,
} from '@sojourn/core/internal'
import { formatRows } from '../opening/format.js'
import {
  decodeRecordRow,
  encodeRecordRow,
  isRecordRow,
  keyOfRecordRow,
  recordRowKey,
  rowOf,
  STATE_KEY,
} from '../records/row.js'

export type EncodedRecord = readonly [key: SessionKey, encoded: Uint8Array]

const CHUNK_ROWS = 256

/**
 * Extracts the records from the rows of a copy.
 * @example for await (const rows of replica.rows()) count += recordsIn(rows).length
 * @throws STORE_CORRUPT
 */
export const recordsIn = (rows: readonly Row[]): EncodedRecord[] =>
  rows
    .filter(([rowKey]) => isRecordRow(rowKey))
    .map(([rowKey, value]) => {
      const row = decodeRecordRow(rowKey, value)
      if (row === undefined) throw new SojournError('STORE_CORRUPT', 'a row of the copy fails its checksum')
      return [keyOfRecordRow(rowKey), row.encoded]
    })

/**
 * Builds the copy of a store with these records. Its state row is empty and only marks the end, so the copy must be
 * restored with `isForeign`.
 * @example await fillStore(levelEngine, './data/eu', copyOfRecords(records), { isForeign: true })
 */
export const copyOfRecords = async function* (records: readonly EncodedRecord[]): AsyncGenerator<readonly Row[]> {
  const needsNewestFormat = ([, encoded]: EncodedRecord) =>
    documentFormatOf(decodeRecord(encoded, NO_RECORD_LIMITS)) === 2
  if (records.some(needsNewestFormat)) yield formatRows(FORMATS.newest)
  for (let start = 0; start < records.length; start += CHUNK_ROWS)
    yield records.slice(start, start + CHUNK_ROWS).map(([key, encoded], at) => {
      const rowKey = recordRowKey(key)
      const row = rowOf(key, decodeRecord(encoded, NO_RECORD_LIMITS), encoded, start + at + 1, undefined)
      return [rowKey, encodeRecordRow(rowKey, row)]
    })
  yield [[STATE_KEY, new Uint8Array(0)]]
}
