/** The entries of the archive, and the interface that each backend (directory, PostgreSQL, MongoDB) implements. */
import {
  ARCHIVED_TYPES,
  type CloudEvent,
  type Data,
  type EventData,
  eventKind,
  PARTIAL_SUFFIX,
  type SessionKey,
} from '@sojourn/core/internal'
import type { FindOptions } from '../sinks/options.generated.js'

/** The end of a session. Entries are immutable, so they may arrive twice or out of order. Times are in RFC 3339. */
export interface ArchiveEntry {
  /** The id of the event. */
  readonly id: string
  /** The user that the session belonged to. */
  readonly subject?: string
  readonly handle: SessionKey
  /** `revived` cancels an earlier `expired`. */
  readonly type: 'ended' | 'expired' | 'revived'
  readonly reason?: string
  readonly time: string
  readonly createdAt?: string
  readonly region: string
  readonly device?: string
  readonly auth?: EventData['auth']
  readonly data?: Data
}

export type ArchiveQuery = FindOptions & { readonly limit: number }

/** Records that a subject (a user) was erased. It holds only a hash of the subject. */
export interface ErasureRecord {
  readonly hash: string
  readonly time: Date
}

export interface ArchiveStore {
  create(): Promise<void>
  /** Rejects if the archive was never created. */
  check(): Promise<unknown>
  /** Resolves when the entries are durable. Entries whose id already exists are ignored. */
  insert(entries: readonly ArchiveEntry[]): Promise<void>
  /** Returns the matching entries, latest first. */
  find(query: ArchiveQuery): Promise<ArchiveEntry[]>
  /** Deletes the entries of a subject, and returns their number. */
  erase(subject: string): Promise<number>
  /** Records that a subject was erased, so that its late entries can be dropped. */
  recordErasure(erasure: ErasureRecord): Promise<void>
  findErasures(hashes: readonly string[]): Promise<readonly ErasureRecord[]>
  /** Deletes some of the entries that are older than `before`. @returns true if there may be more */
  prune(before: Date): Promise<boolean>
}

/** The most entries that one statement deletes, so that it does not block inserts for long. */
export const DELETE_BATCH_SIZE = 5_000

/** Matches JSON escapes. The first group captures NUL and lone surrogates, which `JSON.stringify` always escapes. */
const ESCAPES = /\\(?:(u0000|ud[89a-f]..)|.)/g

/**
 * Copies a JSON value, replacing the characters that databases reject with U+FFFD. Otherwise, one such entry would
 * block all later ones.
 */
export const sanitize = <T>(value: T): T =>
  JSON.parse(JSON.stringify(value).replace(ESCAPES, (text, forbidden) => (forbidden ? '\ufffd' : text)))

/**
 * Converts an event to zero or one entries. A sink that fell too far behind gets a `state` event for each changed
 * session instead of the events that it missed, so a `state` of `ended` or `expired` also makes an entry.
 */
export const entriesOf = (event: CloudEvent): ArchiveEntry[] => {
  const { subject: handle, region } = event
  const { state = eventKind(event), subject, reason, createdAt, device, auth, session: data } = event.data
  const type = ARCHIVED_TYPES.find((archivedType) => archivedType === state)
  if (type === undefined) return []
  // An entry without details gets a different id, so that it cannot displace a complete one from another region.
  const id = createdAt === undefined && !event.id.endsWith(PARTIAL_SUFFIX) ? event.id + PARTIAL_SUFFIX : event.id
  const time = new Date(event.time).toISOString()
  return [sanitize({ id, subject, handle, type, reason, time, createdAt, region, device, auth, data } as ArchiveEntry)]
}

/** Converts a database row to an entry: dates become strings, and null fields are omitted. */
export const entryOfRow = (row: object): ArchiveEntry =>
  JSON.parse(JSON.stringify(Object.fromEntries(Object.entries(row).filter(([, value]) => value !== null))))
