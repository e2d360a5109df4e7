/** Derives facts, the stored form of events, from the states of a record. Every region derives the same ids. */
import type {
  EventData,
  EventKind,
  FeedId,
  LiveRecord,
  SessionKey,
  SessionRecord,
  SubjectHash,
} from '@sojourn/core/internal'
import {
  compareAuthentications,
  encryptedSubjectIn,
  expiresAt,
  newHeads,
  newSecrets,
  providerSubjectOf,
  recordVersion,
  sha256Of,
  stampText,
} from '@sojourn/core/internal'

export const ID_BYTES = 16

/** The region that should deliver a fact, by one of its feeds. */
export interface Sender {
  readonly feed: FeedId
  /** The fact's sequence in that feed. For an expiry, which is in no feed, its time. */
  readonly at: number
}

export interface Fact {
  readonly kind: Exclude<EventKind, 'gap'>
  readonly key: SessionKey
  readonly id: string
  /** Milliseconds since the epoch. Default: the time of the journal entry. */
  time?: number | undefined
  reason?: EventData['reason']
  lifetime?: { readonly createdAt: number; readonly expiresAt: number } | undefined
  subject?: { readonly hash: SubjectHash; readonly sealed: Uint8Array } | undefined
  /** The encoded details of the login. */
  login?: Uint8Array | undefined
  /** The session data that any sink may see, as JSON. */
  data?: string | undefined
  /** Undefined if this region delivers the fact. */
  sender?: Sender | undefined
}

/** Sets all fields, so that all facts have one shape in memory. */
export const newFact = (kind: Fact['kind'], key: SessionKey, id: string): Fact => ({
  kind,
  key,
  id,
  time: undefined,
  reason: undefined,
  lifetime: undefined,
  subject: undefined,
  login: undefined,
  data: undefined,
  sender: undefined,
})

export const eventId = (kind: EventKind, key: string, cause: string | number): string =>
  sha256Of(`${kind} ${key} ${cause}`).slice(0, 2 * ID_BYTES)

const subjectOf = ({ identity }: LiveRecord): Fact['subject'] => {
  const login = identity?.authentication
  return login?.subject === undefined ? undefined : { hash: login.subject, sealed: encryptedSubjectIn(login.details) }
}

/** @param cause tells the fact from others of the same kind and session */
export const factOf = (
  kind: Fact['kind'],
  key: SessionKey,
  cause: string | number,
  record: SessionRecord | undefined,
  time?: number,
  reason?: Fact['reason'],
): Fact => {
  const fact = newFact(kind, key, eventId(kind, key, cause))
  fact.time = time
  fact.reason = reason
  if (record?.kind !== 'live') return fact
  fact.lifetime = { createdAt: record.limit.createdAt, expiresAt: expiresAt(record) }
  fact.subject = subjectOf(record)
  fact.login = record.identity?.authentication?.details
  return fact
}

export const causeOfExpiry = (record: LiveRecord): 'idle' | 'absolute' =>
  expiresAt(record) === record.limit.deadline ? 'absolute' : 'idle'

export const expiryOf = (key: SessionKey, record: LiveRecord): Fact =>
  factOf('expired', key, expiresAt(record), record, expiresAt(record), causeOfExpiry(record))

/** False for the records that hold cutoffs and the sessions of identity providers. */
export const isSession = (record: SessionRecord): boolean =>
  record.kind === 'live' || (record.cutoff === undefined && providerSubjectOf(record) === undefined)

/**
 * Describes a record as it is at `now`. It has a reason if the session is over.
 * @example const { id } = stateOf(key, record, clock.now())
 */
export const stateOf = (key: SessionKey, record: SessionRecord, now: number): Fact => {
  const version = recordVersion(record)
  if (record.kind === 'ended') return factOf('state', key, version, record, record.end.stamp.time, record.end.reason)
  if (expiresAt(record) > now) return factOf('state', key, version, record, now)
  return factOf('state', key, `${version} expired`, record, expiresAt(record), causeOfExpiry(record))
}

/** An update is named by the hash of its change. Hashing again would take a twentieth of the update's time. */
const updateOf = (key: SessionKey, record: LiveRecord, head: string): Fact => {
  const fact = newFact('updated', key, key.slice(0, 2 * ID_BYTES - head.length) + head)
  fact.subject = subjectOf(record)
  return fact
}

/** The transitions between two states of a record. A merge may bring several, and skips those that were overwritten. */
export const transitions = (key: SessionKey, before: SessionRecord | undefined, after: SessionRecord): Fact[] => {
  if (before?.kind === 'ended' || !isSession(after)) return []
  if (after.kind === 'ended') {
    const { reason, stamp } = after.end
    // All regions displace the same session, each under its own stamp.
    return [factOf('ended', key, reason === 'displaced' ? reason : stampText(stamp), before, stamp.time, reason)]
  }
  if (before === undefined) return [factOf('created', key, after.limit.createdAt, after)]
  const facts = identityChanges(key, before, after)
  for (const head of newHeads(after, before)) facts.push(updateOf(key, after, head))
  return facts
}

const identityChanges = (key: SessionKey, { identity: was }: LiveRecord, after: LiveRecord): Fact[] => {
  const login = after.identity?.authentication
  if (login && compareAuthentications(was?.authentication, login) !== 0)
    return [factOf('elevated', key, stampText(login.stamp), after, login.stamp.time)]
  return newSecrets(after.identity?.credentials, was?.credentials).map((secret) =>
    factOf('rotated', key, secret, after),
  )
}
