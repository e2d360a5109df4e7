/** Converts outbox events, which the journal stores in a compact form, to the CloudEvents that sinks receive. */
import type { CloudEvent, EventData, EventKind, SubjectHash } from '@sojourn/core/internal'
import { dataFromJson, decodeDetails, EVENT_KINDS, EVENT_TYPE_PREFIX, PARTIAL_SUFFIX } from '@sojourn/core/internal'
import { positionPrefix } from '@sojourn/wire'
import type { ReplicaContext } from '../context.js'
import type { Logins } from '../subjects/logins.js'
import { eventId, type OutboxEvent } from './outbox-events.js'
import { type Selection, select } from './selection.js'

const SOURCE = 'sojourn'
const TYPES = Object.fromEntries(EVENT_KINDS.map((kind) => [kind, `${EVENT_TYPE_PREFIX}${kind}`])) as {
  readonly [kind in EventKind]: CloudEvent['type']
}
/** The latest time that RFC 3339 can express. */
const MAX_TIME = Date.UTC(9999, 11, 31)

const formatTime = (time: number): string => new Date(Math.min(time, MAX_TIME)).toISOString()

interface EnvelopeContext extends ReplicaContext {
  readonly logins: Logins
}

/** Builds the CloudEvents envelope of each event, and decrypts its subject (the user). */
export class EnvelopeBuilder {
  readonly #context: EnvelopeContext
  /** Caches decrypted subjects, because decrypting one takes half as long as an update. */
  readonly #subjects = new Map<SubjectHash, string>()
  #lastFormattedTime = { time: Number.NaN, text: '' }

  constructor(context: EnvelopeContext) {
    this.#context = context
  }

  /** Converts an outbox event to a CloudEvent. `recordedAt` is its time if it has none. */
  toEvent(event: OutboxEvent, selection: Selection | undefined, recordedAt: number, position?: string): CloudEvent {
    const { kind, key: subject, time = recordedAt } = event
    // A region that ends a session without having it knows no details. Its event gets a different id, so that consumers
    // that deduplicate do not drop the complete event of another region.
    const id = kind === 'ended' && event.lifetime === undefined ? event.id + PARTIAL_SUFFIX : event.id
    if (time !== this.#lastFormattedTime.time) this.#lastFormattedTime = { time, text: formatTime(time) }
    const { region } = this.#context.settings
    const data = this.#eventData(event, selection)
    const type = TYPES[kind]
    const text = this.#lastFormattedTime.text
    return position === undefined
      ? { specversion: '1.0', id, source: SOURCE, type, subject, time: text, region, data }
      : { specversion: '1.0', id, source: SOURCE, type, subject, time: text, region, position, data }
  }

  /** Returns the start of the positions of a journal entry's events, each of which appends its index. */
  positionPrefix(entry: number, time: number): string {
    const { region, shard, entryOffset } = this.#context.settings
    return positionPrefix(region, time, shard, entryOffset + entry)
  }

  /** Creates the `gap` event, which reports that events after `entry` and `since` are missing. */
  gapEvent(entry: number, since: number, now: number): CloudEvent {
    const { region, shard } = this.#context.settings
    const id = eventId('gap', `${region} ${shard}`, `${entry} ${since}`)
    const data = { since: formatTime(since) }
    return { specversion: '1.0', id, source: SOURCE, type: TYPES.gap, time: formatTime(now), region, data }
  }

  #eventData(
    { kind, subject, login, lifetime, reason, data }: OutboxEvent,
    selection: Selection | undefined,
  ): EventData {
    const eventData: { -readonly [field in keyof EventData]: EventData[field] } = {}
    const subjectName = subject && this.#decryptedSubject(subject)
    if (subjectName !== undefined) eventData.subject = subjectName
    if (login) Object.assign(eventData, loginOf(login))
    if (lifetime) {
      eventData.createdAt = formatTime(lifetime.createdAt)
      eventData.expiresAt = formatTime(lifetime.expiresAt)
    }
    if (reason) eventData.reason = reason
    // An event of a live session has no reason, and that of a tombstone has no lifetime.
    if (kind === 'state') eventData.state = reason === undefined ? 'live' : lifetime ? 'expired' : 'ended'
    if (data && selection) eventData.session = select(dataFromJson(JSON.parse(data)), selection)
    return eventData
  }

  #decryptedSubject({ hash, encrypted }: NonNullable<OutboxEvent['subject']>): string | undefined {
    const cached = this.#subjects.get(hash)
    if (cached !== undefined) return cached
    const subject = this.#context.logins.keys?.decrypt(encrypted)
    if (this.#subjects.size >= this.#context.settings.limits.maxCacheEntries) this.#subjects.clear()
    if (subject !== undefined) this.#subjects.set(hash, subject)
    return subject
  }
}

const loginOf = (details: Uint8Array): Pick<EventData, 'device' | 'auth'> => {
  const { device, time, acr, amr } = decodeDetails(details)
  const auth = { time: formatTime(time), ...(acr !== undefined && { acr }), ...(amr.length > 0 && { amr }) }
  return device === undefined ? { auth } : { device, auth }
}
