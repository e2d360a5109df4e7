/**
 * The optional part of a record that stores a prolongation (prolong.ts). It names the deadline that it replaces, and
 * applies only while the record has that one. So it outlasts a rotation or a correction of the user, but not a login,
 * which starts a new lifetime. A part that leaves the deadline as it is rules a prolongation out.
 */
import { asBuffer } from '../../base/encoding/bytes.js'
import type { LifetimeLimit } from './lifetime.js'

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
