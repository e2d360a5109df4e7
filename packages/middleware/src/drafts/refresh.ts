/**
 * Brings the changes of other requests into a session object that the app is using, as `withLock` must once it has the
 * lock. The object keeps its unsaved edits. Fields that have not changed keep their objects, because the app may have
 * references to them.
 *
 * Each field has three values here: the one that was `read`, the app's `own`, and the one that is `stored` now. The
 * *base* (the data that the next save is compared with) and its *sources* are explained in `snapshot.ts`.
 */
import {
  copyIdentity,
  type Data,
  isPlainObject,
  matchElements,
  movesKeys,
  NEW,
  sameInOrder,
  tokenFor,
} from '@sojourn/core/internal'
import { jsonCopy } from './json-form.js'
import { appCopy, toPlain } from './plain.js'
import { fieldOf, type Snapshot, Sources } from './snapshot.js'
import { asStored } from './stored-identities.js'
import type { Fields } from './watched-fields.js'

/** The sources of the old base, and those of the new one. */
interface SourcesPair {
  readonly before: Sources
  readonly after: Sources
  /** True if the app's object has the JSON form of dates and bytes. */
  readonly isJson: boolean
}

/** Copies a stored value for the app. */
const copyForApp = ({ after, isJson }: SourcesPair, stored: unknown): unknown =>
  (isJson ? jsonCopy : appCopy)(stored, after.add)

/** Returns true if the app's value still equals the one that was read. */
const isAsRead = ({ isJson }: SourcesPair, read: unknown, own: unknown): boolean =>
  sameInOrder(isJson ? jsonCopy(read) : read, toPlain(own, { isJson }))

/**
 * Updates a session object in place from the stored data.
 * @returns the new base. Its data is `stored` itself, unless both sides have changed a field. Such a field keeps its
 * previous base, so that a save merges the two changes
 */
export const refreshFields = (
  sessionObject: Fields,
  previousBase: Snapshot,
  stored: Data,
  isJson: boolean,
): Snapshot => {
  // This reads all fields, because an unread one has no source yet.
  Object.values(sessionObject)
  const base = asStored(previousBase)
  const sources = new Sources()
  const data = refreshObject({ before: base.sources, after: sources, isJson }, sessionObject, base.data, stored) as Data
  return { data, sources, doubt: data === stored ? undefined : base.doubt }
}

/** Updates the fields of one of the app's objects, and returns its new base. */
const refreshObject = (sources: SourcesPair, own: Fields, read: Fields, stored: Fields): Fields => {
  let base = stored
  const hasOwnOrder = movesKeys(read, own)
  for (const key of new Set([...Object.keys(read), ...Object.keys(stored)])) {
    const storedValue = fieldOf(stored, key)
    const baseValue = refreshField(sources, own, key, fieldOf(read, key), storedValue)
    if (baseValue === storedValue) continue
    base = { ...base, [key]: baseValue }
    if (baseValue === undefined) delete base[key]
    copyIdentity(base, stored)
  }
  if (!hasOwnOrder) followKeyOrder(own, base)
  return base
}

/** Updates one field of an app's object, and returns its new base value. */
const refreshField = (sources: SourcesPair, object: Fields, key: string, read: unknown, stored: unknown): unknown => {
  const own = Object.hasOwn(object, key) ? object[key] : undefined
  // No other request has changed it.
  if (sameInOrder(read, stored)) {
    sources.after.inherit(stored, read, sources.before)
    return stored
  }
  // Only another request has changed it.
  if (isAsRead(sources, read, own)) {
    if (stored === undefined) delete object[key]
    else object[key] = refillArray(sources, own, read, stored) ?? copyForApp(sources, stored)
    return stored
  }
  // Both have edited the same object in place, so compare its fields.
  const areObjects = isPlainObject(read) && isPlainObject(stored)
  const isEditedInPlace = areObjects && sources.before.get(read) === own
  const isSameStoredObject = isEditedInPlace && tokenFor(read) === tokenFor(stored)
  if (isSameStoredObject) {
    const base = refreshObject(sources, own as Fields, read, stored)
    sources.after.add(own as object, base)
    return base
  }
  // Both have changed it, so the next save must merge the two.
  sources.after.inherit(read, read, sources.before)
  return read
}

/**
 * Gives the app's array the stored items. It stays the same array, and so do its unchanged items. A changed object is
 * replaced instead, because an app may keep its old one, such as its OAuth tokens, to compare it with the new one.
 * @returns undefined if the value is no array, or cannot be changed
 */
const refillArray = (sources: SourcesPair, own: unknown, read: unknown, stored: unknown): unknown[] | undefined => {
  if (!Array.isArray(own) || !Array.isArray(read) || !Array.isArray(stored) || Object.isFrozen(own)) return undefined
  const items = matchElements(read, stored, [], /* byIds */ false).map((from, index) => {
    if (from === NEW || !sameInOrder(read[from], stored[index])) return copyForApp(sources, stored[index])
    sources.after.inherit(stored[index], read[from], sources.before)
    return own[from]
  })
  own.length = 0
  for (const item of items) own.push(item)
  sources.after.add(own, stored)
  return own
}

/** Gives an object's keys the order that they have in `model`. Its other keys follow. */
const followKeyOrder = (object: Fields, model: Fields): void => {
  if (!movesKeys(model, object) || !Object.isExtensible(object)) return
  const keys = new Set([...Object.keys(model).filter((key) => Object.hasOwn(object, key)), ...Object.keys(object)])
  for (const key of keys) {
    const field = Object.getOwnPropertyDescriptor(object, key)!
    delete object[key]
    Object.defineProperty(object, key, field)
  }
}
