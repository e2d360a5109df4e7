/**
 * Wrappers for the middleware's calls to the session store. They use the synchronous variants (`getNow`) where the
 * store has them, and retry a call whose response was lost because the process that ran it died or disconnected.
 */
import {
  addLineage,
  applyEdit,
  asUncertain,
  callAsPromise,
  childOf,
  type Data,
  type DeadIdCall,
  diff,
  type EndReason,
  type ErrorCode,
  editBetween,
  type IsAssigned,
  isPlainObject,
  isSojournError,
  isThenable,
  type LockCalls,
  type MaybePromise,
  pointerSet,
  type ReadOptions,
  type RecentEndsCall,
  type ReplacedIdCall,
  type ReplaceOptions,
  rejection,
  type Session,
  type SessionApi,
  type SyncSessionCalls,
  sameValue,
  type TouchOptions,
  tryOrUndefined,
  withContext,
} from '@sojourn/core/internal'

/** A region or a client. An app's wrapper may lack the synchronous calls, locks and `recentEnds`, so they are optional. */
export type ResilientSessions = SessionApi &
  Partial<SyncSessionCalls & LockCalls & RecentEndsCall & DeadIdCall & ReplacedIdCall>

/** Returns the session store (a region or a client), which is opened on first use. */
export type OpenSessions = () => MaybePromise<ResilientSessions>

/** False for the only region of a cluster. A client does not know, and the getter throws on an app's wrapper. */
export const mayHavePeers = (sessions: ResilientSessions | undefined): boolean =>
  tryOrUndefined(() => (sessions as { readonly hasPeers?: boolean }).hasPeers) !== false

/**
 * Reads a session, synchronously if the store can.
 * @param isAborted lets a region stop waiting for another process once the request has gone
 */
export const getSession = (
  sessions: ResilientSessions,
  id: string,
  options?: ReadOptions,
  isAborted?: () => boolean,
): MaybePromise<Session | undefined> =>
  sessions.getNow ? sessions.getNow<Data>(id, options, isAborted) : sessions.get<Data>(id, options)

/** Renews a session, synchronously if the store can. */
export const touchSession = (
  sessions: ResilientSessions,
  id: string,
  options: TouchOptions,
): MaybePromise<Session | undefined> =>
  sessions.touchNow ? sessions.touchNow<Data>(id, options) : sessions.touch<Data>(id, options)

/** Renews a session without the app having asked. It waits for no other region, so reading works in a partition. */
export const renewLocally = (
  sessions: ResilientSessions,
  id: string,
  idleTimeout?: number,
): MaybePromise<Session | undefined> => touchSession(sessions, id, { idleTimeout, write: 'local' })

/** Returns a handler for `catch` that turns an error with this code into undefined. */
export const ignoring =
  (code: ErrorCode) =>
  (error: unknown): undefined => {
    if (!isSojournError(error, code)) throw error
  }

/** Returns the result of a read, or `fallback` if its promise rejects with an error that `isExpected`. */
export const withFallback = <T, F = undefined>(
  read: MaybePromise<T>,
  isExpected: (error: unknown) => boolean,
  fallback?: F,
): MaybePromise<T | F> =>
  isThenable(read) ? read.catch((error) => (isExpected(error) ? (fallback as F) : rejection(error))) : read

/** A handler for `catch`, for work that a read does on the side. If the store refuses it, the read still has its answer. */
export const ignoreRefusal = (error: unknown): undefined => {
  if (!isSojournError(error)) throw error
}

/** Repeats a write whose response was lost. If that fails, the first attempt may still have applied. */
const repeat = <T>(call: () => MaybePromise<T>): Promise<T> =>
  callAsPromise(call).catch((error: unknown) => {
    throw isSojournError(error) ? asUncertain(error) : error
  })

/** Retries once after CONNECTION_LOST. If the first attempt generated a session id, that id stays unused. */
export const retryIfResponseLost = <T>(call: () => Promise<T>): Promise<T> =>
  call().catch((error: unknown) => {
    if (isSojournError(error, 'CONNECTION_LOST')) return repeat(call)
    throw error
  })

