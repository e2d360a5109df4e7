/**
 * Shows a session's fields through accessors until the app first uses them. That serves two purposes:
 * - A stored object or array is copied only at its first read. Until then, the field is *unread*: it cannot
 *   have changed, so a save need not decode, copy or compare it.
 * - The request's save can say which fields it has read and assigned (ADR 143). A proxy in the prototype chain reports
 *   the same for missing fields. The session itself is no proxy, because `structuredClone` would refuse it.
 *
 * All sessions share one getter for each key. V8 keeps getters in its old generation, so one that referred to its
 * request would keep that in memory until a full collection (ADR 80).
 */
import { types } from 'node:util'
import type { Random, Session } from '@sojourn/core'
import {
  type Data,
  type FieldUses,
  isUsedFieldName,
  MAX_USED_FIELDS,
  type OnCopy,
  SojournError,
  slotsOf,
} from '@sojourn/core/internal'
import { appCopy } from './plain.js'

export type Fields = Record<string, unknown>

/** Where the getters of one session object find their values. */
interface Origin {
  readonly session: object
  readonly stored: Data
  readonly onCopy?: OnCopy
  readonly uses: RequestUses
  /** The session's own values of fields that still have their getters. They take the place of the stored ones. */
  copies?: Map<string, unknown>
}

/**
 * The property that links a session object to its origin. It is neither private nor a symbol, so that proxies and
 * clones have it, too. Its value is a function, because no deep copy enters one.
 */
const ORIGIN = '\0sojourn'

const originOf = (object: object): Origin | undefined => (object as { [ORIGIN]?: () => Origin })[ORIGIN]?.()

const getterOf = (object: object, key: string) => Object.getOwnPropertyDescriptor(object, key)?.get

/** Returns the descriptor that an assignment would give a new property. */
export const ordinaryField = (value: unknown): PropertyDescriptor => ({
  value,
  configurable: true,
  enumerable: true,
  writable: true,
})

/** Lets a session object have unread fields of this data. */
export const setOrigin = (origin: Origin): void => {
  origin.uses.isWatched = true
  Object.defineProperty(origin.session, ORIGIN, { value: () => origin, configurable: true })
}

/** True while Sojourn itself reads a session object. */
let isInspecting = false

/** Runs a synchronous function whose uses of session objects are not the app's. */
export const inspecting = <T>(inspect: () => T): T => {
  const wasInspecting = isInspecting
  isInspecting = true
  try {
    return inspect()
  } finally {
    isInspecting = wasInspecting
  }
}

/** The descriptors that all sessions share, by key. The map is emptied when it is full. */
const fields = new Map<string, PropertyDescriptor>()
const MAX_FIELDS = 1_024
/** The getters of all those descriptors, to recognize an unread field. */
const getters = new WeakSet<object>()

/** Returns a field that reports its uses, until the app has its object. Its object needs {@link setOrigin}. */
export const unreadField = (key: string): PropertyDescriptor => {
  const shared = fields.get(key)
  if (shared) return shared
  if (fields.size === MAX_FIELDS) fields.clear()
  function get(this: object) {
    return read(this, key, get)
  }
  function set(this: object, value: unknown) {
    const origin = noteAssignment(this, key)
    // V8 makes an object a slow dictionary if one of its accessors becomes a value, so a primitive stays behind it.
    if (origin?.session === this && (typeof value !== 'object' || value === null) && Object.isExtensible(this))
      origin.copies = (origin.copies ?? new Map()).set(key, value)
    else Object.defineProperty(this, key, ordinaryField(value))
  }
  getters.add(get)
  return fields.set(key, { configurable: true, enumerable: true, get, set }).get(key)!
}

/** A clone with the session's accessors has its own values, so only an assignment to the session counts. */
const noteAssignment = (receiver: object, key: string): Origin | undefined => {
  const origin = isInspecting ? undefined : originOf(receiver)
  if (origin && (receiver === origin.session || types.isProxy(receiver))) origin.uses.assign(key)
  return origin
}

