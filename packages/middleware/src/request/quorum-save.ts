/**
 * A save or logout at a consistency level: the store's default, or a handler's, as in `session.save({ write: 'all' })`.
 *
 * One save can take several writes: a login changes the id, and then the data. QUORUM_UNMET promises that the save is
 * stored in this region, which would be untrue if that error stopped it halfway. So the error is held back until the
 * end, and the remaining writes are made locally, without another wait.
 */
import { andThen, isSojournError, type SojournError, type WriteOptions } from '@sojourn/core/internal'
import type { OpenSessions, Sessions } from '../source/store-calls.js'

interface WriteCall {
  /** The position of the options among the call's arguments. */
  readonly optionsAt: number
  /** The result after an unmet quorum, for a call whose error carries no session. */
  readonly unmetResult?: unknown
}

/**
 * The writes that a save can make. An end that misses its quorum is treated as if it had found no session, so the
 * logout goes on to look for the session under a newer id.
 */
const WRITE_CALLS = new Map<PropertyKey, WriteCall>([
  ['create', { optionsAt: 1 }],
  ['elevate', { optionsAt: 1 }],
  ['replace', { optionsAt: 2 }],
  ['save', { optionsAt: 2 }],
  ['touch', { optionsAt: 1 }],
  ['touchNow', { optionsAt: 1 }],
  ['end', { optionsAt: 1, unmetResult: false }],
  ['endHandle', { optionsAt: 1, unmetResult: { ended: 0, regions: {} } }],
])

const LOCAL: WriteOptions = { write: 'local' }

/**
 * Runs a save with a view of the store in which every write has these options.
 * @throws QUORUM_UNMET once the whole save is stored in this region
 */
export const saveAtQuorum = async (
  open: OpenSessions,
  quorum: WriteOptions,
  save: (sessions: OpenSessions) => unknown,
): Promise<void> => {
  let unmet: SojournError | undefined
  const get = (sessions: Sessions, name: PropertyKey) => {
    const member: unknown = Reflect.get(sessions, name)
    if (typeof member !== 'function') return member
    const call = WRITE_CALLS.get(name)
    if (call === undefined) return member.bind(sessions)
    return async (...args: unknown[]) => {
      args[call.optionsAt] = { ...(args[call.optionsAt] as object), ...(unmet ? LOCAL : quorum) }
      try {
        return await member.apply(sessions, args)
      } catch (error) {
        if (!isSojournError(error, 'QUORUM_UNMET')) throw error
        unmet ??= error
        const result = call.unmetResult ?? error.session
        if (result === undefined) throw error
        return result
      }
    }
  }
  // The app may have frozen its region, and a proxy cannot replace the methods of a frozen target.
  const viewOf = (sessions: Sessions): Sessions =>
    new Proxy(Object.create(sessions), { get: (_, name) => get(sessions, name) })
  await save(() => andThen(open(), viewOf))
  if (unmet) throw unmet
}
