/**
 * A snapshot is a request's session data at one moment. The request's *base* is the snapshot of what it has read or last
 * written, and a save writes the differences from it.
 *
 * Stored objects and array elements have identities, by which concurrent edits merge. An edit in place keeps the
 * identity, and an assignment replaces it. To tell the two apart, a snapshot knows the app's object for each of its own.
 */
import {
  assignedBy,
  copyIdentity,
  type Data,
  dataOfSlots,
  type IsAssigned,
  identifyElements,
  idsOf,
  isPlainObject,
  matchElements,
  movesKeys,
  mutableCopy,
  NEW,
  type OnCopy,
  type Session,
  sameInOrder,
  sameKeys,
  sameValue,
  slotsOf,
  tokenFor,
} from '@sojourn/core/internal'
import { plainFields, toPlain } from './plain.js'
import { type Fields, isUnread } from './unread-fields.js'

/** Maps each object and array of a snapshot to the corresponding one in the app's session object. */
export class Sources {
  /** The sources of an earlier snapshot, whose unchanged parts this one shares. */
  readonly shared: Sources | undefined
  /** Most requests change no object, so the map is built on first use. */
  readonly #pairs: object[] = []
  #map: Map<object, object> | undefined

  constructor(shared?: Sources) {
    this.shared = shared
  }

  /** Takes its arguments as `mutableCopy` reports them. */
  readonly add = (appObject: object, own: object): void => void this.#pairs.push(own, appObject)

  get(own: object): object | undefined {
    this.#map ??= new Map()
    while (this.#pairs.length > 0) {
      const appObject = this.#pairs.pop()!
      this.#map.set(this.#pairs.pop()!, appObject)
    }
    return this.#map.get(own) ?? this.shared?.get(own)
  }

  /** Gives a value, and everything in it, the sources that an equal value has in another snapshot. */
  inherit(value: unknown, equal: unknown, from: Sources): void {
    const appObject = from.get(equal as object)
    if (appObject === undefined) return
    this.add(appObject, value as object)
    for (const [key, child] of Object.entries(value as object)) this.inherit(child, (equal as Fields)[key], from)
  }
}

export interface Snapshot {
  readonly data: Data
  readonly sources: Sources
  /** True after a write with an unknown outcome. Writing its new array elements again could insert them twice. */
  readonly isInDoubt?: boolean
  /** The base (`on`) and the result (`as`) of the write that stored this data, until {@link asStored} has used them. */
  readonly written?: { readonly on: Snapshot; readonly as: Session } | undefined
}

export const NO_DATA: Snapshot = { data: {}, sources: new Sources() }

/**
 * Copies the fields of a session object, because the request may change them while a save is waiting.
 * @param base the previous snapshot, whose unchanged parts are shared
 */
export const snapshotOf = (session: object, omittedKey?: string, base?: Snapshot): Snapshot => {
  // Share for one generation only. Otherwise, the snapshots of a long-lived WebSocket would form a chain.
  const previous = base && !base.sources.shared ? { value: base.data, sources: base.sources } : undefined
  const sources = new Sources(previous?.sources)
  // So only a request's first save can leave fields unread. The next one reads them, while it can find their sources.
  const unreadSlotOf = (key: string) => (isUnread(session, key, base!.data) ? slotsOf(base!.data)[key] : undefined)
  const onCopy: OnCopy = (copy, original) => sources.add(original, copy)
  const slots = plainFields(session, onCopy, [], omittedKey, previous && { ...previous, unreadSlotOf })
  return { data: dataOfSlots(slots), sources }
}

/** Tells the objects that the app has assigned since `base` from those that it has edited in place. */
export const assignedBetween = (base: Snapshot, next: Snapshot): IsAssigned =>
  assignedBy(
    (current) => next.sources.get(current),
    (previous) => base.sources.get(previous),
  )

/** Returns true if a session object has exactly the fields and values of `base`, in the same order. */
export const hasSameData = (sessionObject: object, base: Data): boolean => {
  const keys = Object.keys(sessionObject)
  const isSame = (key: string) =>
    isUnread(sessionObject, key, base) || sameInOrder((sessionObject as Data)[key], base[key])
  return sameKeys(keys, Object.keys(base)) && keys.every(isSame)
}

export const fieldOf = (object: unknown, key: string): unknown =>
  isPlainObject(object) && Object.hasOwn(object, key) ? object[key] : undefined

/**
 * Gives data that a request has written the identities under which it is stored, so that its next write can address
 * them. A value that no other request has changed is simply the stored one.
 */
