/** The in-memory form of a record, as the cache keeps it and reads return it. */
import { type Bookmark, expiresAt, type SessionRecord, type View } from '@sojourn/core/internal'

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
