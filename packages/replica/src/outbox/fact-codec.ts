/**
 * Encodes and decodes *facts* (stored events), which travel in the notes of journal entries. SPEC.md has the format.
 */
import { ByteReader, type ByteWriter, END_REASONS, EVENT_KINDS, KEY_BYTES } from '@sojourn/core/internal'
import { type Fact, ID_BYTES, newFact } from './facts.js'

const FEED_BYTES = 16
const REASONS = ['idle', 'absolute', ...END_REASONS] as const
/** The tags of optional fields. 0 ends a fact. */
const TAG = { time: 1, reason: 2, lifetime: 3, subject: 4, login: 5, data: 6, sender: 7 } as const

export const writeFact = (out: ByteWriter, fact: Fact): void => {
  const { kind, key, id, time, reason, lifetime, subject, login, data, sender } = fact
  out.u8(EVENT_KINDS.indexOf(kind)).hex(key).hex(id)
  if (time !== undefined) out.u8(TAG.time).f64(time)
  if (reason) out.u8(TAG.reason).u8(REASONS.indexOf(reason))
  if (lifetime) out.u8(TAG.lifetime).f64(lifetime.createdAt).f64(lifetime.expiresAt)
  if (subject) out.u8(TAG.subject).hex(subject.hash).bytes(subject.encrypted)
  if (login) out.u8(TAG.login).bytes(login)
  if (data) out.u8(TAG.data).text(data)
  if (sender) out.u8(TAG.sender).hex(sender.feed).f64(sender.at)
  out.u8(0)
}

/** Decodes the facts in the notes of an entry. Their byte strings share memory with `notes`. @throws STORE_CORRUPT */
export const factsIn = (notes: Uint8Array): Fact[] => {
  const facts: Fact[] = []
  if (notes.length === 0) return facts
  for (const from = new ByteReader(notes, 'STORE_CORRUPT'); from.left > 0; ) facts.push(readFact(from))
  return facts
}

const readFact = (from: ByteReader): Fact => {
  const fact = newFact(EVENT_KINDS[from.u8()] as Fact['kind'], from.hex(KEY_BYTES), from.hex(ID_BYTES))
  for (let tag = from.u8(); tag !== 0; tag = from.u8())
    if (tag === TAG.time) fact.time = from.f64()
    else if (tag === TAG.reason) fact.reason = REASONS[from.u8()]
    else if (tag === TAG.lifetime) fact.lifetime = { createdAt: from.f64(), expiresAt: from.f64() }
    else if (tag === TAG.subject) fact.subject = { hash: from.hex(KEY_BYTES), encrypted: from.bytes(from.left) }
    else if (tag === TAG.login) fact.login = from.bytes(from.left)
    else if (tag === TAG.data) fact.data = from.text(from.left)
    else if (tag === TAG.sender) fact.sender = { feed: from.hex(FEED_BYTES), at: from.f64() }
    else from.fail('an event has an unknown field')
  return fact
}
