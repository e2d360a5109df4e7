/** Tells the default lifetimes from the same times that an app has chosen, so that only the former cause a warning. */
import type { Lifetimes } from '../api/session.js'
import { parseDuration } from './duration.js'
import { DEFAULT_IDLE_TIMEOUT, DEFAULT_MAX_LIFETIME } from './limits.js'

export const DEFAULT_IDLE_TIMEOUT_MS = parseDuration(DEFAULT_IDLE_TIMEOUT, 'session.idleTimeout')

/** Returns the part of a region's lifetimes that describes its idle timeout. @param given the option as the app gave it */
export const idleLifetimeOf = (
  idleTimeoutMs: number,
  given: unknown,
): Pick<Lifetimes, 'idleTimeoutMs' | 'isDefaultChosen'> =>
  given !== undefined && idleTimeoutMs === DEFAULT_IDLE_TIMEOUT_MS
    ? { idleTimeoutMs, isDefaultChosen: true }
    : { idleTimeoutMs }

export const DEFAULT_MAX_LIFETIME_MS = parseDuration(DEFAULT_MAX_LIFETIME, 'session.maxLifetime')

/** Like {@link idleLifetimeOf}, for the maximum lifetime. */
export const maxLifetimeOf = (
  maxLifetimeMs: number,
  given: unknown,
): Pick<Lifetimes, 'maxLifetimeMs' | 'isDefaultLifetimeChosen'> =>
  given !== undefined && maxLifetimeMs === DEFAULT_MAX_LIFETIME_MS
    ? { maxLifetimeMs, isDefaultLifetimeChosen: true }
    : { maxLifetimeMs }
