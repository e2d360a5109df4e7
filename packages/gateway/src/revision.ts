/** Builds a revision: the difference between two states of a session, for a client that has the first (ADR 69). */
import type { HeldState } from '@sojourn/replica'
import { type Revision, revisionBetween } from '@sojourn/wire'

/** Returns undefined if the change cannot be sent as a revision, so the client needs the whole session. */
export const revisionOf = (before: HeldState, after: HeldState, mark: number | undefined): Revision | undefined => {
  const data = after.continues(before) ? revisionBetween(before.data, after.data) : undefined
  const { written, expiresAt, lastUsedAt, idleTimeoutMs, now, size } = after
  return (
    data && { written, expiresAt, lastUsedAt, idleTimeoutMs, now, mark, size, edit: data.edit, objects: data.objects }
  )
}
