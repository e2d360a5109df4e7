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
  type Session,
  type SojournError,
  sameInOrder,
  slotsOf,
} from '@sojourn/core/internal'
import { restoreTypes } from './json-form.js'
import { Copier, type CopyMode } from './plain.js'
import { type Fields, inspecting, SessionWatcher, unreadFieldsOf } from './watched-fields.js'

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
  /** The error of a write that may have applied. Writing its increments or new array elements again could double them. */
  readonly doubt?: SojournError | undefined
  /** The write that has stored this data, with the base that it built on. `asStored` needs it for the next save. */
  readonly write?: { readonly base: Snapshot; readonly result: Session } | undefined
}

/** The base of a session that is not stored. */
export const NO_DATA: Snapshot = { data: {}, sources: new Sources() }

/**
 * Copies the fields of a session object, because the request may change them while a save is waiting.
 * @param base the previous snapshot, whose unchanged parts are shared
 * @param omittedKey a field that is left undefined, for the caller to fill in
 */
export const snapshotOf = (session: object, base?: Snapshot, mode: CopyMode = {}, omittedKey?: string): Snapshot => {
  // Share only with a base that shares nothing itself. Otherwise, the snapshots of a long-lived WebSocket would form a
  // chain.
  const previous = base && !base.sources.shared ? { value: base.data, sources: base.sources } : undefined
  const sources = new Sources(previous?.sources)
  // A field that the app has not read stays undecoded, but only in a snapshot that shares. Any other reads all fields,
  // so that it has their sources.
  const isUnread = previous && unreadFieldsOf(session, previous.value)
  const unreadSlotOf = (key: string) => (isUnread!(key) ? slotsOf(base!.data)[key] : undefined)
  const copier = new Copier(mode, (copy, original) => sources.add(original, copy))
  const fields = SessionWatcher.of(session)?.fieldsToCopy(isUnread) ?? session
  const sharing = previous && { value: previous.value, sources: previous.sources, unreadSlotOf }
  const data = dataOfSlots(inspecting(() => copier.fields(fields, [], sharing, omittedKey)))
  if (mode.isJson && base) restoreTypes(data, base.data, (object) => base.sources.get(object) !== undefined)
  return { data, sources }
}

/** Tells the objects that the app has assigned since `base` from those that it has edited in place. */
export const assignedBetween = (base: Snapshot, next: Snapshot): IsAssigned =>
  assignedBy(
    (current) => next.sources.get(current),
    (previous) => base.sources.get(previous),
  )

/**
 * Compares a session object with `base`, without a copy. Returns the first field that differs or has moved, if any.
 * @param ignoredKey a field whose value does not count
 */
export const firstDifference = (session: object, base: Data, ignoredKey?: string): string | undefined => {
  const isUnread = unreadFieldsOf(session, base)
  const fields = SessionWatcher.of(session)?.fieldsToCopy(isUnread) ?? (session as Fields)
  const keys = Object.keys(fields)
  const baseKeys = Object.keys(base)
  const differs = (key: string, at: number) =>
    key !== baseKeys[at] || (key !== ignoredKey && !isUnread(key) && !sameInOrder(fields[key], base[key]))
  return inspecting(() => keys.find(differs)) ?? baseKeys[keys.length]
}

/** Returns an own field of a plain object. Any other value has no fields. */
export const fieldOf = (object: unknown, key: string): unknown =>
  isPlainObject(object) && Object.hasOwn(object, key) ? object[key] : undefined
