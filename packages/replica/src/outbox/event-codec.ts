/**
 * Encodes and decodes outbox events. A journal entry has them in its `annotation`, next to its commits.
 * An event is its kind, key and id, then a tag and a value for each field that is set, and then 0 (see formats.md).
 *
 * `origin` has no tag, because earlier releases of this store format refuse an unknown one. They do accept a
 * repeated tag, and keeps the last value. So `origin` is a first `data` field, followed by the real, possibly empty one.
 */
import { ByteReader, type ByteWriter, END_REASONS, EVENT_KINDS, KEY_BYTES } from '@sojourn/core/internal'
import { ID_BYTES, newEvent, type OutboxEvent } from './outbox-events.js'

const FEED_BYTES = 16
const REASONS = ['idle', 'absolute', ...END_REASONS] as const
const TAG = { time: 1, reason: 2, lifetime: 3, subject: 4, login: 5, data: 6, sender: 7 } as const

export const writeEvent = (writer: ByteWriter, event: OutboxEvent): void => {
  const { kind, key, id, time, reason, lifetime, subject, login, data, sender, origin } = event
  writer.u8(EVENT_KINDS.indexOf(kind)).hex(key).hex(id)
  if (time !== undefined) writer.u8(TAG.time).f64(time)
  if (reason) writer.u8(TAG.reason).u8(REASONS.indexOf(reason))
  if (lifetime) writer.u8(TAG.lifetime).f64(lifetime.createdAt).f64(lifetime.expiresAt)
  if (subject) writer.u8(TAG.subject).hex(subject.hash).bytes(subject.encrypted)
  if (login) writer.u8(TAG.login).bytes(login)
  if (origin) writer.u8(TAG.data).text(origin)
  if (origin || data) writer.u8(TAG.data).text(data ?? '')
  if (sender) writer.u8(TAG.sender).hex(sender.feed).f64(sender.at)
  writer.u8(0)
}

/** Decodes the events in the annotation of an entry. Their byte strings share its memory. @throws STORE_CORRUPT */
export const decodeEvents = (annotation: Uint8Array): OutboxEvent[] => {
  const events: OutboxEvent[] = []
  if (annotation.length === 0) return events
  for (const reader = new ByteReader(annotation, 'STORE_CORRUPT'); reader.left > 0;) events.push(readEvent(reader))
  return events
}

const readEvent = (reader: ByteReader): OutboxEvent => {
  const event = newEvent(EVENT_KINDS[reader.u8()] as OutboxEvent['kind'], reader.hex(KEY_BYTES), reader.hex(ID_BYTES))
  for (let tag = reader.u8(); tag !== 0; tag = reader.u8())
    if (tag === TAG.time) event.time = reader.f64()
    else if (tag === TAG.reason) event.reason = REASONS[reader.u8()]
    else if (tag === TAG.lifetime) event.lifetime = { createdAt: reader.f64(), expiresAt: reader.f64() }
    else if (tag === TAG.subject) event.subject = { hash: reader.hex(KEY_BYTES), encrypted: reader.bytes(reader.left) }
    else if (tag === TAG.login) event.login = reader.bytes(reader.left)
    else if (tag === TAG.data) {
      event.origin = event.data
      event.data = reader.text(reader.left) || undefined
    } else if (tag === TAG.sender) event.sender = { feed: reader.hex(FEED_BYTES), at: reader.f64() }
    else reader.fail('an event has an unknown field')
  return event
}
