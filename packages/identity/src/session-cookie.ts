/**
 * Writes, reads and clears the cookie that holds a session's id, for the middleware and for apps that call the session
 * API directly. A second, "spare" cookie holds a visitor's session where overwriting the main one could log a user out.
 *
 * The cookie comes first, and then the encoding of its value. `cookie-checks.ts` checks its options.
 */
import {
  Cache,
  checkId,
  checkOptions,
  isPositionToken,
  isProduction,
  isSojournError,
  KEY_DEVICE_PREFIX,
  LazySession,
  MAX_ID_CHARS,
  oldKeyCookies,
  optionError,
  optionTable,
  refuseOption,
  rejectedCookies,
  resolveId,
  type SettingsOf,
  sessionKey,
  settingsReader,
  systemClock,
  tryOrUndefined,
  withContext,
} from '@sojourn/core/internal'
import {
  checkAttributeCombination,
  isHttpLocalhost,
  reportUnsafeCookie,
  transportOf,
  warnInsecure,
  withoutPrefix,
} from './cookie-checks.js'
import {
  type CookieAttributes,
  cookiesContaining,
  findCookieValues,
  formatSetCookie,
  headerOf,
  type RequestHeaders,
  warnIgnored,
} from './cookie-header.js'
import { followCookieName, readFollowCookie } from './follow-cookie.js'
import { type ImportedKeys, importKeys, MAC_BYTES, sign, signerOf } from './hmac.js'
import type { SerializeOptions, SessionCookieOptions } from './options.generated.js'
import { COOKIE_OPTIONS, isPosition, SERIALIZE_OPTIONS } from './options.js'

type CookieLimits = SettingsOf<typeof COOKIE_OPTIONS>['limits']

/** The latest time that a Date can hold. */
const MAX_TIME_MS = 8_640_000_000_000_000
/** 400 days, the longest life of a cookie in browsers (RFC 6265bis). Some frameworks refuse more. */
const MAX_AGE_SECONDS = 34_560_000

/** @internal The suffix of the spare cookie's name. It must not change, because browsers have such cookies stored. */
export const SPARE_SUFFIX = '-guest'

/** @internal A cookie that ends at a fixed time has that time plus this offset, in the year 2286, as its time of issue. */
export const DEADLINE_OFFSET = 1e13

/**
 * @internal True for a cookie that ends at a fixed time, whose session is not renewed.
 * @example cookie.readAll(request).some(hasDeadline)
 */
export const hasDeadline = ({ issuedAt }: CookieValue): boolean => issuedAt !== undefined && issuedAt >= DEADLINE_OFFSET

/** Cookies longer than this are not cached, but parsed for every request. */
const MAX_CACHED_CHARS = 1_024

/** The fields of a session that its cookie needs. */
export interface CookieSession {
  readonly id: string
  /** Milliseconds since the epoch. */
  readonly expiresAt: number
  /** The remaining life in milliseconds by the store's clock. If undefined, this machine's clock decides. */
  readonly livesForMs?: number | undefined
}

/**
 * The source of a cookie: a request or its headers, of Node.js or of the Fetch standard; the text of a Cookie header;
 * or the value of this cookie alone.
 */
export type CookieSource = string | null | undefined | RequestHeaders | { readonly headers: RequestHeaders }

/** The arguments for frameworks that write Set-Cookie headers themselves. */
export interface FrameworkCookie {
  readonly name: string
  readonly value: string
  readonly options: {
    readonly domain?: string
    readonly path: string
    /** Seconds. */
    readonly maxAge: number
    readonly httpOnly: true
    readonly secure: boolean
    readonly sameSite: 'lax' | 'strict' | 'none'
    readonly partitioned?: true
  }
}

