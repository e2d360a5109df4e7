/** The in-memory form of a record, as the cache keeps it and reads return it. */
import { expiresAt, type SessionRecord, type View } from '@sojourn/core/internal'

export interface Entry {
  /** `held` means that the record exists. The other results of a read are `absent` and `corrupt`. */
  readonly state: 'held'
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
  /** The last session id whose secret matched the record, so that the next request need not hash it again. */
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
