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
 *   instead of them     No order exists, so its whole session wins, as in any other store. If that would bring back
 *                       something that they have removed, they win, and the save is dropped, except for a logout.
 *
 * One use of a field cannot be seen: deleting it while it is missing. Apps do that when they switch to another team or
 * account, and reset the facts about the previous one. So where a save looks like such a switch, it must come before a
 * save that creates a field (see `mayDeleteFrom`).
 *
 * All this concerns only the *ordered* fields ({@link orderedFields}). The others always merge.
 */
import type { Conflict } from './conflict.js'
import { slotsOf, withFields } from './deferred.js'
import { MIDDLEWARE_KEYS } from './edit.js'
import { tokenFor } from './identity.js'
import { type IsAssigned, isContainer } from './lineage.js'
import { childOf, keysOf, type Pointer, type PointerSet } from './pointer.js'
import { type Data, isPlainObject, sameValue } from './value.js'

// Divides the top-level fields of a request's session in two (ADR 143). A field that `merge` or `counters` names, or
// leads into, always merges, and so do the fields of session middleware. All others are *ordered*: the order decides
// whose value they get, and each is written as one value.

type IsOrdered = (key: string) => boolean

/** connect-flash keeps its messages here. They must merge, like those of Sojourn's own `flash`. */
const FLASH_FIELD = 'flash'

/** True for the fields that middleware maintains for the app, such as the cookie. */
const isBookkeeping = (key: string): boolean => key === FLASH_FIELD || MIDDLEWARE_KEYS.includes(key)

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
  /** True for a login, and for a save under a lock. No overlap drops such a save, and no later save undoes it. */
  readonly prevails: boolean
  /** True if the app has no `subject`, so that any field which the save clears may be its login. */
  readonly mayLogOut: boolean
}

/** A save as the owner remembers it. */
export interface OrderedSave {
  /** Undefined for every field, so that no save can come before this one. */
  readonly reads: readonly string[] | undefined
  readonly writes: readonly string[]
  /** The fields whose object it has replaced, and not just edited. */
  readonly replaced: readonly string[]
  /** The fields to which it has assigned another value than they had, of any type. */
  readonly switched: readonly string[]
  /** The fields that were missing at its read. */
  readonly created: readonly string[]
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
}

/** The write that a save becomes: the differences between `base` and `next`. */
export interface SaveOutcome {
  readonly base: Data
  readonly next: Data
  readonly save: OrderedSave
  readonly request: number
  readonly conflicts?: readonly Conflict[]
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

const isEmpty = (value: unknown): boolean => value === undefined || value === null

/** True if `next` still has a value, or a field inside it, that has been removed between `base` and `stored`. */
const bringsBack = (base: unknown, stored: unknown, next: unknown): boolean => {
  if (isEmpty(base) || isEmpty(next)) return false
  if (!isPlainObject(base) || !isPlainObject(stored) || !isPlainObject(next)) return isEmpty(stored)
  return Object.keys(base).some((key) => bringsBack(base[key], fieldIn(stored, key), fieldIn(next, key)))
}

/** True if a field has lost its value in one of the ways in which apps log a user out, such as `isLoggedIn = false`. */
const isCleared = (before: unknown, after: unknown): boolean => !isBlank(before) && isBlank(after)

const isBlank = (value: unknown): boolean => isEmpty(value) || value === false || value === ''

const overlaps = (a: readonly string[], b: readonly string[]): boolean => a.some((key) => b.includes(key))

const union = (a: readonly string[], b: readonly string[]): readonly string[] =>
  b.every((key) => a.includes(key)) ? a : [...new Set([...a, ...b])]

/**
 * True if `rival` may have deleted a field that `creator` creates, and so must come first. One request checks the code
 * of `account` and sets `isVerified`, while its rival switches `account` and deletes the missing `isVerified`. A save
 * under a lock is taken for the refresh of a token, which resets nothing.
 * @param isCommonWriteEnough true if writing a field of `creator` counts as a switch, too, as when both set `team`
 */
const mayDeleteFrom = (rival: OrderedSave, creator: OrderedSave, isCommonWriteEnough: boolean): boolean =>
  !rival.prevails &&
  creator.created.some((key) => !rival.writes.includes(key)) &&
  (rival.switched.some((key) => creator.reads?.includes(key) ?? true) ||
    (isCommonWriteEnough && overlaps(rival.writes, creator.writes)))

/** One save, with what has happened to its session since its request read it. */
export class OverlappingSave {
  readonly #request: RequestSave
  readonly #since: CommitsSinceRead
  /** The ordered fields that the request has changed. */
  readonly #edited: readonly string[]
  readonly #writes: readonly string[]
  readonly #reads: readonly string[] | undefined

