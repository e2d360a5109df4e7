/**
 * Turns a *decision* (the pure result of a call on a record) into a *commit*: the next state of the record, its encoded
 * bytes, and its *item*. The item, a delta or the whole record, is journaled and sent to other regions. The
 * commits of one tick are then encoded as a journal *entry*.
 */
import {
  type Authentication,
  BLOCK_BYTES,
  ByteReader,
  ByteWriter,
  CALLER_BYTES,
  checksCostlyInvariants,
  compactRecordOf,
  type Decision,
  deriveView,
  documentOf,
  encodeRecord,
  encodeRecordItem,
  fitsReceiver,
  frontierOf,
  invariant,
  isChangeAccepted,
  KEY_BYTES,
  keyOfItem,
  type LiveRecord,
  orderOf,
  type SessionKey,
  type SessionRecord,
  type SojournError,
  STORE_FORMAT,
  savesDecoding,
  setInView,
  sharesDocument,
  sliceEncodedParts,
  type Transition,
  type View,
  viewAfterConversion,
  type WriteId,
  writeItem,
} from '@sojourn/core/internal'
import type { Origin } from '../index/session-index.js'
import { checkFormat } from '../records/format.js'
import { Entry, type RecordBookmark, type RecordRead, type RecordRow, unlessCorrupt } from '../records/row.js'
import {
  type Incarnation,
  readIncarnation,
  readProgress,
  type StoreProgress,
  writeIncarnation,
  writeProgress,
} from '../records/state.js'

/** A commit, as reported to listeners when it is in the journal. */
export interface Commit extends JournalCommit {
  /** Undefined for a purge. */
  readonly entry: Entry | undefined
  /** True for a commit that a peer sends while this region catches up. */
  readonly isCatchUp: boolean
  /** True if the commit adds no data, so that a full storage accepts it. See `room.ts`. */
  readonly isEssential: boolean
  readonly bookmark: RecordBookmark | undefined
  /** The encoded row, built early while the record is still in the CPU cache. Undefined for a purge. */
  readonly row: RecordRow | undefined
  /**
   * The peer's feed from which this commit's item came, if the item is unchanged. `origin` claims more: that the whole
   * record came from there.
   */
  readonly itemOrigin: Origin | undefined
  /** The change in the session's lifecycle, if there is one. */
  readonly event: Transition | undefined
  /** The login of the session that this commit ends. Its tombstone has none. */
  readonly endedLogin: Authentication | undefined
  /** `'local'`, or the region that sent the change. */
  readonly source: string
  /** Resolves when the journal has the commit. It is set when the commit is passed to the writer. */
  done: Promise<void> | undefined
}

/** A commit that has been passed to the writer. Its `done` rejects if the journal refuses it. */
export type PendingCommit = Commit & { done: Promise<void> }

/** Creates the commit that removes a record. A purge gets no sequence, so `sequence` is the previous commit's. */
export const purgeCommit = (key: SessionKey, sequence: number): Commit => ({
  key,
  sequence,
  base: 0,
  entry: undefined,
  row: undefined,
  item: undefined,
  origin: undefined,
  itemOrigin: undefined,
  event: undefined,
  endedLogin: undefined,
  source: 'local',
  isCatchUp: false,
  isEssential: true,
  bookmark: undefined,
  done: undefined,
})

/** The result of committing a decision. */
export interface CommitResult {
  readonly key: SessionKey
  /** The other records that the same call has changed before. A quorum must have those, too. */
  readonly otherKeys?: readonly SessionKey[]
  readonly decision: Decision
  /** The current record; undefined if there is none. */
  readonly entry: Entry | undefined
  /** The sequence of the record's latest commit; 0 without a record. */
  readonly sequence: number
  /** The size of the encoded record. */
  readonly bytes: number
  /** Resolves when {@link entry} is as durable as configured; undefined if it already is. */
  readonly done: Promise<void> | undefined
}

