/** `sojourn restore --from kafka://…` creates a region from the records in a topic. */
import {
  type CloudEvent,
  decodeRecord,
  dueAt,
  encodeRecord,
  isEndedRecord,
  isHandle,
  joinRecords,
  OWN_LIMITS,
  refuseOption,
  type SessionKey,
  SojournError,
  systemClock,
} from '@sojourn/core/internal'
import { readKafka } from '@sojourn/events'
import { copyOfRecords, type EncodedRecord } from '@sojourn/store'
import { shardOf } from '@sojourn/wire'
import { EXIT } from '../exit-codes.js'
import { isDatabase } from '../flags/location-flags.js'
import type { Output } from '../terminal/output.js'
import { checkTarget, fillTarget, type RestoreOptions, type RestoreTarget } from './restore.js'

/** The defaults of a new region, because a topic does not tell. */
const SHARDS = { directory: 1, database: 16 }

/**
 * Merges the record of an event as regions do, so an end wins in any order.
 * @throws STORE_CORRUPT instead of skipping an invalid record, which may be an end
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
  const record = decodeRecord(Buffer.from(data.record, 'base64'), OWN_LIMITS, 'STORE_CORRUPT')
  const held = records.get(key)
  // A region would have purged a record that is due, and its key may belong to a new session by now.
  if (held !== undefined) records.set(key, encodeRecord(joinRecords(decodeRecord(held, OWN_LIMITS), record)))
  else if (dueAt(record) > now) records.set(key, encodeRecord(record))
}

const copiesOf = async function* (records: Iterable<EncodedRecord>, shards: number) {
  const byShard = Array.from({ length: shards }, (): EncodedRecord[] => [])
  for (const record of records) byShard[shardOf(record[0], shards)]!.push(record)
  for (const some of byShard) yield* copyOfRecords(some)
}

export const restoreTopic = async (
  url: string,
  target: RestoreTarget,
  { isJson, isQuiet }: RestoreOptions,
  out: Output,
): Promise<number> => {
  checkTarget(target)
  const { region, location, shards = isDatabase(`${location}`) ? SHARDS.database : SHARDS.directory } = target
  const takenAt = systemClock.now()
  const records = new Map<SessionKey, Uint8Array>()
  const progress = out.progress(isQuiet)
  let events = 0
  try {
    for await (const some of readKafka(url)) {
      for (const event of some) mergeEvent(records, event, takenAt)
      events += some.length
      progress.report(() => `${events} events read`)
    }
  } finally {
    progress.end()
  }
  if (events === 0) refuseOption('from', 'the topic is empty')
  const place = await fillTarget(target, { isForeign: true, shards, takenAt }, copiesOf(records, shards))
  const ended = [...records.values()].filter(isEndedRecord).length
  const sessions = records.size - ended
  if (isJson) out.json({ region, shards, events, sessions, ended })
  else out.text(`${place}: ${sessions} sessions and ${ended} ends from ${events} events, shards: ${shards}`)
  return EXIT.ok
}