  constructor(request: RequestSave, since: CommitsSinceRead) {
    const { base, next, uses, isOrdered } = request
    const changed = changedFields(base, next)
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
    const isUsed = (key: string) => this.#hasRead(key) || this.#writes.includes(key)
    if (uses.isStale || hasOtherWrites || !isComplete || saves.some(({ save }) => save.writes.some(isUsed)))
      return undefined
    if (this.#mustComeFirst()) return undefined
    return { base, next, save: this.#remembered(this.#reads, this.#writes), request: uses.request }
  }

  /** Returns the outcome of any save. It needs the whole base. */
  place(stored: Data): SaveOutcome {
    const changed = changedFields(this.#request.base, stored).filter(this.#request.isOrdered)
    const mustComeFirst = this.#mustComeFirst()
    if (!mustComeFirst && !changed.some((key) => this.#hasRead(key)))
      return this.#outcome(stored, this.#writes, this.#remembered(this.#reads, this.#writes))
    const unexplained = changed.filter((key) => !this.#since.saves.some(({ save }) => save.writes.includes(key)))
    const before = this.#beforeOthers(stored, unexplained)
    // A slow page shares a field such as `lastSeen` with every request, which alone must not cost it its place.
    if (before && !this.#mustComeLast(/* isCommonWriteEnough */ mustComeFirst)) return before
    return this.#insteadOfOthers(stored, changed, unexplained, /* mayHaveOrder */ before !== undefined)
  }

  /** True if this request may have deleted, unseen, a field that another has created. */
  #mustComeFirst(): boolean {
    if (this.#since.saves.length === 0) return false
    const own = this.#remembered(this.#reads, this.#writes)
    return this.#since.saves.some(
      ({ save, isOwn }) => !isOwn && mayDeleteFrom(own, save, /* isCommonWriteEnough */ true),
    )
  }

  /** True if another request may have deleted, unseen, a field that this one creates. */
  #mustComeLast(isCommonWriteEnough: boolean): boolean {
    const own = this.#remembered(this.#reads, this.#writes)
    return this.#since.saves.some(({ save, isOwn }) => !isOwn && mayDeleteFrom(save, own, isCommonWriteEnough))
  }

  #creates(key: string): boolean {
    return this.#edited.includes(key) && !Object.hasOwn(this.#request.base, key)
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

  /**
   * Lets the whole session win, or else drops the save. Writes of the session API and of other regions stay.
   * @param mayHaveOrder true if only a deletion that nobody has seen speaks against an order
   */
  #insteadOfOthers(
    stored: Data,
    changed: readonly string[],
    unexplained: readonly string[],
    mayHaveOrder: boolean,
  ): SaveOutcome {
    const { base, next, uses } = this.#request
    const { saves, hasOtherWrites, isComplete } = this.#since
    const writes = this.#writes
    const undone = changed.filter((key) => !isComplete || writes.includes(key) || !unexplained.includes(key))
    const isReplaced = (key: string) =>
      isPlainObject(base[key]) &&
      !this.#replaces(key) &&
      (saves.some(({ save, isOwn }) => !isOwn && save.replaced.includes(key)) ||
        (!uses.prevails && unexplained.includes(key) && !isSameStoredObject(base[key], stored[key])))
    const isAssigned = (key: string) => writes.includes(key) && (!isPlainObject(base[key]) || this.#replaces(key))
    const mustStay = (key: string) =>
      bringsBack(fieldIn(base, key), fieldIn(stored, key), fieldIn(next, key)) ||
      (!writes.includes(key) && isCleared(fieldIn(base, key), fieldIn(stored, key))) ||
      isReplaced(key) ||
      // The session API may have written the field, too. Only an assignment may undo that, not an edit inside it.
      (hasOtherWrites && !uses.prevails && !isAssigned(key)) ||
      saves.some(({ save, isOwn }) => !isOwn && save.prevails && save.writes.includes(key)) ||
      // An order may exist, which the remembered saves cannot show. A field that this save has not written must not return.
      ((!isComplete || mayHaveOrder) && !uses.prevails && !writes.includes(key))
    const lose = (keys: readonly string[], kind: Conflict['kind']) =>
      keys.flatMap((key) => this.#conflictAt(key, kind, stored, changed))
    const isBlocked = undone.some(mustStay)
    if (isBlocked && !uses.prevails) {
      const kept = uses.mayLogOut ? this.#logout() : []
      const lost = this.#edited.filter((key) => !kept.includes(key))
      return this.#outcome(stored, kept, this.#remembered(kept, kept), lose(lost, 'dropped'))
    }
    // A save that prevails cannot be dropped. It wins whole, except for what must stay.
    const isGone = (key: string) => isReplaced(key) || (!isEmpty(fieldIn(base, key)) && isEmpty(fieldIn(stored, key)))
    const own = isBlocked ? writes.filter((key) => !isGone(key)) : writes
    const restored = undone.filter((key) => !mustStay(key))
    const written = union(own, restored)
    const overwritten = changed.filter((key) => written.includes(key))
    const dropped = this.#edited.filter((key) => !written.includes(key))
    const conflicts = [...lose(overwritten, 'overwritten'), ...lose(dropped, 'dropped')]
    return this.#outcome(stored, written, this.#remembered(undefined, written), conflicts)
  }

  /**
   * Returns the fields that even a dropped save clears, because that may be a logout. A number is left alone if the save
   * has other changes: it may be an amount, such as a debt, that they have moved to another field.
   */
  #logout(): readonly string[] {
    const { base, next } = this.#request
    const cleared = this.#edited.filter((key) => isCleared(fieldIn(base, key), fieldIn(next, key)))
    return cleared.length === this.#writes.length ? cleared : cleared.filter((key) => typeof base[key] !== 'number')
  }

  /** Describes the loss of one side's edit of a field. Equal results lose nothing, unless both sides may have counted. */
  #conflictAt(key: string, kind: Conflict['kind'], stored: Data, changed: readonly string[]): Conflict[] {
    const own = fieldIn(this.#request.next, key)
    const isContested = this.#edited.includes(key) && changed.includes(key)
    const mayCount = typeof own === 'number' || (typeof own === 'object' && own !== null && !this.#creates(key))
    const isCounted = isContested && mayCount && this.#hasRead(key)
    if (!isCounted && sameValue(own, fieldIn(stored, key))) return []
    // No declaration of a field helps if only one side has changed it.
    return [{ pointer: childOf('', key), kind, ...(!isContested && { option: 'lock' }) }]
  }

  /** True if the request has put another value in place of the field's object. */
  #replaces(key: string): boolean {
    const { base, next, isAssigned } = this.#request
    if (!this.#edited.includes(key)) return false
    const was = fieldIn(base, key)
    const value = fieldIn(next, key)
    return isPlainObject(was) && (!isPlainObject(value) || isAssigned(value, was, childOf('', key)))
  }

  /** True if the request has put another value in place of the field's value. An edit inside it does not count. */
  #switches(key: string): boolean {
    const { base, next, isAssigned } = this.#request
    if (!this.#edited.includes(key)) return false
    const was = fieldIn(base, key)
    const value = fieldIn(next, key)
    if (isEmpty(was) || isEmpty(value)) return false
    return !isContainer(was) || !isContainer(value) || isAssigned(value, was, childOf('', key))
  }

  #remembered(reads: OrderedSave['reads'], writes: readonly string[], follows?: number): OrderedSave {
    const replaced = writes.filter((key) => this.#replaces(key))
    const created = writes.filter((key) => this.#creates(key))
    const switched = writes.filter((key) => this.#switches(key))
    return { reads, writes, replaced, switched, created, prevails: this.#request.uses.prevails, follows }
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

/** True if both values are states of one stored object. An object that is stored as one value has no identity. */
const isSameStoredObject = (base: object, stored: unknown): boolean =>
  isPlainObject(stored) && tokenFor(base) !== undefined && tokenFor(base) === tokenFor(stored)