export interface TransactOptions {
  /** The region that sent the change. Default: `'local'`. */
  readonly source?: string
  /** The feed and sequence under which a peer sent the change. */
  readonly origin?: Origin | undefined
  /** The item as a peer sent it. */
  readonly bytes?: Uint8Array | undefined
  /** True for an item that a peer sends while this region catches up. */
  readonly isCatchUp?: boolean
  /** True for a peer's item that regions may have purged since they had it. It is forwarded to all peers. */
  readonly isLate?: boolean
  /** Speeds up the cache lookup. A bookmark must always be used with the same key. */
  readonly bookmark?: RecordBookmark
  /** Skips the overload check, for the second of two commits that must be made together in one tick. */
  readonly isAdmitted?: boolean
  /** Stored with the commit, so that a retry is recognized. See `write-ids.ts`. */
  readonly writeId?: WriteId | undefined
  /** Called before the commit with the record's encoded size. It throws to refuse a record that is too large. */
  readonly checkSize?: (bytes: number, next: SessionRecord, before: RecordRead, view: View | undefined) => void
}

/** Called with each commit before it is appended, to add its events to the journal entry. See `writer.ts`. */
export type Annotator = (commit: Commit, before: RecordRead, options: TransactOptions) => void

export interface NextState {
  readonly entry: Entry
  readonly encoded: Uint8Array
  /** The encoded item, if the whole record is sent instead of a delta. See {@link ItemEncoder}. */
  readonly item: Uint8Array | undefined
}

/**
 * Builds the in-memory entry and the encoded record for the state after a decision.
 * @param received the item that a peer has sent, if the decision comes from one
 */
export const nextState = (
  key: SessionKey,
  reading: RecordRead,
  decision: Decision,
  next: SessionRecord,
  sequence: number,
  received?: Uint8Array,
): NextState => {
  const recordItem =
    decision.item || decision.encoded
      ? copyOfRecordItem(decision, received)
      : encodeRecordItem(key, next, documentOf(next))
  const encoded =
    recordItem?.encoded ?? (decision.encoded ? new Uint8Array(decision.encoded) : encodeRecord(next, documentOf(next)))
  // Derive the view before the record is compacted, while its decoded form is available.
  const view = nextView(reading, decision, next, encoded)
  const entry = new Entry(compactRecordOf(next, encoded), sequence, encoded.length)
  entry.view = view
  // Keep what was derived from the identity, so that the next request need not hash the id or decode the login again.
  if (reading.state === 'held' && hasSameIdentity(next, reading.record)) {
    entry.verifiedId = reading.verifiedId
    if (next.others === reading.record.others) entry.login = reading.login
  }
  return { entry, encoded, item: recordItem?.item }
}

/**
 * Copies a peer's item if it carries a whole record that we store unchanged. The encoded record is the end of that
 * item, so one copy serves as both.
 */
const copyOfRecordItem = ({ item, encoded }: Decision, received: Uint8Array | undefined) => {
  if (item === undefined || encoded === undefined || received === undefined) return undefined
  const copy = new Uint8Array(received)
  return { item: copy, encoded: copy.subarray(copy.length - encoded.length) }
}

const hasSameIdentity = (next: SessionRecord, before: SessionRecord): boolean =>
  next.kind === 'live' && before.kind === 'live' && next.identity === before.identity

/** Derives the next *view* (the data that callers see) if that is cheap. Otherwise, it is built on first use. */
const nextView = (
  reading: RecordRead,
  { sets }: Decision,
  next: SessionRecord,
  encoded: Uint8Array,
): View | undefined => {
  if (reading.state !== 'held' || !reading.view || reading.record.kind !== 'live' || next.kind !== 'live')
    return undefined
  const { record, view } = reading
  const order = next.others === record.others ? view.order : orderOf(next)
  if (sharesDocument(record, next)) return view.next(order)
  if (sets) return savesDecoding(view, sets) ? setInView(view, sets, order) : undefined
  const before = record.document
  const after = next.document
  const { document: bytes } = sliceEncodedParts(encoded)
  const converted = order.text === view.order.text ? viewAfterConversion(view, before, after, bytes) : undefined
  return converted ?? deriveView(view, before, after, order)
}

