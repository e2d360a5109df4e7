/** Warns an app that comes from another store, if its sessions now end sooner and it has not asked for that. */
import {
  DEFAULT_IDLE_TIMEOUT_MS,
  DEFAULT_MAX_LIFETIME_MS,
  type Lifetimes,
  type Session,
  type SessionApi,
  warnOnce,
} from '@sojourn/core/internal'

/** Warns if the region has the default idle timeout. Call it for a session whose cookie has no lifetime of its own. */
export const warnOfDefaultTimeout = (lifetimes: Lifetimes | undefined): void => {
  if (lifetimes?.idleTimeoutMs === DEFAULT_IDLE_TIMEOUT_MS && !lifetimes.isDefaultChosen)
    warnOnce(
      'SOJOURN_DEFAULT_TIMEOUT',
      'sessions whose cookie has no maxAge end after 30 minutes without a request. connect-redis and connect-pg-simple keep them for a day, and connect-mongo for 14 days. Choose a time: set session.idleTimeout of the region, or cookie.maxAge',
    )
}

/** Twelve hours. A session that lasts this long survives the night, so a daily user can keep it without end. */
const LONG_SESSION_MS = 43_200_000

/**
 * Warns if the default maximum lifetime may end this session while it is in use. A session keeps the limit with which it
 * was created, so the warning cannot wait until that is near.
 */
export const warnOfDefaultLifetime = (sessions: SessionApi, { createdAt, expiresAt }: Session): void => {
  if (expiresAt - createdAt < LONG_SESSION_MS) return
  const lifetimes = sessions.lifetimes?.()
  if (lifetimes?.maxLifetimeMs === DEFAULT_MAX_LIFETIME_MS && !lifetimes.isDefaultLifetimeChosen)
    warnOnce(
      'SOJOURN_DEFAULT_LIFETIME',
      'even active users are logged out 30 days after their login, or after their session has moved to Sojourn. Other stores renew a session without end. Choose a time: set session.maxLifetime of the region. Do that now, because a change does not extend existing sessions',
    )
}
