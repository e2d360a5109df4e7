/**
 * Tracks which session cookies a request's browser has, and decides which ones the response must set.
 *
 * There are two cookies, "main" and "spare". A request may arrive without the browser's current session: a login has
 * just replaced its id, or `SameSite` withheld the cookie. If such a request stores data, overwriting the main cookie
 * would log the user out. So its anonymous session goes into the spare cookie, which is read only if the main one names
 * no live session (ADR 36). Only cookies that are known to be dead are replaced.
 *
 * A cookie's expiry is of one of three kinds. Usually, it is that of the session, and responses renew it. A *lasting*
 * cookie has the maximum lifetime of a session instead. The third kind ends with the browser.
 */
import { type Session, type SessionApi, sessionKey } from '@sojourn/core/internal'
import { type CookieValue, followCookieName, formatFollowCookie, standInMarker } from '@sojourn/identity'
import type { MiddlewareSettings } from '../options.js'
import { reportDrop } from '../saving/drops.js'
import type { RequestSessionState } from '../saving/session-state.js'
import { mayHavePeers } from '../store/store-calls.js'
import { setPurpose } from './cookie-purpose.js'
import { warnIfDiscarded } from './discarded-cookies.js'
import { type IncomingRequest, isCookieWithheld } from './other-sites.js'

/** The longest lifetime of a cookie. Browsers cap it at 400 days. */
const MAX_COOKIE_MS = 34_560_000_000

/**
 * A cookie's value has a time of issue, by which a request sees whether a renewal is due. That field can also hold one
 * of three numbers that are too small to be real times. This one means that the time is not known.
 */
const UNKNOWN_ISSUE_TIME = 0
/** The marker of a lasting cookie. */
const LASTING_MARKER = 1
/**
 * The marker of a cookie that ends with the browser. The cookie carries the app's choice itself, so every region
 * respects that when it gives the session a new cookie (ADR 86).
 */
const BROWSER_END_MARKER = 2

/** The session fields that a cookie is made from. `written` identifies its last write, for the option `follow`. */
export type CookieFields = Pick<Session, 'id' | 'expiresAt' | 'lastUsedAt' | 'written' | 'livesForMs'>

/** The effects of a request on its session that matter for the cookie. */
export interface SessionUse {
  /** True if the request's session must replace any session that the browser has. */
  readonly isLogin: boolean
  readonly hasWritten: boolean
}

/** A request, and the session cookies that it carries. */
export interface SentCookies {
  readonly request: IncomingRequest
  readonly values: readonly CookieValue[]
  /** True if the store has confirmed that none of them can stand for a login. */
  readonly areDead?: boolean | undefined
  /** Provides the store, once it is open. */
  readonly source: { readonly store: SessionApi | undefined }
  /** True if a response can set only one cookie, which must then carry the position of the last write, too. */
  readonly hasOneCookie?: boolean | undefined
  /** Set if the cookies are lasting ones. It provides the store, whose maximum session lifetime they get. */
  readonly lastingIn?: { readonly store: SessionApi | undefined } | undefined
}

export class BrowserCookies {
  readonly #settings: MiddlewareSettings
  readonly #request: IncomingRequest
  readonly #lastingIn: SentCookies['lastingIn']
  readonly #source: SentCookies['source']
  readonly #hasOneCookie: boolean
  /** True if the session's cookie has a position. That overrides the follow cookie, so the next write must remove it. */
  #hasOwnPosition: boolean
  /** Set for a request without session cookies, until it is clear whether the browser withheld any. */
  #cookielessRequest: IncomingRequest | undefined
  #hasMainCookie: boolean
  /** The id in the browser's spare cookie. */
  #spareId: string | undefined
  /** True if the browser may have another session, so an anonymous one must go into the spare cookie. */
  #needsSpare: boolean
  /**
   * A short hash of the main cookie's id, for which no session was found when the spare cookie was issued. If that id
   * opens a session later, we know that the session was only unavailable. Undefined if no main cookie was sent.
   */
  readonly #spareStandsInFor: string | undefined
  /** The session as the browser's cookie describes it: as the request read it, or as the cookie was last set. */
  #lastSent: CookieFields | undefined
  /**
   * The cookie's time of issue: the last use that its expiry reflects, in ms since the epoch, or one of the markers. A
   * WebSocket may have used the session later.
   */
  #renewedAt: number
  /**
   * True if the browser's cookie is unsigned, or has the signature of an old key. It is then renewed at once, because a
   * lasting cookie, or one that ends with the browser, has no other renewal.
   */
  #needsSigning: boolean
  /** The session as the request read it, or as its position was last sent to the browser. */
  #lastFollowed: CookieFields | undefined

  /** True if the cookies that this request sets must end with the browser. */
  #endsWithBrowser: boolean
  /** True once the app has chosen that, or the opposite, in this request. */
  #isEndChosen = false

