/**
 * Puts a request's save in an order with the saves that overlap it, so that the session ends as if the requests had run
 * one after the other (ADR 143).
 *
 * Writing only the changed fields is not enough. If one request charges for the cart and sets `isPaid`, while another
 * adds a product, their fields together say that the product was paid. So a save says which fields its request has read
 * and assigned, the owner remembers that for recent saves, and each new save takes one of three
 * places:
 *
 *   after the others    Nothing that it has read has changed. It writes all that it has changed or assigned.
 *   before them         None of them has read a field that it writes. It leaves out the fields that they have written.
 *   instead of them     No order exists, so one side must lose.
 *
 * A session is always what whole requests leave, because any mixture of two is a way to cheat. So without an order, the
 * first line that applies decides:
 *
 *   a login, a logout or a locked save    wins in every field but those that the others have taken away.
 *   an incidental page view               is left out. It has changed only fields that the others have changed, too.
 *   a save that would undo a removal      is refused, and its request fails. Any removal may be a logout.
 *   any other save                        wins with its whole session, as in any other store.
 *
 * Do not add an exception for a pair in which the other request had better lose: it would guess what a field means.
 *
 * All this concerns only the *ordered* fields ({@link orderedFields}). The others merge, unless the save is refused.
 */
import type { Conflict } from './conflict.js'
import { slotsOf, withFields } from './deferred.js'
import { MIDDLEWARE_KEYS } from './edit.js'
import type { IsAssigned } from './identity.js'
import { childOf, keysOf, type Pointer, type PointerSet } from './pointer.js'
import { type Data, isPlainObject, sameValue } from './value.js'

// Divides the top-level fields of a request's session in two (ADR 143). A field that `merge` or `counters` names, or
// leads into, always merges, and so do the fields of session middleware. All others are *ordered*: the order decides
// whose value they get, and each is written as one value.

export type IsOrdered = (key: string) => boolean

/** True for the fields that middleware maintains for the app, such as the cookie. */
const isBookkeeping = (key: string): boolean => MIDDLEWARE_KEYS.includes(key)

const isAppField: IsOrdered = (key) => !isBookkeeping(key)

/** Returns the test for ordered fields. @param declared the pointers in `merge` and `counters` */
export const orderedFields = (declared: readonly Pointer[]): IsOrdered => {
  if (declared.length === 0) return isAppField
  const merging = declared.map((pointer) => keysOf(pointer)[0] ?? '*')
  return merging.includes('*') ? () => false : (key) => !merging.includes(key) && isAppField(key)
}

/** Adds the ordered fields to the atomic ones, so that each is one request's value even after a merge of regions. */
export const withOrderedFields = (atomic: PointerSet | undefined, isOrdered: IsOrdered): PointerSet => ({
  has: (pointer) => (pointer.lastIndexOf('/') === 0 && isOrdered(keysOf(pointer)[0]!)) || atomic?.has(pointer) === true,
})

/** The top-level fields that a request has read and assigned. */
export interface FieldUses {
  /** The write position at which the request has read the session. Undefined if that was another session. */
  readonly readAt?: string | undefined
  /** The fields that it has read before assigning them, including missing ones. Undefined if it may have read any. */
  readonly reads?: readonly string[] | undefined
  /** The fields that it has assigned without reading them, even with the value that they had. */
  readonly assigns: readonly string[]
  /** A random number, by which the owner recognizes the earlier saves of the same request. */
  readonly request: number
  /** True if the save's base may differ from the stored data in any field. A client then sends all of the base. */
  readonly isStale: boolean
  /** True for a login, a logout, and a save under a lock. It is never refused, and no later save undoes it. */
  readonly prevails: boolean
  /** Only an owner of 0.11.0 reads this. It is true for a logout, and if the app has no `subject`. */
  readonly mayLogOut: boolean
  /** True if the request's method is GET or HEAD. Undefined if the save comes from 0.11.0, or has passed through it. */
  readonly isPageView?: boolean | undefined
  /**
   * True if the request has read the session before a login, after which `readAt` lies. It cannot win over any write,
   * because the user may not be the one who has sent it.
   */
  readonly precedesLogin?: boolean | undefined
}

/** A save as the owner remembers it. */
export interface OrderedSave {
  /** Undefined for every field, so that no save can come before this one. */
  readonly reads: readonly string[] | undefined
  readonly writes: readonly string[]
  /** The fields whose object it has replaced, and not just edited. */
  readonly replaced: readonly string[]
  readonly prevails: boolean
  /** Set if it was put before others: the sequence of the commit that it directly follows in the order. */
  readonly follows: number | undefined
}

