/**
 * Decides how a login, a rotation of the id, or a cutoff (cutoff.ts) changes a record. Like those in record/decide.ts,
 * the functions are pure: the store commits their result. In requests, `author` is this region's writer id for new
 * timestamps, and `renewal` says how to renew the idle deadline.
 */

import { SojournError } from '../../base/errors/errors.js'
import type { ActorId } from '../document/automerge/op.js'
import { CompactRecord, withParts } from './codec.js'
import { type CutoffEntry, withOwnCutoff } from './cutoff.js'
import { type Decision, type DecisionOrRefusal, notFound } from './decide.js'
import { withFirstHandle } from './first-handle.js'
import {
  currentSecretsIn,
  hasMaxFreshSecrets,
  isForked,
  MAX_FRESH_SECRETS,
  type NewIdentity,
  newCredentials,
  newIdentity,
  type SubjectHash,
  supersede,
} from './identity.js'
import { joinEnds, newIdleDeadline, type Renewal, renewIdleDeadline, timeOfUse } from './lifetime.js'
import { providerSessionOf, withProviderLink } from './provider-session.js'
import { type EndedRecord, isVisible, type LiveRecord, type SessionRecord } from './record.js'
import { withReplacedIds } from './replaced-ids.js'
import type { SecretHash, SessionKey } from './session-id.js'

/** Logs a user in: a new secret, a subject and a new lifetime in one commit. All previous secrets become invalid. */
export const elevateSession = (
  current: SessionRecord | undefined,
  now: number,
  request: {
    readonly identity: NewIdentity
    readonly lifetimeMs: number
    readonly renewal: Renewal
    readonly author: ActorId
  },
): DecisionOrRefusal => {
  if (!isVisible(current, now)) return notFound()
  const { identity, lifetimeMs, renewal, author } = request
  const { createdAt, retainUntil } = current.limit
  const deadline = timeOfUse(current.idle, now, renewal) + lifetimeMs
  const elevated = withParts(current, {
    idle: renewIdleDeadline(current.idle, now, author, renewal),
    limit: { createdAt, deadline, retainUntil: Math.max(retainUntil, deadline) },
    identity: newIdentity(identity, current.identity?.authentication?.timestamp, now, author),
    others: withReplacedIds(current, currentSecretsIn(current.identity?.credentials), { by: 'login', at: now }),
  })
  const next = withProviderLink(elevated, identity.providerLink)
  return { next, item: undefined, event: { name: 'elevated' } }
}

/** Replaces the names of a session's login. The session keeps its secrets and deadlines. */
export const rebindSession = (current: LiveRecord, { authentication, providerLink }: NewIdentity): Decision => {
  const identity = { authentication, credentials: current.identity?.credentials }
  const next = withProviderLink(withParts(current, { ...current, identity }), providerLink)
  // A stored login may have only the hash of its `sid`. Adding its text is no login.
  const isSameLogin =
    authentication?.subject === current.identity?.authentication?.subject &&
    providerSessionOf(next) === providerSessionOf(current)
  return { next, item: undefined, event: isSameLogin ? undefined : { name: 'elevated' } }
}

/** Gives a session a new secret and renews it. The presented secret stays valid for a grace period. */
export const rotateSecret = (
  current: SessionRecord | undefined,
  now: number,
  request: {
    /** The secret that the caller presented. */
    readonly shown: SecretHash
    readonly next: SecretHash
    readonly graceMs: number
    readonly renewal: Renewal
    readonly author: ActorId
  },
): DecisionOrRefusal & { readonly isForked?: boolean } => {
  if (!isVisible(current, now) || !current.identity?.credentials) return notFound()
  const { shown, next, graceMs, renewal, author } = request
  const { authentication, credentials } = current.identity
  if (hasMaxFreshSecrets(credentials, now)) {
    const message = `the session got ${MAX_FRESH_SECRETS} ids within a minute, which all still work. Use one of them, or rotate later`
    return { refusal: new SojournError('OVERLOADED', message, { limit: MAX_FRESH_SECRETS }) }
  }
  const identity = { authentication, credentials: supersede(credentials, shown, next, now, graceMs) }
  const idle = renewIdleDeadline(current.idle, now, author, renewal)
  // A secret in its grace period can rotate again, but it was replaced the first time.
  const replaced = currentSecretsIn(credentials).filter((secret) => secret === shown)
  const others = withReplacedIds(current, replaced, { by: 'rotation', at: now })
  return {
    next: withParts(current, { ...current, idle, identity, others }),
    item: undefined,
    event: { name: 'rotated' },
    isForked: isForked(credentials, shown, graceMs),
  }
}

/** Ends a session by a cutoff. Its tombstone (the record of an ended session) is the same in every region. */
export const endByCutoff = (key: SessionKey, record: LiveRecord, { reason, timestamp }: CutoffEntry): Decision => {
  const end = { reason, timestamp, retainUntil: record.limit.retainUntil }
  return { next: { kind: 'ended', end }, item: { type: 'end', key, end }, event: { name: 'ended', reason } }
}

/** Adds a cutoff to those of a subject. */
export const addCutoff = (current: SessionRecord | undefined, subject: SubjectHash, entry: CutoffEntry): Decision => {
  const before = current?.kind === 'ended' ? current : undefined
  const cutoff = withOwnCutoff(before?.cutoff, subject, entry)
  const { reason, timestamp, retainUntil } = entry
  const end = before ? joinEnds(before.end, entry) : { reason, timestamp, retainUntil }
  const next: EndedRecord = { kind: 'ended', end, cutoff, ...(before?.others && { others: before.others }) }
  return { next, item: undefined, event: undefined }
}

/**
 * Creates a session under a new key that takes over from `current`, for a login or rotation that cannot keep the key,
 * as when middleware chose the id. The caller must also end the old session.
 */
export const createSuccessorSession = (
  current: SessionRecord | undefined,
  now: number,
  request: {
    /** Encodes the data of the session: see `createDocument`. */
    readonly document: () => Uint8Array
    readonly author: ActorId
    /** The secret of the new id. */
    readonly secret: SecretHash
    /** Set for a login. Otherwise, the existing login is kept. */
    readonly login?: {
      readonly identity: NewIdentity
      readonly lifetimeMs: number
      /** How far a later login in another region could extend the lifetime. */
      readonly prolongedMs: number
      /** Default: the current idle timeout. */
      readonly idleTimeoutMs?: number | undefined
    }
  },
): DecisionOrRefusal => {
  if (!isVisible(current, now)) return notFound()
  const { document, author, secret, login } = request
  const { authentication } = current.identity ?? {}
  const deadline = now + (login?.lifetimeMs ?? 0)
  const next = new CompactRecord(document(), {
    idle: newIdleDeadline(login?.idleTimeoutMs ?? current.idle.idleTimeoutMs, now, author),
    limit: login
      ? { createdAt: current.limit.createdAt, deadline, retainUntil: deadline + login.prolongedMs }
      : current.limit,
    identity: (login && newIdentity(login.identity, authentication?.timestamp, now, author)) ?? {
      authentication,
      credentials: newCredentials(secret, now),
    },
    others: current.others,
  })
  const linked = withFirstHandle(withProviderLink(next, login?.identity.providerLink), login?.identity.firstHandle)
  return { next: linked, item: undefined, event: { name: 'created' } }
}