/** By how much the delta of a deletion may exceed its record. Only the delta tells peers the time of a deletion. */
const DELETION_SPARE_BYTES = 256

/** Encodes each item once for all links. Items share blocks of memory, because `JournalTail` drops them in order. */
export class ItemEncoder {
  readonly #writer = new ByteWriter(BLOCK_BYTES)

  /**
   * Returns the delta, as received if a peer sent it. Returns the whole record instead if that is shorter, or if peers
   * would refuse the delta.
   */
  encode(
    key: SessionKey,
    { item, isRevived, onlyDeletes }: Decision,
    record: Uint8Array,
    received: Uint8Array | undefined,
  ): Uint8Array {
    const writer = this.#writer
    writer.clear()
    // Copy the received item, because it is a view that would keep its whole frame in memory.
    if (received && item && !isRevived) return writer.raw(received).take()
    const maxDeltaBytes = record.length + (onlyDeletes ? DELETION_SPARE_BYTES : 0)
    const isDelta = item && fitsReceiver(item, isChangeAccepted) && writeItem(writer, item).length <= maxDeltaBytes
    return (isDelta ? writer : writeItem(writer, { type: 'record', key, record })).take()
  }
}

// The invariants of a commit. Every write passes them, whether a call, a peer or a repair has made it.

type Report = (error: SojournError) => void

/** Checks that the next state of a record takes back no logout and no write of the previous one. */
export const checkNextState = (before: SessionRecord, next: SessionRecord, report: Report): void => {
  invariant(retentionOf(next) >= retentionOf(before), 'a commit never shortens the retention of a record', report)
  if (before.kind === 'ended') {
    invariant(next.kind === 'ended', 'a tombstone stays a tombstone', report)
    const hasCutoff = next.kind === 'ended' && next.cutoff !== undefined
    invariant(hasCutoff || before.cutoff === undefined, 'a commit keeps the logouts of a user everywhere', report)
  } else if (next.kind === 'live' && checksCostlyInvariants())
    invariant(hasAllChanges(next, before), 'a commit keeps every earlier change of its session', report)
}

/** The time until which the session's tombstone stays, or would stay. */
const retentionOf = (record: SessionRecord): number =>
  record.kind === 'ended' ? record.end.retainUntil : record.limit.retainUntil

const hasAllChanges = (next: LiveRecord, before: LiveRecord): boolean => {
  const { seen } = frontierOf(next)
  return [...frontierOf(before).seen].every(([actor, { seq }]) => (seen.get(actor)?.seq ?? 0) >= seq)
}

// Encodes and decodes journal entries (formats.md). An entry contains the commits of one tick of the event loop. It may
// also record the start of a run of the store, the ids of writes from other processes, and replication progress.
//
//     optional annotation | format | parts, each tagged with a byte of `PART`

/** A commit in the journal. */
export interface JournalCommit {
  readonly key: SessionKey
  /** Its position in the *feed* that peers replicate. Purges are not in the feed, and reuse the latest position. */
  readonly sequence: number
  /** The sequence of the commit on which it builds; 0 if there was no readable record. Not stored for purges. */
  readonly base: number
  /** The encoded *item*: a delta, or the whole record. Undefined for a purge. */
  readonly item: Uint8Array | undefined
  /** The peer's feed and sequence, if the record contains nothing but that peer's changes. */
  readonly origin: Origin | undefined
  /** The peer's feed and sequence, if the item came from there unchanged. Default: `origin`. */
  readonly itemOrigin?: Origin | undefined
}

/** Opaque bytes that are stored with an entry, such as the events of its commits. See `writer.ts`. */
export interface Annotation {
  /** When the entry was written, milliseconds since the epoch; 0 if unknown. */
  readonly time: number
  /** The sequence of its last commit; 0 without commits. */
  readonly sequence: number
  readonly bytes: Uint8Array
}

