/** The entries of the archive, and the operations that each kind of database provides. */
import {
  ARCHIVED_TYPES,
  type CloudEvent,
  type Data,
  type EventData,
  eventKind,
  PARTIAL_SUFFIX,
  type SessionKey,
} from '@sojourn/core/internal'

/** The end of a session. Entries are never changed, so their order and repetition do not matter. Times are RFC 3339. */
export interface ArchiveEntry {
  /** The id of the event. */
  readonly id: string
  readonly subject?: string
  readonly handle: SessionKey
  /** `revived` takes back an earlier `expired`. */
  readonly type: 'ended' | 'expired' | 'revived'
  readonly reason?: string
  readonly time: string
  readonly createdAt?: string
  readonly region: string
  readonly device?: string
  readonly auth?: EventData['auth']
  readonly data?: Data
}

export interface ArchiveQuery {
  readonly subject?: string | undefined
  readonly handle?: SessionKey | undefined
  /** Entries at or after this time. */
  readonly since?: Date | undefined
  /** Entries before this time. */
  readonly until?: Date | undefined
  readonly limit: number
}

/** Records that a subject was erased, without naming it. */
export interface ErasureRecord {
  readonly hash: string
  readonly time: Date
}

export interface ArchiveStore {
  /** Creates tables and indexes that are missing. */
  create(): Promise<void>
  /** Rejects if they were never created. */
  check(): Promise<unknown>
  /** Resolves when the entries are durable. An id that exists is no error. */
  insert(entries: readonly ArchiveEntry[]): Promise<void>
  /** The latest first. */
  find(query: ArchiveQuery): Promise<ArchiveEntry[]>
  /** Deletes the entries of a subject, and returns their number. */
  erase(subject: string): Promise<number>
  noteErasure(erasure: ErasureRecord): Promise<void>
  erasures(hashes: readonly string[]): Promise<readonly ErasureRecord[]>
  /** Deletes entries from before a time. @returns true if there may be more */
  prune(before: Date): Promise<boolean>
}

/** Entries that one statement deletes, so that inserts do not wait long. */
export const PRUNE_ENTRIES = 5_000

/** Escapes in JSON. The first group matches NUL and lone surrogates, which `JSON.stringify` always escapes. */
const ESCAPES = /\\(?:(u0000|ud[89a-f]..)|.)/g

/** A copy as JSON, with U+FFFD for the characters that databases refuse. One such entry would block all others. */
export const storable = <T>(value: T): T =>
  JSON.parse(JSON.stringify(value).replace(ESCAPES, (text, refused) => (refused ? '\ufffd' : text)))

/** The entry for an event, if it has one. After a gap, `state` events stand in for the missed transitions. */
export const entriesOf = (event: CloudEvent): ArchiveEntry[] => {
  const { subject: handle, region } = event
  const { state = eventKind(event), subject, reason, createdAt, device, auth, session: data } = event.data
  const type = ARCHIVED_TYPES.find((each) => each === state)
  if (type === undefined) return []
  // The state of an ended session has no details either.
  const id = createdAt === undefined && !event.id.endsWith(PARTIAL_SUFFIX) ? event.id + PARTIAL_SUFFIX : event.id
  const time = new Date(event.time).toISOString()
  return [storable({ id, subject, handle, type, reason, time, createdAt, region, device, auth, data } as ArchiveEntry)]
}

/** Converts a row of a database, which has dates, and null for missing fields. */
export const entryOfRow = (row: object): ArchiveEntry =>
  JSON.parse(JSON.stringify(Object.fromEntries(Object.entries(row).filter(([, value]) => value !== null))))