/** Ends a session, and retries if the response is lost. @returns true if it was live */
export const endSession = (sessions: ResilientSessions, id: string, reason: EndReason): Promise<boolean> =>
  retryIfResponseLost(() => sessions.end(id, { reason }))

/** Ends a session in which nobody is logged in. That is no logout, so it waits for no other region. */
export const endVisitor = (sessions: ResilientSessions, id: string): Promise<boolean> =>
  retryIfResponseLost(() => sessions.end(id, withContext({ reason: 'logout' } as const, { isVisitor: true })))

/**
 * Ends a session that has been copied because its user logged in again, and retries if the response is lost.
 * @throws SESSION_NOT_FOUND if a logout has ended it first
 */
export const endForSuccessor = async (sessions: ResilientSessions, id: string): Promise<void> => {
  await retryIfResponseLost(() => sessions.end(id, withContext({ reason: 'rotated' } as const, { hasSuccessor: true })))
}

/** Returns true if the whole session is atomic, so that every save writes all its fields. */
export const writesAllFields = (sessions: Partial<SessionApi>, atomic: readonly string[] = []): boolean =>
  atomic.includes('') || sessions.lifetimes?.().atomic?.includes('') === true

/** The options of a write, and a test for objects and arrays that the app replaced rather than edited in place. */
interface ReplaceRequest {
  readonly options: ReplaceOptions & { readonly base: Data }
  readonly isAssigned: IsAssigned
}

/** Returns the same write with each changed array treated as one value, so that no item is inserted twice. */
export const withAtomicArrays = ({ options, isAssigned }: ReplaceRequest, next: Data): ReplaceRequest => ({
  options: { ...options, atomic: [...(options.atomic ?? []), ...changedArrays(options.base, next, '')] },
  isAssigned,
})

/** Returns the JSON pointers of all arrays that differ. */
const changedArrays = (before: unknown, after: unknown, path: string): string[] => {
  if (sameValue(before, after)) return []
  if (!isPlainObject(after)) return Array.isArray(after) ? [path] : []
  return Object.keys(after).flatMap((key) =>
    changedArrays(isPlainObject(before) ? before[key] : undefined, after[key], childOf(path, key)),
  )
}

/**
 * Writes the differences between `base` and `next`. If the response is lost, it retries only where that is safe:
 * - Assigned fields are written again.
 * - An increment could count twice, so the write fails.
 * - An array's items could be inserted twice, and writing it whole would overwrite those of other requests. So the write
 *   fails, unless the session turns out to be stored as `next`.
 */
export const replaceSession = (
  sessions: ResilientSessions,
  id: string,
  next: Data,
  write: ReplaceRequest,
): MaybePromise<Session> => {
  const replace = ({ options, isAssigned }: ReplaceRequest): MaybePromise<Session> => {
    if (sessions.replaceNow) return sessions.replaceNow(id, next, options, isAssigned)
    // A remote store cannot compare object references, so tell it what was replaced, and where array items came from.
    const lineage = applyEdit(options.base, editBetween(options.base, next, isAssigned))
    return sessions.replace(id, next, addLineage({ ...options }, lineage))
  }
  const result = replace(write)
  if (!isThenable(result)) return result
  return result.catch(async (error: unknown) => {
    if (!isSojournError(error, 'CONNECTION_LOST') || hasIncrement(next, write)) throw error
    if (changedArrays(write.options.base, next, '').length === 0) return repeat(() => replace(write))
    const stored = await sessions.get<Data>(id).catch(() => undefined)
    if (!sameValue(stored?.data, next)) throw error
    // This changes nothing, but waits for the regions that the write needs.
    return repeat(() => replace({ options: { ...write.options, base: next }, isAssigned: () => false }))
  })
}

const hasIncrement = (next: Data, { options: { base, counters } }: ReplaceRequest): boolean =>
  diff(base, next, { maxDepth: Number.POSITIVE_INFINITY, counters: pointerSet(counters) }).some(
    ({ kind }) => kind === 'increment',
  )
