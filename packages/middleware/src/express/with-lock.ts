/**
 * The public `withLock`, which runs part of a request under the session's lock. It accepts sessions of Sojourn's own
 * middleware, and of other middleware that uses a `SojournStore`.
 */
import { rejection, SojournError } from '@sojourn/core/internal'
import { withStatus } from '../error-status.js'
import { runLocked } from '../locks/lockable.js'
import { BaseSession } from '../session-object/app-session.js'
import { StoreLocks } from '../store/locks.js'

const USAGE =
  "withLock takes the session of a request, and a function. The session must be one of Sojourn's middleware, or of express-session or @fastify/session with a SojournStore"

/**
 * Takes the session's lock, reloads the session, runs a function, saves, and releases the lock. Other calls for the
 * session wait, in all processes and clients of the region. Requests that do not ask for the lock go on.
 *
 * @example
 * await withLock(session, async () => {
 *   if (isExpired(session.tokens)) session.tokens = await refresh(session.tokens)
 * })
 * @throws LOCK_TIMEOUT, LOCK_LOST; SESSION_NOT_FOUND if another request has ended the session or changed its id
 */
export const withLock = async <T>(session: object, work: () => T | PromiseLike<T>): Promise<T> => {
  const lockable = BaseSession.ownerOf(session)?.lockable() ?? StoreLocks.lockable(Object(session))
  if (lockable === undefined || typeof work !== 'function') throw new SojournError('INVALID_OPTION', USAGE)
  return runLocked(lockable, work).catch((error: unknown) => rejection(withStatus(error)))
}