/**
 * Returns an unread field's value. An object or array is copied, and becomes an ordinary property if the app reads it.
 * @param receiver the session, a proxy of it, an object that inherits from it, or a clone with the same getter
 */
const read = (receiver: object, key: string, getter: unknown): unknown => {
  const origin = originOf(receiver)
  if (origin === undefined)
    throw new SojournError('INVALID_DATA', `a copy of the session has no ${key}. Copy it as { ...session }`)
  const { session, stored, onCopy, uses, copies } = origin
  const isUsed = !isInspecting && uses.read(key)
  const isCopied = copies?.has(key) === true
  const value = isCopied ? copies.get(key) : stored[key]
  if (typeof value !== 'object' || value === null || (isCopied && receiver === session)) return value
  // A clone from before a reload has an earlier origin.
  if (receiver === session || (originOf(session) === origin && getterOf(session, key) === getter)) {
    const copy = isCopied ? value : appCopy(value, onCopy)
    // The getter stays until the app reads the field, and for good if the session is frozen.
    const keepsGetter = !isUsed && (receiver === session || types.isProxy(receiver))
    if (keepsGetter || !Reflect.defineProperty(session, key, ordinaryField(copy))) {
      origin.copies = (copies ?? new Map()).set(key, copy)
      return copy
    }
    // A proxy shows the ordinary property by now. A clone still has the getter, and must not share the session's value.
    if (receiver === session || getterOf(receiver, key) !== getter) return copy
  }
  const own = appCopy(value, isCopied ? undefined : onCopy)
  Reflect.defineProperty(receiver, key, ordinaryField(own))
  return own
}

/**
 * Returns true if a field has the value that it has in `base`, and nobody has read it.
 * @param object a session object, or the data of a snapshot, which leaves unread fields undecoded
 */
export const isUnread = (object: object, key: string, base: Data): boolean => {
  // A slot is a top-level field's value, or the means to decode it. Comparing slots decodes nothing.
  const slot = slotsOf(base)[key]
  if (typeof slot !== 'object' || slot === null) return false
  const origin = originOf(object)
  // Without an origin, the object is a snapshot's data. That has separate slots only if a field is undecoded.
  if (origin === undefined) return slotsOf(object) !== object && slot === slotsOf(object)[key]
  return slot === slotsOf(origin.stored)[key] && !origin.copies?.has(key) && getters.has(getterOf(object, key)!)
}

/** Returns true if a field still has the object that the session was filled with, and the app has never had that. */
export const isUntouched = (session: object, key: string, value: unknown): boolean => {
  const origin = originOf(session)
  return origin !== undefined && !origin.uses.mayHaveSeen(key) && origin.copies?.get(key) === value
}

/** True for an object that inherits from a result of {@link withMissingFields}. */
const HAS_TRAPS = Symbol('sojourn.hasTraps')

const INSPECT = Symbol.for('nodejs.util.inspect.custom')

/** Shows the data in `console.log`, instead of getters. */
function showData(this: object): object {
  return inspecting(() => ({ ...this }))
}

const MISSING_FIELD_TRAPS: ProxyHandler<object> = {
  get(prototype, key, receiver) {
    if (key === ORIGIN) return undefined
    if (key === HAS_TRAPS) return true
    if (key === INSPECT) return Reflect.get(prototype, key, receiver) ?? showData
    if (typeof key === 'string' && !isInspecting && !(key in prototype)) {
      const uses = originOf(receiver)?.uses
      // Every serializer asks for `toJSON` first.
      if (key === 'toJSON') uses?.willShow(Object.keys(receiver))
      else uses?.read(key)
    }
    return Reflect.get(prototype, key, receiver)
  },
  set(prototype, key, value, receiver) {
    if (typeof key === 'string') noteAssignment(receiver, key)
    return Reflect.set(prototype, key, value, receiver)
  },
}

/** Maps a prototype to the result of {@link withMissingFields}. */
const watchingPrototypes = new WeakMap<object, object>()

/**
 * Returns a prototype that inherits from this one, and reports the uses of fields that a session does not have. V8's
 * `for…in` does not look beyond it.
 */
