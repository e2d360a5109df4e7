/** The data that the in-memory index keeps about one record, so that most queries need not read the record. */
import type { SubjectHash } from '@sojourn/core/internal'
import type { Origin, VersionDigest } from './slots.js'

export interface IndexEntry {
  /** The sequence number of the record's latest commit. */
  readonly sequence: number
  readonly origin: Origin | undefined
  /** The hash of key and version, in two halves of 32 bits. */
  readonly version: VersionDigest
  readonly isEnded: boolean
  /** True if the record's deadline has passed and its expiry was reported. */
  readonly isExpired: boolean
  /** True if the session is over in every region, so that the record only awaits its purge. Digests leave it out. */
  readonly isDue: boolean
  /** True for a record that holds no session but *cutoffs*, each of which ends a user's earlier sessions. */
  readonly isCutoff: boolean
}

/** The data that a commit stores in the index. */
export interface IndexChange extends IndexEntry {
  /** When the record must next be checked for expiry or purge, milliseconds since the epoch. */
  readonly dueAt: number
  /** The hash of the session's user. */
  readonly subject: SubjectHash | undefined
}

/**
 * The bits of a slot's flags. `unsaved` means that the entry has changed without a commit since it was saved, and
 * `applied` that the sessions of a cutoff have been ended since its last commit. `awaitsPurge` means that the due time is
 * that of the record's purge. Only the low byte is saved, because the next run may have another `purgeGrace`.
 */
export const FLAG = {
  used: 1,
  ended: 2,
  expired: 4,
  due: 8,
  corrupt: 16,
  cutoff: 32,
  unsaved: 64,
  applied: 128,
  awaitsPurge: 256,
} as const
