/**
 * Saves only what a request changed, so that concurrent requests merge. It keeps a snapshot of the data that the
 * request read (the "base"), and writes the differences from it. Saves run in order, and no change is applied twice,
 * even if a response is lost. The middleware and `SojournStore` both save through these functions.
 *
 * Stored objects and array elements have identities, by which concurrent edits merge. An edit in place keeps the
 * identity, and an assignment replaces it. To tell the two apart, snapshots remember which object each copy came from.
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
  /** Maps each object and array in `data` to the corresponding one in the app's session object. */
  readonly sources: ReadonlyMap<object, object>
  /** The `sources` of the previous snapshot, if this one reuses its unchanged array items. */
  readonly shared?: ReadonlyMap<object, object> | undefined
  /** True after a write with an unknown outcome. Writing its new array elements again could insert them twice. */
  readonly isInDoubt?: boolean
  /** The base (`on`) and the result (`as`) of the write that stored this data, until the next write builds on it. */
  readonly written?: { readonly on: Data; readonly as: Session } | undefined
}

export const NO_DATA: Snapshot = { data: {}, sources: new Map() }

/**
 * Copies the fields of a session object, because the request may change them while a save is waiting.
 * @param base the previous snapshot, whose unchanged array items are reused
 */
export const snapshotOf = (session: object, omittedKey?: string, base?: Snapshot): Snapshot => {
  const sources = new Map<object, object>()
  // Share items for one generation only. Otherwise, the snapshots of a long-lived WebSocket would form a chain.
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

/** The queue of one request's saves. */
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

/** Makes a write, and makes `next` the new base. Otherwise, the next save would repeat the counter increments. */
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
    // QUORUM_UNMET means that the write is stored in this region, so it counts as the base too.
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
 * @param ignoredPointer the JSON pointer of an object that is rebuilt for each request, and so never counts as assigned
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
  // Reused array items carry the identities with which they were read, and the last write may have replaced those.
  if (tracked.base.shared) tracked.base = deepCopy(tracked.base)
  const baseSnapshot = tracked.base
  const { data: base, sources, isInDoubt, written } = baseSnapshot
  if (written) copyElementIds(base, written.on, written.as.data)
  const byReference = assignedBy(
    (current) => sourceIn(next, current),
    (previous) => sources.get(previous),
  )
  const isAssigned = ignoredPointer === undefined ? byReference : ignoringPointer(byReference, ignoredPointer)
  // Not a spread, whose result would get a new V8 hidden class on each write.
  const optionsWithBase = Object.assign({}, options, { base, merge: options.merge?.length ? options.merge : undefined })
  const request = { options: optionsWithBase, isAssigned }
  const write = () =>
    replaceSession(sessions, id, next.data, isInDoubt ? withAtomicArrays(request, next.data) : request)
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
 * Gives the arrays that a request wrote the element ids under which they were stored. The request's next write can then
 * address those elements, even if other requests have changed them.
 */
const copyElementIds = (written: unknown, read: unknown, stored: unknown): void => {
  if (written === read) return
  if (isPlainObject(written) && isPlainObject(stored))
    for (const key of Object.keys(written))
      copyElementIds(written[key], isPlainObject(read) ? read[key] : undefined, stored[key])
  if (!Array.isArray(written) || !Array.isArray(stored)) return
  const idsIn = (array: unknown[]) => {
    const ids = idsOf(array)
    return matchElements(array, written, [], false).map((index) => ids[index])
  }
  const idsAsRead = Array.isArray(read) && tokenFor(read) === tokenFor(stored) ? idsIn(read) : []
  // Prefer the id that an element had when it was read. Give up unless every element gets a distinct id.
  const ids = idsIn(stored).map((id, index) => idsAsRead[index] ?? id)
  if (ids.includes(undefined) || new Set(ids).size < ids.length) return
  copyIdentity(written, stored)
  identifyElements(written, ids as string[])
}

/** Wraps `isAssigned`, so that nothing at or below the JSON pointer counts as assigned. */
const ignoringPointer = (isAssigned: IsAssigned, pointer: string): IsAssigned =>
  Object.assign(
    (current: object, previous: object, path: string) =>
      isAssigned(current, previous, path) && !`${path}/`.startsWith(`${pointer}/`),
    isAssigned,
  )

/** Returns a copy of a snapshot whose counters have their values from `source`. In a path, `*` matches any key. */
const withCounters = (snapshot: Snapshot, source: Data, counters: readonly string[]): Snapshot => {
  const sources = new Map(snapshot.sources)
  const copyPath = (data: Data, sourceData: Data, [key = '', ...rest]: readonly string[]): Data => {
    if (key !== '*') return copyField(data, sourceData, key, rest)
    return Object.keys(sourceData).reduce((result, name) => copyField(result, sourceData, name, rest), data)
  }
  const copyField = (data: Data, sourceData: Data, key: string, rest: readonly string[]): Data => {
    const [previous = {}, current] = [data[key], sourceData[key]]
    const areBothObjects = isPlainObject(previous) && isPlainObject(current)
    if (rest.length > 0 ? !areBothObjects : typeof current !== 'number') return data
    const result = { ...data, [key]: rest.length > 0 ? copyPath(previous as Data, current as Data, rest) : current! }
    if (sources.has(data)) sources.set(result, sources.get(data)!)
    return result
  }
  return { data: counters.reduce((data, path) => copyPath(data, source, keysOf(path)), snapshot.data), sources }
}

/** Ends a session, and retries if the response is lost. */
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
