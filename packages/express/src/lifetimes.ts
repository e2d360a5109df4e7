/** Derives a session's idle timeout from its cookie's `maxAge`, and keeps both within the region's maximum lifetime. */
import type { Clock, Data, Lifetimes } from '@sojourn/core/internal'
import type { SessionData } from 'express-session'
import { capCookie, requestedLifetimeMs, withoutJitter } from './cookie.js'
import type { Warnings } from './warnings.js'

export class CookieLifetimes {
  readonly #storeLifetimes: () => Lifetimes | undefined
  readonly #clock: Clock
  readonly #warnings: Warnings

  constructor(storeLifetimes: () => Lifetimes | undefined, clock: Clock, warnings: Warnings) {
    this.#storeLifetimes = storeLifetimes
    this.#clock = clock
    this.#warnings = warnings
  }

  /**
   * Returns the idle timeout in milliseconds that the cookie or koa-session requests, capped at the maximum lifetime. 0
   * or less ends the session. If neither requests one, returns the default, which is unknown until the store is open.
   */
  idleTimeoutFor(data: SessionData, koaMaxAge: unknown, base?: Data): number | undefined {
    const lifetimes = this.#knownLifetimes()
    const cookieLifetimeMs = withoutJitter(requestedLifetimeMs(data.cookie, this.#clock.now()), base?.cookie)
    const requestedMs = cookieLifetimeMs ?? (typeof koaMaxAge === 'number' ? koaMaxAge : undefined)
    if (requestedMs === undefined) return lifetimes?.idleTimeoutMs
    if (lifetimes === undefined || requestedMs <= lifetimes.maxLifetimeMs)
      return requestedMs <= 0 ? requestedMs : Math.ceil(requestedMs)
    this.#warnings.emitOnce('SOJOURN_COOKIE_CUT', requestedMs, lifetimes.maxLifetimeMs)
    return lifetimes.maxLifetimeMs
  }

  #knownLifetimes(): Lifetimes | undefined {
    const lifetimes = this.#storeLifetimes()
    return (lifetimes?.maxLifetimeMs ?? 0) > 0 ? lifetimes : undefined
  }

  /** Prevents a cookie from outliving its session. */
  capCookieExpiry(data: SessionData, createdAt: number | undefined): void {
    capCookie(data.cookie, () => this.maxExpiryOf(createdAt))
  }

  /** Returns the latest possible end of a session, in ms since the epoch. An unsaved session counts as starting now. */
  maxExpiryOf(createdAt: number | undefined): number {
    return (createdAt ?? this.#clock.now()) + (this.#knownLifetimes()?.maxLifetimeMs ?? Number.POSITIVE_INFINITY)
  }
}
