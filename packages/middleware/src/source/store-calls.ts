/**
 * Wrappers for the middleware's calls to the session store. They use the synchronous variants (`getNow`) where the
 * store has them, and retry a call whose response was lost because the process that ran it died or disconnected.
 */
import {
  asUncertain,
  callAsPromise,
  childOf,
  type Data,
  type DeadIdCall,
  diff,
  type ErrorCode,
  isPlainObject,
  isSojournError,
  isThenable,
  type LockCalls,
  type LockMetrics,
  type MaybePromise,
  pointerSet,
  type ReadOptions,
  type RecentEndsCall,
  type ReplacedIdCall,
  type RequestCalls,
  rejection,
  type SaveOptions,
  type Session,
  type SessionApi,
  type SojournError,
  type SyncSessionCalls,
  sameValue,
  type TouchOptions,
  type WholeSave,
} from '@sojourn/core/internal'

/** A region or a client, with the calls that its public type hides. */
export type Sessions = SessionApi &
  RequestCalls &
  LockCalls &
  RecentEndsCall &
  DeadIdCall &
  ReplacedIdCall &
  Partial<SyncSessionCalls & LockMetrics> & {
    /** Set for a client, whose sessions other apps may share, and whose cache may be stale. */
    readonly isClient?: true
    readonly hasPeers?: boolean
    /** The keys for cookies, which a region derives from its secret. */
    readonly cookieKeys?: Uint8Array[] | undefined
  }

/** Returns the session store (a region or a client), which is opened on first use. */
export type OpenSessions = () => MaybePromise<Sessions>

/** False for the only region of a cluster. A client does not know. */
export const mayHavePeers = (sessions: Sessions | undefined): boolean => sessions?.hasPeers !== false

/** Reads a session without renewing it, synchronously if the store can. */
export const getSession = (sessions: Sessions, id: string, options?: ReadOptions): MaybePromise<Session | undefined> =>
  sessions.getNow ? sessions.getNow<Data>(id, options) : sessions.get<Data>(id, options)

/** Renews a session, synchronously if the store can. */
export const touchSession = (
  sessions: Sessions,
  id: string,
  options: TouchOptions,
): MaybePromise<Session | undefined> =>
  sessions.touchNow ? sessions.touchNow<Data>(id, options) : sessions.touch<Data>(id, options)

/** Renews a session without the app having asked. It waits for no other region, so reading works in a partition. */
export const renewLocally = (sessions: Sessions, id: string, idleTimeout?: number): MaybePromise<Session | undefined> =>
  touchSession(sessions, id, { idleTimeout, write: 'local' })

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

/** Returns true if the whole session is atomic, so that every save writes all its fields. */
export const writesAllFields = (sessions: SessionApi, atomic: readonly string[] = []): boolean =>
  atomic.includes('') || sessions.lifetimes().atomic?.includes('') === true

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
 * @param doubt the error of an earlier save that may have applied. Changed arrays are then written whole. A save with an
 * increment fails with that error, because it would store either the increment twice, or the other changes without it
 */
export const saveSession = (
  sessions: Sessions,
  id: string,
  save: WholeSave,
  given: SaveOptions,
  doubt?: SojournError,
): MaybePromise<Session> => {
  const { base, next } = save
  if (doubt && hasIncrement(save, given)) return rejection(doubt)
  const options = doubt ? { ...given, atomic: [...(given.atomic ?? []), ...changedArrays(base, next, '')] } : given
  const result = sessions.save(id, save, options)
  if (!isThenable(result)) return result
  return result.catch(async (error: unknown) => {
    if (!isSojournError(error, 'CONNECTION_LOST') || hasIncrement(save, options)) throw error
    if (changedArrays(base, next, '').length === 0) return repeat(() => sessions.save(id, save, options))
    const stored = await sessions.get<Data>(id).catch(() => undefined)
    if (!sameValue(stored?.data, next)) throw error
    // This changes nothing, but waits for the regions that the write needs.
    return repeat(() => sessions.save(id, { base: next, next, isAssigned: () => false }, options))
  })
}

const hasIncrement = ({ base, next }: WholeSave, { counters }: SaveOptions): boolean =>
  diff(base, next, { maxDepth: Number.POSITIVE_INFINITY, counters: pointerSet(counters) }).some(
    ({ kind }) => kind === 'increment',
  )
