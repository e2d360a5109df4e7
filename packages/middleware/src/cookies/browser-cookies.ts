/**
 * Tracks which session cookies a request's browser has, and decides which ones the response must set.
 *
 * There are two cookies, "main" and "spare". A request may arrive without the browser's current session: a login has
 * just replaced its id, or `SameSite` withheld the cookie. If such a request stores data, overwriting the main cookie
 * would log the user out. So its anonymous session goes into the spare cookie, which is read only if the main one names
 * no live session. Only cookies that are known to be dead are replaced.
 *
 * Storing nothing for such a request would lose the state of a login form. Merging the spare session into the user's
 * would let another site write into it.
 *
 * A cookie ends with the browser, unless the app has asked for more ({@link CookieEnd}). One that ends with its session
 * is renewed by responses. An adapter that cannot do that sets a *lasting* cookie, with the session's maximum lifetime.
 */
import {
  type Clock,
  LONG_LIFETIME_MS,
  lifetimeMsFor,
  positionOfComingWrite,
  type Session,
  sessionKey,
  warnOnce,
} from '@sojourn/core/internal'
import {
  type CookieValue,
  DEADLINE_OFFSET,
  followCookieName,
  formatFollowCookie,
  hasDeadline,
  headerOf,
  isHttpLocalhost,
  type SessionCookie,
  type SessionCookieOptions,
  sessionCookie,
  standInMarker,
} from '@sojourn/identity'
import type { MiddlewareSettings } from '../options.js'
import { reportDrop } from '../request/drops.js'
import type { RequestSessionState } from '../request/session-state.js'
import { mayHavePeers, type Sessions } from '../source/store-calls.js'
import { bringsFollowCookie, takesFollowCookie } from './follow.js'
import { type IncomingRequest, isCookieWithheld } from './other-sites.js'
import { setPurpose } from './shared-caches.js'

/** When a cookie ends: with the browser, with its session, or at a deadline in milliseconds since the epoch. */
export type CookieEnd = 'browser' | 'session' | number

/**
 * A cookie's value has a time of issue, by which a request sees whether a renewal is due. That field can also hold a
 * marker, which is too small or too large to be a real time. This one means that the time is not known.
 */
const UNKNOWN_ISSUE_TIME = 0
/** The marker of a lasting cookie. */
const LASTING_MARKER = 1
/**
 * The marker of a cookie that ends with the browser. The cookie carries the app's choice itself, so every region
 * respects that when it gives the session a new cookie.
 */
const BROWSER_END_MARKER = 2
/** The marker of a cookie that was set before the store had opened. The next response gives it the default end. */
const UNDECIDED_MARKER = 3

/** Returns the end that a cookie's time of issue stands for. Undefined means the default. */
const endIn = (issuedAt: number): CookieEnd | undefined => {
  if (issuedAt === BROWSER_END_MARKER) return 'browser'
  if (issuedAt === UNDECIDED_MARKER) return undefined
  return issuedAt >= DEADLINE_OFFSET ? issuedAt - DEADLINE_OFFSET : 'session'
}

/** Returns true if the cookie's deadline has passed. The store may still have its session, by `touchGranularity`. */
export const isPastDeadline = (cookie: CookieValue, clock: Pick<Clock, 'now'>): boolean =>
  hasDeadline(cookie) && cookie.issuedAt! - DEADLINE_OFFSET <= clock.now()

/** The session fields that a cookie is made from. `written` identifies its last write, for the option `follow`. */
export type CookieFields = Pick<Session, 'id' | 'expiresAt' | 'lastUsedAt' | 'written' | 'livesForMs'> & {
  readonly idleTimeoutMs?: number | undefined
}

/** The effects of a request on its session that matter for the cookie. */
export interface SessionUse {
  /** True if the request's session must replace any session that the browser has. */
  readonly isLogin: boolean
  readonly hasWritten: boolean
}

/** A request, and the session cookies that it carries. */
export interface SentCookies {
  readonly request: IncomingRequest
  values: readonly CookieValue[]
  /** True if the store has confirmed that none of them can stand for a login. */
  areDead: boolean
  /** Provides the store, once it is open. */
  readonly source: { readonly store: Sessions | undefined }
  /** True if a cookie that ends with its session is a lasting one. */
  readonly isLasting: boolean
}

export class BrowserCookies {
  /** The time of issue of the latest old cookie. One is enough, because it only causes a warning. */
  static #lastOldCookie: number | undefined
  readonly #settings: MiddlewareSettings
  readonly #isLasting: boolean
  readonly #source: SentCookies['source']
  readonly #request: IncomingRequest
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

  /** The end of the cookies that this request sets. Undefined for the default, which depends on the store. */
  #end: CookieEnd | undefined
  /** True once the app has chosen it in this request. */
  #isEndChosen = false

