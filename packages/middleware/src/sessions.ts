/**
 * Wrappers for the session calls that the middleware makes. They return synchronously where the sessions can, and retry
 * a call whose response was lost with the process that ran it.
 */
import { types } from 'node:util'
import {
  type AtOnce,
  childOf,
  type Data,
  diff,
  type IsAssigned,
  isPlainObject,
  isSojournError,
  type LockCalls,
  type MaybePromise,
  ORIGINS,
  pointerSet,
  type RecentEndsCall,
  type ReplaceOptions,
  type Session,
  type SessionApi,
  sameValue,
  type TouchOptions,
  traceLineage,
} from '@sojourn/core/internal'

/**
 * A region or a client, with the optional calls that not every version has: synchronous calls, locks and `recentEnds`.
 */
export type ResilientSessions = SessionApi & Partial<AtOnce & LockCalls & RecentEndsCall>

export const getSession = (sessions: ResilientSessions, id: string): MaybePromise<Session | undefined> =>
  sessions.getNow ? sessions.getNow<Data>(id) : sessions.get<Data>(id)

export const touchSession = (
  sessions: ResilientSessions,
  id: string,
  options: TouchOptions,
): MaybePromise<Session | undefined> =>
  sessions.touchNow ? sessions.touchNow<Data>(id, options) : sessions.touch<Data>(id, options)

/**
 * Retries a call once if its response was lost with the process that ran it. Another process has taken over by then. An
 * id that was generated for the lost response stays unused.
 */
export const retryIfResponseLost = <T>(call: () => Promise<T>): Promise<T> =>
  call().catch((error: unknown) => {
    if (isSojournError(error, 'CONNECTION_LOST')) return call()
    throw error
  })

/** The options of a write, and the rule that decides which objects and arrays were assigned as a whole. */
interface ReplaceRequest {
  readonly options: ReplaceOptions & { readonly base: Data }
  readonly isAssigned: IsAssigned
}

/** Returns the same write with each changed array treated as one value, which makes it safe to repeat. */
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
 * Writes the differences between `base` and `next`. If the response is lost with a server, fields and whole arrays are
 * written again. A write with an increment fails instead, because the data does not show whether it was applied.
 */
export const replaceSession = (
  sessions: ResilientSessions,
  id: string,
  next: Data,
  write: ReplaceRequest,
): MaybePromise<Session> => {
  const replace = ({ options, isAssigned }: ReplaceRequest): MaybePromise<Session> => {
    if (sessions.replaceNow) return sessions.replaceNow(id, next, options, isAssigned)
    const { assigned, origins } = traceLineage(options.base, next, '', isAssigned, { assigned: [], origins: [] })
    return sessions.replace(id, next, { ...options, assigned, ...{ [ORIGINS]: new Map(origins) } })
  }
  const written = replace(write)
  if (!types.isPromise(written)) return written
  return written.catch((error: unknown) => {
    if (!isSojournError(error, 'CONNECTION_LOST') || hasIncrement(next, write)) throw error
    return replace(withAtomicArrays(write, next))
  })
}

const hasIncrement = (next: Data, { options: { base, counters } }: ReplaceRequest): boolean =>
  diff(base, next, { maxDepth: Number.POSITIVE_INFINITY, counters: pointerSet(counters) }).some(
    ({ kind }) => kind === 'increment',
  )