/** A session's commits since a request has read it, as far as the owner remembers them. */
export interface CommitsSinceRead {
  /** The sequence of the commit that the request has read. */
  readonly readSequence: number
  readonly saves: readonly { readonly sequence: number; readonly save: OrderedSave; readonly isOwn: boolean }[]
  /** True if something other than a request's save may have changed the data: the session API, or another region. */
  readonly hasOtherWrites: boolean
  /** False if the owner has forgotten some of these commits, or has taken over the shard since. */
  readonly isComplete: boolean
}

interface RequestSave {
  readonly base: Data
  readonly next: Data
  readonly uses: FieldUses
  readonly isAssigned: IsAssigned
  readonly isOrdered: IsOrdered
  /** Set if the request has sent only its changes: the fields that it has changed, and those whose object it has replaced. */
  readonly compared?: { readonly changed: readonly string[]; readonly replaced: readonly string[] } | undefined
}

/** The write that a save becomes: the differences between `base` and `next`. */
export interface SaveOutcome {
  readonly base: Data
  readonly next: Data
  readonly save: OrderedSave
  readonly request: number
  readonly conflicts?: readonly Conflict[]
}

/** The reason why a save is refused. */
export interface SaveRefusal {
  /** The field in which the save would undo a change that must stay. Undefined if it cannot precede a login. */
  readonly undoes: string | undefined
  /** A field that the request has used and another has changed, so that the two have no order. */
  readonly shared: string
  /** The option that would give them one. A declaration helps only if both have changed that field. */
  readonly option: 'merge' | 'lock'
}

const fieldIn = (data: object, key: string): unknown => (Object.hasOwn(data, key) ? (data as Data)[key] : undefined)

/** Returns the top-level fields that differ. It decodes no field that both states share. */
export const changedFields = (before: Data, after: Data): string[] => {
  const was = slotsOf(before)
  const is = slotsOf(after)
  const changed: string[] = []
  for (const key of Object.keys(is))
    if (!Object.hasOwn(was, key) || (was[key] !== is[key] && !sameValue(before[key], after[key]))) changed.push(key)
  for (const key of Object.keys(was)) if (!Object.hasOwn(is, key)) changed.push(key)
  return changed
}

/** True for the values with which apps take something away, as in `user = null` or `isLoggedIn = false`. */
const isBlank = (value: unknown): boolean => value === undefined || value === null || value === false || value === ''

/** True if `kept` has a value, at any depth, that has been removed between `base` and `changed`. */
const keepsRemoved = (base: unknown, changed: unknown, kept: unknown): boolean => {
  if (isBlank(base) || isBlank(kept)) return false
  if (!isPlainObject(base) || !isPlainObject(changed) || !isPlainObject(kept)) return isBlank(changed)
  return Object.keys(base).some((key) => keepsRemoved(base[key], fieldIn(changed, key), fieldIn(kept, key)))
}

/** True if a request has put another value in place of a field's object. */
export const replacesObject = (key: string, was: unknown, value: unknown, isAssigned: IsAssigned): boolean =>
  isPlainObject(was) && (!isPlainObject(value) || isAssigned(value, was, childOf('', key)))

const overlaps = (a: readonly string[], b: readonly string[]): boolean => a.some((key) => b.includes(key))

const union = (a: readonly string[], b: readonly string[]): readonly string[] =>
  b.every((key) => a.includes(key)) ? a : [...new Set([...a, ...b])]

/** One save, with what has happened to its session since its request read it. */
export class OverlappingSave {
  readonly #request: RequestSave
  readonly #since: CommitsSinceRead
  /** The ordered fields that the request has changed. */
  readonly #edited: readonly string[]
  readonly #writes: readonly string[]
  readonly #reads: readonly string[] | undefined

  constructor(request: RequestSave, since: CommitsSinceRead) {
    const { base, next, uses, isOrdered, compared } = request
    const changed = compared?.changed ?? changedFields(base, next)
    // A request that has changed nothing has no place in the order, even if its middleware saves it.
    const isIdle = !uses.prevails && changed.every(isBookkeeping)
    this.#request = request
    this.#since = since
    this.#edited = changed.filter(isOrdered)
    this.#writes = isIdle ? [] : union(this.#edited, uses.assigns.filter(isOrdered))
    // A change without an assignment is an edit or a deletion, and both depend on what the field held.
    const unassigned = this.#edited.filter((key) => !uses.assigns.includes(key))
    const hasEffect = uses.prevails || this.#writes.length > 0
    this.#reads = hasEffect ? uses.reads && union(uses.reads.filter(isOrdered), unassigned) : []
  }

