/**
 * Lets a logout reach a session that has moved to another key. A rotation or a step-up that cannot keep the key copies
 * the session to a *successor*, and ends the original. A concurrent logout in another region knows only the original,
 * and would meet nothing but its tombstone.
 *
 * So that tombstone names its successors, in an optional part. When it merges with a logout, the part records the
 * logout's reason, because the merged end keeps only the earlier reason. Each region then ends the successors.
 *
 * The end that a cutoff gives the original is no such logout. The cutoff judges each successor itself, and may spare it,
 * as `endOthers` does after a step-up.
 *
 * The part has one byte for the reason, and then the keys, highest first. So a join has larger bytes than its inputs,
 * and a version that does not know the part keeps the right one.
 */
import type { Timestamp } from './clocks.js'
import { END_REASONS, type End, type EndReason } from './lifetime.js'
import { type EndedRecord, type SessionRecord, type UnknownParts, withPart } from './record.js'
import { KEY_BYTES, type SessionKey } from './session-id.js'

const SUCCESSORS_TAG = 17
/** Each region can make one successor. */
const MAX_SUCCESSORS = 32

/** For each reason of a session's end, whether it also ends the session's successor. */
export const ENDS_SUCCESSOR: Record<EndReason, boolean> = {
  logout: true,
  revoked: true,
  reused: true,
  // Under `maxPerSubject`, the successor itself displaces the session if the step-up is slow.
  displaced: false,
  // This may be the first attempt of the same step-up, whose answer was lost.
  rotated: false,
}

/** Returns the keys of the sessions to which an ended session has moved. */
export const successorsOf = (record: SessionRecord): SessionKey[] => {
  const part = record.kind === 'ended' ? record.others?.get(SUCCESSORS_TAG) : undefined
  const length = Math.min(Math.floor(((part?.length ?? 0) - 1) / KEY_BYTES), MAX_SUCCESSORS)
  return Array.from({ length }, (_, at) => part!.subarray(1 + at * KEY_BYTES, 1 + (at + 1) * KEY_BYTES).toHex())
}

/**
 * Gives a cutoff's timestamp a count above 0. The tombstones of its sessions copy that timestamp, and every other end
 * has the count 0. A mark in the tombstone would not do, because the previous release writes them without it.
 */
export const asCutoffTimestamp = (timestamp: Timestamp): Timestamp => ({ ...timestamp, count: timestamp.count || 1 })

const isLogout = ({ reason, timestamp }: End): boolean => ENDS_SUCCESSOR[reason] && timestamp.count === 0

/** Returns 0 if the session was not logged out, and otherwise one more than the index of the reason. */
const logoutByteOf = ({ end, others }: EndedRecord): number =>
  Math.max(others?.get(SUCCESSORS_TAG)?.[0] ?? 0, isLogout(end) ? END_REASONS.indexOf(end.reason) + 1 : 0)

const withSuccessorsPart = (others: UnknownParts | undefined, logoutByte: number, keys: readonly SessionKey[]) =>
  withPart(others, SUCCESSORS_TAG, Uint8Array.of(logoutByte, ...Uint8Array.fromHex(keys.join(''))))

export const withSuccessor = (tombstone: EndedRecord, successor: SessionKey): EndedRecord => ({
  ...tombstone,
  others: withSuccessorsPart(tombstone.others, 0, [successor]),
})

/** Returns the joined optional parts of two tombstones, with the successors and the logout of both. */
export const withJoinedSuccessors = (joined: UnknownParts | undefined, a: EndedRecord, b: EndedRecord) => {
  if (!joined?.has(SUCCESSORS_TAG)) return joined
  const keys = [...new Set([a, b].flatMap(successorsOf))].sort().reverse().slice(0, MAX_SUCCESSORS)
  return withSuccessorsPart(joined, Math.max(logoutByteOf(a), logoutByteOf(b)), keys)
}

/** Returns the end that a tombstone's successors must share, if the session was logged out. */
export const endOfSuccessors = (tombstone: EndedRecord): End | undefined => {
  const reason = END_REASONS[logoutByteOf(tombstone) - 1]
  return reason && { ...tombstone.end, reason, timestamp: { ...tombstone.end.timestamp, count: 0 } }
}
