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
 * All this concerns only the *ordered* fields ({@link orderedFields}). The others always merge.
 */
import type { Conflict } from './conflict.js'
import { slotsOf, withFields } from './deferred.js'
import { MIDDLEWARE_KEYS } from './edit.js'
import { type IsAssigned, tokenFor } from './identity.js'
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
  /** True for a login, a logout, and a save under a lock. No overlap drops such a save, and no later save undoes it. */
  readonly prevails: boolean
  /** True for a logout, and if the app has no `subject`. Anything that the save clears may then be the login. */
  readonly mayLogOut: boolean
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

/** True if two objects have different ids. What one user or team lacks says nothing about another. */
const isAnother = (base: object, object: object): boolean =>
  ['id', '_id'].some((key) => {
    const [was, is] = [fieldIn(base, key), fieldIn(object, key)]
    return Boolean(was && is) && !sameValue(was, is)
  })

/** True if both sides have taken a part of the same number, at any depth. A logout would set it to zero instead. */
const takeFromOneTotal = (base: unknown, next: unknown, stored: unknown): boolean => {
  if (typeof base === 'number') return [next, stored].every((is) => typeof is === 'number' && is > 0 && is < base)
  if (!isPlainObject(base) || !isPlainObject(next) || !isPlainObject(stored)) return false
  return Object.keys(base).some((key) => takeFromOneTotal(base[key], fieldIn(next, key), fieldIn(stored, key)))
}