  /** Returns the outcome if no commit since the read has concerned the request. That needs only a part of the base. */
  ifUndisturbed(): SaveOutcome | undefined {
    const { base, next, uses } = this.#request
    const { saves, hasOtherWrites, isComplete } = this.#since
    const isUsed = (key: string) => this.#isUsed(key)
    if (uses.isStale || hasOtherWrites || !isComplete || saves.some(({ save }) => save.writes.some(isUsed)))
      return undefined
    return { base, next, save: this.#remembered(this.#reads, this.#writes), request: uses.request }
  }

  /** Returns the outcome of any save. It needs the whole base. */
  place(stored: Data): SaveOutcome | SaveRefusal {
    const changed = changedFields(this.#request.base, stored).filter(this.#request.isOrdered)
    if (this.#request.uses.precedesLogin) return this.#beforeLogin(stored, changed)
    if (!changed.some((key) => this.#hasRead(key)))
      return this.#outcome(stored, this.#writes, this.#remembered(this.#reads, this.#writes))
    const unexplained = this.#unexplainedIn(changed)
    return this.#beforeOthers(stored, unexplained) ?? this.#insteadOfOthers(stored, changed, unexplained)
  }

  /** Returns the changed fields that no remembered save has written. */
  #unexplainedIn(changed: readonly string[]): string[] {
    return changed.filter((key) => !this.#since.saves.some(({ save }) => save.writes.includes(key)))
  }

  #isUsed(key: string): boolean {
    return this.#hasRead(key) || this.#writes.includes(key)
  }

  #hasRead(key: string): boolean {
    return this.#reads?.includes(key) ?? true
  }

  /**
   * Puts the save directly after the commit that it has read, if that is possible.
   * @param unexplained the fields that no remembered save has changed. Their writer counts as having read them
   */
  #beforeOthers(stored: Data, unexplained: readonly string[]): SaveOutcome | undefined {
    const { saves, readSequence, isComplete } = this.#since
    const writes = this.#writes
    const placeOf = ({ sequence, save }: (typeof saves)[number]) => save.follows ?? sequence
    const own = saves.filter(({ isOwn }) => isOwn)
    const others = saves.filter(({ isOwn }) => !isOwn)
    // A save that was committed since the read may itself have been put further back.
    const earlier = others.filter((other) => placeOf(other) < readSequence).map(({ save }) => save)
    const later = others.filter((other) => placeOf(other) >= readSequence).map(({ save }) => save)
    // The request's earlier saves move with this one, which they cannot if they have overwritten another's field.
    const isHeldBack = own.some((mine) =>
      others.some((other) => placeOf(other) < placeOf(mine) && overlaps(mine.save.writes, other.save.writes)),
    )
    if (!isComplete || isHeldBack || overlaps(writes, unexplained)) return undefined
    if (later.some(({ reads }) => reads === undefined || overlaps(writes, reads))) return undefined
    if (earlier.some((save) => save.writes.some((key) => this.#hasRead(key)))) return undefined
    const written = writes.filter((key) => !later.some((save) => save.writes.includes(key)))
    const save =
      own.length > 0 ? this.#remembered(undefined, writes) : this.#remembered(this.#reads, writes, readSequence)
    return this.#outcome(stored, written, save)
  }

  /** Puts the save before all that the user has done since the login. Earlier changes must not concern it at all. */
  #beforeLogin(stored: Data, changed: readonly string[]): SaveOutcome | SaveRefusal {
    const unexplained = this.#unexplainedIn(changed)
    const outdated = unexplained.find((key) => this.#isUsed(key))
    const outcome = outdated === undefined ? this.#beforeOthers(stored, unexplained) : undefined
    const shared = outdated ?? this.#writes[0] ?? changed[0] ?? ''
    return outcome ?? { undoes: undefined, shared, option: 'lock' }
  }

  /** No order exists, so either the save's whole session stays, or nothing of it. */
  #insteadOfOthers(
    stored: Data,
    changed: readonly string[],
    unexplained: readonly string[],
  ): SaveOutcome | SaveRefusal {
    const { base, next, uses } = this.#request
    const writes = this.#writes
    // Writes of the session API and of other regions stay, unless the save writes the same field.
    const undone = changed.filter(
      (key) => !this.#since.isComplete || writes.includes(key) || !unexplained.includes(key),
    )
    const obstacles = undone.filter((key) => this.#mustStay(key, stored))
    const lose = (keys: readonly string[], kind: Conflict['kind']) =>
      keys.flatMap((key) => this.#conflictAt(key, kind, stored, changed))
    if (!uses.prevails) {
      // A page view that changes only the same fields as the others is keeping books, as with `lastSeen`. But if it
      // removes something from a field in which it undoes no removal, it may be a logout by a link.
      const isIncidental = uses.isPageView && this.#edited.every((key) => changed.includes(key))
      const removes = (key: string) => keepsRemoved(fieldIn(base, key), fieldIn(next, key), fieldIn(stored, key))
      if (isIncidental && !this.#edited.some((key) => removes(key) && !obstacles.includes(key)))
        return this.#outcome(stored, [], this.#remembered([], []), lose(this.#edited, 'dropped'))
      if (obstacles.length > 0) return this.#refusal(changed, obstacles)
    }
    // Only a save that prevails can have obstacles here.
    const own = writes.filter((key) => !this.#isTakenAway(key, stored))
    const restored = undone.filter((key) => !obstacles.includes(key))
    const written = union(own, restored)
    const overwritten = changed.filter((key) => written.includes(key))
    const dropped = this.#edited.filter((key) => !written.includes(key))
    const conflicts = [...lose(overwritten, 'overwritten'), ...lose(dropped, 'dropped')]
    return this.#outcome(stored, written, this.#remembered(undefined, written), conflicts)
  }

  /** True if the request's value of a field would bring back something that has been removed or replaced since. */
  #isTakenAway(key: string, stored: Data): boolean {
    const { base, next } = this.#request
    return (
      keepsRemoved(fieldIn(base, key), fieldIn(stored, key), fieldIn(next, key)) ||
      (!this.#replaces(key) && this.#since.saves.some(({ save, isOwn }) => !isOwn && save.replaced.includes(key)))
    )
  }

  /** True if a save that wins whole may not put its own value in place of this changed field's. */
  #mustStay(key: string, stored: Data): boolean {
    const { base, next, uses } = this.#request
    const { saves, hasOtherWrites, isComplete } = this.#since
    // An equal value undoes nothing. So a save that is repeated, because its answer was lost, is not refused.
    if (sameValue(fieldIn(next, key), fieldIn(stored, key))) return false
    // If the owner does not know who has changed a field, or how, only an assignment may undo that.
    const isAssigned = this.#writes.includes(key) && (!isPlainObject(base[key]) || this.#replaces(key))
    return (
      this.#isTakenAway(key, stored) ||
      saves.some(({ save, isOwn }) => !isOwn && save.prevails && save.writes.includes(key)) ||
      ((hasOtherWrites || !isComplete) && !uses.prevails && !isAssigned)
    )
  }

  /** Explains a refusal. The best remedy is to declare a field that both sides change by the way, such as `lastSeen`. */
  #refusal(changed: readonly string[], obstacles: readonly string[]): SaveRefusal {
    const undoes = obstacles[0]!
    const read = changed.filter((key) => this.#hasRead(key))
    const contested = read.find((key) => this.#edited.includes(key) && !obstacles.includes(key))
    if (contested !== undefined) return { undoes, shared: contested, option: 'merge' }
    return { undoes, shared: read.includes(undoes) ? undoes : read[0]!, option: 'lock' }
  }

  /** Describes the loss of one side's edit of a field. Equal results lose nothing, unless both sides may have counted. */
  #conflictAt(key: string, kind: Conflict['kind'], stored: Data, changed: readonly string[]): Conflict[] {
    const own = fieldIn(this.#request.next, key)
    const isContested = this.#edited.includes(key) && changed.includes(key)
    const mayCount =
      typeof own === 'number' || (typeof own === 'object' && own !== null && Object.hasOwn(this.#request.base, key))
    const isCounted = isContested && mayCount && this.#hasRead(key)
    if (!isCounted && sameValue(own, fieldIn(stored, key))) return []
    // No declaration of a field helps if only one side has changed it.
    return [{ pointer: childOf('', key), kind, ...(!isContested && { option: 'lock' }) }]
  }

  /** True if the request has put another value in place of the field's object. */
  #replaces(key: string): boolean {
    const { base, next, isAssigned, compared } = this.#request
    if (!this.#edited.includes(key)) return false
    if (compared) return compared.replaced.includes(key)
    return replacesObject(key, fieldIn(base, key), fieldIn(next, key), isAssigned)
  }

  #remembered(reads: OrderedSave['reads'], writes: readonly string[], follows?: number): OrderedSave {
    const replaced = writes.filter((key) => this.#replaces(key))
    return { reads, writes, replaced, prevails: this.#request.uses.prevails, follows }
  }

  /** Returns the write that gives these fields the request's values, and leaves all other ordered fields alone. */
  #outcome(stored: Data, written: readonly string[], save: OrderedSave, conflicts: Conflict[] = []): SaveOutcome {
    const { base, next, uses } = this.#request
    const omitted = this.#edited.filter((key) => !written.includes(key)).map((key) => [key, undefined] as const)
    const current = written.map((key) => [key, fieldIn(stored, key)] as const)
    return {
      base: withFields(base, new Map([...omitted, ...current])),
      next: withFields(next, new Map(omitted)),
      save,
      request: uses.request,
      conflicts,
    }
  }
}
