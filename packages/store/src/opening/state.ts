/**
 * The state that a store keeps besides its records, and its encoding.
 *
 * Each run of a store is an *incarnation* with its own *feed*, the numbered sequence of its writes. The *lineage* lists
 * the earlier incarnations, so that peers can resume where they stopped. The *vector* records how much of the other
 * regions' feeds the store has.
 */
import type { ActorId, Ancestor, FeedId, VectorEntry } from '@sojourn/core/internal'
import { ByteReader, ByteWriter, FORMATS, SojournError } from '@sojourn/core/internal'
import { STATE_KEY, verifyChecksum, withChecksum } from '../records/row.js'
import { checkFormat } from './format.js'

/** The maximum length of the lineage. A peer that was offline for more restarts receives the whole feed. */
const MAX_ANCESTORS = 32

/** The current incarnation of a store, and the earlier ones. */
export interface Incarnation {
  /** The id of its feed, which is also the actor of its stamps. */
  readonly actor: ActorId
  /** Earlier incarnations, the latest first. */
  readonly lineage: readonly Ancestor[]
}

/** The store's progress on replication and on expiries. It is never ahead of the records. */
export interface StoreProgress {
  /** For each other feed, the sequence through which the store has it. */
  readonly vector: readonly VectorEntry[]
  /** Expiries up to this time have been reported, milliseconds since the epoch. */
  readonly expiredThrough: number
}

/** The state row. A checkpoint writes it once the rows contain everything through a journal entry. */
export interface StoreState extends Incarnation, StoreProgress {
  /** Defaults to the first format that this version writes. */
  readonly format?: number
  /** The last assigned sequence. */
  readonly head: number
  /** Only journal entries after this one are needed. */
  readonly checkpoint: number
  /** The number of rows in the index's copy, if it is current at {@link checkpoint}; otherwise 0. */
  readonly indexRows: number
  /** True if the copy has the current slot format. */
  readonly isIndexCurrent: boolean
}

const writeFeedPositions = (out: ByteWriter, list: readonly VectorEntry[]): void => {
  out.uint(list.length)
  for (const { feed, through } of list) out.hex(feed).uint(through)
}

export const readFeedPositions = (from: ByteReader): VectorEntry[] => {
  const out: VectorEntry[] = []
  for (let count = from.uint(from.left); count > 0; count--) out.push({ feed: from.hex(16), through: from.uint() })
  return out
}

export const writeIncarnation = (out: ByteWriter, { actor, lineage }: Incarnation): void =>
  writeFeedPositions(out.hex(actor), lineage)
export const readIncarnation = (from: ByteReader): Incarnation => ({
  actor: from.hex(16),
  lineage: readFeedPositions(from),
})

export const writeProgress = (out: ByteWriter, { vector, expiredThrough }: StoreProgress): void =>
  writeFeedPositions(out.uint(expiredThrough), vector)
export const readProgress = (from: ByteReader): StoreProgress => ({
  expiredThrough: from.uint(),
  vector: readFeedPositions(from),
})

/** Encodes the value of the state's row. */
export const encodeState = (state: StoreState): Uint8Array => {
  const { format = FORMATS.first } = state
  const out = new ByteWriter()
    .uint(Math.max(format, FORMATS.first))
    .uint(state.head)
    .uint(state.checkpoint)
    .uint(state.indexRows)
  writeIncarnation(out, state)
  writeProgress(out, state)
  return withChecksum(STATE_KEY, out.finish())
}

/** @throws STORE_CORRUPT, STORE_FORMAT */
export const decodeState = (row: Uint8Array): StoreState => {
  const body = verifyChecksum(STATE_KEY, row)
  if (body === undefined) throw new SojournError('STORE_CORRUPT', 'the state of the store fails its checksum')
  const from = new ByteReader(body, 'STORE_CORRUPT')
  const format = checkFormat(from.uint(), 'the directory')
  const header = { format, head: from.uint(), checkpoint: from.uint(), indexRows: from.uint() }
  return { ...header, isIndexCurrent: format >= FORMATS.first, ...readIncarnation(from), ...readProgress(from) }
}

/** Creates the next incarnation, whose feed continues after `head`. */
export const nextIncarnation = (previous: Incarnation | undefined, head: number, actor: FeedId): Incarnation => ({
  actor,
  lineage: previous ? [{ feed: previous.actor, through: head }, ...previous.lineage].slice(0, MAX_ANCESTORS) : [],
})
