/** The data that the in-memory index keeps about one record, so that most queries need not read the record. */
import type { SubjectHash } from '@sojourn/core/internal'
import type { Origin } from './columns.js'
import type { VersionSum } from './version-sums.js'

export interface IndexEntry {
  readonly sequence: number
  readonly origin: Origin | undefined
  /** The hash of key and version, in two halves of 32 bits. */
  readonly version: VersionSum
  readonly isEnded: boolean
  /** True if the record's deadline has passed and its expiry was reported. */
  readonly isExpired: boolean
  /** True if no region can show the record any more. It is then excluded from the digest sums. */
  readonly isDue: boolean
  /** True for a record that holds a subject's cutoffs instead of a session. */
  readonly isCutoff: boolean
}

/** The data to set at a commit. */
export interface IndexChange extends IndexEntry {
  /** The next time at which the record must be checked, milliseconds since the epoch. */
  readonly dueAt: number
  /** The subject of the session. */
  readonly subject: SubjectHash | undefined
}

/** The bits of a slot's flags. */
export const FLAG = { used: 1, ended: 2, expired: 4, due: 8, corrupt: 16, cutoff: 32 } as const
