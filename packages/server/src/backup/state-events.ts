/**
 * Converts the rows of a backup to `state` events, each of which carries a whole session record. `events snapshot`
 * uses them to seed a topic, from which a region can later be restored.
 */
import { type CloudEvent, decodeRecord, isVisible, type Row } from '@sojourn/core/internal'
import { stateOf } from '@sojourn/replica'
import { recordsIn } from '@sojourn/store'
import type { BackupHeader } from './format.js'

/** An event gets the same id as when a running region sends that state to a sink. @throws STORE_CORRUPT */
export const stateEventsOf = (rows: readonly Row[], { region, takenAt }: BackupHeader): CloudEvent[] =>
  recordsIn(rows).map(([key, encoded]) => {
    const record = decodeRecord(encoded, 'STORE_CORRUPT')
    const { id, time = takenAt } = stateOf(key, record, takenAt)
    const state = record.kind === 'ended' ? 'ended' : isVisible(record, takenAt) ? 'live' : 'expired'
    return {
      specversion: '1.0',
      id,
      source: 'sojourn',
      type: 'sojourn.session.state',
      subject: key,
      time: new Date(time).toISOString(),
      region,
      data: { state, record: encoded.toBase64() },
    }
  })
