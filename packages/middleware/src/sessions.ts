/** Calls of a session API that answer in the same turn if they can, and survive the process that runs them. */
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

export type SessionCalls = SessionApi & Partial<AtOnce & LockCalls & RecentEndsCall>

export const getSession = (sessions: SessionCalls, id: string): MaybePromise<Session | undefined> =>
  sessions.getNow ? sessions.getNow<Data>(id) : sessions.get<Data>(id)

export const touchSession = (
  sessions: SessionCalls,
  id: string,
  options: TouchOptions,
): MaybePromise<Session | undefined> =>
  sessions.touchNow ? sessions.touchNow<Data>(id, options) : sessions.touch<Data>(id, options)

/**
 * Makes a call again if its answer was lost with the process that ran it. Another process has taken over by then.
 * An id that was made for the lost answer stays unused.
 */
export const repeatLost = <T>(call: () => Promise<T>): Promise<T> =>
  call().catch((error: unknown) => {
    if (isSojournError(error, 'CONNECTION_LOST')) return call()
    throw error
  })

/** The options of a write, and its rule for assigned objects and arrays. */
interface Replacing {
  readonly options: ReplaceOptions & { readonly base: Data }
  readonly isAssigned: IsAssigned
}

/** The same write with each changed array as one value, so that it can be repeated. */
export const writingArraysWhole = ({ options, isAssigned }: Replacing, next: Data): Replacing => ({
  options: { ...options, atomic: [...(options.atomic ?? []), ...changedArrays(options.base, next, '')] },
  isAssigned,
})

const changedArrays = (was: unknown, is: unknown, path: string): string[] => {
  if (sameValue(was, is)) return []
  if (!isPlainObject(is)) return Array.isArray(is) ? [path] : []
  return Object.keys(is).flatMap((key) =>
    changedArrays(isPlainObject(was) ? was[key] : undefined, is[key], childOf(path, key)),
  )
}

/**
 * Writes the differences between `base` and `next`. If the answer is lost with a server, fields and whole arrays are
 * written again. An increment fails instead, because the data does not show if it was made.
 */
export const replaceSession = (
  sessions: SessionCalls,
  id: string,
  next: Data,
  how: Replacing,
): MaybePromise<Session> => {
  const replace = ({ options, isAssigned }: Replacing): MaybePromise<Session> => {
    if (sessions.replaceNow) return sessions.replaceNow(id, next, options, isAssigned)
    const { assigned, origins } = traceLineage(options.base, next, '', isAssigned, { assigned: [], origins: [] })
    return sessions.replace(id, next, { ...options, assigned, ...{ [ORIGINS]: new Map(origins) } })
  }
  const made = replace(how)
  if (!types.isPromise(made)) return made
  return made.catch((error: unknown) => {
    if (!isSojournError(error, 'CONNECTION_LOST') || hasIncrement(next, how)) throw error
    return replace(writingArraysWhole(how, next))
  })
}

const hasIncrement = (next: Data, { options: { base, counters } }: Replacing): boolean =>
  diff(base, next, { maxDepth: Number.POSITIVE_INFINITY, counters: pointerSet(counters) }).some(
    ({ kind }) => kind === 'increment',
  )