  /** @param found the request's session, even if it was found through the cookie of a previous store */
  constructor(
    settings: MiddlewareSettings,
    { request, values, areDead, isLasting, source }: SentCookies,
    found: Session | undefined,
  ) {
    const matchingCookie = found && values.find(({ id }) => id === found.id)
    this.#settings = settings
    this.#isLasting = isLasting
    this.#source = source
    this.#request = request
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
    if (matchingCookie) this.#end = endIn(matchingCookie.issuedAt ?? UNKNOWN_ISSUE_TIME)
    else if (found) this.#end = settings.adoptFrom?.endsWithBrowser?.(found.id) ? 'browser' : 'session'
  }

  /** True if a write sets the follow cookie. */
  get #follows(): boolean {
    return (this.#settings.follow ?? mayHavePeers(this.#source.store)) && takesFollowCookie(this.#request)
  }

  /** Returns true if the request has brought the follow cookie of this session, and its next write updates it. */
  isFollowing(id: string): boolean {
    return this.#follows && bringsFollowCookie(this.#request, followCookieName(this.#settings.cookie.name), id)
  }

  /** By default, a cookie outlasts the browser only if the region has its own idle timeout. */
  get end(): CookieEnd {
    if (this.#end !== undefined) return this.#end
    const { store } = this.#source
    return store === undefined || store.lifetimes().hasDefaultIdleTimeout ? 'browser' : 'session'
  }

  chooseEnd(end: CookieEnd): void {
    if (end !== this.#end) this.forceResend()
    this.#end = end
    this.#isEndChosen = true
  }

  /** Forgets the end that the previous user has chosen. A choice in this request stays. */
  onUserLeft(): void {
    if (!this.#isEndChosen) this.#end = undefined
  }

  /** Returns the lifetime of a lasting cookie. Undefined while the store is being opened. */
  lastingMs({ idleTimeoutMs }: CookieFields): number | undefined {
    const lifetimes = this.#source.store?.lifetimes()
    return lifetimes && lifetimeMsFor(lifetimes, idleTimeoutMs)
  }

  /** True if the browser has a spare cookie that the main cookie overrides. */
  get #hasStaleSpare(): boolean {
    return this.#spareId !== undefined && !this.#needsSpare
  }

  /** Returns the cookie for a session that is not saved yet. The next response corrects its estimated lifetime. */
  issueBeforeSave(id: string, lifetimeMs: number | undefined, use: SessionUse): readonly string[] {
    this.forceResend()
    return this.issue(this.#withLifetime({ id, idleTimeoutMs: lifetimeMs }, lifetimeMs), use)
  }

  /** Returns the follow cookie for a change of a stored session that is not saved yet, if the client takes one. */
  followBeforeSave(id: string, stored: CookieFields): readonly string[] {
    if (!this.#follows || stored.written === undefined) return []
    const { expiresAt, lastUsedAt, livesForMs } = stored
    return [this.#followCookie({ id, expiresAt, lastUsedAt, livesForMs }, positionOfComingWrite(stored.written))]
  }

  /** Returns cookies for both ids of a login with an unknown outcome. The old id becomes the spare cookie. */
  issueBoth(newId: string, stored: CookieFields): readonly string[] {
    const { cookie, clock } = this.#settings
    const lifetimeMs = this.#isLasting ? this.lastingMs(stored) : stored.expiresAt - clock.now()
    const serialize = (id: string, { spare }: { spare: boolean }) =>
      cookie.serializeAll(this.#withLifetime({ id }, lifetimeMs), { spare, ...this.#endOptions })
    this.#hasMainCookie = true
    this.#spareId = stored.id
    return [...serialize(newId, { spare: false }), ...serialize(stored.id, { spare: true })]
  }

  /** The options that make a cookie carry its end, unless it ends with its session. */
  get #endOptions() {
    const { end } = this
    if (end === 'session') return undefined
    if (end !== 'browser') return { issuedAt: DEADLINE_OFFSET + end }
    const isUndecided = this.#end === undefined && this.#source.store === undefined
    return { endsWithBrowser: true, issuedAt: isUndecided ? UNDECIDED_MARKER : BROWSER_END_MARKER }
  }

  /** Describes a cookie whose expiry is not that of the stored session. `lastUsedAt` becomes its time of issue. */
  #withLifetime(
    { id, written, idleTimeoutMs }: Pick<CookieFields, 'id' | 'written' | 'idleTimeoutMs'>,
    lifetimeMs: number | undefined,
  ): CookieFields {
    const lastUsedAt = this.#isLasting ? LASTING_MARKER : UNKNOWN_ISSUE_TIME
    const now = this.#settings.clock.now()
    const { end } = this
    const livesForMs = Math.min(typeof end === 'number' ? end - now : lifetimeMs || LONG_LIFETIME_MS, LONG_LIFETIME_MS)
    return { id, written, idleTimeoutMs, expiresAt: now + livesForMs, livesForMs, lastUsedAt }
  }

  /**
   * Returns true if the browser's cookie is older than half the idle timeout, and has already missed a renewal. The first
   * request after a pause has such a cookie, too.
   */
  #isRenewalOverdue(): boolean {
    const { lastUsedAt, expiresAt } = this.#lastSent!
    if (lastUsedAt - this.#renewedAt <= (expiresAt - lastUsedAt) / 2) return false
    const hasMissed = BrowserCookies.#lastOldCookie === this.#renewedAt
    BrowserCookies.#lastOldCookie = this.#renewedAt
    return hasMissed
  }

  /** Returns true if the browser lacks this session's cookie, would expire it too early, or has a stale spare one. */
  needsUpdate({ id, expiresAt, lastUsedAt }: CookieFields): boolean {
    const lastSent = this.#lastSent
    if (id !== lastSent?.id || this.#hasStaleSpare || this.#needsSigning) return true
    if (this.#renewedAt === UNDECIDED_MARKER) return true
    if (this.end !== 'session') return false
    // A lasting cookie needs no renewal. An ordinary one, as another framework's adapter sets it, is replaced once.
    if (this.#isLasting) return this.#renewedAt !== LASTING_MARKER
    return expiresAt !== lastSent.expiresAt || lastUsedAt > this.#renewedAt
  }

  /** Forces the next {@link issue} to return the cookie. */
  forceResend(): void {
    this.#lastSent = undefined
  }

  /**
   * Records a logout. The main cookie then has no session to protect, so the next session may use it. That session does
   * not inherit the cookie's end.
   * @param isRegenerated true to keep a choice that the app has made in this request
   */
  onLogout(isRegenerated: boolean): void {
    this.#needsSpare = false
    this.#isEndChosen &&= isRegenerated
    this.onUserLeft()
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
    const hasOwnExpiry = this.#isLasting || typeof this.end === 'number'
    const session = hasOwnExpiry ? this.#withLifetime(stored, this.lastingMs(stored)) : stored
    const position = this.#follows ? session.written : undefined
    const hasMoved = hasWritten && position !== undefined && position !== this.#lastFollowed?.written
    if (hasMoved) this.#lastFollowed = session
    const cookies = this.#issueSession(session, isLogin, hasMoved && this.#hasOwnPosition)
    return hasMoved ? [...cookies, this.#followCookie(session, position)] : cookies
  }

  #followCookie({ id, expiresAt, livesForMs }: CookieFields, position: string): string {
    const { cookie, clock } = this.#settings
    const now = clock.now()
    const originalMaxAge =
      this.end === 'browser' ? undefined : Math.min(livesForMs ?? expiresAt - now, LONG_LIFETIME_MS)
    const scope = { ...cookie.attributes(null).options, originalMaxAge }
    return formatFollowCookie(followCookieName(cookie.name), { id, position }, scope, now)
  }

  /** @param hasMoved true if the cookie must change even with the same id, to remove its position */
  #issueSession(session: CookieFields, isLogin: boolean, hasMoved: boolean): readonly string[] {
    const { cookie } = this.#settings
    // With the same id and position, the cookie is at most a renewal.
    const hasChanged = session.id !== this.#lastSent?.id || hasMoved
    if (!hasChanged && !this.needsUpdate(session)) return []
    if (!hasChanged) this.#reportStaleSpare(session.id)
    const spare = this.#chooseSpare(isLogin)
    const sessionCookies = cookie.serializeAll(session, {
      // The cookie's format has no field for this hash, so it takes the place of a position.
      after: spare ? this.#spareStandsInFor : undefined,
      issuedAt: Math.floor(session.lastUsedAt),
      spare,
      ...this.#endOptions,
    })
    // The session's cookie comes first, because some clients keep only one.
    const cookies = spare ? sessionCookies : [...sessionCookies, ...this.#clearSpare()]
    if (!hasChanged)
      setPurpose(cookies, this.end === 'session' && this.#isRenewalOverdue() ? 'overdue-renewal' : 'renewal')
    if (spare) this.#spareId = session.id
    else this.#hasMainCookie = true
    this.#lastSent = session
    this.#needsSigning = false
    this.#renewedAt = session.lastUsedAt
    this.#hasOwnPosition = false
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

// The cookie for development. Safari and supertest do not send a `Secure` cookie back to http://localhost. So outside
// production, an app that has not configured its cookie gives such requests a plain one.
//
// A request gets it only over plain HTTP to localhost, and only while no request has shown a proxy. `NODE_ENV` alone
// cannot decide, because many deployments never set it.

/**
 * Returns the cookie for http://localhost. It has no `origin` for the CSRF check to trust, as the port is not known.
 */
export const localCookie = ({ keys, acceptUnsigned }: SessionCookieOptions): SessionCookie => ({
  ...sessionCookie({ url: 'http://localhost', keys, acceptUnsigned }),
  origin: undefined,
})

const SIGNING_OPTIONS = ['keys', 'acceptUnsigned']

/** True if the app has configured nothing of its cookie but the signature, which an app with a client must. */
export const isDefaultCookie = (cookie: object | undefined): boolean => {
  if (cookie === undefined) return true
  const names = Object.keys(cookie)
  return names.length > 0 && names.every((name) => SIGNING_OPTIONS.includes(name))
}

const LOOPBACK_ADDRESS = /^(?:(?:::ffff:)?127(?:\.\d+){3}|::1)$/

const isLocalUrl = (url: string): boolean => URL.canParse(url) && isHttpLocalhost(url)

/** The latest host that was judged. Nearly all requests have the same one, and parsing it is slow. */
let latestHost = { host: 'localhost', isLocal: true }

const isLocalHost = (host: string | undefined): boolean => {
  if (host === undefined) return true
  if (host !== latestHost.host) latestHost = { host, isLocal: isLocalUrl(`http://${host}`) }
  return latestHost.isLocal
}

type Header = (name: string) => string | undefined

/** The fields that only a request of Node.js has, and the URL. */
type RawRequest = IncomingRequest & { url?: string; httpVersion?: string; socket?: { encrypted?: boolean } }

const PROXY_TEXT =
  "the app is behind a proxy, and some requests look like those to http://localhost. From now on, they get a Secure session cookie, too. Set NODE_ENV=production, or give the app's address as cookie: { url }"

/**
 * Decides which requests of an app get the plain cookie. Once any request shows signs of a proxy, none gets it any
 * more, because a proxy may add its headers on some routes only.
 */
export class LocalRequests {
  #hasSeenProxy = false
  #hasSeenLocalRequest = false

  /** @param secureName a browser that already has the `Secure` cookie of this name keeps it */
  needsLocalCookie(request: RawRequest, secureName: string): boolean {
    const header: Header = (name) => headerOf(request.headers, name)
    const isToLocalhost = isPlainToLocalhost(request, header)
    const isForwarded = hasProxyHeaders(header)
    const looksLocal = isToLocalhost && !isForwarded
    this.#hasSeenLocalRequest ||= looksLocal
    this.#hasSeenProxy ||= looksLocal ? hasHiddenProxy(request, header) : isForwarded && !isFromNetwork(header)
    if (this.#hasSeenProxy && this.#hasSeenLocalRequest) warnOnce('SOJOURN_HIDDEN_PROXY', PROXY_TEXT)
    return looksLocal && !this.#hasSeenProxy && !headerOf(request.headers, 'cookie', '; ')?.includes(secureName)
  }
}

const isPlainToLocalhost = ({ headers, url = '', socket }: RawRequest, header: Header): boolean => {
  // Only Node.js shows this header of HTTP/2. `Headers` would refuse its name.
  const host = header('host') ?? (headers as { readonly ':authority'?: string })[':authority']
  return (host === undefined ? isLocalUrl(url) : isLocalHost(host)) && !socket?.encrypted && !url.startsWith('https:')
}

/** Next.js adds a proxy's headers by itself, so they count only if they name another host, protocol or client. */
const hasProxyHeaders = (header: Header): boolean =>
  (header('forwarded') ?? header('via')) !== undefined ||
  !LOOPBACK_ADDRESS.test(header('x-real-ip') ?? '::1') ||
  !LOOPBACK_ADDRESS.test(header('x-forwarded-for') ?? '::1') ||
  (header('x-forwarded-proto') ?? 'http') !== 'http' ||
  !isLocalHost(header('x-forwarded-host'))

/** Returns true for the headers that Next.js adds when another device, such as a phone, calls it over plain HTTP. */
const isFromNetwork = (header: Header): boolean =>
  header('x-forwarded-proto') === 'http' && header('x-forwarded-host') === (header('host') ?? '')

/**
 * Recognizes a proxy that adds no header. No browser speaks HTTP/1.0, but nginx does by default. And a request from one
 * of the app's own pages may name that page's real address.
 */
const hasHiddenProxy = ({ httpVersion }: RawRequest, header: Header): boolean =>
  httpVersion === '1.0' ||
  (header('sec-fetch-site') === 'same-origin' &&
    [header('origin'), header('referer')].some((page) => page && page !== 'null' && !isLocalUrl(page)))
