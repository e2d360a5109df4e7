/**
 * Reopens the session of a key of unstorage or Better Auth. Such a key lives for as long as its app sets it,
 * and can be set again after it has expired. Copying it to a new session would lose the concurrent changes of other
 * regions, so its record gets a new lifetime instead. An ended session is never reopened.
 */
import type { ActorId } from '../document/automerge/op.js'
import { withParts } from './codec.js'
import { type NewIdentity, newIdentity } from './identity.js'
import { renewIdleDeadline } from './lifetime.js'
import { isVisible, type LiveRecord } from './record.js'

/** The field with the expiry of a key's value. It tells the sessions of keys from those that an app writes itself. */
export const KEY_EXPIRY_FIELD = '$expiresAt'

/**
 * Returns the record with a new absolute lifetime, and with a new idle deadline if it had expired. It counts as a new
 * login, because the lifetime of the later login wins a merge.
 */
export const reopenRecord = (
  current: LiveRecord,
  now: number,
  request: {
    readonly idleTimeoutMs: number
    readonly lifetimeMs: number
    /** How far another region could extend the new lifetime, in milliseconds. */
    readonly prolongedMs: number
    readonly identity: NewIdentity
    readonly author: ActorId
  },
): LiveRecord => {
  const { idleTimeoutMs, lifetimeMs, prolongedMs, identity, author } = request
  const { idle, limit, others } = current
  const deadline = now + lifetimeMs
  return withParts(current, {
    idle: isVisible(current, now) ? idle : renewIdleDeadline(idle, now, author, { idleTimeoutMs, granularityMs: 0 }),
    limit: { createdAt: limit.createdAt, deadline, retainUntil: Math.max(limit.retainUntil, deadline + prolongedMs) },
    identity: newIdentity(identity, current.identity?.authentication?.timestamp, now, author),
    others,
  })
}
