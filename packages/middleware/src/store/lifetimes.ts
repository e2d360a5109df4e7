/** Derives a session's idle timeout from its cookie's `maxAge`, and keeps both within the region's maximum lifetime. */
import {
  type Data,
  type Lifetimes,
  lifetimeMsFor,
  longestLifetimeMs,
  type Session,
  storeIdleTimeoutMs,
} from '@sojourn/core/internal'
import { capCookie, requestedLifetimeMs, withoutJitter } from './cookie.js'
import type { StoreSettings } from './options.js'

/** Returns the lifetimes of the region. Undefined until it is open, or until a client has heard from its server. */
export const knownLifetimes = ({ source }: StoreSettings): Lifetimes | undefined => {
  const lifetimes = source.store?.lifetimes()
  return (lifetimes?.maxLifetimeMs ?? 0) > 0 ? lifetimes : undefined
}

/**
 * Returns the idle timeout in milliseconds that the cookie or koa-session requests, capped at the maximum lifetime. 0
 * or less ends the session. If neither requests one, returns the default, which is unknown until the store is open.
 * @param storedData the session's data as the request has read it, with the previous `cookie` object
 */
export const idleTimeoutFor = (settings: StoreSettings, cookie: unknown, koaMaxAge?: unknown, storedData?: Data) => {
  const lifetimes = knownLifetimes(settings)
  // express-session recomputes the lifetime from the clock, so it can be a few milliseconds off. That is no change.
  const cookieLifetimeMs = withoutJitter(requestedLifetimeMs(cookie, settings.clock.now()), storedData?.cookie)
  const requestedMs = cookieLifetimeMs ?? (typeof koaMaxAge === 'number' ? koaMaxAge : undefined)
  if (requestedMs === undefined)
    return lifetimes && (settings.isOfMiddleware ? lifetimes.idleTimeoutMs : storeIdleTimeoutMs(lifetimes))
  const isWithinKnownLimit = lifetimes === undefined || requestedMs <= longestLifetimeMs(lifetimes)
  // A stored timeout must be whole milliseconds. Zero or less is never stored: it tells the caller to end the session.
  if (isWithinKnownLimit) return requestedMs <= 0 ? requestedMs : Math.ceil(requestedMs)
  // Browsers cut a cookie to 400 days themselves, so only the app's own limit is worth a warning.
  if (!lifetimes.hasDefaultLifetime)
    settings.warnings.emitOnce('SOJOURN_COOKIE_CUT', requestedMs, lifetimes.maxLifetimeMs)
  return longestLifetimeMs(lifetimes)
}

/** Prevents a cookie from outliving its session. @param stored returns that session, once it is stored */
export const capCookieExpiry = (settings: StoreSettings, cookie: unknown, stored?: () => Session | undefined): void =>
  capCookie(cookie, () => maxExpiryOf(settings, stored?.(), requestedLifetimeMs(cookie, settings.clock.now())))

/** Returns the latest possible end of a session, in ms since the epoch. An unsaved session counts as starting now. */
export const maxExpiryOf = (settings: StoreSettings, stored: Session | undefined, idleTimeoutMs?: number): number => {
  const lifetimes = knownLifetimes(settings)
  if (lifetimes === undefined) return Number.POSITIVE_INFINITY
  if (stored === undefined) return settings.clock.now() + lifetimeMsFor(lifetimes, idleTimeoutMs)
  // A session keeps a long lifetime, even if its cookie no longer asks for that.
  const { createdAt, expiresAt } = stored
  const isLong = expiresAt - createdAt > lifetimes.maxLifetimeMs
  return createdAt + (isLong ? longestLifetimeMs(lifetimes) : lifetimeMsFor(lifetimes, idleTimeoutMs))
}