/** Writes and reads the cookie of a session. */
export interface SessionCookie {
  readonly name: string
  readonly sameSite?: 'lax' | 'strict' | 'none'
  /** False without `keys`. */
  readonly isSigned?: boolean
  /** The origin of the option `url`. */
  readonly origin?: string | undefined
  /**
   * Returns the value of a Set-Cookie header. The cookie expires with the session, so send it again after each renewal.
   * @example response.setHeader('set-cookie', cookie.serialize(session))
   * @throws INVALID_OPTION for a cookie that browsers would not keep
   */
  serialize(session: CookieSession, options?: SerializeOptions): string
  /**
   * Like `serialize`, but first deletes the cookies that were set with an earlier domain or path (option `formerly`).
   * @example response.setHeader('set-cookie', cookie.serializeAll(session))
   * @throws as `serialize`
   */
  serializeAll(session: CookieSession, options?: SerializeOptions): string[]
  /**
   * Returns the cookie for a framework that writes the header itself and takes `maxAge` in seconds. `null` deletes the
   * cookie.
   * @example
   * const { name, value, options } = cookie.attributes(session)
   * cookies().set(name, value, options)
   * @throws as `serialize`
   */
  attributes(session: CookieSession | null, options?: SerializeOptions): FrameworkCookie
  /**
   * Returns a Set-Cookie value that deletes the cookie.
   * @example response.setHeader('set-cookie', cookie.clear())
   */
  clear(): string
  /**
   * Like `clear`, but also deletes the cookies that were set with an earlier domain or path (option `formerly`).
   * @example response.setHeader('set-cookie', cookie.clearAll())
   */
  clearAll(): string[]
  /**
   * Returns the first result of `readAll`, or undefined if the request has no valid cookie. Never throws.
   * @example
   * const found = cookie.read(request)
   * const session = found && (await sessions.get(found.id))
   */
  read(source: CookieSource): CookieValue | undefined
  /**
   * Returns all sessions that a request names. A browser sends several cookies of one name after a change of `domain`
   * or `path`. The newest signed one is first. Cookies without a time follow in reverse order of the header, because
   * browsers send newer ones last. The spare cookie follows all others.
   * @example cookie.readAll(request).map(({ id }) => id)
   */
  readAll(source: CookieSource): CookieValue[]
  /**
   * Returns the first session of `readAll` that is live, and renews its idle timeout, because its user is active.
   * @example const session = await cookie.find(request, sessions)
   * @throws as `sessions.get`
   */
  find<S>(source: CookieSource, sessions: FindableSessions<S>): Promise<S | undefined>
}

/** An open replica, a client, or another store that finds sessions by id. */
export interface FindableSessions<S> {
  get(id: string, options?: { readonly after?: string }): Promise<S | undefined>
  touch?(id: string, options?: { readonly write?: 'local' }): Promise<NoInfer<S> | undefined>
}

const readOptions = settingsReader(COOKIE_OPTIONS, 'sessionCookie', {
  maxAge: 'The cookie lives as long as the session: set session.idleTimeout',
  expires: 'The cookie lives as long as the session: set session.idleTimeout',
  secret: 'Give a list of secrets as `keys`',
})
const SERIALIZE_TABLE = optionTable(SERIALIZE_OPTIONS)

/**
 * Creates a cookie for this host only, sent over HTTPS, hidden from scripts, and valid as long as its session.
 *
 * @example
 * const cookie = sessionCookie({ keys: [process.env.COOKIE_KEY] })
 * response.setHeader('set-cookie', cookie.serialize(await sessions.create({ cart: {} })))
 * const { id } = cookie.read(request) ?? {}
 * @throws INVALID_OPTION for unsafe or contradictory options
 */
