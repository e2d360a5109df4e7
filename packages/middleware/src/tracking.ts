/**
 * Tracks the state of a session as one request read it (its base), and writes only the request's changes. Saves run in
 * order, and no change is applied twice, even if a response is lost. The middleware and `SojournStore` both save
 * through these functions.
 */
import { types } from 'node:util'
import {
  andThen,
  assignedBy,
  type CreateOptions,
  copyIdentity,
  type Data,
  type EndReason,
  type IsAssigned,
  identifyElements,
  idsOf,
  isPlainObject,
  isSojournError,
  keysOf,
  type MaybePromise,
  matchElements,
  mutableCopy,
  type ReplaceOptions,
  rejectOnThrow,
  type Session,
  sameValue,
  tokenFor,
  warnOnce,
} from '@sojourn/core/internal'
import { plainFields } from './plain.js'
import { type ResilientSessions, replaceSession, retryIfResponseLost, withAtomicArrays } from './sessions.js'

/** A copy of a session's data at one moment. */
export interface Snapshot {
  readonly data: Data
  /**
   * Maps each object and array in the data to its original in the session object. An object without an entry here was
   * assigned after the snapshot.
   */
  readonly sources: ReadonlyMap<object, object>
  /** The sources of the previous snapshot, if this one reuses its unchanged array items. */
  readonly shared?: ReadonlyMap<object, object> | undefined
  /** True after a write with an unknown outcome. Writing its new array elements again could insert them twice. */
  readonly isInDoubt?: boolean
  /**
   * The base (`on`) and the result (`as`) of the write that stored this data. It is kept until another write builds on
   * it.
   */
  readonly written?: { readonly on: Data; readonly as: Session } | undefined
}

export const NO_DATA: Snapshot = { data: {}, sources: new Map() }

/**
 * Copies the fields of a session object, because the request may change them while a save is waiting.
 * @param base the previous snapshot, whose unchanged array items are reused
 */
export const snapshotOf = (session: object, omittedKey?: string, base?: Snapshot): Snapshot => {
  const sources = new Map<object, object>()
  // Do not share with a base that already reuses items, or the saves of a long-lived socket would form a chain.
  const previous = base && !base.shared ? { value: base.data, sources: base.sources } : undefined
  const data = plainFields(session, (copy, original) => sources.set(copy, original), [], omittedKey, previous) as Data
  return { data, sources, shared: previous?.sources }
}

const sourceIn = ({ sources, shared }: Snapshot, object: object): object | undefined =>
  shared?.get(object) ?? sources.get(object)

/** Returns a deep copy, whose objects and arrays have no stored identities and are shared with no other snapshot. */
const deepCopy = (snapshot: Snapshot): Snapshot => {
  const sources = new Map<object, object>()
  const data = mutableCopy(snapshot.data, (copy, original) => sources.set(copy, sourceIn(snapshot, original)!))
  return { ...snapshot, data, sources, shared: undefined }
}

/** Returns true if a session object has exactly the fields and values of `base`. */
export const hasSameData = (sessionObject: object, base: Data): boolean => {
  const keys = Object.keys(sessionObject)
  return (
    keys.length === Object.keys(base).length &&
    keys.every((key) => Object.hasOwn(base, key) && sameValue((sessionObject as Data)[key], base[key]))
  )
}

/** Returns a base for data that has moved to another session, where its objects and arrays have other identities. */
export const withoutIdentities = (snapshot: Snapshot): Snapshot => ({ ...deepCopy(snapshot), written: undefined })

/**
 * Updates the fields of a session object that other requests have changed. The other fields keep their objects, because
 * the app may hold references to them.
 * @returns the new base
 */
export const refreshFields = (sessionObject: Record<string, unknown>, base: Snapshot, data: Data): Snapshot => {
  const sources = new Map<object, object>()
  const carryOverSources = (current: unknown, previous: unknown): void => {
    const original = sourceIn(base, previous as object)
    if (original === undefined) return
    sources.set(current as object, original)
    for (const [key, item] of Object.entries(current as object)) carryOverSources(item, (previous as Data)[key])
  }
  for (const key of Object.keys(base.data)) if (!Object.hasOwn(data, key)) delete sessionObject[key]
  for (const [key, value] of Object.entries(data))
    if (sameValue(value, base.data[key])) carryOverSources(value, base.data[key])
    else sessionObject[key] = mutableCopy(value, (copy, original) => sources.set(original, copy))
  return { data, sources }
}

