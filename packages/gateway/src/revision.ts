/** Builds a revision: the difference between two states of a session, for a client that has the first (ADR 57). */
import { isSameObject } from '@sojourn/core/internal'
import type { HeldState } from '@sojourn/replica'
import { type Comparison, editsBetween, type Revision } from '@sojourn/wire'

/** An array that the two states do not share has a new identity, which a revision cannot convey. */
const BY_IDENTITY: Comparison = { continues: isSameObject, isSame: () => false }

/** Returns undefined if the change cannot be sent as a revision, so the client needs the whole session. */
export const revisionOf = (
  before: HeldState,
  after: HeldState,
  versionStamp: number | undefined,
): Revision | undefined => {
  const values = after.continues(before) ? editsBetween(before.data, after.data, BY_IDENTITY) : undefined
  const { written, expiresAt, lastUsedAt, idleTimeoutMs, now } = after
  // The protocol calls a version stamp `mark`.
  return values && { written, expiresAt, lastUsedAt, idleTimeoutMs, now, mark: versionStamp, values }
}
