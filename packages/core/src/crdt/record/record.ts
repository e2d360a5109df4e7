/**
 * A record is everything that a region stores about one session: its data, deadlines and login, or a tombstone once it
 * has ended. This file has the types, and says when a record is live and when two records are equal.
 */
import { hash } from 'node:crypto'
import { asBuffer } from '../../base/encoding/bytes.js'
import type { FoldedDocument, Frontier } from '../document/fold.js'
import { compareTimestamps, timestampText } from './clocks.js'
import { type Cutoff, cutoffText, sameCutoff } from './cutoff.js'
import { type Identity, identityText, sameIdentity } from './identity.js'
import type { End, IdleDeadline, LifetimeLimit } from './lifetime.js'

/**
 * The optional parts, ordered by tag: the order of keys, a provider's session, and parts that a newer version wrote. In
 * a merge, the larger bytes win, so a version need not understand a part to keep it.
 */
export type UnknownParts = ReadonlyMap<number, Uint8Array>

/** The parts of a live record besides its document. */
export interface RecordParts {
  /** The idle timeout and its deadline, which each use renews. */
  readonly idle: IdleDeadline
  /** The absolute lifetime, which only a login extends. For its end after a prolongation, see {@link lifetimeEndOf}. */
  readonly limit: LifetimeLimit
  /** Undefined if middleware chose the id and nobody logged in. */
  readonly identity?: Identity | undefined
  readonly others?: UnknownParts | undefined
}

/** A session that was not ended. It may be expired. */
export interface LiveRecord extends RecordParts {
  readonly kind: 'live'
  /** In a {@link CompactRecord}, this is a getter that a spread does not copy: use `withParts`. */
  readonly document: FoldedDocument
  /** Set if the frontier can be read without decoding the whole document. */
  readonly frontier?: Frontier
}

/** A tombstone, without data. Later changes to the session are dropped. */
export interface EndedRecord {
  readonly kind: 'ended'
  readonly others?: UnknownParts
  readonly end: End
  /** Set if this record is not a session, but stores a user's "log out everywhere": see {@link Cutoff}. */
  readonly cutoff?: Cutoff
}

export type SessionRecord = LiveRecord | EndedRecord

export const liveRecord = (document: FoldedDocument, { idle, limit, identity, others }: RecordParts): LiveRecord => ({
  kind: 'live',
  document,
  idle,
  limit,
  ...(identity && { identity }),
  ...(others && { others }),
})

export const withPart = (others: UnknownParts | undefined, tag: number, bytes: Uint8Array): UnknownParts =>
  new Map([...(others ?? []), [tag, bytes] as const].sort(([a], [b]) => a - b))

export const sameOtherParts = (a: UnknownParts | undefined, b: UnknownParts | undefined): boolean =>
  a === b || (a?.size === b?.size && [...(a ?? [])].every(([tag, bytes]) => sameBytes(bytes, b?.get(tag))))

const sameBytes = (a: Uint8Array, b: Uint8Array | undefined): boolean => b !== undefined && Buffer.compare(a, b) === 0

/** Serializes unknown parts for the record's version hash. Empty if there are none. */
export const otherPartsText = (others: UnknownParts | undefined): string =>
  [...(others ?? [])].map(([tag, bytes]) => ` ${tag}:${bytes.toHex()}`).join('')

export const sameLimit = (a: LifetimeLimit, b: LifetimeLimit): boolean =>
  a.createdAt === b.createdAt && a.deadline === b.deadline && a.retainUntil === b.retainUntil

/** The first millisecond at which the session is expired. */
export const expiresAt = (record: Pick<LiveRecord, 'idle' | 'limit' | 'others'>): number =>
  Math.min(record.idle.deadline, lifetimeEndOf(record))

/** True if the session is live: known, not ended, and before both deadlines. */
export const isVisible = (record: SessionRecord | undefined, now: number): record is LiveRecord =>
  record?.kind === 'live' && now < expiresAt(record)

/**
 * The time from which no region can show the session, even one that lacks the latest changes. The store purges the
 * record a grace period later. For most sessions, this is when they expire.
 */
export const invisibleEverywhereAt = (record: SessionRecord): number =>
  record.kind === 'live'
    ? Math.max(expiresAt(record), Math.min(record.idle.retainUntil, record.limit.retainUntil))
    : record.end.retainUntil

/**
 * Identifies the state of a record: 32 hex digits that are equal in two regions if and only if the records are. The
 * hashes of the latest changes (the heads) cover all earlier ones, so the data itself is not hashed.
 */