export const sessionCookie = (options: SessionCookieOptions = {}): SessionCookie => {
  const { clock, keys: secrets, acceptUnsigned, limits, formerly, ...settings } = readOptions(options)
  const keys = secrets && importKeys(secrets)
  const transport = transportOf(settings)
  const isLocalhost = transport === 'localhost'
  const isSecure = transport === 'https'
  checkAttributeCombination(settings, transport)
  const name = isSecure ? settings.name : withoutPrefix(settings.name)
  const attributes: CookieAttributes = { ...settings, isSecure }
  const formerScopes = formerly.map(({ domain, path, partitioned }, index): CookieAttributes => {
    if (transport !== 'http' && settings.name.startsWith('__Host-') && (domain !== undefined || path !== '/'))
      refuseOption(`formerly.${index}`, 'a __Host- cookie never had a domain or a path; leave both out')
    const matchesCurrent = [domain === settings.domain, path === settings.path, partitioned === settings.partitioned]
    // On localhost the cookie has no domain, so an older one may have the same attributes.
    if (!isLocalhost && matchesCurrent.every(Boolean))
      refuseOption(`formerly.${index}`, 'the cookie has these values now; give former ones')
    return { ...attributes, domain, path, partitioned }
  })
  if (isProduction()) reportUnsafeCookie({ isPlain: !isSecure, isSigned: keys !== undefined, acceptUnsigned })
  else if (transport === 'http' || (isLocalhost && settings.url === undefined)) warnInsecure(name)

  const buildCookie = (session: CookieSession, overrides: SerializeOptions) => {
    checkOptions(overrides, SERIALIZE_TABLE, 'serialize')
    const { after, now = clock?.now() ?? storeTime(session), issuedAt = keys && now, spare } = overrides
    const named = spare ? name + SPARE_SUFFIX : name
    const livesForMs = session.expiresAt - now
    const value = encodeCookieValue(named, { id: session.id, after, issuedAt }, keys)
    return livesForMs > 0 ? { named, value, livesForMs, now } : { named, value: '', livesForMs: 0, now }
  }
  const deletionHeader = (scope: CookieAttributes) => formatSetCookie(name, '', scope, 0, 0)
  const readValues = createValueReader(name, keys, acceptUnsigned, limits)
  const warnIfNotLocalhost = isLocalhost ? createHostCheck(name) : undefined
  const cookie: SessionCookie = {
    name,
    sameSite: settings.sameSite,
    isSigned: keys !== undefined,
    origin: settings.url === undefined ? undefined : new URL(settings.url).origin,
    serialize(session, overrides = {}) {
      checkSession(session)
      const { named, value, livesForMs, now } = buildCookie(session, overrides)
      const endsWithBrowser = overrides.endsWithBrowser && livesForMs > 0
      return formatSetCookie(named, value, attributes, endsWithBrowser ? undefined : livesForMs, now)
    },
    serializeAll: (session, overrides) => [
      ...(overrides?.spare ? [] : formerScopes.map(deletionHeader)),
      cookie.serialize(session, overrides),
    ],
    attributes(session, overrides = {}) {
      if (session === null) return frameworkCookie(name, '', 0, attributes)
      checkSession(session)
      const { named, value, livesForMs } = buildCookie(session, overrides)
      if (overrides.endsWithBrowser) refuseOption('endsWithBrowser', 'is for `serialize`. Leave `maxAge` out instead')
      return frameworkCookie(named, value, livesForMs, attributes)
    },
    clear: () => deletionHeader(attributes),
    clearAll: () => [...formerScopes, attributes].map(deletionHeader),
    read: (source) => cookie.readAll(source)[0],
    readAll(source) {
      warnIfNotLocalhost?.(source)
      return [...readValues(source)]
    },
    find: async (source, sessions) => firstSessionOf(cookie, source, sessions),
  }
  return cookie
}

const firstSessionOf = async <S>(cookie: SessionCookie, source: CookieSource, sessions: FindableSessions<S>) => {
  const values = cookie.readAll(source)
  const headers = { cookie: cookieTextOf(source) }
  for (const value of values) {
    const session = await readSession(
      value,
      readFollowCookie(headers, followCookieName(cookie.name), value.id),
      sessions,
    )
    if (session !== undefined) return renewed(session, value, sessions)
  }
  if (values.length > 0) rejectedCookies.no_session++
  return undefined
}

/** It waits for no other region, so that reading works in a partition. */
const renewal = () => withContext({ write: 'local' } as const, { prolongs: true })

/** Renews a cookie's session if that is due. If the store refuses, as for a token that may only read, the read counts. */
const renewed = async <S>(session: S, cookie: CookieValue, sessions: FindableSessions<S>): Promise<S> => {
  if (hasDeadline(cookie) || (session instanceof LazySession && session.isRenewed())) return session
  try {
    return (await sessions.touch?.(cookie.id, renewal())) ?? session
  } catch (error) {
    if (!isSojournError(error)) throw error
    return session
  }
}

/**
 * Reads a cookie's session. Its position is validated first, because an unsigned cookie can contain anything.
 * @param followed the position in the middleware's follow cookie. As there, it is waived if its region has no link
 */
const readSession = async <S>(
  { id, after }: CookieValue,
  followed: string | undefined,
  sessions: FindableSessions<S>,
) => {
  if (after !== undefined && isPositionToken(after)) return sessions.get(id, { after })
  if (followed === undefined || !isPositionToken(followed)) return sessions.get(id, {})
  return sessions.get(id, { after: followed }).catch((error: unknown) => {
    if (!isSojournError(error, 'QUORUM_UNMET') || error.limit !== undefined) throw error
    return sessions.get(id, {})
  })
}

const frameworkCookie = (name: string, value: string, livesForMs: number, scope: CookieAttributes): FrameworkCookie => {
  const { domain, path, sameSite, partitioned, isSecure } = scope
  const maxAge = Math.min(Math.ceil(livesForMs / 1_000), MAX_AGE_SECONDS)
  const others = { path, maxAge, httpOnly: true, secure: isSecure, sameSite } as const
  return {
    name,
    value,
    options: { ...others, ...(domain !== undefined && { domain }), ...(partitioned && { partitioned }) },
  }
}

