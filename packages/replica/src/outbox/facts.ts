/**
 * Derives *facts*, the stored form of events, from the states of a record. Every region derives the same id for the
 * same transition, so consumers can deduplicate events that several regions deliver.
 */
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

/**
 * Identifies the region that is responsible for delivering a fact, by one of its feeds (the numbered writes of one run
 * of its store).
 */
export interface Sender {
  readonly feed: FeedId
  /** The fact's sequence in that feed. An expiry is in no feed, so its time is used. */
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
  subject?: { readonly hash: SubjectHash; readonly encrypted: Uint8Array } | undefined
  /** The encoded details of the login. */
  login?: Uint8Array | undefined
  /** The session data that any sink may see, as JSON. */
  data?: string | undefined
  /** Undefined if this region delivers the fact. */
  sender?: Sender | undefined
}

/** Creates a fact with all fields set, so that all facts share one hidden class in V8. */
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
  return login?.subject === undefined
    ? undefined
    : { hash: login.subject, encrypted: encryptedSubjectIn(login.details) }
}

/**
 * Creates a fact with the details of a record.
 * @param cause distinguishes the fact from others of the same kind and session
 */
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

/** Returns false for the internal records that store cutoffs and the sessions of identity providers. */
export const isSession = (record: SessionRecord): boolean =>
  record.kind === 'live' || (record.cutoff === undefined && providerSubjectOf(record) === undefined)

/**
 * Describes a record as it is at `now`. The fact has a `reason` if the session has ended or expired.
 * @example const { id } = stateOf(key, record, clock.now())
 */
export const stateOf = (key: SessionKey, record: SessionRecord, now: number): Fact => {
  const version = recordVersion(record)
  if (record.kind === 'ended') return factOf('state', key, version, record, record.end.stamp.time, record.end.reason)
  if (expiresAt(record) > now) return factOf('state', key, version, record, now)
  return factOf('state', key, `${version} expired`, record, expiresAt(record), causeOfExpiry(record))
}

/** Creates the fact of an update. Its id reuses the change's hash, because hashing again would cost 5% of an update. */
const updateOf = (key: SessionKey, record: LiveRecord, head: string): Fact => {
  const fact = newFact('updated', key, key.slice(0, 2 * ID_BYTES - head.length) + head)
  fact.subject = subjectOf(record)
  return fact
}

/** Returns the transitions between two states of a record. A merge can yield several, and skips overwritten ones. */
export const transitions = (key: SessionKey, before: SessionRecord | undefined, after: SessionRecord): Fact[] => {
  if (before?.kind === 'ended' || !isSession(after)) return []
  if (after.kind === 'ended') {
    const { reason, stamp } = after.end
    // Every region displaces the same session under its own stamp, so the stamp must not be part of the id.
    return [factOf('ended', key, reason === 'displaced' ? reason : stampText(stamp), before, stamp.time, reason)]
  }
  if (before === undefined) return [factOf('created', key, after.limit.createdAt, after)]
  const facts = identityChanges(key, before, after)
  for (const head of newHeads(after, before)) facts.push(updateOf(key, after, head))
  return facts
}

const identityChanges = (key: SessionKey, { identity: previous }: LiveRecord, after: LiveRecord): Fact[] => {
  const login = after.identity?.authentication
  if (login && compareAuthentications(previous?.authentication, login) !== 0)
    return [factOf('elevated', key, stampText(login.stamp), after, login.stamp.time)]
  return newSecrets(after.identity?.credentials, previous?.credentials).map((secret) =>
    factOf('rotated', key, secret, after),
  )
}