  /** @param found the request's session, even if it was found through the cookie of a previous store */
  constructor(
    settings: MiddlewareSettings,
    { request, values, areDead, lastingIn, source, hasOneCookie = false }: SentCookies,
    found: Session | undefined,
  ) {
    const matchingCookie = found && values.find(({ id }) => id === found.id)
    this.#settings = settings
    this.#request = request
    this.#lastingIn = lastingIn
    this.#source = source
    this.#hasOneCookie = hasOneCookie
    this.#hasOwnPosition = matchingCookie?.after !== undefined
    this.#cookielessRequest = found || values.length > 0 ? undefined : request
    // `values` lists the main cookies first, and the spare ones last.
    this.#hasMainCookie = values.length > 0 && !values[0]!.isSpare
    this.#spareId = values.at(-1)?.isSpare ? values.at(-1)!.id : undefined
    this.#needsSpare = found ? matchingCookie?.isSpare === true : values.length > 0 && !areDead
    this.#spareStandsInFor = !found && this.#hasMainCookie ? standInMarker(values[0]!.id) : values.at(-1)?.standsInFor
    this.#lastSent = matchingCookie && found
    this.#lastFollowed = this.#lastSent
    this.#needsSigning = matchingCookie?.needsSigning === true
    this.#renewedAt = matchingCookie?.issuedAt ?? Number.POSITIVE_INFINITY
    this.#endsWithBrowser = matchingCookie
      ? this.#renewedAt === BROWSER_END_MARKER
      : found !== undefined && settings.adoptFrom?.endsWithBrowser?.(found.id) === true
  }

  get endsWithBrowser(): boolean {
    return this.#endsWithBrowser
  }

  /** Decides if the cookie ends with the browser, or lasts as long as its session. */
  chooseEnd(endsWithBrowser: boolean): void {
    if (endsWithBrowser !== this.#endsWithBrowser) this.forceResend()
    this.#endsWithBrowser = endsWithBrowser
    this.#isEndChosen = true
  }

  /** True if the browser has a spare cookie that the main cookie overrides. */
  get #hasStaleSpare(): boolean {
    return this.#spareId !== undefined && !this.#needsSpare
  }

  /** Returns the cookie for a session that is not saved yet. The next response corrects its estimated lifetime. */
  issueBeforeSave(id: string, lifetimeMs: number | undefined, use: SessionUse): readonly string[] {
    this.forceResend()
    return this.issue(this.#withLifetime({ id }, lifetimeMs), use)
  }

  /** Returns cookies for both ids of a login with an unknown outcome. The old id becomes the spare cookie. */
  issueBoth(newId: string, stored: CookieFields): readonly string[] {
    const { cookie, clock } = this.#settings
    const lifetimeMs = this.#lastingIn?.store?.lifetimes().maxLifetimeMs ?? stored.expiresAt - clock.now()
    const serialize = (id: string, { spare }: { spare: boolean }) =>
      cookie.serializeAll(this.#withLifetime({ id }, lifetimeMs), { spare, ...this.#browserEndOptions })
    this.#hasMainCookie = true
    this.#spareId = stored.id
    return [...serialize(newId, { spare: false }), ...serialize(stored.id, { spare: true })]
  }

  /** The options that make a cookie end with the browser, if it must. */
  get #browserEndOptions() {
    return this.#endsWithBrowser ? { endsWithBrowser: true, issuedAt: BROWSER_END_MARKER } : undefined
  }

  /** Describes a cookie whose expiry is not that of the stored session. `lastUsedAt` becomes its time of issue. */
  #withLifetime({ id, written }: Pick<CookieFields, 'id' | 'written'>, lifetimeMs: number | undefined): CookieFields {
    const lastUsedAt = this.#lastingIn ? LASTING_MARKER : UNKNOWN_ISSUE_TIME
    const livesForMs = Math.min(lifetimeMs || MAX_COOKIE_MS, MAX_COOKIE_MS)
    return { id, written, expiresAt: this.#settings.clock.now() + livesForMs, livesForMs, lastUsedAt }
  }

  /** True if the session has been in use for half its idle timeout since the browser's cookie was set. */
  get #isRenewalOverdue(): boolean {
    const { lastUsedAt, expiresAt } = this.#lastSent!
    return lastUsedAt - this.#renewedAt > (expiresAt - lastUsedAt) / 2
  }

