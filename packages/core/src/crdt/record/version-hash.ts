/** A cheap hash of a record's version. Regions compare sums of these hashes to find records that differ. */
import { hash } from 'node:crypto'
import { WORD_DIGITS, wordAt, wordOf } from '../../base/encoding/bytes.js'
import type { Timestamp } from './clocks.js'
import { visitHeadWords } from './codec.js'
import { cutoffText } from './cutoff.js'
import type { Identity } from './identity.js'
import { END_REASONS } from './lifetime.js'
import { otherPartsText, type SessionRecord, type UnknownParts } from './record.js'
import type { SessionKey } from './session-id.js'

/**
 * Hashes a key and the version of its record into two 32-bit halves. It must be fast, because it runs at every commit.
 * It detects only accidental differences, which is enough because peers are authenticated.
 */
export const versionHash = (
  key: SessionKey,
  record: SessionRecord,
): { readonly high: number; readonly low: number } => {
  // The seeds of the two hash states (see below), which `mix` updates.
  high = 0x9e3779b1
  low = 0x85ebca6b
  for (let at = 0; at < key.length; at += WORD_DIGITS) mix(wordOf(key, at))
  const timestamped = record.kind === 'ended' ? record.end : record.idle
  mixTimestamp(timestamped.timestamp)
  mixNumber(timestamped.retainUntil)
  if (record.kind === 'ended') mix(END_REASONS.indexOf(record.end.reason))
  else {
    const { idle, limit } = record
    visitHeadWords(record, mix)
    mixNumber(idle.idleTimeoutMs)
    mixNumber(idle.deadline)
    mixNumber(limit.createdAt)
    mixNumber(limit.deadline)
    mixNumber(limit.retainUntil)
    if (record.identity) mixIdentity(record.identity)
  }
  if (record.kind === 'ended' && record.cutoff) mix(wordOf(hash('sha256', cutoffText(record.cutoff), 'hex'), 0))
  if (record.others) mix(wordOfParts(record.others))
  return { high: finalizeHash(high), low: finalizeHash(low) }
}

/** Most records have an order of keys among their optional parts, and most commits leave those as they are. */
const wordsByParts = new WeakMap<UnknownParts, number>()

const wordOfParts = (others: UnknownParts): number =>
  wordsByParts.getOrInsertComputed(others, () => wordOf(hash('sha256', otherPartsText(others), 'hex'), 0))

const mixTimestamp = ({ time, count, actor }: Timestamp): void => {
  for (let at = 0; at < actor.length; at += WORD_DIGITS) mix(wordOf(actor, at))
  mix(count)
  mixNumber(time)
}

/** Mixes in the login and the credentials. The timestamp alone identifies a login, so its details are skipped. */
const mixIdentity = ({ authentication, credentials }: Identity): void => {
  if (authentication) mixTimestamp(authentication.timestamp)
  if (credentials) for (let at = 0; at < credentials.length; at += 4) mix(wordAt(credentials, at))
}

// Two 32-bit MurmurHash3 states (Appleby, 2011) with different seeds. They are module variables, so that hashing
// allocates nothing.
let high = 0
let low = 0

const mix = (word: number): void => {
  const scrambled = Math.imul(word, 0xcc9e2d51)
  const mixed = Math.imul((scrambled << 15) | (scrambled >>> 17), 0x1b873593)
  high ^= mixed
  high = (Math.imul((high << 13) | (high >>> 19), 5) + 0xe6546b64) | 0
  low ^= mixed
  low = (Math.imul((low << 13) | (low >>> 19), 5) + 0x38b34ae5) | 0
}

const mixNumber = (value: number): void => {
  mix(value | 0)
  mix(Math.floor(value / 2 ** 32))
}

const finalizeHash = (state: number): number => {
  let hash = Math.imul(state ^ (state >>> 16), 0x85ebca6b)
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35)
  return (hash ^ (hash >>> 16)) >>> 0
}
