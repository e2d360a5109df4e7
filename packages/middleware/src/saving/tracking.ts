/**
 * Saves only what a request changed, so that concurrent requests merge: the differences from its base (snapshot.ts).
 * Saves run in order, and no change is applied twice, even if a response is lost. The middleware and `SojournStore` both
 * save through these functions.
 */
import { types } from 'node:util'
import {
  andThen,
  type CreateOptions,
  type Data,
  type EndReason,
  type IsAssigned,
  isPlainObject,
  isSojournError,
  keysOf,
  type MaybePromise,
  type ReplaceOptions,
  rejectOnThrow,
  type Session,
  sameValue,
  warnOnce,
  withFields,
} from '@sojourn/core/internal'
import { writesAllFields } from '../locks/lockable.js'
import { asStored, assignedBetween, fieldOf, type Snapshot, Sources } from '../snapshots/snapshot.js'
import {
  getSession,
  type ResilientSessions,
  replaceSession,
  retryIfResponseLost,
  withAtomicArrays,
} from '../store/store-calls.js'
import { type SubjectOf, subjectIn } from './subject.js'

/** The queue of one request's saves. */
export interface SaveOrder {
  /** The latest save, while it is running. */
  saving: Promise<void> | undefined
}

/** Runs a request's saves one at a time, because each builds on the result of the previous one. */
export const saveInOrder = <T>(order: SaveOrder, save: () => MaybePromise<T>): MaybePromise<T> => {
  const saved = order.saving ? order.saving.then(save) : save()
  if (!types.isPromise(saved)) return saved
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
    tracked.base = { data: next.data, sources: next.sources, written: session && { on: tracked.base, as: session } }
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

/** The first state of a session that succeeds a stored one at a login. */
export interface FirstState {
  /** The data to create it with. */
  readonly data: Data
  /** The request's part of that. Unless it is the whole snapshot, an ordinary save must merge the rest afterwards. */
  readonly written: Snapshot
}

/**
 * Combines the data of a login with the changes that other requests have made to the stored session. A field that both
 * have changed is left to the second save. Returns undefined if the same user was logged in and that session has ended,
 * because a step-up or a refresh must not undo a logout.
 */
export const successorOf = async (
  sessions: ResilientSessions,
  id: string,
  [base, next]: readonly [Snapshot, Snapshot],
  { subject, atomic }: { readonly subject?: SubjectOf | undefined; readonly atomic?: readonly string[] | undefined },
): Promise<FirstState | undefined> => {
  const previousUser = subjectIn(base.data, subject)
  if (previousUser !== undefined && previousUser !== subjectIn(next.data, subject)) return ownSuccessor(next)
  const stored = (await getSession(sessions, id))?.data
  if (stored === undefined) return previousUser === undefined ? ownSuccessor(next) : undefined
  if (writesAllFields(sessions, atomic)) return ownSuccessor(next)
  const [theirs, postponed, sources] = [new Map(), new Map(), new Sources(next.sources)]
  for (const key of Object.keys({ ...base.data, ...stored })) {
    const was = fieldOf(base.data, key)
    if (sameValue(was, fieldOf(stored, key))) continue
    theirs.set(key, fieldOf(stored, key))
    if (sameValue(was, fieldOf(next.data, key))) continue
    postponed.set(key, was)
    sources.inherit(was, was, base.sources)
  }
  const written = postponed.size === 0 ? next : { data: withFields(next.data, postponed), sources }
  return { data: withFields(next.data, theirs), written }
}

export const ownSuccessor = (next: Snapshot): FirstState => ({ data: next.data, written: next })

/** Creates a session, and retries if the response is lost. @throws SESSION_EXISTS if the id is or was in use */
export const createTracked = async (
  sessions: ResilientSessions,
  tracked: Tracked,
  { data, written }: FirstState,
  options: CreateOptions,
): Promise<void> => {
  let attempts = 0
  const create = () =>
    sessions.create(data, options).catch(async (error: unknown) => {
      const mayBeOwnAttempt = attempts++ > 0 && isSojournError(error, 'SESSION_EXISTS') && options.id !== undefined
      const found = mayBeOwnAttempt && (await sessions.get<Data>(options.id!))
      if (found) return found
      throw error
    })
  await writeTracked(tracked, written, () => retryIfResponseLost(create))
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
  tracked.base = asStored(tracked.base)
  const baseSnapshot = tracked.base
  const { data: base, isInDoubt } = baseSnapshot
  const byReference = assignedBetween(baseSnapshot, next)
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

/** Wraps `isAssigned`, so that nothing at or below the JSON pointer counts as assigned. */
const ignoringPointer = (isAssigned: IsAssigned, pointer: string): IsAssigned =>
  Object.assign(
    (current: object, previous: object, path: string) =>
      isAssigned(current, previous, path) && !`${path}/`.startsWith(`${pointer}/`),
    isAssigned,
  )

/** Returns a copy of a snapshot whose counters have their values from `source`. In a path, `*` matches any key. */
const withCounters = (snapshot: Snapshot, source: Data, counters: readonly string[]): Snapshot => {
  const sources = new Sources(snapshot.sources)
  const copyPath = (data: Data, sourceData: Data, [key = '', ...rest]: readonly string[]): Data => {
    if (key !== '*') return copyField(data, sourceData, key, rest)
    return Object.keys(sourceData).reduce((result, name) => copyField(result, sourceData, name, rest), data)
  }
  const copyField = (data: Data, sourceData: Data, key: string, rest: readonly string[]): Data => {
    const [previous = {}, current] = [data[key], sourceData[key]]
    const areBothObjects = isPlainObject(previous) && isPlainObject(current)
    if (rest.length > 0 ? !areBothObjects : typeof current !== 'number') return data
    const result = { ...data, [key]: rest.length > 0 ? copyPath(previous as Data, current as Data, rest) : current! }
    sources.add(sources.get(data)!, result)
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
  away: "a request wrote as a visitor, because the browser's session was away: it had not arrived from another region, or the store did not answer (guestsWhenAway)",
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
