/**
 * Knows the cookies of a request's browser, and decides which ones its response sets.
 *
 * A request may lack the browser's session: a login has just replaced its id, or another site has sent it. A guest's
 * cookie in its response would replace that session. So it gets the spare cookie, which counts only while the usual one
 * opens nothing (ADR 36).
 */
import type { Session } from '@sojourn/core/internal'
import type { CookieValue } from '@sojourn/identity'
import type { MiddlewareSettings } from './options.js'
import { type IncomingRequest, mayWithhold } from './other-sites.js'
import type { RequestSessionState } from './request-session-state.js'
import { reportDrop } from './tracking.js'

/** The longest life of a cookie in browsers: 400 days. */
const MAX_COOKIE_MS = 34_560_000_000

export const NO_COOKIES: readonly string[] = []

/** The value is true if the session has been in use for half of its idle timeout without a new cookie. */
const renewals = new WeakMap<readonly string[], boolean>()

/** True for cookies that a later response can bring as well. */
export const isRenewal = (cookies: readonly string[]): boolean => renewals.has(cookies)

/** True for a renewal that earlier responses should have brought. */
export const isOverdue = (cookies: readonly string[]): boolean => renewals.get(cookies) === true

/** The fields of a session that its cookie tells. */
export type Told = Pick<Session, 'id' | 'expiresAt' | 'lastUsedAt' | 'written' | 'livesForMs'>

/** The state in which a request has left its session. */
export interface SessionUse {
  /** True if its session replaces whichever the browser has. */
  readonly isLogin: boolean
  readonly hasWritten: boolean
}

export interface SentCookies {
  readonly request: IncomingRequest
  readonly values: readonly CookieValue[]
}

export class BrowserCookies {
  readonly #settings: MiddlewareSettings
  /** The request, as long as it is unknown which cookies its browser has. */
  #cookieless: IncomingRequest | undefined
  #hasUsual: boolean
  #hasSpare: boolean
  /** True if a guest's session belongs into the spare cookie. */
  #isUnsure: boolean
  /** The session as it was when the request read it, or when its cookie was last set. */
  #told: Told | undefined
  /** The last renewal that the cookie knows of, milliseconds since the epoch. Sockets and jobs renew sessions, too. */
  #renewedAt: number
  /** With `follow`, the position of the last write. */
  #written: string | undefined

  /** @param found the session of the request, also if it came by the cookie of a previous store */
  constructor(settings: MiddlewareSettings, { request, values }: SentCookies, found: Session | undefined) {
    const opener = found && values.find(({ id }) => id === found.id)
    this.#settings = settings
    this.#cookieless = found || values.length > 0 ? undefined : request
    this.#hasUsual = values.length > 0 && !values[0]!.isSpare
    this.#hasSpare = values.length > 0 && values[values.length - 1]!.isSpare === true
    this.#isUnsure = found ? opener?.isSpare === true : values.length > 0
    this.#told = opener && found
    this.#renewedAt = opener?.issuedAt ?? Number.POSITIVE_INFINITY
    this.#written = settings.follow ? this.#told?.written : undefined
  }

  /** True if the usual cookie hides the session of a spare one. */
  get #hidesSpare(): boolean {
    return this.#hasSpare && !this.#isUnsure
  }

  /** The cookie of a session that is not saved yet. It knows of no renewal, so the next response corrects its life. */
  tellAhead(id: string, lifeMs: number | undefined, use: SessionUse): readonly string[] {
    const livesForMs = lifeMs || MAX_COOKIE_MS
    this.forget()
    return this.tell({ id, expiresAt: this.#settings.clock.now() + livesForMs, livesForMs, lastUsedAt: 0 }, use)
  }

  get #isOverdue(): boolean {
    const { lastUsedAt, expiresAt } = this.#told!
    return lastUsedAt - this.#renewedAt > (expiresAt - lastUsedAt) / 2
  }

  /** True if the browser lacks the cookie of this session, would drop it too early, or has a spare one too many. */
  isBehind({ id, expiresAt, lastUsedAt }: Told): boolean {
    const told = this.#told
    return id !== told?.id || expiresAt !== told.expiresAt || lastUsedAt > this.#renewedAt || this.#hidesSpare
  }

  /** Makes {@link tell} return the cookie in any case. */
  forget(): void {
    this.#told = undefined
  }

  /** After a logout, the browser has no session to keep, unless it has withheld one. */
  loggedOut(): void {
    this.#isUnsure = false
  }

  due(state: RequestSessionState, use: SessionUse): readonly string[] {
    if (state.name === 'live') return this.tell(state.stored, use)
    if (state.name !== 'ended') return NO_COOKIES
    const cookies = [...this.#clearSpare(), ...(this.#hasUsual ? this.#settings.cookie.clearAll() : [])]
    this.#hasUsual = false
    return cookies
  }

  tell(session: Told, { isLogin, hasWritten }: SessionUse): readonly string[] {
    const { cookie, follow } = this.#settings
    const after = follow ? session.written : undefined
    const isNews = session.id !== this.#told?.id || (hasWritten && after !== this.#written)
    if (!isNews && !this.isBehind(session)) return NO_COOKIES
    if (!isNews && this.#hidesSpare) reportDrop('displaced', this.#settings.onDropped)
    if (isLogin) this.#isUnsure = false
    else if (this.#cookieless) this.#isUnsure = mayWithhold(this.#cookieless, this.#settings)
    if (!this.#isUnsure) this.#cookieless = undefined
    const spare = this.#isUnsure
    const issued = cookie.serializeAll(session, { after, issuedAt: Math.floor(session.lastUsedAt), spare })
    const cookies = spare ? issued : [...this.#clearSpare(), ...issued]
    if (!isNews) renewals.set(cookies, this.#isOverdue)
    if (spare) this.#hasSpare = true
    else this.#hasUsual = true
    this.#told = session
    this.#renewedAt = session.lastUsedAt
    this.#written = after
    return cookies
  }

  #clearSpare(): readonly string[] {
    if (!this.#hasSpare) return NO_COOKIES
    this.#hasSpare = false
    return [this.#settings.cookie.serialize({ id: 'none', expiresAt: 0 }, { spare: true })]
  }
}