/** The first byte of an entry with an annotation. Builds that predate annotations refuse it as an unknown format. */
const ANNOTATED = 127

const EMPTY_ANNOTATION: Annotation = { time: 0, sequence: 0, bytes: new Uint8Array(0) }

const readAnnotation = (reader: ByteReader): Annotation => {
  reader.skip(1)
  return { time: reader.f64(), sequence: reader.uint(), bytes: reader.bytes(reader.left) }
}

/**
 * Returns an entry's annotation, or undefined if its commits were written without one. The caller then knows that the
 * events of those commits are missing. @throws STORE_CORRUPT
 */
export const decodeAnnotation = (bytes: Uint8Array): Annotation | undefined => {
  if (bytes[0] === ANNOTATED) return readAnnotation(new ByteReader(bytes, 'STORE_CORRUPT'))
  return decodeCommits(bytes)?.length === 0 ? EMPTY_ANNOTATION : undefined
}

/** The content of one entry, in the order in which it is encoded. */
export interface EntryContent {
  /** Set in the first entry of each incarnation (each run of the store). */
  readonly incarnation: Incarnation | undefined
  readonly commits: readonly JournalCommit[]
  /** The ids of the writes from other processes that these commits apply. See `write-ids.ts`. */
  readonly writeIds?: readonly WriteId[] | undefined
  /** The store's progress after these commits. */
  readonly progress: StoreProgress | undefined
}

const PART = { incarnation: 1, item: 2, itemOfPeer: 3, purge: 4, progress: 5 } as const

/** Caps `number - settled` of a write id, its distance from the caller's oldest unsettled write, to fit two bytes. */
export const MAX_UNSETTLED_WRITES = 0xffff

/**
 * Encodes a write id as a purge at sequence 0, with the id in place of the key. Versions without write ids then purge a
 * key that does not exist, and so can still take over the shard. A *settled* write is one that will not be retried.
 */
const writeWriteId = (output: ByteWriter, { caller, number, settled }: WriteId): void => {
  writeIdScratch.writeUIntBE(number, 0, WRITE_NUMBER_BYTES)
  writeIdScratch.writeUInt16BE(Math.min(number - settled, MAX_UNSETTLED_WRITES), WRITE_NUMBER_BYTES)
  output.u8(PART.purge).uint(0).hex(caller).raw(writeIdScratch)
}

const decodeWriteId = (key: SessionKey): WriteId => {
  writeIdScratch.write(key.slice(2 * CALLER_BYTES), 'hex')
  const number = writeIdScratch.readUIntBE(0, WRITE_NUMBER_BYTES)
  return {
    caller: key.slice(0, 2 * CALLER_BYTES),
    number,
    settled: number - writeIdScratch.readUInt16BE(WRITE_NUMBER_BYTES),
  }
}

/**
 * The origin of an item alone is stored like that of a record, with this number added to its sequence, and its feed
 * inverted. So it needs no kind of part of its own.
 */
const ITEM_ORIGIN_OFFSET = 2 ** 48

/** The last result of {@link invertFeed}, which is called for runs of commits from one peer. */
let lastInversion = { feed: '', inverted: '' }

const invertFeed = (feed: string): string => {
  if (feed !== lastInversion.feed)
    lastInversion = { feed, inverted: Buffer.from(Buffer.from(feed, 'hex').map((byte) => ~byte)).toString('hex') }
  return lastInversion.inverted
}

const storedOriginOf = ({ origin, itemOrigin }: JournalCommit): Origin | undefined =>
  origin || !itemOrigin || itemOrigin.sequence >= ITEM_ORIGIN_OFFSET
    ? origin
    : { feed: invertFeed(itemOrigin.feed), sequence: itemOrigin.sequence + ITEM_ORIGIN_OFFSET }

const originsIn = (stored: Origin | undefined): Pick<JournalCommit, 'origin' | 'itemOrigin'> =>
  stored === undefined || stored.sequence < ITEM_ORIGIN_OFFSET
    ? { origin: stored }
    : {
        origin: undefined,
        itemOrigin: { feed: invertFeed(stored.feed), sequence: stored.sequence - ITEM_ORIGIN_OFFSET },
      }