export const asStored = (snapshot: Snapshot): Snapshot => {
  if (snapshot.written === undefined) return snapshot
  const { on, as } = snapshot.written
  const [sources, { originsOf }] = [new Sources(), assignedBetween(on, snapshot)]
  const identified = (written: unknown, read: unknown, stored: unknown): unknown => {
    if (!isPlainObject(written) && !Array.isArray(written)) return written
    if (sameInOrder(written, stored)) {
      sources.inherit(stored, written, snapshot.sources)
      return stored
    }
    const copy = Array.isArray(written)
      ? identifiedItems(written, Array.isArray(read) ? read : [], Array.isArray(stored) ? stored : [])
      : identifiedFields(written, read, stored)
    sources.add(snapshot.sources.get(written)!, copy)
    return copy
  }
  const identifiedFields = (written: Fields, read: unknown, stored: unknown) =>
    Object.fromEntries(
      Object.entries(written).map(([key, value]) => [key, identified(value, fieldOf(read, key), fieldOf(stored, key))]),
    )
  // An item that was read keeps its id, even if another request has changed or removed it. Others are found by value.
  const identifiedItems = (written: unknown[], read: unknown[], stored: unknown[]) => {
    const [readIds, storedIds] = [tokenFor(read) === tokenFor(stored) ? idsOf(read) : [], idsOf(stored)]
    const storedIndexes = new Map(storedIds.map((id, index) => [id, index]))
    const known = originsOf!(written, read, '') ?? []
    const inRead = matchElements(read, written, known, false)
    const knownInStored = known.map((from) => storedIndexes.get(readIds[from]!)!)
    const inStored = matchElements(stored, written, knownInStored, false)
    const ids = written.map((_, at) => readIds[known[at]!] ?? storedIds[inStored[at]!] ?? readIds[inRead[at]!])
    const items = written.map((item, at) => identified(item, read[inRead[at]!], stored[inStored[at]!]))
    // Without distinct ids, the owner matches the items by value.
    if (!ids.includes(undefined) && new Set(ids).size === ids.length) {
      copyIdentity(items, stored)
      identifyElements(items, ids as string[])
    }
    return items
  }
  if (!sameInOrder(snapshot.data, as.data))
    return { data: identifiedFields(snapshot.data, on.data, as.data) as Data, sources }
  for (const [key, value] of Object.entries(as.data)) sources.inherit(value, snapshot.data[key], snapshot.sources)
  return { data: as.data, sources }
}

/**
 * Brings the changes of other requests into a session object, and keeps its unsaved edits. Other fields keep their
 * objects, because the app may hold references to them.
 * @returns the new base. A field that both sides have changed keeps its previous base, so that a save merges the two
 */
export const refreshFields = (sessionObject: Fields, written: Snapshot, data: Data): Snapshot => {
  // Unread fields get their sources when they are read.
  Object.values(sessionObject)
  const [base, sources] = [asStored(written), new Sources()]
  // An array stays the same object, and so do its unchanged items. Objects do not: apps compare old tokens with new ones.
  const refilled = (own: unknown, was: unknown, theirs: unknown): unknown[] | undefined => {
    if (!Array.isArray(own) || !Array.isArray(was) || !Array.isArray(theirs) || Object.isFrozen(own)) return undefined
    const items = matchElements(was, theirs, [], false).map((from, index) => {
      if (from === NEW || !sameInOrder(was[from], theirs[index])) return mutableCopy(theirs[index], sources.add)
      sources.inherit(theirs[index], was[from], base.sources)
      return own[from]
    })
    own.length = 0
    for (const item of items) own.push(item)
    sources.add(own, theirs)
    return own
  }
  const refresh = (object: Fields, read: Fields, stored: Fields): Fields => {
    let result = stored
    const hasOwnOrder = movesKeys(read, object)
    for (const key of new Set([...Object.keys(read), ...Object.keys(stored)])) {
      const [was, theirs] = [fieldOf(read, key), fieldOf(stored, key)]
      const own = Object.hasOwn(object, key) ? object[key] : undefined
      let value = theirs
      if (sameInOrder(was, theirs)) sources.inherit(theirs, was, base.sources)
      else if (sameInOrder(was, toPlain(own))) {
        if (theirs === undefined) delete object[key]
        else object[key] = refilled(own, was, theirs) ?? mutableCopy(theirs, sources.add)
      } else if (
        isPlainObject(was) &&
        isPlainObject(theirs) &&
        base.sources.get(was) === own &&
        tokenFor(was) === tokenFor(theirs)
      ) {
        value = refresh(own as Fields, was, theirs)
        sources.add(own as object, value as object)
      } else {
        value = was
        sources.inherit(was, was, base.sources)
      }
      if (value === theirs) continue
      result = { ...result, [key]: value }
      if (value === undefined) delete result[key]
      copyIdentity(result, stored)
    }
    if (!hasOwnOrder) followKeyOrder(object, result)
    return result
  }
  const refreshed = refresh(sessionObject, base.data, data) as Data
  return { data: refreshed, sources, isInDoubt: refreshed !== data && base.isInDoubt === true }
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

/** True if another request has changed a top-level field that a save of `next` would write. */
export const overwritesAChange = (base: Data, next: Data, stored: Data, writesAll: boolean): boolean =>
  Object.keys({ ...base, ...next, ...stored }).some((key) => {
    const was = fieldOf(base, key)
    return !sameValue(was, fieldOf(stored, key)) && (writesAll || !sameValue(was, fieldOf(next, key)))
  })
