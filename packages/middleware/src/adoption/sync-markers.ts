/**
 * Decides which of two stores is right about a session, while an app moves with `syncWith`. The previous
 * store has an *entry*, and Sojourn has a *copy*. Old instances change only the entry, instances with `syncWith` change
 * both, and instances without it change only the copy.
 *
 * So a copy has a *marker*: the checksum of the entry that it last agreed with. An entry that Sojourn has written has a
 * *tag*, which the next save of an old instance removes. Both are attributes of express-session's `cookie` object,
 * which is the one part of a session that does not belong to the app.
 */
import { createHash } from 'node:crypto'
import { types } from 'node:util'
import { type Data, isPlainObject } from '@sojourn/core/internal'

export interface SyncMarker {
  /** The checksum of the entry that the copy last agreed with. */
  readonly sojournChecksum?: string
  /**
   * The time of that agreement, in ms since the epoch. An instance without `syncWith` removes it, because it does not
   * renew the entry. The copy is then *detached*, and a missing entry no longer means a logout.
   */
  readonly sojournSyncedAt?: number
  /** The prefix, table or collection of the entry, if it is known. It tells apart several stores that move into one region. */
  readonly sojournSource?: string
}

/** The cause of Sojourn's write of an entry: a request's save, or the repair of an entry that was behind its copy. */
export type EntryTag = 'save' | 'repair'

export interface EntryVersion {
  readonly checksum: string
  /** Undefined if an old instance has written the entry. */
  readonly tag: EntryTag | undefined
}

type WithCookie = { readonly cookie?: unknown }

const cookieIn = ({ cookie }: WithCookie): Data => (isPlainObject(cookie) ? (cookie as Data) : {})

/** Returns the marker of a copy. It is empty if the session has never had an entry. */
export const markerOf = (data: WithCookie): SyncMarker => {
  const { sojournChecksum, sojournSyncedAt, sojournSource } = cookieIn(data)
  if (typeof sojournChecksum !== 'string') return {}
  return {
    sojournChecksum,
    ...(typeof sojournSyncedAt === 'number' && { sojournSyncedAt }),
    ...(typeof sojournSource === 'string' && { sojournSource }),
  }
}

/** Returns true if the session ends with its entry. */
export const isAttached = (marker: SyncMarker): boolean => marker.sojournSyncedAt !== undefined

/** Takes the place of the checksum while the entry is missing. */
const NO_ENTRY = 'none'

/**
 * Returns the data of a copy whose entry is missing: only its marker. That is usually a logout. But the instance may
 * have asked the wrong store, or the store may be restored, so the copy is not ended, which would be final.
 */
export const emptiedCopy = (marker: SyncMarker, syncedAt: number): Data => ({
  cookie: { ...marker, sojournChecksum: NO_ENTRY, sojournSyncedAt: syncedAt },
})

/** Returns true if the copy counts as no session, unless its entry is found again. */
export const isEmptied = (marker: SyncMarker): boolean => marker.sojournChecksum === NO_ENTRY

/** The merge patch that detaches a copy. */
export const DETACH_PATCH = { cookie: { sojournSyncedAt: null } }

/** Returns the attributes of a session's cookie, without a marker or a tag. */
export const bareCookieOf = (data: WithCookie): Data => {
  const {
    sojournChecksum: _checksum,
    sojournSyncedAt: _syncedAt,
    sojournSource: _source,
    sojournTag: _tag,
    ...cookie
  } = cookieIn(data)
  return cookie
}

/** Marks data as equal to its entry. @param syncedAt undefined for a detached copy */
export const withMarker = (data: Data, syncedAt?: number, source?: string): Data => ({
  ...data,
  cookie: {
    originalMaxAge: null,
    ...bareCookieOf(data),
    sojournChecksum: checksumOf(data),
    ...(syncedAt !== undefined && { sojournSyncedAt: syncedAt }),
    ...(source !== undefined && { sojournSource: source }),
  },
})

/** Returns true for a session of express-session, whose `cookie` always has a path. Only such a one is ever synced. */
export const isSyncable = (data: WithCookie): boolean => 'path' in cookieIn(data)

/** Sorts keys, because a `jsonb` column does not keep their order, and writes bytes as an app's `Buffer` would be. */
const toCanonical = (_key: string, value: unknown): unknown => {
  const json = types.isUint8Array(value) ? Buffer.from(value).toJSON() : value
  return isPlainObject(json) ? Object.fromEntries(Object.entries(json).sort(([a], [b]) => (a < b ? -1 : 1))) : json
}

/** The length of a checksum in Base64, which is 96 bits. */
const CHECKSUM_CHARS = 16

/** Returns a checksum of the app's fields and the cookie's lifetime. No renewal changes it, and no trip through JSON. */
export const checksumOf = (data: Data): string => {
  // session-file-store and connect-mongo add the time of their last renewal to the session.
  const { cookie: _cookie, __lastAccess: _lastAccess, ...fields } = data as Record<string, unknown>
  if (types.isDate(fields.lastModified)) delete fields.lastModified
  const { originalMaxAge, expires } = cookieIn(data)
  const lifetime = typeof originalMaxAge === 'number' ? originalMaxAge : expires || null
  const text = JSON.stringify([fields, lifetime], toCanonical)
  return createHash('sha256').update(text).digest('base64url').slice(0, CHECKSUM_CHARS)
}

/**
 * Returns the cookie attribute that tags an entry. It includes the data's checksum, so it becomes invalid when another
 * writer changes the data.
 */
export const tagFor = (data: Data, tag: EntryTag) => ({ sojournTag: `${tag} ${checksumOf(data)}` })

/** Returns true if an app with `syncWith` has written this entry. */
export const hasTag = (entry: Data): boolean => 'sojournTag' in cookieIn(entry)

export const versionOfEntry = (entry: Data): EntryVersion => {
  const checksum = checksumOf(entry)
  const { sojournTag } = cookieIn(entry)
  return { checksum, tag: (['save', 'repair'] as const).find((tag) => sojournTag === `${tag} ${checksum}`) }
}

/** Returns true if an entry has a change that its copy lacks. Read the copy first, because it is written last. */
export const isEntryAhead = (marker: SyncMarker, { checksum, tag }: EntryVersion): boolean => {
  if (isEmptied(marker)) return true
  if (checksum === marker.sojournChecksum) return false
  // An entry without a tag comes from an old instance, and wins. The tag `save` means that a save of ours has reached
  // only the entry: it is still running, has failed, or has overlapped another. It wins unless the copy is detached,
  // because an instance without `syncWith` may have written since. A `repair` only repeats data that the copy had.
  return tag === undefined || (tag === 'save' && isAttached(marker))
}
