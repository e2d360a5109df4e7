/** Calls of a session API that answer in the same turn if they can, and survive the process that runs them. */
import { types } from 'node:util'
import {
  type AtOnce,
  assignedIn,
  type Data,
  diff,
  type IsAssigned,
  isSojournError,
  type MaybePromise,
  type ReplaceOptions,
  type Session,
  type SessionApi,
  type TouchOptions,
  type TurnCalls,
} from '@sojourn/core/internal'

export type Sessions = SessionApi & Partial<AtOnce & TurnCalls>

export const getSession = (sessions: Sessions, id: string): MaybePromise<Session | undefined> =>
  sessions.getNow ? sessions.getNow<Data>(id) : sessions.get<Data>(id)

export const touchSession = (
  sessions: Sessions,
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

type Replacing = ReplaceOptions & { readonly base: Data }

/**
 * Writes the differences between `base` and `next`. If the answer is lost with a server, fields are written again. An
 * increment fails instead, because the data does not show if it was made.
 */
export const replaceSession = (
  sessions: Sessions,
  id: string,
  next: Data,
  options: Replacing,
  isAssigned: IsAssigned,
): MaybePromise<Session> => {
  const replace = (options: Replacing): MaybePromise<Session> =>
    sessions.replaceNow
      ? sessions.replaceNow(id, next, options, isAssigned)
      : sessions.replace(id, next, { ...options, assigned: assignedIn(options.base, next, isAssigned) })
  const made = replace(options)
  if (!types.isPromise(made)) return made
  return made.catch((error: unknown) => {
    if (!isSojournError(error, 'CONNECTION_LOST') || hasIncrement(next, options)) throw error
    return replace(options)
  })
}

const hasIncrement = (next: Data, { base, counters }: Replacing): boolean =>
  diff(base, next, { maxDepth: Number.POSITIVE_INFINITY, counters: new Set(counters) }).some(
    ({ kind }) => kind === 'increment',
  )