/** Returns a function that parses and verifies this cookie's values in a request, newest first, and caches them. */
const createValueReader = (
  name: string,
  keys: ImportedKeys | undefined,
  acceptsUnsigned: boolean,
  limits: CookieLimits,
) => {
  const needsSignature = keys !== undefined && !acceptsUnsigned
  // The keys are secrets, but are not hashed: anyone who can read this memory can also read incoming requests.
  const cache = new Cache<readonly CookieValue[]>({ maxEntries: limits.maxRemembered, maxBytes: Infinity }, systemClock)
  return (source: CookieSource): readonly CookieValue[] => {
    const sourceText = cookieTextOf(source)
    if (sourceText === undefined) return []
    // A string may be a whole Cookie header or just this cookie's value. Only headers of a request object are cached.
    const isFromRequest = sourceText !== source
    // Leave other cookies out of the cache key. Those of analytics, for example, are long and change often.
    const relevantText = isFromRequest ? cookiesContaining(sourceText, name) : sourceText
    if (relevantText.length > limits.maxHeaderBytes) {
      warnIgnored('maxHeaderBytes')
      return []
    }
    const cached = relevantText === '' ? [] : isFromRequest ? cache.get(relevantText) : undefined
    if (cached !== undefined) return cached
    // Copy the text, because a cached slice would keep the whole header in memory.
    const text = relevantText === sourceText ? relevantText : structuredClone(relevantText)
    const isBareValue = !isFromRequest && !/[=;]/.test(text)
    let firstRawValue: string | undefined
    const valuesOf = (isSpare: boolean) => {
      const cookieName = isSpare ? name + SPARE_SUFFIX : name
      const rawValues = isBareValue ? [text] : (findCookieValues(text, cookieName, limits.maxSameName) ?? [])
      firstRawValue ||= rawValues[0]
      const values = rawValues
        .map((value) => decodeCookieValue(cookieName, value, keys, isSpare, acceptsUnsigned))
        .filter((value) => value !== undefined)
      return values.length > 1 ? values.reverse().sort((one, other) => other.issuedAt - one.issuedAt) : values
    }
    const oldKeyCount = oldKeyCookies.count
    const mainValues = valuesOf(false)
    // A bare unsigned value must look like one of Sojourn's ids, because it could also be a malformed Cookie header.
    if (isBareValue && !needsSignature && mainValues.some(({ id }) => resolveId(id).secret === undefined)) return []
    const spareValues = !isBareValue && text.includes(name + SPARE_SUFFIX) ? valuesOf(true) : []
    const values = [...mainValues, ...spareValues].filter(
      ({ id }, index, all) => all.findIndex((other) => other.id === id) === index,
    )
    // If a value can be read without the keys, only its signature is wrong.
    if (values.length === 0 && firstRawValue)
      rejectedCookies[decodeCookieValue(name, firstRawValue, undefined) ? 'signature' : 'malformed']++
    // A cookie of an old key is not cached, so that each use of it counts.
    const isCurrent = values.length > 0 && oldKeyCookies.count === oldKeyCount
    if (isFromRequest && isCurrent && text.length <= MAX_CACHED_CHARS) cache.set(text, values)
    return values
  }
}

/** Returns the current time by the store's clock, which decides the expiry, if the store has reported it. */
const storeTime = ({ expiresAt, livesForMs }: CookieSession): number =>
  livesForMs === undefined ? systemClock.now() : expiresAt - livesForMs

/** Returns the request's headers, or undefined if the source is not a request or its headers. */
const headersOf = (source: CookieSource): RequestHeaders | undefined => {
  if (typeof source !== 'object' || source === null) return undefined
  const { headers } = source as { readonly headers?: unknown }
  return (typeof headers === 'object' && headers !== null ? headers : source) as RequestHeaders
}

const cookieTextOf = (source: CookieSource): string | undefined => {
  const headers = headersOf(source)
  const text = headers ? headerOf(headers, 'cookie', '; ') : source
  return typeof text === 'string' ? text : undefined
}

/** Returns a function that warns if a browser reached the app by another host than localhost. */
const createHostCheck = (name: string) => {
  let lastHost: string | undefined
  return (source: CookieSource): void => {
    const headers = headersOf(source)
    const host = headers && (headerOf(headers, 'x-forwarded-host') ?? headerOf(headers, 'host'))
    if (typeof host !== 'string' || host === lastHost) return
    lastHost = host
    if (URL.canParse(`http://${host}`) && !isHttpLocalhost(`http://${host}`)) warnInsecure(name)
  }
}

