/**
 * Gives a stored session a long lifetime, because its app asks for an idle timeout that the usual one would cut short.
 * The session keeps its id and its handle. A copy would lose the edits and logouts that overlap it.
 *
 * The deadline in a record's `limit` cannot grow, because only that of a later login wins a merge. A new timestamp for
 * the login would displace concurrent rotations and corrections of its user. So the long deadline is an optional part
 * (`record.ts`), and the login stays as it is. A release that does not know the part keeps it, and applies
 * the usual lifetime.
 *
 * A concurrent end wins as always, and takes over the longer retention. It is lost only if a partition keeps the two
 * apart until its tombstone is collected, after the previous lifetime.
 */
import { withParts } from './codec.js'
import { type LiveRecord, PROLONGATION_TAG, prolongationPart, prolongedDeadlineOf, withPart } from './record.js'

/** A login reads the clock once for its timestamp and once for its deadline. The readings are at most this far apart. */
const LOGIN_DELAY_MS = 60_000

/**
 * True if a session has the usual lifetime, and so has neither been prolonged nor been given one of its own. A record
 * stores only the deadline, so this measures the time to it from the creation or from the last login.
 */
export const hasUsualLifetime = (record: LiveRecord, usualMs: number, maxClockSkewMs: number): boolean => {
  const { createdAt, deadline } = record.limit
  if (prolongedDeadlineOf(record) !== undefined) return false
  const startedAt = deadline - usualMs
  const loggedInAt = Math.max(createdAt, record.identity?.authentication?.timestamp.time ?? createdAt)
  return startedAt === createdAt || Math.abs(startedAt - loggedInAt) <= LOGIN_DELAY_MS + maxClockSkewMs
}

export const prolongRecord = (current: LiveRecord, now: number, lifetimeMs: number): LiveRecord => {
  const { idle, limit, identity } = current
  const deadline = now + lifetimeMs
  // A later login can extend a session with secrets once more.
  const retainUntil = Math.max(limit.retainUntil, deadline + (identity?.credentials ? lifetimeMs : 0))
  const others = withPart(current.others, PROLONGATION_TAG, prolongationPart(current, deadline))
  return withParts(current, { idle, limit: { ...limit, retainUntil }, identity, others })
}

/** Rules out the prolongation of a session whose own lifetime is so close to the usual one that it would pass for it. */
export const withFixedLifetime = (record: LiveRecord): LiveRecord => {
  const { idle, limit, identity } = record
  const others = withPart(record.others, PROLONGATION_TAG, prolongationPart(record, limit.deadline))
  return withParts(record, { idle, limit, identity, others })
}