const WRITE_NUMBER_BYTES = 6
const writeIdScratch = Buffer.alloc(KEY_BYTES - CALLER_BYTES)
const writer = new ByteWriter(16 * 1024)

export const encodeEntry = (content: EntryContent, annotation?: Annotation): Uint8Array => {
  const { incarnation, commits, writeIds, progress } = content
  if (annotation) writer.u8(ANNOTATED).f64(annotation.time).uint(annotation.sequence).bytes(annotation.bytes)
  writer.uint(STORE_FORMAT)
  if (incarnation) writeIncarnation(writer.u8(PART.incarnation), incarnation)
  let previousFeed: string | undefined
  for (const commit of commits) {
    const { key, sequence, base, item } = commit
    const origin = storedOriginOf(commit)
    // The base is stored as its distance from the sequence, which takes fewer bytes.
    const baseDistance = base === 0 ? 0 : sequence - base
    if (item === undefined) writer.u8(PART.purge).uint(Math.max(1, sequence)).hex(key)
    else if (origin) {
      // The commits of a tick mostly come from one or two peers, so a repeated feed is written only once.
      writer.u8(PART.itemOfPeer).uint(sequence).uint(baseDistance).uint(origin.sequence)
      writer.u8(origin.feed === previousFeed ? 0 : 1)
      if (origin.feed !== previousFeed) writer.hex(origin.feed)
      previousFeed = origin.feed
      writer.bytes(item)
    } else writer.u8(PART.item).uint(sequence).uint(baseDistance).bytes(item)
  }
  if (writeIds) for (const id of writeIds) writeWriteId(writer, id)
  if (progress) writeProgress(writer.u8(PART.progress), progress)
  return writer.toPooledBytes()
}

/** Returns the commits of an entry, or undefined if it is corrupt. @throws STORE_FORMAT */
export const decodeCommits = (bytes: Uint8Array): readonly JournalCommit[] | undefined =>
  unlessCorrupt(() => decodeEntry(bytes).commits)

/** Decodes an entry. Its items share memory with `bytes`. @throws STORE_FORMAT, STORE_CORRUPT */
export const decodeEntry = (bytes: Uint8Array): EntryContent => {
  const reader = new ByteReader(bytes, 'STORE_CORRUPT')
  if (bytes[0] === ANNOTATED) readAnnotation(reader)
  checkFormat(reader.uint(), 'the journal')
  let incarnation: Incarnation | undefined
  let progress: StoreProgress | undefined
  const commits: JournalCommit[] = []
  let writeIds: WriteId[] | undefined
  let previousFeed: string | undefined
  while (reader.left > 0) {
    const part = reader.u8()
    if (part === PART.incarnation) incarnation = readIncarnation(reader)
    else if (part === PART.progress) progress = readProgress(reader)
    else if (part === PART.purge) {
      const sequence = reader.uint()
      const key = reader.hex(KEY_BYTES)
      if (sequence > 0) commits.push({ sequence, key, base: 0, item: undefined, origin: undefined })
      else {
        writeIds ??= []
        writeIds.push(decodeWriteId(key))
      }
    } else if (part === PART.item || part === PART.itemOfPeer) {
      const sequence = reader.uint()
      const baseDistance = reader.uint(sequence)
      const base = baseDistance === 0 ? 0 : sequence - baseDistance
      let origin: Origin | undefined
      if (part === PART.itemOfPeer) {
        const originSequence = reader.uint()
        if (reader.u8() === 1) previousFeed = reader.hex(16)
        origin = { feed: previousFeed ?? reader.fail('an item names no feed'), sequence: originSequence }
      }
      const item = reader.bytes(reader.left)
      commits.push({ key: keyOfItem(item), sequence, base, item, ...originsIn(origin) })
    } else reader.fail('an entry has an unknown part')
  }
  return { incarnation, commits, writeIds, progress }
}
