/**
 * Tracks the state of a session that one request has read, and writes its changes: in order, and once, even if an
 * answer is lost. The middleware and `SojournStore` both save through it.
 */
import { types } from 'node:util'
import {
  andThen,
  assignedBy,
  attempt,
  type CreateOptions,
  type Data,
  type EndReason,
  type IsAssigned,
  identifyAs,
  identifyElements,
  idsOf,
  isPlainObject,
  isSojournError,
  keysOf,
  type MaybePromise,
  matchElements,
  type ReplaceOptions,
  type Session,
  sameValue,
  thaw,
  tokenFor,
  warnOnce,
} from '@sojourn/core/internal'
import { plainFields } from './plain.js'
import { repeatLost, replaceSession, type SessionCalls, writingArraysWhole } from './sessions.js'

/** The data of a session at one time. */
export interface Snapshot {
  readonly data: Data
  /** The request's own object for each object and array of the data. One that is not among them was assigned since. */
  readonly sources: ReadonlyMap<object, object>
  /** The sources of the previous data, if this data shares its unchanged items. */
  readonly shared?: ReadonlyMap<object, object> | undefined
  /** True after a write that may have been made. Writing its new elements again could insert them twice. */
  readonly isInDoubt?: boolean
  /** Set by the write of this data, until another write builds on it. */
  readonly written?: { readonly on: Data; readonly as: Session } | undefined
}

export const NO_DATA: Snapshot = { data: {}, sources: new Map() }

/**
 * Copies the fields of a session object, because the request may change them while a save waits.
 * @param base the items of its arrays need no copy if they are unchanged
 */
export const snapshotOf = (session: object, leftOut?: string, base?: Snapshot): Snapshot => {
  const sources = new Map<object, object>()
  // Otherwise, the saves of a socket would form a chain.
  const previous = base && !base.shared ? { value: base.data, sources: base.sources } : undefined
  const data = plainFields(session, (copy, own) => sources.set(copy, own), [], leftOut, previous) as Data
  return { data, sources, shared: previous?.sources }
}

const sourceIn = ({ sources, shared }: Snapshot, object: object): object | undefined =>
  shared?.get(object) ?? sources.get(object)

/** A copy whose objects and arrays have no identities, and belong to no other data. */
const unshared = (snapshot: Snapshot): Snapshot => {
  const sources = new Map<object, object>()
  const data = thaw(snapshot.data, (copy, original) => sources.set(copy, sourceIn(snapshot, original)!))
  return { ...snapshot, data, sources, shared: undefined }
}

/** True if the fields of a session object are those of the data. */
export const isSame = (held: object, base: Data): boolean => {
  const keys = Object.keys(held)
  return (
    keys.length === Object.keys(base).length &&
    keys.every((key) => Object.hasOwn(base, key) && sameValue((held as Data)[key], base[key]))
  )
}

/** A base for data that has moved to another session, in which its objects and arrays have other identities. */
export const withoutIdentities = (snapshot: Snapshot): Snapshot => ({ ...unshared(snapshot), written: undefined })

/**
 * Gives a session object the fields that other requests have changed. The rest stays, because the app may hold it.
 * @returns the new base
 */
export const refreshed = (held: Record<string, unknown>, base: Snapshot, data: Data): Snapshot => {
  const sources = new Map<object, object>()
  const keep = (is: unknown, was: unknown): void => {
    const own = sourceIn(base, was as object)
    if (own === undefined) return
    sources.set(is as object, own)
    for (const [key, item] of Object.entries(is as object)) keep(item, (was as Data)[key])
  }
  for (const key of Object.keys(base.data)) if (!Object.hasOwn(data, key)) delete held[key]
  for (const [key, value] of Object.entries(data))
    if (sameValue(value, base.data[key])) keep(value, base.data[key])
    else held[key] = thaw(value, (copy, original) => sources.set(original, copy))
  return { data, sources }
}

export interface SaveOrder {
  /** The last save, while it runs. */
  saving: Promise<void> | undefined
}

/** Runs the saves of a request one after the other, because each builds on the result of the previous one. */
export const saveInOrder = (order: SaveOrder, save: () => MaybePromise<void>): MaybePromise<void> => {
  const saved = order.saving ? order.saving.then(save) : save()
  if (!types.isPromise(saved)) return
  const over = () => {
    if (order.saving === saving) order.saving = undefined
  }
  const saving = saved.then(over, over)
  order.saving = saving
  return saved
}

/** A request's knowledge of a session. */
export interface Tracked {
  /** The state that it read or last wrote, on which its next save builds. */
  base: Snapshot
  /** Called with the result of each write, also of one that too few regions confirmed. */
  stored(session: Session): void
}

/** Makes a write, and builds on it from now on. With the previous base, the next save would count increments again. */
export const writeTracked = (
  tracked: Tracked,
  next: Snapshot,
  write: () => MaybePromise<Session>,
): MaybePromise<void> => {
  const written = (session: Session | undefined) => {
    tracked.base = { ...next, written: session && { on: tracked.base.data, as: session } }
    if (session) tracked.stored(session)
  }
  const made = attempt(write)
  if (!types.isPromise(made)) return written(made)
  return made.then(written, (error: unknown) => {
    if (isSojournError(error, 'QUORUM_UNMET')) written(error.session as Session | undefined)
    throw error
  })
}