export interface SaveOrder {
  /** The latest save, while it is running. */
  saving: Promise<void> | undefined
}

/** Runs a request's saves one at a time, because each builds on the result of the previous one. */
export const saveInOrder = (order: SaveOrder, save: () => MaybePromise<void>): MaybePromise<void> => {
  const saved = order.saving ? order.saving.then(save) : save()
  if (!types.isPromise(saved)) return
  const onSettled = () => {
    if (order.saving === saving) order.saving = undefined
  }
  const saving = saved.then(onSettled, onSettled)
  order.saving = saving
  return saved
}

/** The state of a session as one request has seen it. */
export interface Tracked {
  /** The state that the request read or last wrote, on which its next save builds. */
  base: Snapshot
  /** Called with the result of each write, even one that too few regions confirmed. */
  stored(session: Session): void
}

/** Makes a write, and uses its data as the new base. With the old base, the next save would repeat increments. */
export const writeTracked = (
  tracked: Tracked,
  next: Snapshot,
  write: () => MaybePromise<Session>,
): MaybePromise<void> => {
  const onWritten = (session: Session | undefined) => {
    tracked.base = { ...next, written: session && { on: tracked.base.data, as: session } }
    if (session) tracked.stored(session)
  }
  const result = rejectOnThrow(write)
  if (!types.isPromise(result)) return onWritten(result)
  return result.then(onWritten, (error: unknown) => {
    if (isSojournError(error, 'QUORUM_UNMET')) onWritten(error.session as Session | undefined)
    throw error
  })
}

/** Creates a session, and retries if the response is lost. @throws SESSION_EXISTS if the id is or was in use */
export const createTracked = async (
  sessions: ResilientSessions,
  tracked: Tracked,
  next: Snapshot,
  options: CreateOptions,
): Promise<void> => {
  let attempts = 0
  const create = () =>
    sessions.create(next.data, options).catch(async (error: unknown) => {
      const mayBeOwnAttempt = attempts++ > 0 && isSojournError(error, 'SESSION_EXISTS') && options.id !== undefined
      const found = mayBeOwnAttempt && (await sessions.get<Data>(options.id!))
      if (found) return found
      throw error
    })
  await writeTracked(tracked, next, () => retryIfResponseLost(create))
}

/**
 * Writes the differences between the base and `next`.
 * @param ignoredPointer the pointer of an object that is new at each request, and so never counts as assigned
 * @returns false if the session has ended or expired, or has another id, so that nothing was written
 */
export const changeTracked = (
  sessions: ResilientSessions,
  tracked: Tracked,
  id: string,
  next: Snapshot,
  options: ReplaceOptions,
  ignoredPointer?: string,
): MaybePromise<boolean> => {
  // Shared items keep the identities with which they were read, but the last write may have replaced those.
  if (tracked.base.shared) tracked.base = deepCopy(tracked.base)
  const baseSnapshot = tracked.base
  const { data: base, sources, isInDoubt, written } = baseSnapshot
  if (written) copyElementIds(base, written.on, written.as.data)
  const byReference = assignedBy(
    (current) => sourceIn(next, current),
    (previous) => sources.get(previous),
  )
  const isAssigned = ignoredPointer === undefined ? byReference : ignoringPointer(byReference, ignoredPointer)
  // Not a spread: one that gains fields would get a new hidden class on each write.
  const optionsWithBase = Object.assign({}, options, { base, merge: options.merge?.length ? options.merge : undefined })
  const replacing = { options: optionsWithBase, isAssigned }
  const write = () =>
    replaceSession(sessions, id, next.data, isInDoubt ? withAtomicArrays(replacing, next.data) : replacing)
  const result = andThen(writeTracked(tracked, next, write), () => true)
  if (!types.isPromise(result)) return result
  return result.catch((error: unknown) => {
    if (isSojournError(error, 'SESSION_NOT_FOUND')) return false
    // A later save will write the fields again, but must not repeat increments that may have been applied.
    if (isSojournError(error) && error.mayHaveApplied && tracked.base === baseSnapshot)
      tracked.base = { ...withCounters(tracked.base, next.data, options.counters ?? []), isInDoubt: true }
    throw error
  })
}

