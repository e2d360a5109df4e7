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
 *   a page view that only keeps books     is left out. The others have changed all its fields, and more.
 *   a save that would undo the first kind is refused, and its request fails. Without `subject`, any removal may be a logout.
 *   any other save                        wins with its whole session, as in Redis.
 *
 * Do not add an exception for a pair in which the other request had better lose: it would guess what a field means.
 *
 * All this concerns only the *ordered* fields ({@link orderedFields}). The others merge, unless the save is refused.
 */
import type { Conflict } from './conflict.js'
import { slotsOf, withFields } from './deferred.js'
import { MIDDLEWARE_KEYS } from './edit.js'
import { type IsAssigned, isContainer } from './identity.js'
import { differInText, textIn } from './json-text.js'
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

/**
 * Stands among a request's reads if the app has serialized its session, and has changed it afterwards. The app may have
 * decided from that copy, so it counts as a read of every field. But if all overlapping requests have done that, it is
 * taken for a logger, which would otherwise make every overlap a conflict.
 */
export const SERIALIZED = 'toJSON'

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
  /** True for a logout, and if the app has no `subject`, so that any removal may be one. */
  readonly mayLogOut: boolean
  /** True if the request's method is GET or HEAD. */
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
  readonly isPageView: boolean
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
  const differs = (key: string) => differInText(was[key], is[key]) || !sameValue(before[key], after[key])
  for (const key of Object.keys(is))
    if (!Object.hasOwn(was, key) || (was[key] !== is[key] && differs(key))) changed.push(key)
  for (const key of Object.keys(was)) if (!Object.hasOwn(is, key)) changed.push(key)
  return changed
}

/** True for the values with which apps take something away, as in `user = null` or `isLoggedIn = false`. */
const isBlank = (value: unknown): boolean => value === undefined || value === null || value === false || value === ''

/**
 * True for two objects that differ from `base` and from each other as two other users do. Neither keeps any of its values
 * but flags, both give one key a new value, and each lacks a key that the other has.
 */
const areRivals = (base: Data, a: Data, b: Data): boolean => {
  const keys = Object.keys(base)
  const has = (object: Data, key: string) => !isBlank(fieldIn(object, key))
  const isRivalOf = (one: Data, other: Data) =>
    keys.some((key) => !Object.hasOwn(one, key) && has(other, key)) &&
    keys.every((key) => typeof base[key] === 'boolean' || !sameValue(base[key], fieldIn(one, key)))
  const isContested = (key: string) => has(a, key) && has(b, key) && !sameValue(a[key], b[key])
  return isRivalOf(a, b) && isRivalOf(b, a) && keys.some(isContested)
}

/**
 * True if `kept` has a value, at any depth, that has been removed between `base` and `changed`.
 * @param sparesRivals true to see no removal between {@link areRivals}
 */
const keepsRemoved = (base: unknown, changed: unknown, kept: unknown, sparesRivals = false): boolean => {
  if (isBlank(base) || isBlank(kept)) return false
  if (!isPlainObject(base) || !isPlainObject(changed) || !isPlainObject(kept)) return isBlank(changed)
  if (sparesRivals && areRivals(base as Data, changed as Data, kept as Data)) return false
  return Object.keys(base).some((key) =>
    keepsRemoved(base[key], fieldIn(changed, key), fieldIn(kept, key), sparesRivals),
  )
}

/**
 * True if `changed` differs from `base` at some depth at which `own` does not, or at which `own` only gives a default.
 * @param isBetweenViews true if both come from page views. Of two that each add a value, such as an OAuth state, the
 * browser uses the later. So only an empty value is then a default, and the other's new keys are not more
 */
const changesMore = (base: unknown, changed: unknown, own: unknown, isBetweenViews: boolean): boolean => {
  if (!isContainer(own) || !(isContainer(base) || isContainer(changed))) {
    const isDefault = base === undefined && (!isBetweenViews || !own)
    return (isDefault || sameValue(base, own)) && !sameValue(base, changed) && !sameValue(own, changed)
  }
  const was = isContainer(base) ? base : {}
  const other = isContainer(changed) ? changed : {}
  const sparesAdditions = isBetweenViews && Object.keys(own).some((key) => !Object.hasOwn(was, key))
  const isSpared = (key: string) => sparesAdditions && !Object.hasOwn(was, key) && !Object.hasOwn(own, key)
  return Object.keys({ ...was, ...other }).some(
    (key) => !isSpared(key) && changesMore(fieldIn(was, key), fieldIn(other, key), fieldIn(own, key), isBetweenViews),
  )
}

