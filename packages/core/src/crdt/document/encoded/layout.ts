/**
 * The layout of an encoded document, in which a record stores a session's data. formats.md defines it, and all files
 * of this folder read or write it:
 *
 *     document   actors, heads, fields of the root map
 *     actor      id, number of its last change (`seq`), number of its last operation (`maxOp`)
 *     head       index of an actor, `seq`, hash
 *     fields     count, and for each: key, count of operations, operations
 *     operation  index of an actor, `counter`, optionally a time, type, value
 *     map value  `isFresh`, count of later operations, overwritten initial values, fields
 *     integer    value, count of increments, and for each: index of an actor, sum of its increments
 *
 * An *actor* is a writer, and the *heads* are the latest changes. A field has several operations only after concurrent
 * writes. An operation's id is its actor and its `counter`, which is its number and has nothing to do with increments.
 *
 * A map stores three facts before its fields. They decide whether it merges with a map that another actor has created
 * under the same key at the same time (live.ts):
 * - `isFresh` is true if creating the map overwrote no value.
 * - The *later operations* are those that follow the map's own in the change that created it. A field that one of them
 *   has set is an *initial value* of the map.
 * - When a later change overwrites an initial value, the map keeps its key, and a hash or summary of the value.
 *
 * `codec.ts` converts between these bytes and a document in memory, which handles every case: the *general path*. The
 * other files are *fast paths*, which work on the bytes directly and give the same results for the common cases.
 */
import { SCALAR_HASH_DIGITS } from '../live.js'

/**
 * The byte before each value, which says its type. Every value other than a map is called a *scalar*. That includes an
 * array or object that is stored as one value: it has the type `bytes`, and its first byte is a *tag* (value.ts).
 */
export const TYPE_CODE = {
  null: 0,
  false: 1,
  true: 2,
  text: 3,
  integer: 4,
  float: 5,
  date: 6,
  bytes: 7,
  map: 8,
} as const
/** Marks an operation's time, before its value. Operations that were created with their map inherit its time. */
export const TIME_PREFIX = 9
/** The size of a change's hash. */
export const HASH_BYTES = 32
/** The size of the hash that stands for an overwritten initial value (live.ts). */
export const SCALAR_HASH_BYTES = SCALAR_HASH_DIGITS / 2
