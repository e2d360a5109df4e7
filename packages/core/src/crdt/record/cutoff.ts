/**
 * A cutoff is "log out everywhere": it ends all sessions of a subject (a user) that logged in up to a given HLC
 * timestamp, apart from listed exceptions. `endSubject` and `endOthers` write one, so that they also end
 * sessions that this region has not received yet. This file merges, applies and encodes cutoffs.
 *
 * It is stored as a tombstone under a separate key, so replication, anti-entropy, garbage collection and backups need
 * no other kind of record.
 */
import { hash } from 'node:crypto'
import type { ByteReader, ByteWriter } from '../../base/encoding/bytes.js'
import { compareTimestamps, readTimestamp, type Timestamp, timestampText, writeTimestamp } from './clocks.js'
import type { Identity, SubjectHash } from './identity.js'
import { END_REASONS, type EndReason } from './lifetime.js'
import { KEY_BYTES, type SessionKey } from './session-id.js'

/** A session that a cutoff does not end. */
export interface SparedSession {
  readonly key: SessionKey
  /**
   * The timestamp of the session's last login, as known to the region that wrote the cutoff. Cutoffs before that
   * timestamp do not apply to the session. Undefined if that region did not have the session.
   */
  readonly since: Timestamp | undefined
}

export interface CutoffEntry {
  readonly timestamp: Timestamp
  readonly reason: EndReason
  /** Ordered by key. */
  readonly except: readonly SparedSession[]
  /** The time by which all sessions that it can end have expired, in milliseconds since the epoch. */
  readonly retainUntil: number
}

/**
 * The cutoffs of a subject. They are stored in a tombstone under their own key, so that they are replicated, compared
 * and purged like other ends. The entries are ordered by timestamp, and none covers another.
 */
export interface Cutoff {
  readonly subject: SubjectHash
  readonly entries: readonly CutoffEntry[]
}

/**
 * The maximum number of entries from all regions together. More than a few occur only if each has exceptions that the
 * others did not know about.
 */
const MAX_CUTOFF_ENTRIES = 1_024
/** A region's own logout leaves at most this many entries. Only merges can exceed it. */
const MAX_OWN_ENTRIES = 64
export const MAX_EXCEPT = 256

/** The key of the record with a subject's cutoffs. No session can have it, because it is not the hash of an id. */
export const cutoffKey = (subject: SubjectHash): SessionKey =>
  hash('sha256', `sojourn cutoff of ${subject}`, 'hex').slice(0, 2 * KEY_BYTES)

/** True if `other` ends every session that the entry ends. Transitive, so the order of merging does not matter. */
const isCovered = (entry: CutoffEntry, other: CutoffEntry): boolean =>
  entry.retainUntil <= other.retainUntil &&
  compareTimestamps(entry.timestamp, other.timestamp) <= 0 &&
  other.except.every((exception) => isSparedBy(entry, exception))

/** True if the entry does not end this session either, because it was authenticated later or is an exception. */
const isSparedBy = ({ timestamp, except }: CutoffEntry, { key, since }: SparedSession): boolean => {
  if (since && compareTimestamps(since, timestamp) > 0) return true
  const own = except.find((exception) => exception.key === key)
  return (
    own !== undefined && (own.since === undefined || (since !== undefined && compareTimestamps(since, own.since) >= 0))
  )
}

/** Removes entries that another one covers, and those whose sessions had expired when the latest one was written. */
const withoutRedundant = (entries: readonly CutoffEntry[]): CutoffEntry[] => {
  const distinct = new Map(entries.map((entry) => [entryText(entry), entry]))
  // The sort by timestamp is stable, so entries with equal timestamps stay in the order of their texts.
  const all = [...distinct.keys()].sort().map((text) => distinct.get(text)!)
  all.sort((a, b) => compareTimestamps(a.timestamp, b.timestamp))
  const latest = Math.max(0, ...all.map(({ timestamp }) => timestamp.time))
  return all.filter(
    (entry, index) =>
      entry.retainUntil >= latest &&
      // Of two entries that cover each other, the later one in the order stays.
      !all.some((by, byIndex) => by !== entry && isCovered(entry, by) && (!isCovered(by, entry) || byIndex > index)),
  )
}

const entryText = ({ timestamp, reason, except, retainUntil }: CutoffEntry): string =>
  `${timestampText(timestamp)} ${reason} ${retainUntil} ${except.map(({ key, since }) => key + (since ? `@${timestampText(since)}` : '')).join(',')}`

/** Merges cutoffs. Returns `a` itself if `b` adds nothing. */
export const joinCutoffs = (a: Cutoff | undefined, b: Cutoff | undefined): Cutoff | undefined => {
  if (a === undefined || b === undefined || a === b) return a ?? b
  // Two subjects under one key are invalid, but all regions must keep the same one.
  if (a.subject !== b.subject) return a.subject > b.subject ? a : b
  const joined: Cutoff = { subject: a.subject, entries: withoutRedundant([...a.entries, ...b.entries]) }
  return sameCutoff(joined, a) ? a : joined
}