/**
 * Copies the element ids of the stored arrays to those that a request has written, so that its next write finds their
 * elements, even those that other requests have changed.
 */
const copyElementIds = (written: unknown, read: unknown, stored: unknown): void => {
  if (written === read) return
  if (isPlainObject(written) && isPlainObject(stored))
    for (const key of Object.keys(written))
      copyElementIds(written[key], isPlainObject(read) ? read[key] : undefined, stored[key])
  if (!Array.isArray(written) || !Array.isArray(stored)) return
  const idsIn = (array: unknown[]) => {
    const ids = idsOf(array)
    return matchElements(array, written, [], false).map((at) => ids[at])
  }
  const idsAsRead = Array.isArray(read) && tokenFor(read) === tokenFor(stored) ? idsIn(read) : []
  const ids = idsIn(stored).map((id, index) => idsAsRead[index] ?? id)
  if (ids.includes(undefined) || new Set(ids).size < ids.length) return
  copyIdentity(written, stored)
  identifyElements(written, ids as string[])
}

/** Returns the same rule, except that nothing at or below the pointer counts as assigned. */
const ignoringPointer = (isAssigned: IsAssigned, pointer: string): IsAssigned =>
  Object.assign(
    (current: object, previous: object, path: string) =>
      isAssigned(current, previous, path) && !`${path}/`.startsWith(`${pointer}/`),
    isAssigned,
  )

/** Returns a copy of a snapshot whose counters have their values from `source`. */
const withCounters = (snapshot: Snapshot, source: Data, counters: readonly string[]): Snapshot => {
  const sources = new Map(snapshot.sources)
  const copy = (data: Data, other: Data, [key = '', ...rest]: readonly string[]): Data => {
    if (key !== '*') return copyField(data, other, key, rest)
    return Object.keys(other).reduce((result, name) => copyField(result, other, name, rest), data)
  }
  const copyField = (data: Data, other: Data, key: string, rest: readonly string[]): Data => {
    const [previous = {}, current] = [data[key], other[key]]
    const isDeeper = isPlainObject(previous) && isPlainObject(current)
    if (rest.length > 0 ? !isDeeper : typeof current !== 'number') return data
    const result = { ...data, [key]: rest.length > 0 ? copy(previous as Data, current as Data, rest) : current! }
    if (sources.has(data)) sources.set(result, sources.get(data)!)
    return result
  }
  return { data: counters.reduce((data, path) => copy(data, source, keysOf(path)), snapshot.data), sources }
}

export const endTracked = async (sessions: ResilientSessions, id: string, reason: EndReason): Promise<void> => {
  await retryIfResponseLost(() => sessions.end(id, { reason }))
}

const DROP_MESSAGES = {
  ended: 'a request changed a session that had expired, or that a logout or a login had ended since it was read',
  away: 'a request changed its session while the store was away (guestsWhenAway)',
  displaced:
    "a request without the browser's session, such as a post from another site, wrote as a visitor. The browser has kept its own session. To replace it, call regenerate()",
  late: 'a request needed a new cookie after its headers had left: it logged in, or kept data for a visitor. Change the session before the response begins',
} as const

/** The reason why the changes of a request were dropped although it got a response. */
export type DropReason = keyof typeof DROP_MESSAGES

export const reportDrop = (reason: DropReason, onDropped: ((reason: DropReason) => void) | undefined): void => {
  warnOnce(
    `SOJOURN_DROPPED_${reason.toUpperCase()}`,
    `changes were dropped: ${DROP_MESSAGES[reason]}. onDropped reports each case`,
  )
  onDropped?.(reason)
}
