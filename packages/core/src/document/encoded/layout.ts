/** The codes and sizes in an encoded document (SPEC.md). */
import { LOST_DIGITS } from '../live.js'

/** The types of values. An integer is followed by the additions of each actor. */
export const SCALAR = { null: 0, false: 1, true: 2, text: 3, integer: 4, float: 5, date: 6, bytes: 7, map: 8 } as const
/** Precedes the time of an operation, and then its value. Operations that made a map with it have the map's time. */
export const TIMED = 9
export const ACTOR_BYTES = 16
export const HASH_BYTES = 32
export const LOST_BYTES = LOST_DIGITS / 2