export const sameCutoff = (a: Cutoff | undefined, b: Cutoff | undefined): boolean => cutoffText(a) === cutoffText(b)

/** Serializes a cutoff for the record's version hash. Empty if there is none. */
export const cutoffText = (cutoff: Cutoff | undefined): string =>
  cutoff === undefined ? '' : ` cutoff ${cutoff.subject} ${cutoff.entries.map(entryText).join(' ')}`

/** Returns the first entry that ends the session, if any. */
export const cutoffThatEnds = (
  cutoff: Cutoff | undefined,
  key: SessionKey,
  { identity }: { readonly identity?: Identity | undefined },
): CutoffEntry | undefined => {
  const { authentication } = identity ?? {}
  return cutoff === undefined || authentication?.subject !== cutoff.subject
    ? undefined
    : entryThatEnds(cutoff.entries, key, authentication)
}

/** Like {@link cutoffThatEnds}, for a login whose subject is known to match. */
export const entryThatEnds = (
  entries: readonly CutoffEntry[],
  key: SessionKey,
  authentication: { readonly timestamp: Timestamp },
): CutoffEntry | undefined =>
  entries.find(
    ({ timestamp, except }) =>
      compareTimestamps(authentication.timestamp, timestamp) <= 0 && !except.some((each) => each.key === key),
  )

export const writeCutoff = (out: ByteWriter, { subject, entries }: Cutoff): ByteWriter => {
  out.hex(subject).uint(entries.length)
  for (const { timestamp, reason, except, retainUntil } of entries) {
    writeTimestamp(out, timestamp).u8(END_REASONS.indexOf(reason)).uint(retainUntil).uint(except.length)
    for (const { key, since } of except) {
      out.hex(key).u8(since ? 1 : 0)
      if (since) writeTimestamp(out, since)
    }
  }
  return out
}

export const readCutoff = (reader: ByteReader): Cutoff => {
  const subject = reader.hex(KEY_BYTES)
  const entries: CutoffEntry[] = []
  for (let count = reader.uint(MAX_CUTOFF_ENTRIES); count > 0; count--) {
    const timestamp = readTimestamp(reader)
    const reason = END_REASONS[reader.u8()] ?? reader.fail('an end has an unknown reason')
    const retainUntil = reader.uint()
    const except: SparedSession[] = []
    for (let left = reader.uint(MAX_EXCEPT); left > 0; left--)
      except.push({ key: reader.hex(KEY_BYTES), since: reader.flag() ? readTimestamp(reader) : undefined })
    if (except.some(({ key }, index) => index > 0 && except[index - 1]!.key >= key))
      reader.fail('exceptions are not in order')
    entries.push({ timestamp, reason, except, retainUntil })
  }
  // Refuse entries that are not reduced: they would change when merged with themselves, and never converge.
  const cutoff = { subject, entries }
  if (entries.length === 0 || !sameCutoff(cutoff, { subject, entries: withoutRedundant(entries) }))
    reader.fail('cutoffs cover each other, or are not in order')
  return cutoff
}

export const withCutoff = (before: Cutoff | undefined, subject: SubjectHash, entry: CutoffEntry): Cutoff => ({
  subject,
  entries: withoutRedundant([...(before?.entries ?? []), entry]),
})

/** Returns the cutoff with each entry kept for at least this long. It is the same object if they all are. */
export const withRetention = (cutoff: Cutoff, retentionMs: number): Cutoff => {
  const entries = cutoff.entries.map((entry) => ({ ...entry, retainUntil: entry.timestamp.time + retentionMs }))
  return joinCutoffs(cutoff, { subject: cutoff.subject, entries })!
}

/**
 * Adds this region's logout, and keeps the entries few. A shard does not know the logins of the sessions in other shards,
 * so entries that spare those would never cover each other.
 *
 * Earlier entries lose the exceptions that the new one lacks, which changes nothing, because it ends those sessions. If
 * too many entries remain, the oldest two become one, which spares only the sessions that both are known to spare.
 */
export const withOwnCutoff = (before: Cutoff | undefined, subject: SubjectHash, entry: CutoffEntry): Cutoff => {
  const spared = new Set(entry.except.map(({ key }) => key))
  const narrowed = (before?.entries ?? []).map((earlier) =>
    compareTimestamps(earlier.timestamp, entry.timestamp) > 0
      ? earlier
      : { ...earlier, except: earlier.except.filter(({ key }) => spared.has(key)) },
  )
  let cutoff = withCutoff({ subject, entries: narrowed }, subject, entry)
  while (cutoff.entries.length > MAX_OWN_ENTRIES) {
    const [first, second] = cutoff.entries as [CutoffEntry, CutoffEntry]
    const except = second.except.filter((exception) => isSparedBy(first, exception))
    const merged = { ...second, except, retainUntil: Math.max(first.retainUntil, second.retainUntil) }
    cutoff = withCutoff({ subject, entries: cutoff.entries.slice(2) }, subject, merged)
  }
  return cutoff
}