  /** Returns true if the browser lacks this session's cookie, would expire it too early, or has a stale spare one. */
  needsUpdate({ id, expiresAt, lastUsedAt }: CookieFields): boolean {
    const lastSent = this.#lastSent
    if (id !== lastSent?.id || this.#hasStaleSpare || this.#needsSigning) return true
    if (this.#endsWithBrowser) return false
    // A lasting cookie needs no renewal. An ordinary one, as another framework's adapter sets it, is replaced once.
    if (this.#lastingIn) return this.#renewedAt !== LASTING_MARKER
    return expiresAt !== lastSent.expiresAt || lastUsedAt > this.#renewedAt
  }

  /** Forces the next {@link issue} to return the cookie. */
  forceResend(): void {
    this.#lastSent = undefined
  }

  /**
   * Records a logout. The main cookie then has no session to protect, so the next session may use it. That session does
   * not inherit a cookie that ends with the browser.
   * @param isRegenerated true to keep a choice that the app has made in this request
   */
  onLogout(isRegenerated: boolean): void {
    this.#needsSpare = false
    this.#endsWithBrowser &&= isRegenerated && this.#isEndChosen
  }

  /** Returns the `Set-Cookie` headers that bring the browser up to date with the request's session. */
  headersFor(state: RequestSessionState, use: SessionUse): readonly string[] {
    if (state.name === 'live') return this.issue(state.stored, use)
    if (state.name !== 'ended') return []
    const cookies = [...(this.#hasMainCookie ? this.#settings.cookie.clearAll() : []), ...this.#clearSpare()]
    this.#hasMainCookie = false
    return cookies
  }

  /** Returns the headers that set this session's cookie and its position, or none if the browser's are already current. */
  issue(stored: CookieFields, { isLogin, hasWritten }: SessionUse): readonly string[] {
    const session = this.#lastingIn
      ? this.#withLifetime(stored, this.#lastingIn.store?.lifetimes().maxLifetimeMs)
      : stored
    const position = (this.#settings.follow ?? mayHavePeers(this.#source.store)) ? session.written : undefined
    const hasMoved = hasWritten && position !== undefined && position !== this.#lastFollowed?.written
    if (hasMoved) this.#lastFollowed = session
    if (this.#hasOneCookie) return this.#issueSession(session, isLogin, hasMoved, position)
    const cookies = this.#issueSession(session, isLogin, hasMoved && this.#hasOwnPosition)
    return hasMoved ? [...cookies, this.#followCookie(session, position)] : cookies
  }

  #followCookie({ id, expiresAt, livesForMs }: CookieFields, position: string): string {
    const { cookie, clock } = this.#settings
    const now = clock.now()
    const originalMaxAge = this.#endsWithBrowser ? undefined : Math.min(livesForMs ?? expiresAt - now, MAX_COOKIE_MS)
    const scope = { ...cookie.attributes(null).options, originalMaxAge }
    return formatFollowCookie(followCookieName(cookie.name), { id, position }, scope, now)
  }

  /** @param hasMoved true if the cookie must change even with the same id, because of its position */
  #issueSession(session: CookieFields, isLogin: boolean, hasMoved: boolean, writePosition?: string): readonly string[] {
    const { cookie } = this.#settings
    // Without a new id or position, the cookie is at most a renewal.
    const hasChanged = session.id !== this.#lastSent?.id || hasMoved
    if (!hasChanged && !this.needsUpdate(session)) return []
    if (!hasChanged) this.#reportStaleSpare(session.id)
    const spare = this.#chooseSpare(isLogin)
    const standIn = spare ? this.#spareStandsInFor : undefined
    const sessionCookies = cookie.serializeAll(session, {
      // The cookie's format has no field for this hash, so it precedes the position.
      after: standIn ? standIn + (writePosition ?? '') : writePosition,
      issuedAt: Math.floor(session.lastUsedAt),
      spare,
      ...this.#browserEndOptions,
    })
    if (session.id !== this.#lastSent?.id) warnIfDiscarded(sessionCookies.at(-1)!, this.#request)
    // The session's cookie comes first, because some clients keep only one.
    const cookies = spare ? sessionCookies : [...sessionCookies, ...this.#clearSpare()]
    if (!hasChanged)
      setPurpose(cookies, !this.#endsWithBrowser && this.#isRenewalOverdue ? 'overdue-renewal' : 'renewal')
    if (spare) this.#spareId = session.id
    else this.#hasMainCookie = true
    this.#lastSent = session
    this.#needsSigning = false
    this.#renewedAt = session.lastUsedAt
    this.#hasOwnPosition = writePosition !== undefined
    return cookies
  }

  /** Reports the data of another session in the spare cookie as lost, because that cookie is about to be cleared. */
  #reportStaleSpare(id: string): void {
    if (!this.#hasStaleSpare || sessionKey(this.#spareId!) === sessionKey(id)) return
    reportDrop(this.#spareStandsInFor === standInMarker(id) ? 'away' : 'displaced', this.#settings.onDropped)
  }

  /** Returns true if the session goes into the spare cookie. A login always takes the main one. */
  #chooseSpare(isLogin: boolean): boolean {
    if (isLogin) this.#needsSpare = false
    else if (this.#cookielessRequest) this.#needsSpare = isCookieWithheld(this.#cookielessRequest, this.#settings)
    if (!this.#needsSpare) this.#cookielessRequest = undefined
    return this.#needsSpare
  }

  /** Returns the header that deletes the spare cookie, if the browser has one. */
  #clearSpare(): readonly string[] {
    if (this.#spareId === undefined) return []
    this.#spareId = undefined
    return [this.#settings.cookie.serialize({ id: 'none', expiresAt: 0 }, { spare: true })]
  }
}