export const withMissingFields = (prototype: object): object => {
  const known = watchingPrototypes.get(prototype)
  if (known) return known
  const watching = new Proxy(Object.create(prototype), MISSING_FIELD_TRAPS)
  watchingPrototypes.set(prototype, watching)
  return watching
}

const NO_FIELDS: Data = {}

/**
 * Makes an object that already has its fields report their uses from now on. The uses of a frozen one stay unknown.
 * @param ownKey a field of the middleware, which stays an ordinary property
 */
export const watchFields = (session: object, uses: RequestUses, ownKey?: string): void => {
  if (!Object.isExtensible(session)) return
  const copies = new Map<string, unknown>()
  inspecting(() => {
    for (const key of Object.keys(session)) {
      const { get, value } = Object.getOwnPropertyDescriptor(session, key)!
      // Another accessor must stay, so its field counts as read.
      if (key === ownKey || (get && !getters.has(get))) uses.read(key)
      else copies.set(key, get ? (session as Fields)[key] : value)
    }
  })
  if (!Reflect.get(session, HAS_TRAPS))
    Object.setPrototypeOf(session, withMissingFields(Object.getPrototypeOf(session) ?? Object.prototype))
  setOrigin({ session, stored: NO_FIELDS, uses, copies })
  for (const key of copies.keys()) Object.defineProperty(session, key, unreadField(key))
}

/**
 * Fills an empty object with the fields of another, so that it reports their uses. That is cheaper than
 * {@link watchFields}, because V8 makes an object a dictionary if one of its values becomes an accessor.
 * @param session its prototype must come from {@link withMissingFields}
 */
export const fillWatched = (session: object, fields: object, uses: RequestUses, ownKey: string): void => {
  const copies = new Map<string, unknown>()
  setOrigin({ session, stored: NO_FIELDS, uses, copies })
  uses.read(ownKey)
  for (const key of Object.keys(fields)) {
    const value = (fields as Fields)[key]
    copies.set(key, value)
    Object.defineProperty(session, key, key === ownKey ? ordinaryField(value) : unreadField(key))
  }
}

const NONE: readonly string[] = []

/** A request that saves on outdated data more often than this is like a socket (see `detach`). */
const MAX_STALE_SAVES = 8

/**
 * True for the handshake of a socket, and for a long poll of Socket.IO. It looks at no header, because a customer must
 * not be able to take a request out of the order.
 */
export const keepsSessionOpen = (request: object): boolean =>
  (request as { readonly upgrade?: boolean }).upgrade === true || '_query' in request

/**
 * Collects the top-level fields that a request reads and assigns, and describes them for each of its saves (ADR 143).
 * The accessors above report the uses.
 *
 * The saves of one request count as one: a later save still depends on all that the request has read, and it is ordered
 * from the position at which the request last had the same data as the store.
 */
/** The flags that decide whether an overlap may drop a save. */
export type SaveRank = Pick<FieldUses, 'prevails' | 'mayLogOut'>

export class RequestUses {
  /** False while the app has a session object that reports nothing. It may then have read any field. */
  isWatched = false
  readonly #random: Random
  #request: number | undefined
  /** The session as the request has read it. Its position is formatted only for a save. */
  #read: Pick<Session, 'written'> | undefined
  #isStale = false
  #isDetached = false
  #reads: Set<string> | undefined
  #assigns: Set<string> | undefined
  /** The assignments that the latest save has carried. */
  #sentAssigns = NONE
  /** The number of saves since `#read`, and the fields that they have written. */
  #staleSaves = 0
  #ownWrites = NONE
  /** The fields that a serialization is about to visit. Those that it has visited come first. */
  #toShow: string[] = []
  #wasSerialized = false
  #shownCount = 0

  constructor(random: Random, read?: Pick<Session, 'written'>) {
    this.#random = random
    this.#read = read
  }