/** True if a request has put another value in place of a field's object. */
export const replacesObject = (key: string, base: Data, next: Data, isAssigned: IsAssigned): boolean => {
  // A text has an identity as its value does, and need not be decoded.
  const [was, value] = [base, next].map((data) => {
    const slot = fieldIn(slotsOf(data), key)
    return textIn(slot) === undefined ? fieldIn(data, key) : slot
  })
  return isObject(was) && (!isObject(value) || isAssigned(value, was, childOf('', key)))
}

const isObject = (valueOrText: unknown): valueOrText is object =>
  isPlainObject(valueOrText) || textIn(valueOrText)?.[0] === '{'

/** Names of top-level fields. A session may have tens of thousands, so no list of them is searched. */
type Keys = ReadonlySet<string>

const NO_KEYS: Keys = new Set()

const overlaps = (keys: readonly string[], others: Keys): boolean => keys.some((key) => others.has(key))

const writesOf = (saves: CommitsSinceRead['saves']): Keys => new Set(saves.flatMap(({ save }) => save.writes))

const only = (keys: Keys, passes: (key: string) => boolean): Keys => new Set(keys.values().filter(passes))

/** One save, with what has happened to its session since its request read it. */
export class OverlappingSave {
  readonly #request: RequestSave
  readonly #since: CommitsSinceRead
  /** The ordered fields that the request has changed. */
  readonly #edited: Keys
  readonly #writes: Keys
  readonly #reads: Keys | undefined
  /** The ordered fields in which the request has put another value in place of an object. */
  readonly #replaced: Keys
  /** False if a serialization is taken for a logger's ({@link SERIALIZED}). */
  readonly #heedsSerializations: boolean

