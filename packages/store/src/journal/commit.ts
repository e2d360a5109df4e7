/**
 * Turns a *decision* (the pure result of a call on a record) into a *commit*: the next state of the record, its encoded
 * bytes, and the *item* that is journaled and sent to other regions.
 */
import type { Decision, SessionKey, SessionRecord, Transition, View, WriteId } from '@sojourn/core/internal'
import {
  BLOCK_BYTES,
  ByteWriter,
  compactRecordOf,
  deriveView,
  encodeRecord,
  encodeRecordItem,
  fitsReceiver,
  isChangeAccepted,
  type RecordLimits,
  setInView,
  sharesDocument,
  writeItem,
} from '@sojourn/core/internal'
import type { Origin } from '../index/session-index.js'
import { type Entry, newEntry } from '../records/entry.js'
import type { PendingRecord, Reading, RecordBookmark } from '../records/reader.js'
import { documentOf } from '../records/reader.js'
import type { RecordRow } from '../records/row.js'
import type { JournalCommit } from './entry.js'

/** A commit, as reported to listeners when it is in the journal. */
export interface Commit extends JournalCommit, PendingRecord {
  /** The encoded row, built early while the record is still in the CPU cache. Undefined for a purge. */
  readonly row: RecordRow | undefined
  /** The change in the session's lifecycle, if there is one. */
  readonly event: Transition | undefined
  /** `'local'`, or the region that sent the change. */
  readonly source: string
  /** Resolves when the journal has the commit. It is set when the commit is passed to the writer. */
  done: Promise<void> | undefined
}

/**
 * Creates the commit that removes a record.
 * @param sequence the sequence of the previous commit, because a purge has none of its own
 */
export const purgeCommit = (key: SessionKey, sequence: number): Commit => ({
  key,
  sequence,
  base: 0,
  entry: undefined,
  row: undefined,
  item: undefined,
  origin: undefined,
  event: undefined,
  source: 'local',
  isCatchUp: false,
  bookmark: undefined,
  done: undefined,
})

/** The result of committing a decision. */
export interface Committed {
  readonly decision: Decision
  /** The current record; undefined if there is none. */
  readonly entry: Entry | undefined
  /** Its sequence in the feed; 0 without a record. */
  readonly sequence: number
  /** Encoded size of the record. */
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
  /** True for an item of a catch-up, which must not displace cached records. */
  readonly isCatchUp?: boolean
  /** Speeds up the cache lookup. A bookmark must always be used with the same key. */
  readonly bookmark?: RecordBookmark
  /** Skips the overload check, because a commit that belongs with this one has passed it in the same tick. */
  readonly isAdmitted?: boolean
  /** Stored with the commit, so that a retry is recognized. See `write-ids.ts`. */
  readonly writeId?: WriteId | undefined
  /** Called before the commit with the record's encoded size. It throws to refuse a record that is too large. */
  readonly checkSize?: (bytes: number, next: SessionRecord, before: Reading, view: View | undefined) => void
}

/** Called with each commit before it is appended, to add notes to its entry. See `notes.ts`. */
export type Annotator = (commit: Commit, before: Reading, options: TransactOptions) => void

export interface NextState {
  readonly entry: Entry
  readonly encoded: Uint8Array
  /** The encoded item, if the whole record is sent instead of a delta. See {@link ItemEncoder}. */
  readonly item: Uint8Array | undefined
}

/** Builds the in-memory entry and the encoded record for the state after a decision. */
export const nextState = (
  key: SessionKey,
  reading: Reading,
  decision: Decision,
  next: SessionRecord,
  sequence: number,
): NextState => {
  const recordItem = decision.item || decision.encoded ? undefined : encodeRecordItem(key, next, documentOf(next))
  const encoded =
    recordItem?.encoded ?? (decision.encoded ? new Uint8Array(decision.encoded) : encodeRecord(next, documentOf(next)))
  // Derive the view before the record is compacted, while its decoded form is available.
  const view = nextView(reading, decision, next)
  const entry = newEntry(compactRecordOf(next, encoded), sequence, encoded.length)
  entry.view = view
  if (reading.state === 'held' && hasSameIdentity(next, reading.record)) entry.verifiedId = reading.verifiedId
  return { entry, encoded, item: recordItem?.item }
}

const hasSameIdentity = (next: SessionRecord, before: SessionRecord): boolean =>
  next.kind === 'live' && before.kind === 'live' && next.identity === before.identity

/** Derives the next view from the previous one if that is cheap. Otherwise, it is built on first use. */
const nextView = (reading: Reading, { sets }: Decision, next: SessionRecord): View | undefined => {
  if (reading.state !== 'held' || !reading.view || reading.record.kind !== 'live' || next.kind !== 'live')
    return undefined
  const { record, view } = reading
  if (sharesDocument(record, next)) return view
  return sets ? setInView(view, sets) : deriveView(view, record.document, next.document)
}

/**
 * Encodes the items of one store, once for all links. Items can share blocks of memory, because the journal's tail
 * drops them in order.
 */
export class ItemEncoder {
  readonly #out = new ByteWriter(BLOCK_BYTES)
  readonly #isAccepted: (change: Uint8Array) => boolean

  constructor(limits: RecordLimits) {
    this.#isAccepted = (change) => isChangeAccepted(change, limits)
  }

  /**
   * Returns the item to send: the one that was received, or the delta. It sends the whole record instead if that is
   * shorter, or if receivers would refuse the delta.
   */
  encode(
    key: SessionKey,
    { item, isRevived }: Decision,
    record: Uint8Array,
    received: Uint8Array | undefined,
  ): Uint8Array {
    const out = this.#out
    out.clear()
    // Copy the received item, because it is a view that would keep its whole frame in memory.
    if (received && item && !isRevived) return out.raw(received).take()
    const isDelta = item && fitsReceiver(item, this.#isAccepted) && writeItem(out, item).length <= record.length
    return (isDelta ? out : writeItem(out, { type: 'record', key, record })).take()
  }
}
