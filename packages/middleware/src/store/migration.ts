/**
 * The steps of `SojournStore` that depend on a move from another store. The app has `adoptFrom`, or `syncWith`, or
 * neither. Even with neither, a session can have the marker of a sync that other instances still run.
 */
import { andThen, type Data, fieldsOf, type MaybePromise, type Session, type SessionApi } from '@sojourn/core/internal'
import type { Adoption } from '../adoption/adoption.js'
import { DETACH_PATCH, isAttached, isEmptied, isSyncable, markerOf, withMarker } from '../adoption/sync-markers.js'
import { boundToUser } from '../logins/logins.js'
import { type RequestRead, readSession } from '../request/read.js'
import { getSession } from '../source/store-calls.js'
import type { StoreSettings } from './options.js'
import { dataOfEntry } from './snapshot.js'

/** Reads the session of a cookie, from Sojourn or from the previous store. */
export const findOrAdopt = (settings: StoreSettings, adoption: Adoption, sid: string, followed?: RequestRead) => {
  if (settings.sync) return settings.sync.find(sid)
  const sessions = settings.source.store!
  const read = followed ? readSession(sessions, sid, followed) : getSession(sessions, sid)
  return andThen(read, (found) =>
    found && !hasLostEntry(fieldsOf(found))
      ? andThen(detach(sessions, found), (detached) => boundToUser(detached, sessions, settings))
      : adoption.take(sid, { ...settings, dataOf, sessions, isJson: !settings.isOfMiddleware }),
  )
}

/** Returns true if a sync has found the session's entry missing. The store then hides the session. */
export const hasLostEntry = (data: Data): boolean => isEmptied(markerOf(data))

/**
 * Records that a session no longer depends on the previous store. This instance does not renew its entry there, so an
 * instance with `syncWith` would otherwise take the entry's expiry for a logout. After a failure, the next read retries.
 */
const detach = (sessions: SessionApi, found: Session): MaybePromise<Session> =>
  isAttached(markerOf(fieldsOf(found)))
    ? sessions.update<Data>(found.id, DETACH_PATCH, { touch: false, write: 'local' }).catch(() => found)
    : found

/**
 * Clears the previous store, whose sessions would otherwise come back, and then Sojourn. The second step runs even if
 * the first fails, because the app may be answering a breach.
 * @throws INVALID_OPTION if the previous store has no method `clear`; UNAVAILABLE
 */
export const clearBoth = async ({ sync, clock }: StoreSettings, adoption: Adoption, endAll: () => Promise<unknown>) => {
  try {
    await (sync?.previous ?? adoption.previous(clock))?.clear()
  } finally {
    await endAll()
  }
}

/** Converts an adopted entry to the stored form. Its marker lets the app change to `syncWith` later. */
const dataOf = (entry: object): Data => {
  const data = dataOfEntry(entry)
  return isSyncable(data) ? withMarker(data) : data
}
