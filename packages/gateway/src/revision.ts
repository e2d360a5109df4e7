/** Describes a state of a session by its difference from an earlier one, for a client that has that one. */
import { isSameObject } from '@sojourn/core/internal'
import type { HeldState } from '@sojourn/replica'
import { type Comparison, editsBetween, type Revision } from '@sojourn/wire'

/** Two views share their unchanged arrays. Any other one has an identity that the client cannot know. */
const BY_IDENTITY: Comparison = { continues: isSameObject, isSame: () => false }

/** Undefined if the client needs the whole session. */
export const revisionOf = (before: HeldState, after: HeldState, mark: number | undefined): Revision | undefined => {
  const values = after.continues(before) ? editsBetween(before.data, after.data, BY_IDENTITY) : undefined
  const { written, expiresAt, lastUsedAt, idleTimeoutMs, now } = after
  return values && { written, expiresAt, lastUsedAt, idleTimeoutMs, now, mark, values }
}
