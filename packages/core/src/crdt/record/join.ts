/**
 * Joins two replicas of a session's record into one. The join is associative, commutative and idempotent, so regions
 * converge in whatever order they exchange records.
 */

import { covers, joinFolds } from '../document/fold.js'
import { compareTimestamps } from './clocks.js'
import { withParts } from './codec.js'
import { joinCutoffs } from './cutoff.js'
import { compareAuthentications, joinIdentities, sameIdentity } from './identity.js'
import { type End, type IdleDeadline, joinEnds, joinIdleDeadlines, type LifetimeLimit } from './lifetime.js'
import { joinMergeLogParts, MERGE_LOG_TAG } from './merge-log-part.js'
import {
  frontierOf,
  type LiveRecord,
  liveRecord,
  type RecordParts,
  type SessionRecord,
  sameLimit,
  sameOtherParts,
  type UnknownParts,
} from './record.js'
import { withJoinedSuccessors } from './successors.js'

/**
 * Joins two records. A tombstone (an ended record) always wins over a live one. It takes the later `retainUntil` (the
 * time until which a record is kept), so that it outlives every live replica.
 */
export const joinRecords = (a: SessionRecord, b: SessionRecord): SessionRecord => {
  if (a.kind === 'ended' && b.kind === 'ended') {
    const cutoff = joinCutoffs(a.cutoff, b.cutoff)
    const others = withJoinedSuccessors(joinOtherParts(a.others, b.others), a, b)
    return { kind: 'ended', end: joinEnds(a.end, b.end), ...(cutoff && { cutoff }), ...(others && { others }) }
  }
  if (a.kind === 'ended') return { ...a, end: withLongerRetention(a.end, b as LiveRecord) }
  if (b.kind === 'ended') return { ...b, end: withLongerRetention(b.end, a) }
  const parts: RecordParts = {
    idle: joinIdleDeadlines(a.idle, b.idle),
    limit: joinLifetimes(a, b),
    identity: joinIdentities(a.identity, b.identity),
    others: joinOtherParts(a.others, b.others),
  }
  // If one document includes the other, it is kept as it is, without decoding or encoding it again.
  const ours = frontierOf(a)
  const theirs = frontierOf(b)
  if (covers(theirs, ours)) return withPartsIfChanged(b, parts)
  if (covers(ours, theirs)) return withPartsIfChanged(a, parts)
  return liveRecord(joinFolds(a.document, b.document), parts)
}

/** Returns the record with these parts, or the same object if they are unchanged. */
const withPartsIfChanged = (record: LiveRecord, parts: RecordParts): LiveRecord =>
  sameIdleDeadline(record.idle, parts.idle) &&
  sameLimit(record.limit, parts.limit) &&
  sameIdentity(record.identity, parts.identity) &&
  sameOtherParts(record.others, parts.others)
    ? record
    : withParts(record, parts)

/** Renewals with equal timestamps can still differ in their `retainUntil`. */
const sameIdleDeadline = (a: IdleDeadline, b: IdleDeadline): boolean =>
  a === b || (a.retainUntil === b.retainUntil && compareTimestamps(a.timestamp, b.timestamp) === 0)

/** A login starts a new lifetime, so the deadline of the later login wins. */
const joinLifetimes = (a: LiveRecord, b: LiveRecord): LifetimeLimit => {
  const order = compareAuthentications(a.identity?.authentication, b.identity?.authentication)
  const later = order > 0 ? a : b
  return {
    createdAt: Math.min(a.limit.createdAt, b.limit.createdAt),
    deadline: order === 0 ? Math.min(a.limit.deadline, b.limit.deadline) : later.limit.deadline,
    retainUntil: Math.max(a.limit.retainUntil, b.limit.retainUntil),
  }
}

/** Joins the optional parts. For each tag but that of the merge log, the larger bytes win. */
const joinOtherParts = (a: UnknownParts | undefined, b: UnknownParts | undefined): UnknownParts | undefined => {
  if (a === undefined || b === undefined) return a ?? b
  const joined = new Map(a)
  for (const [tag, bytes] of b) {
    const ours = joined.get(tag)
    if (ours && tag === MERGE_LOG_TAG) joined.set(tag, joinMergeLogParts(ours, bytes))
    else if (ours === undefined || Buffer.compare(ours, bytes) < 0) joined.set(tag, bytes)
  }
  return new Map([...joined].sort(([x], [y]) => x - y))
}

const withLongerRetention = (end: End, live: LiveRecord): End =>
  end.retainUntil >= live.limit.retainUntil ? end : { ...end, retainUntil: live.limit.retainUntil }
