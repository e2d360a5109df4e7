/**
 * Derives outbox events, which the journal stores, from the states of a record. Every region derives the same id for
 * the same transition, so consumers can deduplicate events that several regions deliver.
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
  lifetimeEndOf,
  newHeads,
  newSecrets,
  providerSubjectOf,
  recordVersion,
  sha256Of,
  timestampText,
} from '@sojourn/core/internal'

export const ID_BYTES = 16

/** The region that must deliver an event, identified by its feed (the numbered writes of one run of its store). */
export interface Sender {
  readonly feed: FeedId
  /** The event's sequence in that feed. An expiry is in no feed, so its time is used. */
  readonly at: number
}

export interface OutboxEvent {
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
  /** Undefined if this region delivers the event. */
  sender?: Sender | undefined
  /** The feed in which the event happened, if the record says so. It is not stored. */
  author?: FeedId | undefined
  /** The region of `author`. Undefined if that is the region which delivers the event. */
  origin?: string | undefined
}

/** Creates an event with all fields set, so that all events share one hidden class in V8. */
export const newEvent = (kind: OutboxEvent['kind'], key: SessionKey, id: string): OutboxEvent => ({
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
  author: undefined,
  origin: undefined,
})

const withAuthor = (event: OutboxEvent, author: FeedId | undefined): OutboxEvent => {
  event.author = author
  return event
}

/** Derives an event's id. `cause` distinguishes the event from others of the same kind and session. */
export const eventId = (kind: EventKind, key: string, cause: string | number): string =>
  sha256Of(`${kind} ${key} ${cause}`).slice(0, 2 * ID_BYTES)

const subjectOf = ({ identity }: LiveRecord): OutboxEvent['subject'] => {
  const login = identity?.authentication
  return login?.subject === undefined
    ? undefined
    : { hash: login.subject, encrypted: encryptedSubjectIn(login.details) }
}

/** Creates an event with the lifetime, subject and login of a record, if that is live. */
export const eventOf = (
  kind: OutboxEvent['kind'],
  key: SessionKey,
  cause: string | number,
  record: SessionRecord | undefined,
  time?: number,
  reason?: OutboxEvent['reason'],
): OutboxEvent => {
  const event = newEvent(kind, key, eventId(kind, key, cause))
  event.time = time
  event.reason = reason
  if (record?.kind !== 'live') return event
  event.lifetime = { createdAt: record.limit.createdAt, expiresAt: expiresAt(record) }
  event.subject = subjectOf(record)
  event.login = record.identity?.authentication?.details
  return event
}

export const causeOfExpiry = (record: LiveRecord): 'idle' | 'absolute' =>
  expiresAt(record) === lifetimeEndOf(record) ? 'absolute' : 'idle'

export const expiryEvent = (key: SessionKey, record: LiveRecord): OutboxEvent =>
  eventOf('expired', key, expiresAt(record), record, expiresAt(record), causeOfExpiry(record))

/** Returns false for internal records: cutoffs (logouts of a whole subject), and sessions of identity providers. */
export const isSession = (record: SessionRecord): boolean =>
  record.kind === 'live' || (record.cutoff === undefined && providerSubjectOf(record) === undefined)

/**
 * Describes a record as it is at `now`. The event has a `reason` if the session has ended or expired.
 * @example const { id } = stateOf(key, record, clock.now())
 */
export const stateOf = (key: SessionKey, record: SessionRecord, now: number): OutboxEvent => {
  const version = recordVersion(record)
  if (record.kind === 'ended')
    return eventOf('state', key, version, record, record.end.timestamp.time, record.end.reason)
  if (expiresAt(record) > now) return eventOf('state', key, version, record, now)
  return eventOf('state', key, `${version} expired`, record, expiresAt(record), causeOfExpiry(record))
}

/**
 * Describes a live record, to correct an earlier event of `region`. Its id is specific to that region: a consumer may
 * have had this state from another one before the event that it corrects, and would drop it as a duplicate.
 */
export const laterStateOf = (key: SessionKey, record: LiveRecord, now: number, region: string): OutboxEvent =>
  eventOf('state', key, `${recordVersion(record)} ${region}`, record, now)

/**
 * Creates the event of an update. Its id reuses the change's hash, because hashing again would cost 5% of an update.
 */
const updateEvent = (key: SessionKey, record: LiveRecord, head: string): OutboxEvent => {
  const event = newEvent('updated', key, key.slice(0, 2 * ID_BYTES - head.length) + head)
  event.subject = subjectOf(record)
  return event
}

/** A record names no creator, so the author is the region of the login or, without one, of the last use. */
const creationEvent = (key: SessionKey, record: LiveRecord): OutboxEvent => {
  const { createdAt } = record.limit
  const { timestamp } = record.identity?.authentication ?? record.idle
  return withAuthor(eventOf('created', key, createdAt, record, createdAt), timestamp.actor)
}

/** Returns the events that lead from one state of a record to the next. A merge of several writes can yield several. */
export const transitionEvents = (
  key: SessionKey,
  before: SessionRecord | undefined,
  after: SessionRecord,
): OutboxEvent[] => {
  if (before?.kind === 'ended' || !isSession(after)) return []
  if (after.kind === 'ended') {
    const { reason, timestamp } = after.end
    // A session above the subject's limit is ended by each region under its own timestamp, so the id omits the
    // timestamp.
    const cause = reason === 'displaced' ? reason : timestampText(timestamp)
    return [withAuthor(eventOf('ended', key, cause, before, timestamp.time, reason), timestamp.actor)]
  }
  if (before === undefined) return [creationEvent(key, after)]
  const events = identityEvents(key, before, after)
  for (const head of newHeads(after, before)) events.push(updateEvent(key, after, head))
  return events
}

const identityEvents = (key: SessionKey, before: LiveRecord, after: LiveRecord): OutboxEvent[] => {
  const login = after.identity?.authentication
  if (login && compareAuthentications(before.identity?.authentication, login) !== 0) {
    const { timestamp } = login
    return [withAuthor(eventOf('elevated', key, timestampText(timestamp), after, timestamp.time), timestamp.actor)]
  }
  return newSecrets(after.identity?.credentials, before.identity?.credentials).map(({ secret, added }) => {
    // A secret names no author, but a rotation often renews the session, too.
    const { time, actor } = after.idle.timestamp
    return withAuthor(eventOf('rotated', key, secret, after, added), time === added ? actor : undefined)
  })
}
