/** The in-memory form of a record, as the cache keeps it and reads return it. */
import { expiresAt, type SessionRecord, type View } from '@sojourn/core/internal'

export interface Entry {
  /** Distinguishes an existing record from the read results `absent` and `corrupt`. */
  readonly state: 'held'
  readonly record: SessionRecord
  /** Its latest sequence in this store's feed. */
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
  /** The last id that was verified against the record's credentials. It is kept while they stay the same. */
  verifiedId: object | undefined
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
    lastUsedAt: live ? live.idle.stamp.time : 0,
    hasSubject: live?.identity?.authentication !== undefined,
    view: undefined,
    verifiedId: undefined,
  }
}
