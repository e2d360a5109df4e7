/** Stores a session's merge log (`record/merge-log.ts`) as an optional part of its record. */
import { hash } from 'node:crypto'
import { withParts } from './codec.js'
import { joinMergeLogs, type MergeLog } from './merge-log.js'
import { type LiveRecord, withPart } from './record.js'

export const MERGE_LOG_TAG = 14

const logOfPart = (part: Uint8Array = new Uint8Array()): MergeLog => part.toHex()
const partOfLog = (log: MergeLog): Uint8Array => Uint8Array.fromHex(log)

export const mergeLogOf = ({ others }: Pick<LiveRecord, 'others'>): MergeLog => logOfPart(others?.get(MERGE_LOG_TAG))

/** Returns 32 hex digits by which a write names the log that its caller has read. */
export const hashMergeLog = (log: MergeLog): string => hash('sha256', log, 'hex').slice(0, 32)

export const joinMergeLogParts = (a: Uint8Array, b: Uint8Array): Uint8Array =>
  Buffer.compare(a, b) === 0 ? a : partOfLog(joinMergeLogs([logOfPart(a), logOfPart(b)]))

/** Returns the record with more entries in its log. */
export const withMergedEntries = (record: LiveRecord, entries: MergeLog): LiveRecord => {
  const { idle, limit, identity } = record
  const log = joinMergeLogs([mergeLogOf(record), entries])
  const others = withPart(record.others, MERGE_LOG_TAG, partOfLog(log))
  return withParts(record, { idle, limit, identity, others })
}
