/** Tells the default idle timeout from the same time that an app has chosen, so that only the former causes a warning. */
import type { Lifetimes } from '../api/session.js'
import { parseDuration } from './duration.js'
import { DEFAULT_IDLE_TIMEOUT } from './limits.js'

export const DEFAULT_IDLE_TIMEOUT_MS = parseDuration(DEFAULT_IDLE_TIMEOUT, 'session.idleTimeout')

/** Returns the part of a region's lifetimes that describes its idle timeout. @param given the option as the app gave it */
export const idleLifetimeOf = (
  idleTimeoutMs: number,
  given: unknown,
): Pick<Lifetimes, 'idleTimeoutMs' | 'isDefaultChosen'> =>
  given !== undefined && idleTimeoutMs === DEFAULT_IDLE_TIMEOUT_MS
    ? { idleTimeoutMs, isDefaultChosen: true }
    : { idleTimeoutMs }
