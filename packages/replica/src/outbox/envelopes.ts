/** Converts *facts*, the compact form in which the journal stores events, to the CloudEvents that sinks receive. */
import type { CloudEvent, EventData, EventKind, SubjectHash } from '@sojourn/core/internal'
import { dataFromJson, decodeDetails, EVENT_KINDS, EVENT_TYPE_PREFIX, PARTIAL_SUFFIX } from '@sojourn/core/internal'
import { eventId, type Fact } from './facts.js'
import { type Selection, select } from './selection.js'

const SOURCE = 'sojourn'
const TYPES = Object.fromEntries(EVENT_KINDS.map((kind) => [kind, `${EVENT_TYPE_PREFIX}${kind}`])) as {
  readonly [kind in EventKind]: CloudEvent['type']
}
/** The latest time that RFC 3339 can express. */
const MAX_TIME = Date.UTC(9999, 11, 31)

const timeText = (time: number): string => new Date(Math.min(time, MAX_TIME)).toISOString()

export interface EnvelopesOptions {
  readonly region: string
  readonly shard: number
  readonly decryptSubject: (encrypted: Uint8Array) => string | undefined
  /** The maximum number of decrypted subjects to cache. */
  readonly maxSubjects: number
}

export class Envelopes {
  readonly #options: EnvelopesOptions
  /** Caches decrypted subjects, because decrypting one takes half as long as an update. */
  readonly #subjects = new Map<SubjectHash, string>()
  #last = { time: Number.NaN, text: '' }

  constructor(options: EnvelopesOptions) {
    this.#options = options
  }

  /**
   * Converts a fact to an event.
   * @param recordedAt the time to use if the fact has none
   */
  event(fact: Fact, selection: Selection | undefined, recordedAt: number, position?: string): CloudEvent {
    const { kind, key: subject, time = recordedAt } = fact
    // An end without details gets a different id, so that deduplicating consumers do not drop the complete event.
    const id = kind === 'ended' && fact.lifetime === undefined ? fact.id + PARTIAL_SUFFIX : fact.id
    if (time !== this.#last.time) this.#last = { time, text: timeText(time) }
    const { region } = this.#options
    const data = this.#data(fact, selection)
    const [type, text] = [TYPES[kind], this.#last.text]
    return position === undefined
      ? { specversion: '1.0', id, source: SOURCE, type, subject, time: text, region, data }
      : { specversion: '1.0', id, source: SOURCE, type, subject, time: text, region, position, data }
  }

  /** Creates the `gap` event, which reports that events after `entry` and `since` are missing. */
  gap(entry: number, since: number, now: number): CloudEvent {
    const { region, shard } = this.#options
    const id = eventId('gap', `${region} ${shard}`, `${entry} ${since}`)
    const data = { since: timeText(since) }
    return { specversion: '1.0', id, source: SOURCE, type: TYPES.gap, time: timeText(now), region, data }
  }

  #data({ kind, subject, login, lifetime, reason, data }: Fact, selection: Selection | undefined): EventData {
    const out: { -readonly [field in keyof EventData]: EventData[field] } = {}
    const name = subject && this.#subject(subject)
    if (name !== undefined) out.subject = name
    if (login) Object.assign(out, loginOf(login))
    if (lifetime) {
      out.createdAt = timeText(lifetime.createdAt)
      out.expiresAt = timeText(lifetime.expiresAt)
    }
    if (reason) out.reason = reason
    if (kind === 'state') out.state = reason === undefined ? 'live' : lifetime ? 'expired' : 'ended'
    if (data && selection) out.session = select(dataFromJson(JSON.parse(data)), selection)
    return out
  }

  #subject({ hash, encrypted }: NonNullable<Fact['subject']>): string | undefined {
    const known = this.#subjects.get(hash)
    if (known !== undefined) return known
    const subject = this.#options.decryptSubject(encrypted)
    if (this.#subjects.size >= this.#options.maxSubjects) this.#subjects.clear()
    if (subject !== undefined) this.#subjects.set(hash, subject)
    return subject
  }
}

const loginOf = (details: Uint8Array): Pick<EventData, 'device' | 'auth'> => {
  const { device, time, acr, amr } = decodeDetails(details)
  const auth = { time: timeText(time), ...(acr !== undefined && { acr }), ...(amr.length > 0 && { amr }) }
  return device === undefined ? { auth } : { device, auth }
}
