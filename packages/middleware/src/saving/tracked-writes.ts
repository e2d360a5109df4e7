/**
 * Makes the store calls that write a request's data, and keeps the request's *base* in step with them. The base is the
 * snapshot of the data that the request has read or last written. A save sends only the differences from it, so that
 * concurrent requests merge. If it were out of step, the next save would add an increment or an array item twice.
 */
import {
  addContext,
  andThen,
  type CreateOptions,
  changedFields,
  type Data,
  type IsAssigned,
  isPlainObject,
  isSojournError,
  isThenable,
  keysOf,
  type MaybePromise,
  type ReplaceOptions,
  rejectOnThrow,
  type Session,
} from '@sojourn/core/internal'
import { withStatus } from '../error-status.js'
import { assignedBetween, NO_DATA, type Snapshot, Sources } from '../snapshots/snapshot.js'
import { asStored } from '../snapshots/stored-identities.js'
import type { RequestUses, SaveRank } from '../snapshots/watched-fields.js'
import { type ResilientSessions, replaceSession, retryIfResponseLost, withAtomicArrays } from '../store/store-calls.js'
import type { FirstState } from './successor.js'

/** A session as one request has seen it. Each `Saver` has a private one. */
export interface Tracked {
  /** The data that the request has read or last written, on which its next save builds. */
  base: Snapshot
  /** The fields that it has used since that read. */
  readonly uses: RequestUses
  /** Called with the result of each write, even one that too few regions have confirmed. */
  stored(session: Session): void
}

/** Makes a write, and then makes `next` the base. */
export const writeTracked = (
  tracked: Tracked,
  next: Snapshot,
  write: () => MaybePromise<Session>,
): MaybePromise<void> => {
  const onWritten = (result: Session | undefined) => {
    tracked.base = { data: next.data, sources: next.sources, write: result && { base: tracked.base, result } }
    if (result) tracked.stored(result)
  }
  const written = rejectOnThrow(write)
  if (!isThenable(written)) return onWritten(written)
  return written.then(onWritten, (error: unknown) => {
    // QUORUM_UNMET means that the write is stored in this region, so it counts as the base, too.
    if (isSojournError(error, 'QUORUM_UNMET')) onWritten(error.session as Session | undefined)
    throw error
  })
}

/** Creates a session, and retries if the response is lost. @throws SESSION_EXISTS if the id is or was in use */
export const createTracked = async (
  sessions: ResilientSessions,
  tracked: Tracked,
  { data, written }: FirstState,
  options: CreateOptions,
): Promise<void> => {
  let hasFailedBefore = false
  const create = () =>
    sessions.create(data, options).catch(async (error: unknown) => {
      // If the retry finds the id in use, the first attempt has probably created the session.
      const mayBeOwnSession = hasFailedBefore && isSojournError(error, 'SESSION_EXISTS') && options.id !== undefined
      hasFailedBefore = true
      const ownSession = mayBeOwnSession && (await sessions.get<Data>(options.id!))
      if (ownSession) return ownSession
      throw error
    })
  await writeTracked(tracked, written, () => retryIfResponseLost(create))
}

/** Brings the base and the uses up to date with the request's previous write. Most requests have none. */
export const settleBase = (tracked: Tracked): Snapshot => {
  const { write, data } = tracked.base
  if (write === undefined) return tracked.base
  tracked.base = asStored(tracked.base)
  const edited = write.base === NO_DATA ? [] : changedFields(write.base.data, data)
  tracked.uses.afterWrite(write.result.written, edited, tracked.base.data === write.result.data)
  return tracked.base
}

/**
 * Writes the differences between the base and `next`.
 * @param rebuiltPointer the JSON pointer of an object that is rebuilt for each request, and so never counts as assigned
 * @returns false if nothing was written, because the session has ended or expired, or has another id
 * @throws SESSION_CONFLICT
 */
export const changeTracked = (
  sessions: ResilientSessions,
  tracked: Tracked,
  id: string,
  next: Snapshot,
  options: ReplaceOptions,
  rank: SaveRank,
  rebuiltPointer?: string,
): MaybePromise<boolean> => {
  const base = settleBase(tracked)
  addContext(options, { uses: tracked.uses.forSave(rank) })
  const isAssigned = assignedExcept(base, next, rebuiltPointer)
  // Not a spread, whose result would get a new V8 hidden class on each write.
  const request = { options: Object.assign({}, options, { base: base.data }), isAssigned }
  const write = () =>
    replaceSession(sessions, id, next.data, base.isInDoubt ? withAtomicArrays(request, next.data) : request)
  const result = andThen(writeTracked(tracked, next, write), () => true)
  if (!isThenable(result)) return result
  return result.catch((error: unknown) => {
    if (isSojournError(error, 'SESSION_NOT_FOUND')) return false
    // `SojournStore` gives no status to other errors. A process of 0.11.0 passes the refusal on as SESSION_CHANGED.
    if (isSojournError(error, 'SESSION_CONFLICT') || isSojournError(error, 'SESSION_CHANGED')) withStatus(error)
    // A later save will write the fields again, but must not repeat increments that may have been applied.
    if (isSojournError(error) && error.mayHaveApplied && tracked.base === base)
      tracked.base = { ...withCounters(base, next.data, options.counters ?? []), isInDoubt: true }
    throw error
  })
}

interface SuccessorWrite {
  readonly base: Snapshot
  readonly next: Snapshot
  readonly options: ReplaceOptions
  readonly rebuiltPointer: string | undefined
}

/** Writes a request's changes to the session that a login has made of the one that it has read. */
export const changeSuccessor = (
  sessions: ResilientSessions,
  successor: Session,
  { base: read, next, options, rebuiltPointer }: SuccessorWrite,
): MaybePromise<Session> => {
  // In a copy, the identities of the objects and arrays that were read mean nothing.
  const base = asStored({ ...read, write: { base: NO_DATA, result: successor } })
  const request = { options: { ...options, base: base.data }, isAssigned: assignedExcept(base, next, rebuiltPointer) }
  return replaceSession(sessions, successor.id, next.data, request)
}

const assignedExcept = (base: Snapshot, next: Snapshot, rebuiltPointer: string | undefined): IsAssigned => {
  const byReference = assignedBetween(base, next)
  return rebuiltPointer === undefined ? byReference : ignoringPointer(byReference, rebuiltPointer)
}

/**
 * Wraps `isAssigned`, the test for objects that the app has replaced rather than edited in place, so that nothing at or
 * below the JSON pointer counts as assigned.
 */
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
    const previous = data[key] === undefined ? {} : data[key]
    const current = sourceData[key]
    const isCounter = rest.length === 0
    const canCopy = isCounter ? typeof current === 'number' : isPlainObject(previous) && isPlainObject(current)
    if (!canCopy) return data
    const result = { ...data, [key]: isCounter ? current! : copyPath(previous as Data, current as Data, rest) }
    sources.add(sources.get(data)!, result)
    return result
  }
  return { data: counters.reduce((data, path) => copyPath(data, source, keysOf(path)), snapshot.data), sources }
}
