/** Calls of a session API that answer in the same turn if they can, and survive the process that runs them. */
import { types } from 'node:util'
import {
  type AtOnce,
  assignedIn,
  type Data,
  type IsAssigned,
  isPlainObject,
  isSojournError,
  keysOf,
  type MaybePromise,
  type ReplaceOptions,
  type Session,
  type SessionApi,
  sameValue,
  type TouchOptions,
} from '@sojourn/core/internal'

export type Sessions = SessionApi & Partial<AtOnce>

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

/** Writes the differences between `base` and `next`, once, even if the first answer was lost. */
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
  return made.catch(async (error: unknown) => {
    if (!isSojournError(error, 'CONNECTION_LOST')) throw error
    const found = await sessions.get<Data>(id)
    if (found && sameValue(found.data, next)) return found
    if (sameValue(found?.data, options.base)) return replace(options)
    // Others have written, too. Fields can be written again, but an increment could count twice.
    const { base, counters = [] } = options
    return replace({ ...options, base: counters.reduce((data, path) => withValue(data, next, keysOf(path)), base) })
  })
}

/** A copy of `data` that has the value of `other` at a path. */
const withValue = (data: Data, other: Data, [key = '', ...rest]: readonly string[]): Data => {
  const [was, is] = [data[key], other[key]]
  const isDeeper = rest.length > 0 && isPlainObject(was) && isPlainObject(is)
  return { ...data, [key]: isDeeper ? withValue(was as Data, is as Data, rest) : is } as Data
}
