/** The type codes and sizes of an encoded document (SPEC.md), which the codec and the in-place fast paths share. */
import { SCALAR_HASH_DIGITS } from '../live.js'

/** The types of values. An integer is followed by each actor's sum of increments. */
export const SCALAR = { null: 0, false: 1, true: 2, text: 3, integer: 4, float: 5, date: 6, bytes: 7, map: 8 } as const
/** Marks an operation's time, before its value. Operations that were created with their map inherit its time. */
export const TIME_PREFIX = 9
export const HASH_BYTES = 32
export const SCALAR_HASH_BYTES = SCALAR_HASH_DIGITS / 2
