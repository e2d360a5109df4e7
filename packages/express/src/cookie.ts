/** The lifetime of a session's cookie: as asked, as stored, and as sent to the browser. */
import { types } from 'node:util'
import { type Data, isPlainObject, thaw } from '@sojourn/core/internal'
import { toPlain } from '@sojourn/middleware'

type Fields = { readonly [name: string]: unknown }

/**
 * express-session computes `originalMaxAge` anew at each request from two clock readings, so it shrinks by any pause of
 * the process between them. Up to these milliseconds, and a twentieth of the lifetime, that is no choice of the app.
 */
const JITTER_MS = { least: 10, most: 1_000 }

/**
 * The cookie for the session's data, or undefined if there is none. The session's own deadline decides when it expires,
 * so `expires` is stored only if the cookie has no `originalMaxAge`.
 *
 * @param before the stored cookie; a lifetime that differs only by clock jitter counts as equal
 */
export const storedCookie = (cookie: unknown, before: unknown): unknown => {
  const plain = toPlain(cookie)
  if (!isPlainObject(plain)) return plain
  const stored: Record<string, unknown> = {}
  // @fastify/session keeps the `expires` that it read in `originalExpires`.
  for (const key of Object.keys(plain)) if (key !== 'expires' && key !== 'originalExpires') stored[key] = plain[key]
  const { originalMaxAge, expires = null } = plain
  if (typeof originalMaxAge === 'number') stored.originalMaxAge = withoutJitter(originalMaxAge, before)
  else if (expires !== null) stored.expires = expires
  return stored
}

/**
 * A copy of the cookie as middleware expects it. It expires with the session, unless it is a browser-session cookie or
 * has a fixed expiry time.
 */
export const revivedCookie = (stored: unknown, expiresAt: number): unknown => {
  const cookie = thaw(stored)
  if (!isPlainObject(cookie)) return cookie
  cookie.originalMaxAge ??= null
  cookie.expires = typeof cookie.originalMaxAge === 'number' ? new Date(expiresAt) : (cookie.expires ?? null)
  return cookie
}

/** True if the cookie has a fixed expiry time that has passed. */
export const isCookieOver = ({ cookie }: Data, now: number): boolean => {
  const expires = isPlainObject(cookie) ? timeOf(cookie.expires) : undefined
  return expires !== undefined && expires <= now
}

/**
 * The lifetime that the cookie asks for, in milliseconds; 0 or less ends the session. Undefined for a browser-session
 * cookie or an invalid value.
 */
export const askedMs = (cookie: unknown, now: number): number | undefined => {
  if (typeof cookie !== 'object' || cookie === null) return undefined
  const { originalMaxAge, maxAge, expires } = cookie as Fields
  if (isNumber(originalMaxAge)) return originalMaxAge
  const time = timeOf(expires)
  if (time !== undefined) return time - now
  return isNumber(maxAge) ? maxAge : undefined
}

/** Returns the stored lifetime if the new one differs only by clock jitter. Otherwise, such a use would be written. */
export const withoutJitter = (asked: number | undefined, before: unknown): number | undefined => {
  const known = isPlainObject(before) ? before.originalMaxAge : undefined
  if (asked === undefined || !isNumber(known)) return asked
  const pauseMs = Math.max(JITTER_MS.least, Math.min(JITTER_MS.most, known / 20))
  return asked >= known - pauseMs && asked <= known + JITTER_MS.least ? known : asked
}

const isNumber = (value: unknown): value is number => typeof value === 'number' && Number.isFinite(value)

const timeOf = (expires: unknown): number | undefined => {
  if (!types.isDate(expires) && typeof expires !== 'string') return undefined
  const time = new Date(expires).getTime()
  return Number.isNaN(time) ? undefined : time
}

/** The ways in which express-session (a getter) and @fastify/session (a method) read the cookie to send. */
type Sent = { data?: Fields; toJSON?: () => Fields }

/** Returns the latest possible end of the cookie's session, in milliseconds since the epoch. */
type Latest = () => number

/** A symbol, so that it does not appear when a cookie is printed or copied. */
const LATEST = Symbol('sojourn.latest')

type Capped = object & { readonly [LATEST]: Latest }

const capped = (cookie: Capped, sent: Fields): Fields => {
  const { expires } = sent
  if (!(expires instanceof Date)) return sent
  const latest = cookie[LATEST]()
  return expires.getTime() > latest ? { ...sent, expires: new Date(latest) } : sent
}

const sentBy = (cookie: object): Sent => Object.getPrototypeOf(cookie) ?? {}

// Shared by all cookies, because separate functions would give every cookie its own hidden class.
const CAPPED_DATA: PropertyDescriptor = {
  configurable: true,
  get(this: Capped) {
    return capped(this, Reflect.get(sentBy(this), 'data', this) as Fields)
  },
}
const CAPPED_JSON: PropertyDescriptor = {
  configurable: true,
  value(this: Capped) {
    return capped(this, sentBy(this).toJSON!.call(this))
  },
}

/**
 * Limits the `expires` that the browser receives to the longest life of the session. Changes the object in place,
 * because the middleware owns it.
 * @param latest milliseconds since the epoch
 */
export const capCookie = (cookie: unknown, latest: Latest): void => {
  if (typeof cookie !== 'object' || cookie === null || Object.hasOwn(cookie, 'toJSON') || !Object.isExtensible(cookie))
    return
  const prototype = sentBy(cookie)
  Object.defineProperty(cookie, LATEST, { configurable: true, value: latest })
  if ('data' in prototype) Object.defineProperty(cookie, 'data', CAPPED_DATA)
  if (typeof prototype.toJSON === 'function') Object.defineProperty(cookie, 'toJSON', CAPPED_JSON)
}

/**
 * Does the same for koa-session, which sends its cookie after the save, from options that belong to this request.
 * @param leftMs the longest remaining life of the session
 */
export const capKoaCookie = (context: object, leftMs: number): void => {
  const { sessionOptions } = context as { sessionOptions?: { maxAge?: unknown } }
  if (isNumber(sessionOptions?.maxAge) && sessionOptions.maxAge > leftMs) sessionOptions.maxAge = leftMs
}
