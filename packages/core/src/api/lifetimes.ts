/**
 * Decides how long a session lasts. A timeout that the app has set in its region applies as it is. The defaults give way
 * to a session that asks for more, so a region's {@link Lifetimes} say which of the two it has.
 */

import { LONG_LIFETIME_MS } from '../crdt/record/lifetime.js'
import type { Lifetimes, Session } from './session.js'

/** The time for which connect-redis and connect-pg-simple keep a session whose cookie has no lifetime. */
const ONE_DAY_MS = 86_400_000

interface Timeouts<T> {
  readonly idleTimeout?: T
  readonly maxLifetime?: T
}

/**
 * @param session the option `session`, with its defaults
 * @param given that option as the app gave it
 */
export const lifetimesOf = (
  { idleTimeout, maxLifetime, atomic }: Required<Timeouts<number>> & { readonly atomic: readonly string[] },
  given: Timeouts<unknown> = {},
): Lifetimes => ({
  idleTimeoutMs: idleTimeout,
  maxLifetimeMs: maxLifetime,
  ...(given.idleTimeout === undefined && { hasDefaultIdleTimeout: true }),
  ...(given.maxLifetime === undefined && { hasDefaultLifetime: true }),
  ...(atomic.length > 0 && { atomic }),
})

/** Returns the longest lifetime that any session of the region can have, in milliseconds. */
export const longestLifetimeMs = ({ maxLifetimeMs, hasDefaultLifetime }: Lifetimes): number =>
  hasDefaultLifetime ? LONG_LIFETIME_MS : maxLifetimeMs

/** Returns the lifetime of a new session with this idle timeout. Only one that the usual lifetime would cut gets more. */
export const lifetimeMsFor = (lifetimes: Lifetimes, idleTimeoutMs = 0): number =>
  idleTimeoutMs > lifetimes.maxLifetimeMs ? longestLifetimeMs(lifetimes) : lifetimes.maxLifetimeMs

/**
 * True if a session may not last for this idle timeout, unless it is prolonged. The stored timeout cannot tell: a
 * concurrent login, or a region that prolongs nothing, can leave a long one with the usual lifetime.
 */
export const needsLongerLife = (
  lifetimes: Lifetimes,
  { expiresAt, lastUsedAt }: Pick<Session, 'expiresAt' | 'lastUsedAt'>,
  idleTimeoutMs: number,
  now: number,
): boolean =>
  lifetimeMsFor(lifetimes, idleTimeoutMs) > lifetimes.maxLifetimeMs &&
  expiresAt - Math.max(now, lastUsedAt) <= lifetimes.maxLifetimeMs

/** Returns the idle timeout of a session of express-session or its like, if its cookie has no lifetime. */
export const storeIdleTimeoutMs = ({ idleTimeoutMs, maxLifetimeMs, hasDefaultIdleTimeout }: Lifetimes): number =>
  hasDefaultIdleTimeout ? Math.min(ONE_DAY_MS, maxLifetimeMs) : idleTimeoutMs