  constructor(request: RequestSave, since: CommitsSinceRead) {
    const { base, next, uses, isOrdered, isAssigned, compared } = request
    const changed = compared?.changed ?? changedFields(base, next)
    const edited = changed.filter(isOrdered)
    // A request that has changed nothing has no place in the order, even if its middleware saves it.
    const isIdle = !uses.prevails && changed.every(isBookkeeping)
    this.#request = request
    this.#since = since
    this.#edited = new Set(edited)
    this.#writes = isIdle ? NO_KEYS : new Set(edited.concat(uses.assigns.filter(isOrdered)))
    // A change without an assignment is an edit or a deletion, and both depend on what the field held.
    const unassigned = edited.filter((key) => !uses.assigns.includes(key))
    const hasEffect = uses.prevails || this.#writes.size > 0
    this.#reads = hasEffect ? uses.reads && new Set(uses.reads.filter(isOrdered).concat(unassigned)) : NO_KEYS
    this.#heedsSerializations =
      !this.#reads?.has(SERIALIZED) ||
      since.saves.some(({ save }) => save.writes.length > 0 && save.reads?.includes(SERIALIZED) === false)
    const replaced =
      compared?.replaced.filter((key) => this.#edited.has(key)) ??
      edited.filter((key) => replacesObject(key, base, next, isAssigned))
    this.#replaced = replaced.length === 0 ? NO_KEYS : new Set(replaced)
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
    const changed: Keys = new Set(changedFields(this.#request.base, stored).filter(this.#request.isOrdered))
    // The changed fields that no remembered save has written.
    const unexplained = changed.difference(writesOf(this.#since.saves))
    if (this.#request.uses.precedesLogin) return this.#beforeLogin(stored, changed, unexplained)
    if (!changed.values().some((key) => this.#hasRead(key)))
      return this.#outcome(stored, this.#writes, this.#remembered(this.#reads, this.#writes))
    return this.#beforeOthers(stored, unexplained) ?? this.#insteadOfOthers(stored, changed, unexplained)
  }

  #isUsed(key: string): boolean {
    return this.#hasRead(key) || this.#writes.has(key)
  }

  #hasRead(key: string): boolean {
    const reads = this.#reads
    return reads === undefined || reads.has(key) || (this.#heedsSerializations && reads.has(SERIALIZED))
  }

  /**
   * Puts the save directly after the commit that it has read, if that is possible.
   * @param unexplained the fields that no remembered save has changed. Their writer counts as having read them
   */
  #beforeOthers(stored: Data, unexplained: Keys): SaveOutcome | undefined {
    const { saves, readSequence, isComplete } = this.#since
    const writes = this.#writes
    const placeOf = ({ sequence, save }: (typeof saves)[number]) => save.follows ?? sequence
    const own = saves.filter(({ isOwn }) => isOwn)
    const others = saves.filter(({ isOwn }) => !isOwn)
    // A save that was committed since the read may itself have been put further back.
    const earlier = others.filter((other) => placeOf(other) < readSequence)
    const later = others.filter((other) => placeOf(other) >= readSequence)
    // The request's earlier saves move with this one, which they cannot if they have overwritten another's field.
    const isHeldBack = own.some((mine) =>
      overlaps(mine.save.writes, writesOf(others.filter((other) => placeOf(other) < placeOf(mine)))),
    )
    if (!isComplete || isHeldBack || !writes.isDisjointFrom(unexplained)) return undefined
    const isAffected = (key: string) => writes.has(key) || (this.#heedsSerializations && key === SERIALIZED)
    if (later.some(({ save }) => save.reads?.some(isAffected) ?? true)) return undefined
    if (earlier.some(({ save }) => save.writes.some((key) => this.#hasRead(key)))) return undefined
    const save =
      own.length > 0 ? this.#remembered(undefined, writes) : this.#remembered(this.#reads, writes, readSequence)
    return this.#outcome(stored, writes.difference(writesOf(later)), save)
  }

  /** Puts the save before all that the user has done since the login. Earlier changes must not concern it at all. */
  #beforeLogin(stored: Data, changed: Keys, unexplained: Keys): SaveOutcome | SaveRefusal {
    const outdated = unexplained.values().find((key) => this.#isUsed(key))
    const outcome = outdated === undefined ? this.#beforeOthers(stored, unexplained) : undefined
    const [shared = ''] = outdated === undefined ? this.#writes.union(changed) : [outdated]
    return outcome ?? { undoes: undefined, shared, option: 'lock' }
  }

  /** No order exists, so either the save's whole session stays, or nothing of it. */
  #insteadOfOthers(stored: Data, changed: Keys, unexplained: Keys): SaveOutcome | SaveRefusal {
    const writes = this.#writes
    // Writes of the session API and of other regions stay, unless the save writes the same field.
    const undone = this.#since.isComplete ? changed.difference(unexplained.difference(writes)) : changed
    const takenAway = this.#takenAway(stored, changed)
    const obstacles = this.#mustStay(stored, undone, takenAway)
    const lose = (keys: Keys, kind: Conflict['kind']) =>
      [...keys].flatMap((key) => this.#conflictAt(key, kind, stored, changed))
    if (!this.#request.uses.prevails) {
      const undoesMore = () =>
        obstacles.size > 0 || !undone.isSubsetOf(writes) || this.#undoesMoreInside(stored, undone)
      if (this.#keepsBooks(stored, changed) && undoesMore())
        return this.#outcome(stored, NO_KEYS, this.#remembered(NO_KEYS, NO_KEYS), lose(this.#edited, 'dropped'))
      if (obstacles.size > 0) return this.#refusal(changed, obstacles)
    }
    // Only a save that prevails can have obstacles here.
    const written = writes.difference(takenAway).union(undone.difference(obstacles))
    const overwritten = changed.intersection(written)
    const conflicts = [...lose(overwritten, 'overwritten'), ...lose(this.#edited.difference(written), 'dropped')]
    return this.#outcome(stored, written, this.#remembered(undefined, written), conflicts)
  }

  /**
   * True for a page view that has changed only fields which the others have changed, too, as with `lastSeen`. Without
   * `subject`, one that removes something may be a logout by a link. One that only has another user is none.
   */
  #keepsBooks(stored: Data, changed: Keys): boolean {
    const { base, next, uses } = this.#request
    const removes = (key: string) => keepsRemoved(fieldIn(base, key), fieldIn(next, key), fieldIn(stored, key), true)
    const mayBeLogout = () => uses.mayLogOut && this.#edited.values().some(removes)
    return uses.isPageView === true && this.#edited.isSubsetOf(changed) && !mayBeLogout()
  }

  /** True if the others have changed more inside one of these fields, as when a page view only sets `cart.viewedAt`. */
  #undoesMoreInside(stored: Data, changed: Keys): boolean {
    const { base, next } = this.#request
    const { saves, hasOtherWrites } = this.#since
    const areViews = !hasOtherWrites && saves.every(({ save }) => save.isPageView)
    return changed
      .values()
      .some((key) => changesMore(fieldIn(base, key), fieldIn(stored, key), fieldIn(next, key), areViews))
  }

  /** Returns the fields in which the request's value would bring back something that has been removed or replaced since. */
  #takenAway(stored: Data, changed: Keys): Keys {
    const { base, next, uses } = this.#request
    const { saves, hasOtherWrites, isComplete } = this.#since
    // With `subject`, a logout ends the session or prevails. So a removal by any other request is an ordinary change.
    if (!uses.mayLogOut && !uses.prevails && !hasOtherWrites && isComplete) return NO_KEYS
    const removed = only(changed, (key) => keepsRemoved(fieldIn(base, key), fieldIn(stored, key), fieldIn(next, key)))
    const replaced = new Set(saves.flatMap(({ save, isOwn }) => (isOwn ? [] : save.replaced)))
    return removed.union(replaced.intersection(changed).difference(this.#replaced))
  }

  /** Returns those of the changed fields in which a save that wins whole may not put its own value. */
  #mustStay(stored: Data, changed: Keys, takenAway: Keys): Keys {
    const { base, next, uses } = this.#request
    const { saves, hasOtherWrites, isComplete } = this.#since
    const prevailing = writesOf(saves.filter(({ save, isOwn }) => !isOwn && save.prevails))
    // If the owner does not know who has changed a field, or how, only an assignment may undo that.
    const needsAssignment = (hasOtherWrites || !isComplete) && !uses.prevails
    const isAssigned = (key: string) => this.#writes.has(key) && (!isPlainObject(base[key]) || this.#replaced.has(key))
    const isProtected = (key: string) =>
      takenAway.has(key) || prevailing.has(key) || (needsAssignment && !isAssigned(key))
    // An equal value undoes nothing. So a save that is repeated, because its answer was lost, is not refused.
    return only(changed, (key) => isProtected(key) && !sameValue(fieldIn(next, key), fieldIn(stored, key)))
  }

  /** Explains a refusal. The best remedy is to declare a field that both sides change by the way, such as `lastSeen`. */
  #refusal(changed: Keys, obstacles: Keys): SaveRefusal {
    const [undoes] = obstacles
    const read = [...changed].filter((key) => this.#hasRead(key))
    const contested = read.find((key) => this.#edited.has(key) && !obstacles.has(key))
    if (contested !== undefined) return { undoes, shared: contested, option: 'merge' }
    return { undoes, shared: this.#hasRead(undoes!) ? undoes! : read[0]!, option: 'lock' }
  }

  /** Describes the loss of one side's edit of a field. Equal results lose nothing, unless both sides may have counted. */
  #conflictAt(key: string, kind: Conflict['kind'], stored: Data, changed: Keys): Conflict[] {
    const own = fieldIn(this.#request.next, key)
    const isContested = this.#edited.has(key) && changed.has(key)
    const mayCount =
      typeof own === 'number' || (typeof own === 'object' && own !== null && Object.hasOwn(this.#request.base, key))
    const isCounted = isContested && mayCount && this.#hasRead(key)
    if (!isCounted && sameValue(own, fieldIn(stored, key))) return []
    // No declaration of a field helps if only one side has changed it.
    return [{ pointer: childOf('', key), kind, ...(!isContested && { option: 'lock' }) }]
  }

  #remembered(reads: Keys | undefined, writes: Keys, follows?: number): OrderedSave {
    const replaced = [...this.#replaced].filter((key) => writes.has(key))
    const { prevails, isPageView = false } = this.#request.uses
    return { reads: reads && [...reads], writes: [...writes], replaced, prevails, isPageView, follows }
  }

  /** Returns the write that gives these fields the request's values, and leaves all other ordered fields alone. */
  #outcome(stored: Data, written: Keys, save: OrderedSave, conflicts: Conflict[] = []): SaveOutcome {
    const { base, next, uses } = this.#request
    const omitted = Array.from(this.#edited.difference(written), (key) => [key, undefined] as const)
    const current = Array.from(written, (key) => [key, fieldIn(stored, key)] as const)
    return {
      base: withFields(base, new Map([...omitted, ...current])),
      next: withFields(next, new Map(omitted)),
      save,
      request: uses.request,
      conflicts,
    }
  }
}
