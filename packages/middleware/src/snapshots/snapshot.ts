/**
 * A snapshot is a request's session data at one moment. The request's *base* is the snapshot of what it has read or
 * last written, and a save writes the differences from it.
 *
 * Stored objects and array elements have identities, by which concurrent edits merge. An edit in place keeps the
 * identity, and an assignment replaces it. To tell the two apart, a snapshot knows the app's object for each of its
 * own.
 */
import {
  assignedBy,
  type Data,
  dataOfSlots,
  type IsAssigned,
  isPlainObject,
  type OnCopy,
  type Session,
  sameInOrder,
  sameKeys,
  slotsOf,
} from '@sojourn/core/internal'
import { plainFields } from './plain.js'
import { type Fields, fieldNamesOf, inspecting, unreadFieldsOf } from './watched-fields.js'

/** Maps each object and array of a snapshot to its *source*: the corresponding one in the app's session object. */
export class Sources {
  /** The sources of an earlier snapshot, whose unchanged parts this one shares. */
  readonly shared: Sources | undefined
  /**
   * The entries that are not in the map yet, as a flat list. Most requests change no object, and never need the map.
   */
  readonly #pairs: object[] = []
  #map: Map<object, object> | undefined

  constructor(shared?: Sources) {
    this.shared = shared
  }

  /** Records the source of one of the snapshot's objects. It can be passed to `mutableCopy` as `onCopy`. */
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
  /** The write that has stored this data, with the base that it built on. `asStored` needs it for the next save. */
  readonly write?: { readonly base: Snapshot; readonly result: Session } | undefined
}

/** The base of a session that is not stored. */
export const NO_DATA: Snapshot = { data: {}, sources: new Sources() }

/**
 * Copies the fields of a session object, because the request may change them while a save is waiting.
 * @param omittedKey a field that is left undefined, for the caller to fill in
 * @param base the previous snapshot, whose unchanged parts are shared
 */
export const snapshotOf = (session: object, omittedKey?: string, base?: Snapshot): Snapshot => {
  // Share only with a base that shares nothing itself. Otherwise, the snapshots of a long-lived WebSocket would form a
  // chain.
  const previous = base && !base.sources.shared ? { value: base.data, sources: base.sources } : undefined
  const sources = new Sources(previous?.sources)
  // A field that the app has not read stays undecoded, but only in a snapshot that shares. Any other reads all fields,
  // so that it has their sources.
  const isUnread = previous && unreadFieldsOf(session, previous.value)
  const unreadSlotOf = (key: string) => (isUnread!(key) ? slotsOf(base!.data)[key] : undefined)
  const onCopy: OnCopy = (copy, original) => sources.add(original, copy)
  const slots = inspecting(() =>
    plainFields(session, onCopy, [], omittedKey, previous && { ...previous, unreadSlotOf }),
  )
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
  const keys = fieldNamesOf(sessionObject)
  const isUnread = unreadFieldsOf(sessionObject, base)
  const isSame = (key: string) => isUnread(key) || sameInOrder((sessionObject as Data)[key], base[key])
  return sameKeys(keys, Object.keys(base)) && inspecting(() => keys.every(isSame))
}

/** Returns an own field of a plain object. Any other value has no fields. */
export const fieldOf = (object: unknown, key: string): unknown =>
  isPlainObject(object) && Object.hasOwn(object, key) ? object[key] : undefined