/** @throws SESSION_EXISTS if another session has the id, or has had it */
export const createTracked = async (
  sessions: SessionCalls,
  tracked: Tracked,
  next: Snapshot,
  options: CreateOptions,
): Promise<void> => {
  let attempts = 0
  const create = () =>
    sessions.create(next.data, options).catch(async (error: unknown) => {
      const isOwn = attempts++ > 0 && isSojournError(error, 'SESSION_EXISTS') && options.id !== undefined
      const found = isOwn && (await sessions.get<Data>(options.id!))
      if (found) return found
      throw error
    })
  await writeTracked(tracked, next, () => repeatLost(create))
}

/**
 * Writes the differences from the base.
 * @param unowned the pointer of an object that is new at each request, and so never counts as assigned
 * @returns false if the session has ended or expired, or has another id, so that nothing was written
 */
export const changeTracked = (
  sessions: SessionCalls,
  tracked: Tracked,
  id: string,
  next: Snapshot,
  options: ReplaceOptions,
  unowned?: string,
): MaybePromise<boolean> => {
  // Shared items have the identities with which they were read, and the last write may have replaced them.
  if (tracked.base.shared) tracked.base = unshared(tracked.base)
  const before = tracked.base
  const { data: base, sources, isInDoubt, written } = before
  if (written) identifyWritten(base, written.on, written.as.data)
  const byReference = assignedBy(
    (is) => sourceIn(next, is),
    (was) => sources.get(was),
  )
  const isAssigned = unowned === undefined ? byReference : except(byReference, unowned)
  // A spread that gains fields would get a new hidden class at each write.
  const based = Object.assign({}, options, { base, merge: options.merge?.length ? options.merge : undefined })
  const how = { options: based, isAssigned }
  const write = () => replaceSession(sessions, id, next.data, isInDoubt ? writingArraysWhole(how, next.data) : how)
  const made = andThen(writeTracked(tracked, next, write), () => true)
  if (!types.isPromise(made)) return made
  return made.catch((error: unknown) => {
    if (isSojournError(error, 'SESSION_NOT_FOUND')) return false
    // A later save writes the fields again. It must not repeat increments that may have been made.
    if (isSojournError(error) && error.mayHaveApplied && tracked.base === before)
      tracked.base = { ...withCounters(tracked.base, next.data, options.counters ?? []), isInDoubt: true }
    throw error
  })
}

/**
 * Gives the arrays that a request has written the identities of the stored ones, so that its next write finds their
 * elements, even those that others have changed.
 */
const identifyWritten = (written: unknown, read: unknown, stored: unknown): void => {
  if (written === read) return
  if (isPlainObject(written) && isPlainObject(stored))
    for (const key of Object.keys(written))
      identifyWritten(written[key], isPlainObject(read) ? read[key] : undefined, stored[key])
  if (!Array.isArray(written) || !Array.isArray(stored)) return
  const idsIn = (array: unknown[]) => {
    const ids = idsOf(array)
    return matchElements(array, written, [], false).map((at) => ids[at])
  }
  const earlier = Array.isArray(read) && tokenFor(read) === tokenFor(stored) ? idsIn(read) : []
  const ids = idsIn(stored).map((id, index) => earlier[index] ?? id)
  if (ids.includes(undefined) || new Set(ids).size < ids.length) return
  identifyAs(written, stored)
  identifyElements(written, ids as string[])
}

/** The same rule, but nothing at or below the pointer counts as assigned. */
const except = (isAssigned: IsAssigned, pointer: string): IsAssigned =>
  Object.assign(
    (is: object, was: object, path: string) => isAssigned(is, was, path) && !`${path}/`.startsWith(`${pointer}/`),
    isAssigned,
  )

/** A copy of a snapshot whose counters have the values of other data. */
const withCounters = (snapshot: Snapshot, counted: Data, counters: readonly string[]): Snapshot => {
  const sources = new Map(snapshot.sources)
  const copy = (data: Data, other: Data, [key = '', ...rest]: readonly string[]): Data => {
    if (key !== '*') return copyField(data, other, key, rest)
    return Object.keys(other).reduce((made, name) => copyField(made, other, name, rest), data)
  }
  const copyField = (data: Data, other: Data, key: string, rest: readonly string[]): Data => {
    const [was = {}, is] = [data[key], other[key]]
    const isDeeper = isPlainObject(was) && isPlainObject(is)
    if (rest.length > 0 ? !isDeeper : typeof is !== 'number') return data
    const made = { ...data, [key]: rest.length > 0 ? copy(was as Data, is as Data, rest) : is! }
    if (sources.has(data)) sources.set(made, sources.get(data)!)
    return made
  }
  return { data: counters.reduce((data, path) => copy(data, counted, keysOf(path)), snapshot.data), sources }
}

export const endTracked = async (sessions: SessionCalls, id: string, reason: EndReason): Promise<void> => {
  await repeatLost(() => sessions.end(id, { reason }))
}

const DROPS = {
  ended: 'a request changed a session that had expired, or that a logout or a login had ended since it was read',
  away: 'a request changed its session while the store was away (guestsWhenAway)',
  displaced:
    "a request without the browser's session, such as a post from another site, wrote as a guest. The browser has kept its own session. To replace it, call regenerate()",
  late: 'a request needed a new cookie after its headers had left: it logged in, or kept data for a guest. Change the session before the response begins',
} as const

/** The reason why the changes of an answered request are lost. */
export type DropReason = keyof typeof DROPS

export const reportDrop = (reason: DropReason, onDropped: ((reason: DropReason) => void) | undefined): void => {
  warnOnce(
    `SOJOURN_DROPPED_${reason.toUpperCase()}`,
    `changes were dropped: ${DROPS[reason]}. onDropped reports each case`,
  )
  onDropped?.(reason)
}
