/**
 * `sojourn restore --from kafka://…` rebuilds a region from a topic of session records, written by `sojourn events
 * snapshot` and by sinks with `records: true`. It merges all records in memory, and then fills the new store.
 */
import {
  type CloudEvent,
  decodeRecord,
  encodeRecord,
  invisibleEverywhereAt,
  isEndedRecord,
  isHandle,
  joinRecords,
  refuseOption,
  type SessionKey,
  SojournError,
  systemClock,
} from '@sojourn/core/internal'
import { readKafka } from '@sojourn/events'
import { backupOfRecords, type EncodedRecord } from '@sojourn/store'
import { shardOf } from '@sojourn/wire'
import { isDatabase } from '../flags/location-flags.js'
import type { Output } from '../terminal/output.js'
import { checkTarget, fillTarget, type RestoreTarget } from './restore.js'

/** The default shard counts of a new region. A topic does not record the count. */
const DEFAULT_SHARDS = { directory: 1, database: 16 }

/**
 * Merges the record of an event as regions do, so a logout wins in any order.
 * @throws STORE_CORRUPT for an invalid record, which must not be skipped because it may be a logout
 */
const mergeEvent = (
  records: Map<SessionKey, Uint8Array>,
  { subject: key = '', data }: CloudEvent,
  now: number,
): void => {
  if (typeof data.record !== 'string' || !isHandle(key))
    throw new SojournError(
      'STORE_CORRUPT',
      'the topic has an event without a record. Give a topic that only `sojourn events snapshot` and sinks with `records: true` write',
    )
  const record = decodeRecord(Buffer.from(data.record, 'base64'), 'STORE_CORRUPT')
  const existing = records.get(key)
  // Skip a record that is due for purging: a region would have deleted it, and a new session may reuse its key.
  if (existing !== undefined) records.set(key, encodeRecord(joinRecords(decodeRecord(existing), record)))
  else if (invisibleEverywhereAt(record) > now) records.set(key, encodeRecord(record))
}

/** Groups the records by shard, and yields them as the rows of a backup. */
const toBackupRows = async function* (records: Iterable<EncodedRecord>, shards: number) {
  const byShard = Array.from({ length: shards }, (): EncodedRecord[] => [])
  for (const record of records) byShard[shardOf(record[0], shards)]!.push(record)
  for (const shardRecords of byShard) yield* backupOfRecords(shardRecords)
}

export const restoreTopic = async (url: string, target: RestoreTarget, out: Output): Promise<void> => {
  checkTarget(target)
  const { region, location } = target
  const shards = target.shards ?? DEFAULT_SHARDS[isDatabase(`${location}`) ? 'database' : 'directory']
  const takenAt = systemClock.now()
  const records = new Map<SessionKey, Uint8Array>()
  const progress = out.progress()
  let events = 0
  for await (const batch of readKafka(url)) {
    for (const event of batch) mergeEvent(records, event, takenAt)
    events += batch.length
    progress.report(() => `${events} events read`)
  }
  if (events === 0) refuseOption('from', 'the topic is empty')
  const destination = await fillTarget(target, { isForeign: true, shards, takenAt }, toBackupRows(records, shards))
  const ended = [...records.values()].filter(isEndedRecord).length
  const sessions = records.size - ended
  if (out.isJson) out.json({ region, shards, events, sessions, ended })
  else out.text(`${destination}: ${sessions} sessions and ${ended} ends from ${events} events, shards: ${shards}`)
}
