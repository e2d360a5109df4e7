/**
 * The two logical clocks. Hybrid logical clock (HLC) *timestamps* order renewals, logins and ends across regions whose
 * clocks differ. *Version vectors* say which commits a region has.
 */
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

// Version vectors track replication progress. A feed is the numbered sequence of commits from one run (incarnation) of
// one store. A vector says how much of each feed a region has.
/** The id of a feed: the actor of that run of the store, as 32 hex digits. */
export type FeedId = string

/** For each feed, the sequence number up to which a region has all commits. A missing feed counts as 0. */
export type Vector = ReadonlyMap<FeedId, number>

/** One entry of a vector: the region has all commits of `feed` up to and including the number `through`. */
export interface VectorEntry {
  readonly feed: FeedId
  readonly through: number
}

export const heldThrough = (vector: Vector, feed: FeedId): number => vector.get(feed) ?? 0

/** Raises an entry and moves it to the end, so the least recently raised is first. Returns true if it changed. */
export const raiseEntry = (vector: Map<FeedId, number>, feed: FeedId, through: number): boolean => {
  if (through <= heldThrough(vector, feed)) return false
  vector.delete(feed)
  vector.set(feed, through)
  return true
}

/**
 * An earlier run of the same store, with the last sequence number that was still on disk when the store was reopened.
 * The next run continues the numbers from there. So a peer that has the ancestor's commits up to some number, at most
 * `through`, also has the current feed up to that number.
 */
export type Ancestor = VectorEntry

/** Returns the sequence number after which a peer with `vector` must resume the feed that has these ancestors. */
export const resumeFrom = (vector: Vector, feed: FeedId, lineage: readonly Ancestor[]): number =>
  lineage.reduce(
    (from, ancestor) => Math.max(from, Math.min(heldThrough(vector, ancestor.feed), ancestor.through)),
    heldThrough(vector, feed),
  )
