/**
 * Collects the top-level fields that a request reads and assigns, and describes them for each of its saves (ADR 143).
 * `unread-fields.ts` reports the uses.
 *
 * The saves of one request count as one: a later save still depends on all that the request has read, and it is ordered
 * from the position at which the request last had the same data as the store.
 */
import type { Random } from '@sojourn/core'
import { type FieldUses, isUsedFieldName, MAX_USED_FIELDS } from '@sojourn/core/internal'

const NONE: readonly string[] = []

/** A request that saves on outdated data more often than this is like a socket (see `detach`). */
const MAX_STALE_SAVES = 8

/**
 * True for the handshake of a socket, and for a long poll of Socket.IO. It looks at no header, because a customer must
 * not be able to take a request out of the order.
 */
export const keepsSessionOpen = (request: object): boolean =>
  (request as { readonly upgrade?: boolean }).upgrade === true || '_query' in request

export class RequestUses {
  /** False while the app has a session object that reports nothing. It may then have read any field. */
  isWatched = false
  readonly #random: Random
  #request: number | undefined
  #readAt: string | undefined
  #isStale = false
  #isDetached = false
  readonly #reads = new Set<string>()
  readonly #assigns = new Set<string>()
  /** The assignments that the latest save has carried. */
  #sentAssigns = NONE
  /** The number of saves since `#readAt`, and the fields that they have written. */
  #staleSaves = 0
  #ownWrites = NONE
  /** The fields that a serialization is about to visit. Those that it has visited come first. */
  #toShow: string[] = []
  #shownCount = 0

  /** @param readAt the write position of the session that the request has read, if any */
  constructor(random: Random, readAt?: string) {
    this.#random = random
    this.#readAt = readAt
  }

  #isUsed(key: string): boolean {
    return this.#reads.has(key) || this.#assigns.has(key)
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
    this.#reads.add(key)
    return true
  }

  /** Notes an assignment. After a read it says nothing new: the save has the change, if there is one. */
  assign(key: string): void {
    if (!this.#reads.has(key)) this.#assigns.add(key)
  }

  /**
   * Announces a serialization of these fields, which visits each of them once. Counting that as reading would
   * make every overlap a conflict, because loggers and express-session serialize each session.
   */
  willShow(keys: readonly string[]): void {
    this.#endShowing()
    this.#toShow = keys.filter((key) => !this.#isUsed(key))
  }

  /** If the announced serialization has not visited all fields, there was none, and the app has read them. */
  #endShowing(): void {
    if (this.#toShow.length === 0) return
    if (this.#shownCount < this.#toShow.length)
      for (const key of this.#toShow.slice(0, this.#shownCount)) this.#reads.add(key)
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
    this.#readAt = undefined
  }

  /**
   * Takes in the previous write, before the next save.
   * @param edited the fields that it has changed
   * @param isInSync true if it has left the store with exactly the request's data
   */
  afterWrite(position: string | undefined, edited: readonly string[], isInSync: boolean): void {
    const written = [...edited, ...this.#sentAssigns]
    // These are ordinary properties by now, which report no reads.
    for (const key of written) this.#reads.add(key)
    for (const key of this.#sentAssigns) this.#assigns.delete(key)
    this.#sentAssigns = NONE
    this.#isStale = !isInSync
    if (isInSync) this.#readAt = position
    this.#staleSaves = isInSync ? 0 : this.#staleSaves + 1
    if (this.#staleSaves > MAX_STALE_SAVES) this.detach()
    this.#ownWrites = isInSync || this.#isDetached ? NONE : [...new Set([...this.#ownWrites, ...written])]
  }

  /** Returns the uses for a save, unless that has no place in the order. */
  forSave(prevails: boolean): FieldUses | undefined {
    this.#endShowing()
    this.#sentAssigns = [...this.#assigns]
    if (this.#isDetached) return undefined
    // Thirty bits, which V8 keeps as a small integer.
    this.#request ??= this.#random.bytes(4).reduce((number, byte) => (number << 8) | byte) >>> 2
    const reads = [...this.#reads]
    const assigns = [...this.#sentAssigns, ...this.#ownWrites]
    const namesAll = this.isWatched && fits(reads) && fits(assigns)
    return {
      readAt: this.#readAt,
      reads: namesAll ? reads : undefined,
      assigns: namesAll ? assigns : assigns.filter(isUsedFieldName).slice(0, MAX_USED_FIELDS),
      request: this.#request,
      isStale: this.#isStale,
      prevails,
    }
  }
}

const fits = (names: readonly string[]): boolean => names.length <= MAX_USED_FIELDS && names.every(isUsedFieldName)
