/**
 * The types of changes and operations. A change holds the operations of one write, and each operation creates a map, or
 * sets, deletes or increments one of its keys. This is the subset of Automerge's format
 * (https://automerge.org/automerge-binary-format-spec/) that has nested maps and scalars, without sequences and tables.
 */

/** An actor is a writer of changes. Its id is 16 bytes as 32 hex digits, and belongs to one run of one store. */
export type ActorId = string
export const ACTOR_BYTES = 16

/** SHA-256 of a change chunk from its type byte on, as 64 hex digits. */
export type ChangeHash = string

/** The Lamport id of an operation, ordered by counter, then by actor. */
export interface OpId {
  readonly counter: number
  readonly actor: ActorId
}

/**
 * The limit for operation and sequence numbers, far above those of real sessions. (Automerge stores them in 32 bits.)
 * Writers stay within it, so every document can be read back.
 */
export const MAX_COUNTER = 2 ** 31

/**
 * A value that is not a map. The Automerge type of each is: `null`, `boolean`; `string` (str); a safe integer other
 * than -0 (counter, so that it can be incremented); any other finite number (f64); `Date` (timestamp, milliseconds);
 * `Uint8Array` (bytes, whose first byte is a tag, see value.ts).
 */
export type Scalar = null | boolean | string | number | Date | Uint8Array

/** The field that an operation applies to, and its predecessors (`pred`): the operations that it overwrites. */
interface OpTarget {
  /** The operation that created the map; undefined for the root. */
  readonly obj: OpId | undefined
  readonly key: string
  readonly pred: readonly OpId[]
}

export const NO_PREDS: readonly OpId[] = []

export type Op =
  | ({ readonly action: 'make' } & OpTarget)
  | ({ readonly action: 'set'; readonly value: Scalar } & OpTarget)
  | ({ readonly action: 'del' } & OpTarget)
  | ({ readonly action: 'inc'; readonly value: number } & OpTarget)

/** A change has the operations `startOp@actor`, `startOp+1@actor`, and so on. */
export interface Change {
  readonly actor: ActorId
  /** Counts the actor's changes to this document, from 1. */
  readonly seq: number
  readonly startOp: number
  /** The hashes of the latest changes that the author had seen (the heads), sorted. */
  readonly deps: readonly ChangeHash[]
  /** The writer's hybrid clock, in milliseconds since the epoch. Stored changes, and those that create a session, may have none. */
  readonly time?: number | undefined
  readonly ops: readonly Op[]
}

/** The time of a change that has none. */
export const NO_TIME = 0

/** The order of operation ids in Automerge: by counter, then by actor. */
export const compareOpIds = (a: OpId, b: OpId): number =>
  a.counter - b.counter || (a.actor < b.actor ? -1 : a.actor > b.actor ? 1 : 0)

export interface ChangeLimits {
  /** Operations in one change. */
  readonly maxOps: number
  /** Predecessors in one change, over all its operations. */
  readonly maxPreds: number
  /** Changes that one change may build on. */
  readonly maxDeps: number
}
