/**
 * Shows the app its session through a proxy. That serves two purposes:
 * - The request's save can say which fields it has read and assigned (ADR 143). Accessors would miss the uses of a
 *   missing field, such as `delete session.isOwner`.
 * - A stored object or array is copied only at its first read. Until then, the field is *unread*: it cannot
 *   have changed, so a save need not decode, copy or compare it.
 */
import { types } from 'node:util'
import type { Random, Session } from '@sojourn/core'
import {
  canNameFields,
  type Data,
  type FieldUses,
  isUsedFieldName,
  MAX_USED_FIELDS,
  type OnCopy,
  slotsOf,
} from '@sojourn/core/internal'
import { appCopy } from './plain.js'

export type Fields = Record<string, unknown>

/** Returns the descriptor that an assignment would give a new property. */
export const ordinaryField = (value: unknown): PropertyDescriptor => ({
  value,
  configurable: true,
  enumerable: true,
  writable: true,
})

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

/** Stands in for the value of an unread field. Only a debugger that looks behind the proxy sees it. */
export const UNREAD = Symbol('a stored value, which is decoded at its first read')

/** The key under which a proxy gives its {@link SessionWatcher}. */
const WATCHER = Symbol('sojourn.watcher')

const isEnumerable = (object: object, key: string | symbol) => Object.prototype.propertyIsEnumerable.call(object, key)

/** The handler of one session's proxy. */
export class SessionWatcher implements ProxyHandler<Fields> {
  /** The object behind the proxy. Its enumerable properties are the session's fields, and all others are members. */
  readonly fields: Fields
  readonly session: Fields
  /** Where the unread fields find their values. */
  source: { readonly stored: Data; readonly onCopy: OnCopy } | undefined
  #uses: RequestUses | undefined

  constructor(fields: object) {
    this.fields = fields as Fields
    this.session = new Proxy(this.fields, this)
  }

  /** Returns undefined for any other object, also for a copy or a further proxy of a session. */
  static of(session: object): SessionWatcher | undefined {
    return (session as { readonly [WATCHER]?: SessionWatcher })[WATCHER]
  }

  reportTo(uses: RequestUses): void {
    uses.isWatched = true
    this.#uses = uses
  }

  /** Returns true if the app has neither used the field nor serialized the session. */
  isUntouched(key: string): boolean {
    return this.#uses?.mayHaveSeen(key) === false
  }

  get(fields: Fields, key: string | symbol, receiver: unknown): unknown {
    if (key === WATCHER) return receiver === this.session ? this : undefined
    const value = Reflect.get(fields, key, receiver)
    if (typeof key === 'symbol') return value
    // Every serializer asks for `toJSON` first.
    if (key === 'toJSON') this.#appUses?.willShow(Object.keys(fields))
    else if (value === undefined || isEnumerable(fields, key)) this.#appUses?.read(key)
    return value === UNREAD ? this.#copy(key) : value
  }

  set(fields: Fields, key: string | symbol, value: unknown, receiver: unknown): boolean {
    // An object that inherits from the session gets a field of its own.
    const isForSession = receiver === this.session || types.isProxy(receiver)
    if (isForSession && this.#isField(key)) this.#appUses?.assign(key, !(key in fields))
    // An accessor needs its receiver. For a value, that would only lead through two more traps.
    const isValue = receiver === this.session && Object.getOwnPropertyDescriptor(fields, key)?.writable
    return Reflect.set(fields, key, value, isValue ? fields : receiver)
  }

  defineProperty(fields: Fields, key: string | symbol, descriptor: PropertyDescriptor): boolean {
    const isField = descriptor.enumerable ?? isEnumerable(fields, key)
    if (!('value' in descriptor || 'get' in descriptor)) this.#copyIfUnread(key)
    else if (isField && typeof key === 'string') this.#appUses?.assign(key, !(key in fields))
    return Reflect.defineProperty(fields, key, descriptor)
  }

  deleteProperty(fields: Fields, key: string | symbol): boolean {
    if (this.#isField(key)) this.#appUses?.delete(key)
    return Reflect.deleteProperty(fields, key)
  }

  has(fields: Fields, key: string | symbol): boolean {
    if (this.#isField(key)) this.#appUses?.read(key)
    return key in fields
  }

  getOwnPropertyDescriptor(fields: Fields, key: string | symbol): PropertyDescriptor | undefined {
    if (!isInspecting && this.#isField(key)) {
      this.#uses?.test(key)
      this.#copyIfUnread(key)
    }
    return Reflect.getOwnPropertyDescriptor(fields, key)
  }

  ownKeys(fields: Fields): (string | symbol)[] {
    const keys = Reflect.ownKeys(fields)
    this.#appUses?.list(keys)
    return keys
  }

  get #appUses(): RequestUses | undefined {
    return isInspecting ? undefined : this.#uses
  }

  /** True for a field, also for a missing one. */
  #isField(key: string | symbol): key is string {
    return typeof key === 'string' && (isEnumerable(this.fields, key) || !(key in this.fields))
  }

  #copyIfUnread(key: string | symbol): void {
    if (Object.getOwnPropertyDescriptor(this.fields, key)?.value === UNREAD) this.#copy(key as string)
  }

  #copy(key: string): unknown {
    const { stored, onCopy } = this.source!
    this.fields[key] = appCopy(stored[key], onCopy)
    return this.fields[key]
  }
}

