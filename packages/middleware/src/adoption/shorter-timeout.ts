/** Warns an app that comes from another store, if its sessions now end sooner and it has not asked for that. */
import { DEFAULT_IDLE_TIMEOUT_MS, type Lifetimes, warnOnce } from '@sojourn/core/internal'

/** Warns if the region has the default idle timeout. Call it for a session whose cookie has no lifetime of its own. */
export const warnOfDefaultTimeout = (lifetimes: Lifetimes | undefined): void => {
  if (lifetimes?.idleTimeoutMs === DEFAULT_IDLE_TIMEOUT_MS && !lifetimes.isDefaultChosen)
    warnOnce(
      'SOJOURN_DEFAULT_TIMEOUT',
      'sessions whose cookie has no maxAge end after 30 minutes without a request. connect-redis and connect-pg-simple keep them for a day, and connect-mongo for 14 days. Choose a time: set session.idleTimeout of the region, or cookie.maxAge',
    )
}
