/** Stamps are the timestamps that order renewals, logins and ends across regions whose clocks differ. */
import { ACTOR_BYTES, type ActorId } from '../document/automerge/op.js'
import type { ByteReader, ByteWriter } from '../encoding/bytes.js'

/**
 * A stamp of a hybrid logical clock (Kulkarni et al., "Logical Physical Clocks", 2014), kept for each record. It
 * follows the wall clock, and is always later than the stamp that it replaces.
 */
export interface Stamp {
  /** Milliseconds since the epoch. */
  readonly time: number
  /** Orders stamps of the same millisecond. */
  readonly count: number
  /** The writer, which makes the order total. */
  readonly actor: ActorId
}

export const compareStamps = (a: Stamp, b: Stamp): number =>
  a.time - b.time || a.count - b.count || (a.actor < b.actor ? -1 : a.actor > b.actor ? 1 : 0)

/** Serializes a stamp for the record's version hash. */
export const stampText = ({ time, count, actor }: Stamp): string => `${time}.${count}.${actor}`

/** The highest valid count. */
export const MAX_STAMP_COUNT = 2 ** 31

/** The stamp of an event at wall-clock time `now`, later than `previous`. */
export const nextStamp = (previous: Stamp | undefined, now: number, actor: ActorId): Stamp => {
  if (previous === undefined || now > previous.time) return { time: now, count: 0, actor }
  const { time, count } = previous
  return count < MAX_STAMP_COUNT ? { time, count: count + 1, actor } : { time: time + 1, count: 0, actor }
}

/** The limit for times. The sum of two of them is still exact. */
export const MAX_TIME = 8.64e15 / 2

export const writeStamp = (out: ByteWriter, stamp: Stamp): ByteWriter =>
  out.uint(stamp.time).uint(stamp.count).hex(stamp.actor)

export const readStamp = (reader: ByteReader): Stamp => ({
  time: reader.uint(MAX_TIME),
  count: reader.uint(MAX_STAMP_COUNT),
  actor: internActor(reader.hex(ACTOR_BYTES)),
})

/** The last actor that was read. Most records have one of a few actors, so they can share the string. */
let lastActor: ActorId = ''

const internActor = (actor: ActorId): ActorId => {
  if (actor !== lastActor) lastActor = actor
  return lastActor
}
