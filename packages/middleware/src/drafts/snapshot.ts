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
  DeferredValue,
  dataOfSlots,
  type IsAssigned,
  isOrdinaryJson,
  isPlainObject,
  JsonText,
  type Session,
  type SojournError,
  sameInOrder,
  slotsOf,
  textIn,
} from '@sojourn/core/internal'
import { restoreTypes } from './json-form.js'
import { Copier, type CopyMode } from './plain.js'
import { type Fields, inspecting, SessionWatcher, unreadFieldsOf } from './watched-fields.js'

/** Each lookup of a source visits the texts that are not decoded yet, so any beyond this number are decoded at once. */
const MAX_WAITING_TEXTS = 32

/** Maps each object and array of a snapshot to its *source*: the corresponding one in the app's session object. */
export class Sources {
  /** The sources of an earlier snapshot, whose unchanged parts this one shares. */
  readonly shared: Sources | undefined
  /**
   * The entries that are not in the map yet, as a flat list. Most requests change no object, and never need the map.
   */
  readonly #pairs: object[] = []
  #map: Map<object, object> | undefined
  /** The app's objects and arrays in each field that is still a text. They get their entries once that is decoded. */
  #texts: Map<DeferredValue, readonly object[]> | undefined

  constructor(shared?: Sources) {
    this.shared = shared
  }

  /**
   * Records the source of one of the snapshot's objects. It can be passed to `mutableCopy` as `onCopy`. For the slot of a
   * text, it takes the list of all the app's objects and arrays in that field.
   */
  readonly add = (appObject: object, own: object): void => void this.#pairs.push(own, appObject)

  get(own: object): object | undefined {
    this.#map ??= new Map()
    while (this.#pairs.length > 0) {
      const appObject = this.#pairs.pop()!
      const copy = this.#pairs.pop()!
      if (copy instanceof DeferredValue) this.#texts = (this.#texts ?? new Map()).set(copy, appObject)
      this.#map.set(copy, copy instanceof DeferredValue ? (appObject as object[])[0]! : appObject)
    }
    if (this.#texts) this.#addDecoded(this.#texts, this.#map)
    return this.#map.get(own) ?? this.shared?.get(own)
  }

  #addDecoded(texts: Map<DeferredValue, readonly object[]>, map: Map<object, object>): void {
    for (const [slot, appObjects] of texts) {
      if (slot.decoded === undefined && texts.size <= MAX_WAITING_TEXTS) continue
      const copies: object[] = []
      isOrdinaryJson(slot.value, copies)
      for (const [at, copy] of copies.entries()) map.set(copy, appObjects[at]!)
      texts.delete(slot)
    }
  }

  /** Gives a value, and everything in it, the sources that an equal value has in another snapshot. */
  inherit(value: unknown, equal: unknown, from: Sources): void {
    const appObject = typeof equal === 'object' ? from.get(equal as object) : undefined
    if (appObject === undefined) return
    this.add(appObject, value as object)
    if (Array.isArray(value))
      for (let at = 0; at < value.length; at++) this.inherit(value[at], (equal as Fields)[at], from)
    else for (const key in value as Fields) this.inherit((value as Fields)[key], (equal as Fields)[key], from)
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
 * @param converted a field that the caller has copied itself
 */
export const snapshotOf = (
  session: object,
  base?: Snapshot,
  mode: CopyMode = {},
  converted?: { readonly key: string; readonly value: unknown },
): Snapshot => {
  // Share only with a base that shares nothing itself. Otherwise, the snapshots of a long-lived WebSocket would form a
  // chain.
  const previous = base && !base.sources.shared ? { value: base.data, sources: base.sources } : undefined
  const sources = new Sources(previous?.sources)
  // A field that the app has not read stays undecoded, but only in a snapshot that shares. Any other reads all fields,
  // so that it has their sources.
  const isUnread = previous && unreadFieldsOf(session, previous.value)
  const copier = new Copier(mode, (copy, original) => sources.add(original, copy))
  const fields = SessionWatcher.of(session)?.fieldsToCopy(isUnread) ?? (session as Fields)
  const slotOf = (key: string) => {
    const earlier = slotsOf(base!.data)[key]
    if (isUnread!(key)) return earlier
    if (textIn(earlier) === undefined) return undefined
    const containers: object[] = []
    const slot = JsonText.of(fields[key], containers)
    if (slot?.text === textIn(earlier)) return earlier
    if (slot) sources.add(containers, slot)
    return slot
  }
  const sharing = previous && { value: previous.value, sources: previous.sources, slotOf }
  const slots = inspecting(() => copier.fields(fields, [], sharing, converted?.key))
  if (converted?.value !== undefined) slots[converted.key] = converted.value
  else if (converted) delete slots[converted.key]
  if (mode.isJson && base) restoreTypes(slots, base.data, (object) => base.sources.get(object) !== undefined)
  return { data: dataOfSlots(slots), sources }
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
  const isSame = (key: string) => {
    const text = textIn(slotsOf(base)[key])
    const own = text && JsonText.of(fields[key])
    return own ? own.text === text : sameInOrder(fields[key], base[key])
  }
  const differs = (key: string, at: number) =>
    key !== baseKeys[at] || (key !== ignoredKey && !isUnread(key) && !isSame(key))
  return inspecting(() => keys.find(differs)) ?? baseKeys[keys.length]
}

/** Returns an own field of a plain object. Any other value has no fields. */
export const fieldOf = (object: unknown, key: string): unknown =>
  isPlainObject(object) && Object.hasOwn(object, key) ? object[key] : undefined
