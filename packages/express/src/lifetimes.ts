/** Reconciles the lifetimes of cookies with those that the store allows. */
import type { Clock, Data, Lifetimes } from '@sojourn/core/internal'
import type { SessionData } from 'express-session'
import { askedMs, capCookie, withoutJitter } from './cookie.js'
import type { Warnings } from './warnings.js'

export class CookieLifetimes {
  readonly #ofStore: () => Lifetimes | undefined
  readonly #clock: Clock
  readonly #warnings: Warnings

  constructor(ofStore: () => Lifetimes | undefined, clock: Clock, warnings: Warnings) {
    this.#ofStore = ofStore
    this.#clock = clock
    this.#warnings = warnings
  }

  /**
   * The session's idle timeout in milliseconds: from its cookie, from koa-session's argument, or the default, and at
   * most the longest life. 0 or less ends the session. Undefined if not even the default is known.
   */
  idleMs(data: SessionData, second: unknown, base?: Data): number | undefined {
    const lifetimes = this.#lifetimes()
    const given = withoutJitter(askedMs(data.cookie, this.#clock.now()), base?.cookie)
    const asked = given ?? (typeof second === 'number' ? second : undefined)
    if (asked === undefined) return lifetimes?.idleTimeoutMs
    if (lifetimes === undefined || asked <= lifetimes.maxLifetimeMs) return asked <= 0 ? asked : Math.ceil(asked)
    this.#warnings.once('SOJOURN_COOKIE_CUT', asked, lifetimes.maxLifetimeMs)
    return lifetimes.maxLifetimeMs
  }

  #lifetimes(): Lifetimes | undefined {
    const lifetimes = this.#ofStore()
    return (lifetimes?.maxLifetimeMs ?? 0) > 0 ? lifetimes : undefined
  }

  /** Prevents a cookie from outliving its session. */
  cap(data: SessionData, createdAt: number | undefined): void {
    capCookie(data.cookie, () => this.latest(createdAt))
  }

  /**
   * The latest possible end of a session, in milliseconds since the epoch. A session that does not exist yet begins
   * now.
   */
  latest(createdAt: number | undefined): number {
    return (createdAt ?? this.#clock.now()) + (this.#lifetimes()?.maxLifetimeMs ?? Number.POSITIVE_INFINITY)
  }
}
