/**
 * Limits the *implicit waits* of a call: those for other regions that it has not asked for with a level or a `timeout`.
 * They share one deadline, which must come before the caller gives up. Otherwise, a slow region would turn a stored
 * logout into a TIMEOUT. So each layer that has a timeout passes on the time that is left, as `patienceMs` in the context.
 */

/** The longest that implicit waits go on for a slow region. Callers with this much time need not say so. */
export const MAX_PATIENCE_MS = 4_000

/** The time that an answer gets to reach its caller. It is at most a quarter of the time that is left. */
const MAX_MARGIN_MS = 500

/** Returns the whole milliseconds of patience for a caller that gives up after `remainingMs`. It is never 0. */
export const patienceWithin = (remainingMs: number): number =>
  Math.max(1, Math.floor(remainingMs - Math.min(MAX_MARGIN_MS, remainingMs / 4)))