/** Returns the names of a session object's fields. That is no use of them, and decodes none. */
export const fieldNamesOf = (session: object): string[] => Object.keys(SessionWatcher.of(session)?.fields ?? session)

/**
 * Returns a test that is true if a field has the value that it has in `base`, and nobody has read it.
 * @param object a session object, or the data of a snapshot, which leaves unread fields undecoded
 */
export const unreadFieldsOf = (object: object, base: Data): ((key: string) => boolean) => {
  const watcher = SessionWatcher.of(object)
  // A slot is a top-level field's value, or the means to decode it. Comparing slots decodes nothing.
  const baseSlots = slotsOf(base)
  const slots = slotsOf(watcher?.source?.stored ?? (watcher ? NO_FIELDS : object))
  // A snapshot's data has separate slots only if a field is undecoded.
  const isUndecoded = (key: string) => (watcher ? watcher.fields[key] === UNREAD : slots !== object)
  return (key) =>
    typeof slots[key] === 'object' && slots[key] !== null && slots[key] === baseSlots[key] && isUndecoded(key)
}

const NO_FIELDS: Data = {}

const NONE: readonly string[] = []

/** A request that saves on outdated data more often than this is like a socket (see `detach`). */
const MAX_STALE_SAVES = 8

/**
 * True for the handshake of a socket, for a long poll of Socket.IO, and for that library's `handshake` object, which
 * has `xdomain`. It looks at no header, because a customer must not be able to take a request out of the order.
 */
export const keepsSessionOpen = (request: object): boolean =>
  (request as { readonly upgrade?: boolean }).upgrade === true || '_query' in request || 'xdomain' in request

/** The flags that decide the outcome of a save which has no order with the others. */
export type SaveRank = Pick<FieldUses, 'prevails' | 'mayLogOut' | 'isPageView'>

/**
 * Collects the top-level fields that a request reads and assigns, and describes them for each of its saves (ADR 143).
 *
 * The saves of one request count as one: a later save still depends on all that the request has read, and it is ordered
 * from the position at which the request last had the same data as the store.
 */
export class RequestUses {
  /** False if the request may have used any field, as when the app has replaced its session object. */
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
  #shownCount = 0
  /** True from the announcement of a serialization until it lists the fields. */
  #willList = false
  #wasSerialized = false
  /** Set once the app has listed the fields, and so may know which are missing: those that the listing has yet to test. */
  #listed: Set<string | symbol> | undefined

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
    return this.#wasSerialized || this.#listed !== undefined || !this.isWatched || this.#isUsed(key)
  }

  /** Notes a read, unless it belongs to a serialization. */
  read(key: string): void {
    this.#willList = false
    if (this.#isUsed(key)) return
    const at = this.#toShow.indexOf(key, this.#shownCount)
    if (at < 0) this.#addRead(key)
    else {
      this.#toShow[at] = this.#toShow[this.#shownCount]!
      this.#toShow[this.#shownCount++] = key
    }
  }

  /** Notes a test such as `Object.hasOwn`. A listing makes one for each field that it finds, which is no use of it. */
  test(key: string): void {
    if (!this.#toShow.includes(key, this.#shownCount) && !this.#listed?.delete(key)) this.read(key)
  }

  /**
   * Notes that the fields are listed, as by `Object.keys` or a spread. Loggers do that in every request, so it does not
   * count as a read of all missing fields. It only changes what later assignments and deletions depend on.
   */
  list(keys: readonly (string | symbol)[]): void {
    if (!this.#willList) this.#listed = new Set(keys)
    this.#willList = false
  }

  /** Notes an assignment. After a read it says nothing new: the save has the change, if there is one. */
  assign(key: string, isNew = false): void {
    if (isNew && this.#listed) this.#addRead(key)
    if (!this.#reads?.has(key)) this.#assigns = (this.#assigns ?? new Set<string>()).add(key)
  }

  /** Notes a deletion. After a listing, the app may be emptying the session, and would delete any other field, too. */
  delete(key: string): void {
    if (this.#listed) this.isWatched = false
    this.assign(key)
  }

  /**
   * Announces a serialization of these fields, which visits each of them once. Counting that as reading would
   * make every overlap a conflict, because loggers and express-session serialize each session.
   */
  willShow(keys: readonly string[]): void {
    this.#endShowing()
    this.#wasSerialized = true
    this.#willList = true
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
    // The app may still hold these values, and use them without another read.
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
  forSave({ prevails, mayLogOut, isPageView }: SaveRank): FieldUses | undefined {
    this.#endShowing()
    this.#sentAssigns = this.#assigns ? [...this.#assigns] : NONE
    if (this.#isDetached) return undefined
    // Thirty bits, which V8 keeps as a small integer.
    this.#request ??= this.#random.bytes(4).reduce((number, byte) => (number << 8) | byte) >>> 2
    const reads = this.#reads ? [...this.#reads] : NONE
    const assigns = this.#ownWrites === NONE ? this.#sentAssigns : [...this.#sentAssigns, ...this.#ownWrites]
    const namesAll = this.isWatched && canNameFields(reads) && canNameFields(assigns)
    return {
      readAt: this.#read?.written,
      reads: namesAll ? reads : undefined,
      assigns: namesAll ? assigns : assigns.filter(isUsedFieldName).slice(0, MAX_USED_FIELDS),
      request: this.#request,
      isStale: this.#isStale,
      prevails,
      mayLogOut,
      isPageView,
    }
  }
}
