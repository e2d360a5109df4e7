/** The options of reads whose id this region may not know yet. By default, `get` then asks the peers. */

import { isSojournError, SojournError } from '../base/errors/errors.js'
import { addContext } from './call-context.js'
import { UNKNOWN_WRITE } from './consistency.js'

/** The call with which the middleware decides if a visitor's session may replace a cookie. */
export interface DeadIdCall {
  /** @internal True if the id opens no session in any region, and no login can just have replaced it. */
  isDead(id: string): Promise<boolean>
}

/** The options of a read at the default level that expects misses, and so does not ask the peers about an unknown id. */
export const SKIP_PEERS = /* @__PURE__ */ Object.freeze(/* @__PURE__ */ addContext({}, { skipsPeers: true }))

/** The options of a read that asks the peers before a write. The level says that a silent peer is no error. */
export const ASK_PEERS_FOR_WRITE = Object.freeze({ after: UNKNOWN_WRITE, read: 'local' })

/** True if a read has failed because too few regions have answered, or too many calls are waiting for them. */
export const isUnanswered = (error: unknown): boolean =>
  isSojournError(error, 'QUORUM_UNMET') || isSojournError(error, 'OVERLOADED')

/**
 * Builds the error of a region that runs, but knows that it lacks the data for a call. Its `regions` tell it from the
 * UNAVAILABLE of a process that does not answer, after which a router would wait for the shard's next owner.
 * @param peers the regions that may have the data
 */
export const lacksDataError = (message: string, peers: Iterable<string>): SojournError =>
  new SojournError('UNAVAILABLE', message, { regions: [...peers] })

export const isLackOfData = (error: unknown): boolean =>
  isSojournError(error, 'UNAVAILABLE') && error.regions !== undefined
