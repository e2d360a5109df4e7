/** Turns a decision into a commit: the next state of a record, its bytes, and the item for other regions. */
import type { Decision, SessionKey, SessionRecord, Transition, View, WriteId } from '@sojourn/core/internal'
import {
  deriveView,
  encodeItem,
  encodeRecord,
  encodeRecordItem,
  fitsReceiver,
  resting,
  setInView,
  sharesDocument,
} from '@sojourn/core/internal'
import type { Origin } from './index/session-index.js'
import type { JournalCommit } from './journal-entry.js'
import type { Entry, PendingRecord, Reading } from './record-reader.js'
import { documentOf } from './record-reader.js'

/** A commit, as reported to listeners when it is in the journal. */
export interface Commit extends JournalCommit, PendingRecord {
  readonly event: Transition | undefined
  /** `'local'`, or the region that sent it. */
  readonly source: string
}

/** Removes a record. @param sequence that of the previous commit, because a purge has none */
export const purgeOf = (key: SessionKey, sequence: number): Commit => ({
  key,
  sequence,
  base: 0,
  entry: undefined,
  encoded: undefined,
  item: undefined,
  origin: undefined,
  event: undefined,
  source: 'local',
  passing: false,
})

/** The result of a decision. */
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
  /** Default: `'local'`. */
  readonly source?: string
  /** The feed and sequence under which a peer sent it. */
  readonly origin?: Origin | undefined
  /** The item as a peer sent it. */
  readonly bytes?: Uint8Array | undefined
  readonly passing?: boolean
  /** True if another commit of the same turn was admitted for it. */
  readonly isAdmitted?: boolean
  /** Stored with the commit: see `write-ids.ts`. */
  readonly writeId?: WriteId | undefined
  /** @throws an error that refuses a record of this encoded size */
  readonly checkSize?: (bytes: number, next: SessionRecord, before: Reading) => void
}

/** Called with each commit before it is appended: see `journal-notes.ts`. */
export type Annotator = (commit: Commit, before: Reading, options: TransactOptions) => void

export interface NextState {
  readonly entry: Entry
  readonly encoded: Uint8Array
  /** Set if the whole record is sent: see {@link itemOf}. */
  readonly item: Uint8Array | undefined
}

/** The state after a decision. */
export const nextState = (
  key: SessionKey,
  reading: Reading,
  decision: Decision,
  next: SessionRecord,
  sequence: number,
): NextState => {
  const whole = decision.item || decision.encoded ? undefined : encodeRecordItem(key, next, documentOf(next))
  const encoded =
    whole?.encoded ?? (decision.encoded ? new Uint8Array(decision.encoded) : encodeRecord(next, documentOf(next)))
  // Before the record is compacted, while its decoded form is at hand.
  const view = nextView(reading, decision, next)
  const entry: Entry = { state: 'held', record: resting(next, encoded), sequence, size: encoded.length, view }
  return { entry, encoded, item: whole?.item }
}

/** The view of the next state, if it follows easily from the previous view. */
const nextView = (reading: Reading, { sets }: Decision, next: SessionRecord): View | undefined => {
  if (reading.state !== 'held' || !reading.view || reading.record.kind !== 'live' || next.kind !== 'live')
    return undefined
  const { record, view } = reading
  if (sharesDocument(record, next)) return view
  return sets ? setInView(view, sets) : deriveView(view, record.document, next.document)
}

/**
 * The item to send: the received one, the delta, or the whole record if that is shorter, or if receivers would not
 * accept the delta.
 * @param isTaken see {@link fitsReceiver}
 */
export const itemOf = (
  key: SessionKey,
  { item, isRevived }: Decision,
  record: Uint8Array,
  bytes: Uint8Array | undefined,
  isTaken: (change: Uint8Array) => boolean,
): Uint8Array => {
  // Copied, because the received item is a view of a large frame, which would stay in memory.
  if (bytes && item && !isRevived) return new Uint8Array(bytes)
  const delta = item && fitsReceiver(item, isTaken) && encodeItem(item)
  return delta && delta.length <= record.length ? delta : encodeItem({ type: 'record', key, record })
}
