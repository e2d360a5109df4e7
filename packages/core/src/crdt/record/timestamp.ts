/** Hybrid logical clock (HLC) timestamps order renewals, logins and ends across regions whose clocks differ. */
import type { ByteReader, ByteWriter } from '../../base/encoding/bytes.js'
import { ACTOR_BYTES, type ActorId } from '../document/automerge/op.js'

/**
 * A timestamp of a hybrid logical clock (Kulkarni et al., "Logical Physical Clocks", 2014), kept for each record. It
 * follows the wall clock, and is always later than the timestamp that it replaces.
 */
export interface Timestamp {
  /** Milliseconds since the epoch. */
  readonly time: number
  /** Orders timestamps of the same millisecond. */
  readonly count: number
  /** The writer, which makes the order total. */
  readonly actor: ActorId
}

export const compareTimestamps = (a: Timestamp, b: Timestamp): number =>
  a.time - b.time || a.count - b.count || (a.actor < b.actor ? -1 : a.actor > b.actor ? 1 : 0)

/** Serializes a timestamp for the record's version hash. */
export const timestampText = ({ time, count, actor }: Timestamp): string => `${time}.${count}.${actor}`

/** The highest valid count. */
export const MAX_TIMESTAMP_COUNT = 2 ** 31

/** The timestamp of an event at wall-clock time `now`, later than `previous`. */
export const nextTimestamp = (previous: Timestamp | undefined, now: number, actor: ActorId): Timestamp => {
  if (previous === undefined || now > previous.time) return { time: now, count: 0, actor }
  const { time, count } = previous
  return count < MAX_TIMESTAMP_COUNT ? { time, count: count + 1, actor } : { time: time + 1, count: 0, actor }
}

/** The limit for times. The sum of two of them is still exact. */
export const MAX_TIME = 8.64e15 / 2

export const writeTimestamp = (out: ByteWriter, timestamp: Timestamp): ByteWriter =>
  out.uint(timestamp.time).uint(timestamp.count).hex(timestamp.actor)

export const readTimestamp = (reader: ByteReader): Timestamp => ({
  time: reader.uint(MAX_TIME),
  count: reader.uint(MAX_TIMESTAMP_COUNT),
  actor: internActor(reader.hex(ACTOR_BYTES)),
})

/** The last actor that was read. Most records have one of a few actors, so they can share the string. */
let lastActor: ActorId = ''

const internActor = (actor: ActorId): ActorId => {
  if (actor !== lastActor) lastActor = actor
  return lastActor
}
