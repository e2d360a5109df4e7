/**
 * The protocol of the session lock, which lets the requests of one session run one at a time (ADR 50). Each request has
 * a random ticket, and calls `turn` to take, keep and leave the lock. Middleware and the shard's owner share these
 * answers and time limits.
 */

import type { TurnOptions } from '../options/options.generated.js'
import type { SessionKey } from './session-id.js'

/** The answer to `take` and `keep` if the ticket holds the lock, and the answer to `leave`. */
export const GRANTED = 0

/**
 * The answer to `keep` if the shard's owner did not grant the lock itself, but took the shard over and accepted the
 * holder's assertion that it has the lock. Only callers that pass it as their `place` receive it, because older ones
 * expect {@link GRANTED}.
 */
export const REASSERTED = 2

/**
 * The `place` that a holder passes to `leave` after it has destroyed the session. Later holders in that queue receive
 * it as the answer to `keep`, instead of {@link REASSERTED}.
 */
export const DESTROYED = 3

/** A ticket that is silent for this long loses its position in the queue, or its lock if another ticket is waiting. */
export const LOCK_TICKET_TTL_MS = 3_000

/** The longest time for which a stuck handler can block its session, and for which a silent holder is remembered. */
export const LOCK_MAX_MS = 60_000

/** A shard that has just opened grants no lock for this long, so that existing holders can reassert theirs. */
export const LOCK_GRACE_MS = 1_000

/** For adapters, not for applications. */
export interface LockCalls {
  /**
   * Takes, keeps or leaves the lock of a session. Every step is idempotent.
   * @returns {@link GRANTED}. Otherwise, `take` returns the ticket's position, which the next `take` passes as `place`,
   * and `keep` returns any other number
   * @throws OVERLOADED; LINK_VERSION if the session is run by a version without locks
   */
  turn(handle: SessionKey, options: TurnOptions): Promise<number>
}