/** Clears in `stored` all that has been cleared between `base` and `next`, at any depth. Returns `stored` if nothing is. */
const withRemovals = (base: unknown, next: unknown, stored: unknown): unknown => {
  if (isCleared(base, next)) return isBlank(stored) ? stored : next
  if (!isPlainObject(base) || !isPlainObject(next) || !isPlainObject(stored)) return stored
  if (isAnother(base, next) || isAnother(base, stored)) return stored
  const fields = Object.keys(stored).map(
    (key) => [key, withRemovals(fieldIn(base, key), fieldIn(next, key), stored[key])] as const,
  )
  if (fields.every(([key, value]) => value === stored[key])) return stored
  return Object.fromEntries(fields.filter(([, value]) => value !== undefined))
}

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
    const isUsed = (key: string) => this.#isUsed(key)
    if (uses.isStale || hasOtherWrites || !isComplete || saves.some(({ save }) => save.writes.some(isUsed)))
      return undefined
    return { base, next, save: this.#remembered(this.#reads, this.#writes), request: uses.request }
  }

  /** Returns the outcome of any save. It needs the whole base. */
  place(stored: Data): SaveOutcome {
    const changed = changedFields(this.#request.base, stored).filter(this.#request.isOrdered)
    if (!changed.some((key) => this.#hasRead(key)))
      return this.#outcome(stored, this.#writes, this.#remembered(this.#reads, this.#writes))
    const unexplained = changed.filter((key) => !this.#since.saves.some(({ save }) => save.writes.includes(key)))
    return this.#beforeOthers(stored, unexplained) ?? this.#insteadOfOthers(stored, changed, unexplained)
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

  /** Lets the whole session win, or else drops the save. Writes of the session API and of other regions stay. */
  #insteadOfOthers(stored: Data, changed: readonly string[], unexplained: readonly string[]): SaveOutcome {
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
    const undoesClearing = (key: string) =>
      withRemovals(fieldIn(base, key), fieldIn(stored, key), fieldIn(next, key)) !== fieldIn(next, key)
    // An app empties a message once it is shown, and assigns the next one without a look.
    const isNextMessage = (key: string) => fieldIn(stored, key) === '' && writes.includes(key) && !this.#hasRead(key)
    const mustStay = (key: string) =>
      bringsBack(fieldIn(base, key), fieldIn(stored, key), fieldIn(next, key)) ||
      (!writes.includes(key) && isCleared(fieldIn(base, key), fieldIn(stored, key))) ||
      (uses.mayLogOut && !uses.prevails && !isNextMessage(key) && undoesClearing(key)) ||
      isReplaced(key) ||
      // The session API may have written the field, too. Only an assignment may undo that, not an edit inside it.
      (hasOtherWrites && !uses.prevails && !isAssigned(key)) ||
      saves.some(({ save, isOwn }) => !isOwn && save.prevails && save.writes.includes(key)) ||
      // An order may exist, which only the forgotten saves could show. A field that was merely read must not return.
      (!isComplete && !uses.prevails && !writes.includes(key))
    const lose = (keys: readonly string[], kind: Conflict['kind']) =>
      keys.flatMap((key) => this.#conflictAt(key, kind, stored, changed))
    const isBlocked = undone.some(mustStay)
    const canRestore = (key: string) => undone.includes(key) && !mustStay(key)
    if (isBlocked && !uses.prevails && !this.#mayWinInPart(stored, changed, canRestore)) {
      const kept = this.#onlyClears ? writes : []
      const lost = this.#edited.filter((key) => !kept.includes(key))
      return this.#withLogout(stored, this.#outcome(stored, kept, this.#remembered(kept, kept), lose(lost, 'dropped')))
    }
    // The save wins whole, except for what must stay.
    const isGone = (key: string) => isReplaced(key) || (!isEmpty(fieldIn(base, key)) && isEmpty(fieldIn(stored, key)))
    const own = isBlocked ? writes.filter((key) => !isGone(key)) : writes
    const written = union(own, undone.filter(canRestore))
    const overwritten = changed.filter((key) => written.includes(key))
    const dropped = this.#edited.filter((key) => !written.includes(key))
    const conflicts = [...lose(overwritten, 'overwritten'), ...lose(dropped, 'dropped')]
    return this.#withLogout(stored, this.#outcome(stored, written, this.#remembered(undefined, written), conflicts))
  }

  /** True if the save does nothing but clear fields. It then keeps its effect even if it is dropped. */
  get #onlyClears(): boolean {
    const { base, next } = this.#request
    return (
      this.#edited.every((key) => isCleared(fieldIn(base, key), fieldIn(next, key))) &&
      this.#writes.every((key) => isBlank(fieldIn(next, key)))
    )
  }

  /**
   * To drop a save that may be a logout would keep only its removals, so a checkout would lose both its cart and its
   * order. It wins instead, if all that must stay are removals of fields which it is not known to have used.
   */
  #mayWinInPart(stored: Data, changed: readonly string[], canRestore: (key: string) => boolean): boolean {
    const { base, next, uses } = this.#request
    // A save that has won whole may have removed a field only by undoing the request that had set it.
    const isUnusedRemoval = (key: string) =>
      !this.#reads?.includes(key) &&
      !this.#writes.includes(key) &&
      isEmpty(fieldIn(stored, key)) &&
      !this.#since.saves.some(({ save }) => save.reads === undefined && save.writes.includes(key))
    const remainderOf = (key: string) => withRemovals(fieldIn(base, key), fieldIn(next, key), fieldIn(base, key))
    const removes = this.#edited.some((key) => remainderOf(key) !== fieldIn(base, key))
    const changesMore = this.#edited.some((key) => !sameValue(remainderOf(key), fieldIn(next, key)))
    const wouldBeTorn = uses.mayLogOut && removes && changesMore
    return wouldBeTorn && changed.every((key) => canRestore(key) || isUnusedRemoval(key))
  }

  /** If the save may be a logout, adds all that it clears in the fields that its outcome leaves out. */
  #withLogout(stored: Data, outcome: SaveOutcome): SaveOutcome {
    const { base, next, uses } = this.#request
    const { save } = outcome
    const cleared = new Map<string, unknown>()
    // A save that loses the lowering of a total has removed a cart's item, which must stay with that total.
    const lowersTotal = this.#edited.some((key) =>
      takeFromOneTotal(fieldIn(base, key), fieldIn(next, key), fieldIn(stored, key)),
    )
    for (const key of uses.mayLogOut ? this.#edited : []) {
      if (lowersTotal && !isBlank(fieldIn(next, key))) continue
      const value = withRemovals(fieldIn(base, key), fieldIn(next, key), fieldIn(stored, key))
      if (!save.writes.includes(key) && value !== fieldIn(stored, key)) cleared.set(key, value)
    }
    const keys = [...cleared.keys()]
    return {
      ...outcome,
      base: withFields(outcome.base, new Map(keys.map((key) => [key, fieldIn(stored, key)]))),
      next: withFields(outcome.next, cleared),
      save: this.#remembered(save.reads && union(save.reads, keys), union(save.writes, keys)),
    }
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
    const { base, next, isAssigned } = this.#request
    if (!this.#edited.includes(key)) return false
    const was = fieldIn(base, key)
    const value = fieldIn(next, key)
    return isPlainObject(was) && (!isPlainObject(value) || isAssigned(value, was, childOf('', key)))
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

/** True if both values are states of one stored object. An object that is stored as one value has no identity. */
const isSameStoredObject = (base: object, stored: unknown): boolean =>
  isPlainObject(stored) && tokenFor(base) !== undefined && tokenFor(base) === tokenFor(stored)
