/** A record in memory. */
import { expiresAt, type SessionRecord, type View } from '@sojourn/core/internal'

export interface Entry {
  readonly state: 'held'
  readonly record: SessionRecord
  /** Its latest sequence in this store's feed. */
  readonly sequence: number
  /** Encoded size. */
  readonly size: number
  /**
   * The fields that every read needs; 0 and false for a tombstone. In the record, these are spread over eight objects,
   * each of which would miss the processor's cache.
   */
  readonly createdAt: number
  readonly expiresAt: number
  readonly lastUsedAt: number
  readonly isNamed: boolean
  /** Created on first use. */
  view: View | undefined
  /** For callers: a value that they have checked against the record's identity. It stays as long as that does. */
  opener: object | undefined
}

export const newEntry = (record: SessionRecord, sequence: number, size: number): Entry => {
  const live = record.kind === 'live' ? record : undefined
  return {
    state: 'held',
    record,
    sequence,
    size,
    createdAt: live ? live.limit.createdAt : 0,
    expiresAt: live ? expiresAt(live) : 0,
    lastUsedAt: live ? live.lease.stamp.time : 0,
    isNamed: live?.identity?.authentication !== undefined,
    view: undefined,
    opener: undefined,
  }
}