export const recordVersion = (record: SessionRecord): string => {
  const text =
    record.kind === 'ended'
      ? `ended ${record.end.reason} ${timestampText(record.end.timestamp)} ${record.end.retainUntil}${cutoffText(record.cutoff)}`
      : [
          'live',
          ...frontierOf(record).heads.map((head) => head.hash),
          timestampText(record.idle.timestamp),
          record.idle.idleTimeoutMs,
          record.idle.deadline,
          record.idle.retainUntil,
          record.limit.createdAt,
          record.limit.deadline,
          record.limit.retainUntil,
        ].join(' ') + identityText(record.identity)
  return hash('sha256', text + otherPartsText(record.others), 'hex').slice(0, 32)
}

/** Compares two records like {@link recordVersion}, but without hashing. */
export const sameRecord = (a: SessionRecord, b: SessionRecord): boolean => {
  if (!sameOtherParts(a.others, b.others)) return false
  if (a.kind === 'ended')
    return (
      b.kind === 'ended' &&
      a.end.retainUntil === b.end.retainUntil &&
      a.end.reason === b.end.reason &&
      sameTimestamp(a.end, b.end) &&
      sameCutoff(a.cutoff, b.cutoff)
    )
  return (
    b.kind === 'live' &&
    sameHeads(frontierOf(a), frontierOf(b)) &&
    sameTimestamp(a.idle, b.idle) &&
    a.idle.idleTimeoutMs === b.idle.idleTimeoutMs &&
    a.idle.deadline === b.idle.deadline &&
    a.idle.retainUntil === b.idle.retainUntil &&
    sameLimit(a.limit, b.limit) &&
    sameIdentity(a.identity, b.identity)
  )
}

export const frontierOf = (record: LiveRecord): Frontier => record.frontier ?? record.document

/** True if two documents have seen the same changes, which their sorted heads identify. */
export const sameHeads = (a: Frontier, b: Frontier): boolean =>
  a.heads.length === b.heads.length && a.heads.every((head, index) => head.hash === b.heads[index]!.hash)

const sameTimestamp = (a: IdleDeadline | End, b: IdleDeadline | End): boolean =>
  compareTimestamps(a.timestamp, b.timestamp) === 0

// The optional part of a record that stores a prolongation (prolong.ts). It names the deadline that it replaces, and
// applies only while the record has that one. So it outlasts a rotation or a correction of the user, but not a login,
// which starts a new lifetime. A part that leaves the deadline as it is rules a prolongation out.

export const PROLONGATION_TAG = 15

// The part has three times, big endian: a rank, the replaced deadline and the new one. The larger bytes win a merge.
const TIME_BYTES = 8
const REPLACED_AT = TIME_BYTES
const DEADLINE_AT = 2 * TIME_BYTES
const PART_BYTES = 3 * TIME_BYTES

interface LifetimeParts {
  readonly limit: LifetimeLimit
  readonly others?: ReadonlyMap<number, Uint8Array> | undefined
}

const partOf = ({ others }: LifetimeParts): Buffer | undefined => {
  const part = others?.get(PROLONGATION_TAG)
  return part?.length === PART_BYTES ? asBuffer(part) : undefined
}

const timeAt = (part: Buffer, at: number): number => part.readUInt32BE(at) * 2 ** 32 + part.readUInt32BE(at + 4)

/** Returns the deadline that the part gives the record's present lifetime, if it gives one. */
export const prolongedDeadlineOf = (record: LifetimeParts): number | undefined => {
  const { deadline, retainUntil } = record.limit
  const part = partOf(record)
  if (part === undefined || timeAt(part, REPLACED_AT) !== deadline) return undefined
  // Whatever a peer has sent, no session may outlive its tombstone.
  return Math.max(deadline, Math.min(timeAt(part, DEADLINE_AT), retainUntil))
}

/** Returns the end of a session's absolute lifetime, which a prolongation may have moved beyond `limit.deadline`. */
export const lifetimeEndOf = (record: LifetimeParts): number => prolongedDeadlineOf(record) ?? record.limit.deadline

/**
 * Returns the part that moves the end of a record's lifetime to `deadline`. Its rank is the replaced deadline, so the
 * prolongation of the later login wins. If clocks differ, the rank is raised above that of the record's previous part.
 */
export const prolongationPart = (record: LifetimeParts, deadline: number): Uint8Array => {
  const previous = partOf(record)
  const replaced = record.limit.deadline
  const rank = Math.max(replaced, previous ? Math.min(timeAt(previous, 0) + 1, Number.MAX_SAFE_INTEGER) : 0)
  const part = Buffer.alloc(PART_BYTES)
  for (const [index, time] of [rank, replaced, deadline].entries())
    part.writeBigUInt64BE(BigInt(Math.floor(time)), index * TIME_BYTES)
  return new Uint8Array(part)
}
