/** Notes which fields a request uses, so that the owner can put its saves in an order with those of others (ADR 143). */
import {
  canNameFields,
  type FieldUses,
  isUsedFieldName,
  MAX_USED_FIELDS,
  type Random,
  SERIALIZED,
  type Session,
} from '@sojourn/core/internal'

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
  /** Set if the session has been serialized since the last save. It tells whether the data has changed since then. */
  #hasChangedSinceSerialization: (() => boolean) | undefined
  #countsSerializations = true
  /** The fields of the latest serialization, and those that it has yet to visit. */
  #serializedKeys = NONE
  #toVisit: Set<string> | undefined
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

  /** Notes a read, unless it belongs to a serialization. */
  read(key: string): void {
    if (!this.#toVisit?.delete(key) && !this.#isUsed(key)) this.#addRead(key)
  }

  /** Notes a test such as `Object.hasOwn`. A listing makes one for each field that it finds, which is no use of it. */
  test(key: string): void {
    if (!this.#toVisit?.has(key) && !this.#listed?.delete(key)) this.read(key)
  }

  /**
   * Notes that the fields are listed, as by `Object.keys` or a spread. Loggers do that in every request, so it does not
   * count as a read of all missing fields. It only changes what later assignments and deletions depend on.
   */
  list(keys: readonly (string | symbol)[]): void {
    if (!this.#toVisit?.size) this.#listed = new Set(keys)
  }

  /** Notes an assignment. After a read it says nothing new: the save has the change, if there is one. */
  assign(key: string, isNew = false): void {
    if (this.#hasChangedSinceSerialization) this.#addRead(SERIALIZED)
    if (isNew && this.#listed) this.#addRead(key)
    if (!this.#reads?.has(key)) this.#assigns = (this.#assigns ?? new Set<string>()).add(key)
  }

  /** Notes a deletion. After a listing, the app may be emptying the session, and would delete any other field, too. */
  delete(key: string): void {
    if (this.#listed) this.isWatched = false
    this.assign(key)
  }

  /**
   * Notes a serialization, which is about to visit each of these fields. It counts as a read only if a change follows. So
   * `res.json(session)` reads nothing, and neither does the hash that express-session makes just before a save.
   * @param textOf returns a text that changes with the session's data
   */
  serialize(keys: readonly string[], textOf: () => string): void {
    this.#endSerialization()
    this.#serializedKeys = keys
    this.#toVisit = new Set(keys)
    if (!this.#countsSerializations || this.#hasChangedSinceSerialization) return
    const text = textOf()
    this.#hasChangedSinceSerialization = () => textOf() !== text
  }

  /** If the latest serialization has not visited all fields, it has skipped some, and the visits may be the app's reads. */
  #endSerialization(): void {
    const toVisit = this.#toVisit
    this.#toVisit = undefined
    if (toVisit?.size) for (const key of this.#serializedKeys) if (!toVisit.has(key)) this.read(key)
  }

  /** Decides whether the serializations so far count as a read. Call it when a save begins, which may then have to wait. */
  judgeSerializations(): void {
    this.#endSerialization()
    if (this.#hasChangedSinceSerialization?.()) this.#addRead(SERIALIZED)
    this.#hasChangedSinceSerialization = undefined
  }

  /** Says that all further serializations are those of the app's session library, which looks for changes in this way. */
  ignoreSerializations(): void {
    this.#countsSerializations = false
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
    this.judgeSerializations()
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
