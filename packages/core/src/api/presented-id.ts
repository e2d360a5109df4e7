/** Reads the session of an id that a browser has presented. A region that lacks it asks its peers first (ADR 83). */

import { isSojournError } from '../errors/errors.js'
import { isThenable } from '../promises.js'
import { UNKNOWN_WRITE } from './write-position.js'

/** The call with which the middleware decides if a visitor's session may replace a cookie (ADR 36). */
export interface DeadIdCall {
  /** @internal True if the id opens no session in any region, and no login can just have replaced it. */
  isDead(id: string): Promise<boolean>
}

/** The options of a read that asks the peers about an unknown id. */
export const ASK_PEERS = Object.freeze({ after: UNKNOWN_WRITE })

/**
 * The same for the read that precedes a write, which must not use up the allowance of cookies. The level marks it,
 * because a cookie's read names none, and an earlier version ignores it.
 */
export const ASK_PEERS_FOR_WRITE = Object.freeze({ after: UNKNOWN_WRITE, read: 'local' })

/** True if a read has failed because too few regions have answered, or too many calls are waiting for them. */
export const isUnanswered = (error: unknown): boolean =>
  isSojournError(error, 'QUORUM_UNMET') || isSojournError(error, 'OVERLOADED')

/** Only a region of an earlier version fails for an absent peer. */
const ignoreUnanswered = (error: unknown): undefined => {
  if (!isUnanswered(error)) throw error
}

/**
 * Reads again, after a read of the id has found nothing. It is a second call, so that the first can come from a cache.
 * @param get reads the id with these options
 */
export const readFromPeers = <S>(
  get: (options: { readonly after: string }) => S | undefined | Promise<S | undefined>,
): S | undefined | Promise<S | undefined> => {
  const found = get(ASK_PEERS)
  return isThenable(found) ? found.catch(ignoreUnanswered) : found
}