  #addRead(key: string): void {
    this.#reads = (this.#reads ?? new Set<string>()).add(key)
  }

  #isUsed(key: string): boolean {
    return this.#reads?.has(key) === true || this.#assigns?.has(key) === true
  }

  /** False if the app has neither used the field nor serialized the session. */
  mayHaveSeen(key: string): boolean {
    return this.#wasSerialized || this.#isUsed(key)
  }

  /** Notes a read. Returns false if it belongs to a serialization, which is no use of the field. */
  read(key: string): boolean {
    if (this.#isUsed(key)) return true
    const at = this.#toShow.indexOf(key, this.#shownCount)
    if (at >= 0) {
      this.#toShow[at] = this.#toShow[this.#shownCount]!
      this.#toShow[this.#shownCount++] = key
      return false
    }
    this.#addRead(key)
    return true
  }

  /** Notes an assignment. After a read it says nothing new: the save has the change, if there is one. */
  assign(key: string): void {
    if (!this.#reads?.has(key)) this.#assigns = (this.#assigns ?? new Set<string>()).add(key)
  }

  /**
   * Announces a serialization of these fields, which visits each of them once. Counting that as reading would
   * make every overlap a conflict, because loggers and express-session serialize each session.
   */
  willShow(keys: readonly string[]): void {
    this.#endShowing()
    this.#wasSerialized = true
    this.#toShow = keys.filter((key) => !this.#isUsed(key))
  }

  /** If the announced serialization has not visited all fields, there was none, and the app has read them. */
  #endShowing(): void {
    if (this.#toShow.length === 0) return
    if (this.#shownCount < this.#toShow.length)
      for (const key of this.#toShow.slice(0, this.#shownCount)) this.#addRead(key)
    this.#toShow = []
    this.#shownCount = 0
  }

  /**
   * Takes the session out of the order of requests, so that its saves merge like those of the session API. This
   * is for a socket, which keeps its session for hours: it would overlap every request of its user.
   */
  detach(): void {
    this.#isDetached = true
  }

  /** Says that the base differs from the data at the position of the read. */
  markStale(): void {
    this.#isStale = true
  }

  /** Says that the next save goes to a copy of the session, which has the changes of other requests. */
  moveToCopy(): void {
    this.#read = undefined
  }

  /**
   * Takes in the previous write, before the next save.
   * @param edited the fields that it has changed
   * @param isInSync true if it has left the store with exactly the request's data
   */
  afterWrite(position: string | undefined, edited: readonly string[], isInSync: boolean): void {
    const written = [...edited, ...this.#sentAssigns]
    // These are ordinary properties by now, which report no reads.
    for (const key of written) this.#addRead(key)
    for (const key of this.#sentAssigns) this.#assigns?.delete(key)
    this.#sentAssigns = NONE
    this.#isStale = !isInSync
    if (isInSync) this.#read = { written: position }
    this.#staleSaves = isInSync ? 0 : this.#staleSaves + 1
    if (this.#staleSaves > MAX_STALE_SAVES) this.detach()
    this.#ownWrites = isInSync || this.#isDetached ? NONE : [...new Set([...this.#ownWrites, ...written])]
  }

  /** Returns the uses for a save, unless that has no place in the order. */
  forSave({ prevails, mayLogOut }: SaveRank): FieldUses | undefined {
    this.#endShowing()
    this.#sentAssigns = this.#assigns ? [...this.#assigns] : NONE
    if (this.#isDetached) return undefined
    // Thirty bits, which V8 keeps as a small integer.
    this.#request ??= this.#random.bytes(4).reduce((number, byte) => (number << 8) | byte) >>> 2
    const reads = this.#reads ? [...this.#reads] : NONE
    const assigns = this.#ownWrites === NONE ? this.#sentAssigns : [...this.#sentAssigns, ...this.#ownWrites]
    const namesAll = this.isWatched && fits(reads) && fits(assigns)
    return {
      readAt: this.#read?.written,
      reads: namesAll ? reads : undefined,
      assigns: namesAll ? assigns : assigns.filter(isUsedFieldName).slice(0, MAX_USED_FIELDS),
      request: this.#request,
      isStale: this.#isStale,
      prevails,
      mayLogOut,
    }
  }
}

const fits = (names: readonly string[]): boolean => names.length <= MAX_USED_FIELDS && names.every(isUsedFieldName)