/** @throws INVALID_OPTION */
const checkSession = (session: CookieSession): void => {
  // `get` returns undefined for a session that has ended.
  if (typeof session !== 'object' || session === null)
    refuseOption('session', 'there is none. Clear the cookie instead')
  checkId(session.id)
  if (session.id === '' || session.id.length > MAX_ID_CHARS)
    refuseOption('id', `it has ${session.id.length} characters; give an id of 1 to ${MAX_ID_CHARS}`)
  const { expiresAt } = session
  if (typeof expiresAt !== 'number' || !(Math.abs(expiresAt) < MAX_TIME_MS / 2))
    refuseOption('expiresAt', "it is not a time; give the session's, in milliseconds since the epoch")
}

// Encodes and decodes the value of a session cookie. It holds the session id and, optionally, the position of the
// session's last write (so that another region can wait for it), the time of issue, and a signature.

/** The content of a request's session cookie. */
export interface CookieValue {
  /** The secret that opens the session. */
  readonly id: string
  /** The position of the session's last write. `get(id, { after })` waits until its region has that write. */
  readonly after?: string
  /** When the cookie was issued, in milliseconds since the epoch, or 0 if unknown. Not enumerable. */
  readonly issuedAt?: number
  /** True for the spare cookie, which holds a visitor's session without overwriting the main cookie. Not enumerable. */
  readonly isSpare?: boolean
  /** For a spare cookie that was issued because the main one opened no session: a marker of that id. Not enumerable. */
  readonly standsInFor?: string | undefined
  /** True if the first key has not signed the cookie, so that it should be sent again. Not enumerable. */
  readonly needsSigning?: boolean
}

const STAND_IN = /^s[\da-f]{8}\./

/**
 * @internal Returns the marker of a spare cookie that stands in for the session of an id. It goes before the position.
 * @example cookie.serialize(guest, { spare: true, after: standInMarker(id) })
 */
export const standInMarker = (id: string): string => `s${sessionKey(`stand-in for ${id}`).slice(0, 8)}.`

/** Only the middleware needs the fields after `after`, so they are getters, which are not enumerable. */
class IssuedValue implements CookieValue {
  readonly id: string
  declare readonly after?: string
  readonly #issuedAt: number
  readonly #isSpare: boolean
  readonly #standsInFor: string | undefined
  readonly #needsSigning: boolean

