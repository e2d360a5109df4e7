/**
 * The *state row*, which a store keeps besides its records, and its encoding.
 *
 * Each run of a store is an *incarnation* with its own *feed*: its commits, each with a *sequence* number. The
 * *lineage* lists the earlier incarnations and where their feeds ended, so that peers can resume where they stopped.
 * The *vector* records how much of the other regions' feeds the store has.
 */
import type { ActorId, Ancestor, FeedId, VectorEntry } from '@sojourn/core/internal'
import { ByteReader, ByteWriter, SojournError, STORE_FORMAT } from '@sojourn/core/internal'
import { checkFormat } from './format.js'
import { STATE_KEY, verifyChecksum, withChecksum } from './row.js'

/** @internal The maximum length of the lineage. A peer that was offline for more restarts receives the whole feed. */
export const MAX_ANCESTORS = 32

/** The current incarnation of a store, and the earlier ones. */
export interface Incarnation {
  /** The id of its feed. It also names the author in the timestamps of its writes. */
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

/** A position in the journal and in the feed. See `feed-log.ts`. */
export interface FeedOffset {
  /** The entries after this one have exactly the commits after {@link sequence}. */
  readonly entry: number
  readonly sequence: number
  /** The bytes of all commits so far, from an arbitrary start. */
  readonly allBytes: number
  /** The same for the commits without an origin, which peers get from this store. */
  readonly ownBytes: number
  /** A time no later than the next commit, in milliseconds since the epoch. */
  readonly time: number
}

export type PeerAck = readonly [region: string, through: number]

/** The part of the journal that is kept for peers. The last offset is at the checkpoint. */
export interface StoredFeedLog {
  readonly offsets: readonly FeedOffset[]
  /** The average size of a record. */
  readonly recordBytes: number
  /** The sequence that each peer had acknowledged. It comes last, and a stored row may lack it. */
  readonly acks?: readonly PeerAck[]
}

/** The state row. A checkpoint writes it once the rows contain everything through a journal entry. */
export interface StoreState extends Incarnation, StoreProgress {
  /** The last assigned sequence. */
  readonly head: number
  /** Only journal entries after this one are needed. */
  readonly checkpoint: number
  /** True if the store was closed cleanly, so that no entry follows {@link checkpoint}. */
  readonly isClosed?: boolean
  /**
   * The offsets of the entries that are kept for peers. Undefined in a restored store, which has another journal.
   * They come last in the row.
   */
  readonly feedLog?: StoredFeedLog | undefined
}

/** Stands for `isClosed`. A stored row may have a count of index rows in this place, so any larger number is `closed`. */
const RUN_STATE = { open: 1, closed: 2 } as const

const writeFeedPositions = (writer: ByteWriter, list: readonly VectorEntry[]): void => {
  writer.uint(list.length)
  for (const { feed, through } of list) writer.hex(feed).uint(through)
}

export const readFeedPositions = (reader: ByteReader): VectorEntry[] => {
  const positions: VectorEntry[] = []
  for (let count = reader.uint(reader.left); count > 0; count--)
    positions.push({ feed: reader.hex(16), through: reader.uint() })
  return positions
}

export const writeIncarnation = (writer: ByteWriter, { actor, lineage }: Incarnation): void =>
  writeFeedPositions(writer.hex(actor), lineage)
export const readIncarnation = (reader: ByteReader): Incarnation => ({
  actor: reader.hex(16),
  lineage: readFeedPositions(reader),
})

export const writeProgress = (writer: ByteWriter, { vector, expiredThrough }: StoreProgress): void =>
  writeFeedPositions(writer.uint(expiredThrough), vector)
export const readProgress = (reader: ByteReader): StoreProgress => ({
  expiredThrough: reader.uint(),
  vector: readFeedPositions(reader),
})

const writeFeedLog = (writer: ByteWriter, { offsets, recordBytes, acks = [] }: StoredFeedLog): void => {
  writer.uint(recordBytes).uint(offsets.length)
  for (const { entry, sequence, allBytes, ownBytes, time } of offsets)
    writer.uint(entry).uint(sequence).uint(allBytes).uint(ownBytes).f64(time)
  if (acks.length > 0) writer.uint(acks.length)
  for (const [region, through] of acks) writer.text(region).uint(through)
}

const readAcks = (reader: ByteReader): PeerAck[] =>
  Array.from({ length: reader.uint(reader.left) }, () => [reader.text(reader.left), reader.uint()])

const readFeedLog = (reader: ByteReader): StoredFeedLog => ({
  recordBytes: reader.uint(),
  offsets: Array.from({ length: reader.uint(reader.left) }, () => ({
    entry: reader.uint(),
    sequence: reader.uint(),
    allBytes: reader.uint(),
    ownBytes: reader.uint(),
    time: reader.f64(),
  })),
  ...(reader.left > 0 && { acks: readAcks(reader) }),
})

export const encodeState = (state: StoreState): Uint8Array => {
  const writer = new ByteWriter()
    .uint(STORE_FORMAT)
    .uint(state.head)
    .uint(state.checkpoint)
    .uint(state.isClosed ? RUN_STATE.closed : RUN_STATE.open)
  writeIncarnation(writer, state)
  writeProgress(writer, state)
  if (state.feedLog) writeFeedLog(writer, state.feedLog)
  return withChecksum(STATE_KEY, writer.finish())
}

/** @throws STORE_CORRUPT, STORE_FORMAT */
export const decodeState = (row: Uint8Array): StoreState => {
  const body = verifyChecksum(STATE_KEY, row)
  if (body === undefined) throw new SojournError('STORE_CORRUPT', 'the state of the store fails its checksum')
  const reader = new ByteReader(body, 'STORE_CORRUPT')
  checkFormat(reader.uint(), 'the directory')
  const header = { head: reader.uint(), checkpoint: reader.uint(), isClosed: reader.uint() >= RUN_STATE.closed }
  const state = { ...header, ...readIncarnation(reader), ...readProgress(reader) }
  return reader.left > 0 ? { ...state, feedLog: readFeedLog(reader) } : state
}

/** Creates the next incarnation, whose feed continues after `head`. */
export const nextIncarnation = (previous: Incarnation | undefined, head: number, actor: FeedId): Incarnation => ({
  actor,
  lineage: previous ? [{ feed: previous.actor, through: head }, ...previous.lineage].slice(0, MAX_ANCESTORS) : [],
})
