/** The call by which the requests of a session take turns, and the times on which both sides rely (ADR 50). */

import type { TurnOptions } from '../options/options.generated.js'
import type { SessionKey } from './session-id.js'

/** The answer for a ticket that has the turn, and to `leave`. */
export const GRANTED = 0

/**
 * The answer to `keep` if the owner has not granted the turn itself, but took the holder's word after a takeover. Only
 * callers that give it as their `place` get it: older ones expect {@link GRANTED}.
 */
export const REASSERTED = 2

/**
 * The `place` with which a holder leaves after it has destroyed the session. The later holders of that queue get it as
 * the answer to `keep`, where they would get {@link REASSERTED}.
 */
export const DESTROYED = 3

/** A ticket that has not been heard of for so long loses its place in the queue, or its turn if another one waits. */
export const LOCK_TICKET_TTL_MS = 3_000

/** A handler that never answers does not block its session for longer, and no silent holder is remembered for longer. */
export const LOCK_MAX_MS = 60_000

/** A shard that has just opened grants no turn for so long, so that holders can claim theirs again. */
export const LOCK_GRACE_MS = 1_000

/** For adapters, not for applications. */
export interface LockCalls {
  /**
   * Takes, keeps or leaves the turn of a session. Every step can be repeated.
   * @returns {@link GRANTED}. Otherwise, `take` returns the ticket's place for the next `take`, and `keep` any other number
   * @throws OVERLOADED; LINK_VERSION if the session is run by a version without turns
   */
  turn(handle: SessionKey, options: TurnOptions): Promise<number>
}