  constructor(id: string, after: string, issuedAt: number, isSpare: boolean, needsSigning: boolean) {
    this.id = id
    this.#standsInFor = isSpare ? STAND_IN.exec(after)?.[0] : undefined
    const position = after.slice(this.#standsInFor?.length)
    if (position !== '') this.after = position
    this.#issuedAt = issuedAt
    this.#isSpare = isSpare
    this.#needsSigning = needsSigning
  }

  get issuedAt(): number {
    return this.#issuedAt
  }

  get isSpare(): boolean {
    return this.#isSpare
  }

  get standsInFor(): string | undefined {
    return this.#standsInFor
  }

  get needsSigning(): boolean {
    return this.#needsSigning
  }
}

/**
 * Values must survive `encodeURIComponent` and `decodeURIComponent`, because many frameworks apply one of them. So an
 * id that contains other characters, or the separator, is written in Base64 after a prefix.
 */
const SEPARATOR = '!'
const BASE64_PREFIX = '*'
const PLAIN_ID = /^[\w.-]+$/
/** The separator of the older format, which has percent-encoded ids and no time. */
const OLD_SEPARATOR = ':'
/** Matches the start of a value whose separator a framework has percent-encoded, after an id made by Sojourn. */
const ENCODED_SEPARATOR = /^[\w-]{22}\.[\w-]{22}%(?:21|3a)/i
const PURPOSE = 'sojourn cookie'
/** Percent-encoding turns one UTF-16 code unit into at most nine characters. */
const MAX_ENCODED_CHARS = MAX_ID_CHARS * 9
const TIME = /^[\da-z]{1,10}$/

/**
 * Writes `id`, `id!after`, `id!after!time`, or the signed form `id!after!time!signature`.
 * @param name the cookie's name, which is signed too, so that the value is not valid in another cookie
 * @throws INVALID_OPTION for an id that is not valid Unicode
 */
const encodeCookieValue = (
  name: string,
  { id, after = '', issuedAt }: Pick<CookieValue, 'id'> & Pick<SerializeOptions, 'after' | 'issuedAt'>,
  keys: ImportedKeys | undefined,
): string => {
  if (!id.isWellFormed()) throw optionError('id', 'the id has a lone surrogate; give valid Unicode')
  const encodedId = PLAIN_ID.test(id) ? id : BASE64_PREFIX + Buffer.from(id).toString('base64url')
  if (issuedAt === undefined) return after === '' ? encodedId : encodedId + SEPARATOR + after
  const time = Math.floor(issuedAt).toString(36)
  if (keys === undefined) return [encodedId, after, time].join(SEPARATOR)
  const signature = sign(keys, PURPOSE, name, encodeURIComponent(id), after, time).toString('base64url')
  return [encodedId, after, time, signature].join(SEPARATOR)
}

/** Returns undefined for a malformed value and, if keys are given, for one that lacks a required signature. */
const decodeCookieValue = (
  name: string,
  text: string,
  keys: ImportedKeys | undefined,
  isSpare = false,
  acceptsUnsigned = false,
): IssuedValue | undefined => {
  const isEncoded = ENCODED_SEPARATOR.test(text)
  const parsed = isEncoded ? undefined : parseFields(name, text, keys, isSpare, acceptsUnsigned)
  // Retry with percent-decoding, unless the value is unsigned and its percent sign may belong to the id.
  if (parsed !== undefined || !(isEncoded || (keys && !acceptsUnsigned && text.includes('%')))) return parsed
  return parseFields(name, tryPercentDecode(text) ?? '', keys, isSpare, acceptsUnsigned)
}

const parseFields = (
  name: string,
  text: string,
  keys: ImportedKeys | undefined,
  isSpare: boolean,
  acceptsUnsigned: boolean,
): IssuedValue | undefined => {
  const isOldFormat = text.includes(OLD_SEPARATOR)
  // The fields are id, after, time and signature. The older format has no time.
  const [encodedId = '', after = '', ...trailingFields] = text.split(isOldFormat ? OLD_SEPARATOR : SEPARATOR)
  const timeFields = isOldFormat ? [] : trailingFields.splice(0, 1)
  const [signature = '', extraField] = trailingFields
  const id = decodeId(encodedId)
  if (id === undefined || extraField !== undefined || (after !== '' && !isPosition(after))) return undefined
  if (id.endsWith(KEY_DEVICE_PREFIX, id.length - 1)) return undefined
  if (!timeFields.every((time) => TIME.test(time))) return undefined
  const signer = keys
    ? signerOf(keys, decodeMac(signature), PURPOSE, name, encodeURIComponent(id), after, ...timeFields)
    : 0
  if (signer < 0 && !acceptsUnsigned) return undefined
  if (signer > 0) oldKeyCookies.count++
  return new IssuedValue(id, after, Number.parseInt(timeFields[0] ?? '0', 36), isSpare, signer !== 0)
}

/** Returns no bytes unless the Base64 is canonical, so that each signature has exactly one spelling. */
const decodeMac = (text: string): Uint8Array => {
  const mac = Buffer.from(text, 'base64url')
  return mac.length === MAC_BYTES && mac.toString('base64url') === text ? mac : new Uint8Array()
}

const decodeId = (encodedId: string): string | undefined => {
  if (encodedId === '' || encodedId.length > MAX_ENCODED_CHARS) return undefined
  if (encodedId.length <= MAX_ID_CHARS && PLAIN_ID.test(encodedId)) return encodedId
  const id = encodedId.startsWith(BASE64_PREFIX) ? fromBase64(encodedId.slice(1)) : undefined
  if (id !== undefined) return id
  const decoded = tryPercentDecode(encodedId)
  return decoded !== undefined && decoded.length <= MAX_ID_CHARS && encodeURIComponent(decoded) === encodedId
    ? decoded
    : undefined
}

/** Decodes a Base64 id. Undefined unless it is canonical, since an id in the older format may also begin with `*`. */
const fromBase64 = (text: string): string | undefined => {
  const id = Buffer.from(text, 'base64url').toString()
  const isCanonical =
    id !== '' && !PLAIN_ID.test(id) && id.length <= MAX_ID_CHARS && Buffer.from(id).toString('base64url') === text
  return isCanonical ? id : undefined
}

export const tryPercentDecode = (text: string): string | undefined => tryOrUndefined(() => decodeURIComponent(text))
