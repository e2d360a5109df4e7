/**
 * The protocol of the session lock, which makes the requests of one session run one at a time. Middleware is
 * the caller, and the process that runs the session's shard keeps the queue. A request identifies itself by a random
 * ticket, and makes the call `turn` with one of three steps:
 * 1. `take` polls until the lock is granted. The option `place` repeats the position that the last poll returned.
 * 2. `keep` renews the lock while the request runs.
 * 3. `leave` releases the lock, or leaves the queue.
 */

import type { SessionKey } from '../crdt/record/session-id.js'
import type { TurnOptions } from './options.generated.js'

export const LOCK_STEPS = ['take', 'keep', 'leave'] as const

/** The answer to `take` and `keep` if the ticket holds the lock, and the answer to `leave`. */
export const GRANTED = 0

/**
 * The answer to `keep` after the shard has moved, if its new owner has accepted the holder's claim to the lock. A
 * caller passes this value as `place` to show that it understands it; older callers receive {@link GRANTED}.
 */
export const REASSERTED = 2

/**
 * The `place` that a holder passes to `leave` after it has destroyed the session. Later holders in that queue receive
 * it as the answer to `keep`, instead of {@link REASSERTED}.
 */
export const DESTROYED = 3

/** A ticket that is silent for this long loses its position in the queue, or its lock if another ticket is waiting. */
export const LOCK_TICKET_TTL_MS = 3_000

/** The longest wait of one `take`. It is below {@link LOCK_TICKET_TTL_MS}, or a request would lose its place meanwhile. */
export const MAX_LOCK_POLL_MS = 1_000

/** The longest time for which a stuck handler can block its session, and for which a silent holder is remembered. */
export const LOCK_MAX_MS = 60_000

/**
 * A shard that has just opened grants no lock for this long after its first lock call, so that existing holders can
 * reassert theirs. That ends {@link LOCK_TICKET_TTL_MS} after the opening at the latest.
 */
export const LOCK_GRACE_MS = 1_000

/** For adapters, not for applications. */
export interface LockCalls {
  /**
   * Runs one step of the lock protocol. Every step is idempotent.
   * @returns {@link GRANTED}. Otherwise, `take` returns the ticket's position in the queue, and `keep` returns
   * {@link REASSERTED}, {@link DESTROYED}, or another number if the lock is lost
   * @throws OVERLOADED
   */
  turn(handle: SessionKey, options: TurnOptions): Promise<number>
}

/** Only a region has metrics, and so this method. */
export interface LockMetrics {
  /** Runs a whole wait for a lock, and records it in the metrics. */
  timeLockWait(wait: () => Promise<void>): Promise<void>
}
