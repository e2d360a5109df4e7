/** Stamps are the timestamps that order renewals, logins and ends across regions whose clocks differ. */
import type { ActorId } from '../document/automerge/op.js'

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
