/**
 * Gives a stored session a long lifetime, because its app asks for an idle timeout that the usual one would cut short.
 * The session keeps its id and its handle. A copy would lose the edits and logouts that overlap it.
 *
 * In a merge, the lifetime of the later login wins. So the session's login gets the very next timestamp, and a session
 * without a login gets one without a user, dated at its creation. Any real login since then still wins, and any logout
 * everywhere since then still covers it. A concurrent end wins as always, and takes over the longer retention. It is lost
 * only if a partition keeps the two apart until its tombstone is collected, after the previous lifetime.
 */
import type { ActorId } from '../document/automerge/op.js'
import { withParts } from './codec.js'
import { compareAuthentications, encodeDetails } from './identity.js'
import { providerSessionOf } from './provider-session.js'
import type { LiveRecord } from './record.js'
import { nextTimestamp } from './timestamp.js'

const loginTimeOf = ({ identity, limit }: LiveRecord): number =>
  identity?.authentication?.timestamp.time ?? limit.createdAt

export const prolongRecord = (
  current: LiveRecord,
  now: number,
  { lifetimeMs, region, author }: { readonly lifetimeMs: number; readonly region: string; readonly author: ActorId },
): LiveRecord => {
  const { idle, limit, identity, others } = current
  const { authentication: login, credentials } = identity ?? {}
  const time = loginTimeOf(current)
  const details =
    login?.details ??
    encodeDetails({ encryptedSubject: undefined, device: undefined, time, acr: undefined, amr: [], region })
  const authentication = { timestamp: nextTimestamp(login?.timestamp, time, author), subject: login?.subject, details }
  const deadline = now + lifetimeMs
  // A later login can extend a session with secrets once more.
  const retainUntil = Math.max(limit.retainUntil, deadline + (credentials ? lifetimeMs : 0))
  return withParts(current, {
    idle,
    limit: { createdAt: limit.createdAt, deadline, retainUntil },
    identity: { authentication, credentials },
    others,
  })
}

/** True if a session has another login than before. A prolongation is none, although it changes the timestamp. */
export const hasNewLogin = (before: LiveRecord, after: LiveRecord): boolean => {
  const previous = before.identity?.authentication
  const login = after.identity?.authentication
  if (compareAuthentications(previous, login) === 0) return false
  const isProlonged =
    after.limit.deadline > before.limit.deadline &&
    loginTimeOf(after) === loginTimeOf(before) &&
    login?.subject === previous?.subject &&
    providerSessionOf(after) === providerSessionOf(before)
  return !isProlonged
}
