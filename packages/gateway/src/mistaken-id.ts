/**
 * Refuses a call over HTTP that has a cookie or a handle in place of an id. It would find no session, so a logout would
 * seem done while the user stays logged in. We do not take the id out of a cookie, because that would skip its signature.
 *
 * An app may choose ids of any form. So only a call that has found no session is refused, and only if its id contains
 * an id that Sojourn has made, or is another name of a live session.
 */
import { unescape as percentDecoded } from 'node:querystring'
import type { Call, SessionApi } from '@sojourn/core/internal'
import { hasHandleForm, isGenerated, isSojournError, SojournError, sessionKey } from '@sojourn/core/internal'

/** Browsers keep no longer cookie. */
const MAX_COOKIE_CHARS = 4_096
/** The characters of cookies that frameworks percent-encode: `!`, `+`, `/` and `:`. */
const ENCODED_CHARACTER = /%(?:21|2b|2f|3a)/gi

/** The most ids of one Cookie header that are looked up. */
const MAX_INNER_IDS = 16

/** Each one matches a cookie's value, also after its name or within a Cookie header, and captures the id in it. */
const COOKIE_PATTERNS = [
  // Sojourn's cookie with the position of a write. A spare cookie has a marker before that.
  /(?:^|[="])([^;="!]+)!(?:s[\da-f]{8}\.)?[\da-f]{32}\.[\da-z]{1,11}(?:$|[!;"])/g,
  // Its older format.
  /(?:^|[="])([^;=":]+):[\da-f]{32}\.[\da-z]{1,11}(?:$|[:;"])/g,
  // Sojourn's cookie without a position, and with its time.
  /(?:^|[="])([^;="!]+)!(?:s[\da-f]{8}\.)?![\da-z]{1,10}(?:$|[!;"])/g,
  // Sojourn's cookie with nothing but its name and an id that Sojourn has made.
  /=([\w-]{22}\.[\w-]{22})(?:$|;)/g,
  // The cookie of express-session.
  /(?:^|[="])s:([^;="]+)\.[\w+/]{43}(?:$|[;"])/g,
  // The cookie of @fastify/session.
  /^([^;=]+)\.[\w+/]{43}$/g,
]

/** Returns the ids that a cookie's field may stand for. An id with unusual characters is in Base64, or percent-encoded. */
const decodingsOf = (field: string): string[] => [
  field,
  field.startsWith('*') ? Buffer.from(field.slice(1), 'base64url').toString() : percentDecoded(field),
]

/** An app's own id may have the shape of a cookie, so the id inside must be one of Sojourn's, or that of a live session. */
const isCookie = async (text: string, sessions: SessionApi): Promise<boolean> => {
  const value = text.slice(0, MAX_COOKIE_CHARS).trim().replace(ENCODED_CHARACTER, decodeURIComponent)
  const fields = COOKIE_PATTERNS.flatMap((pattern) => Array.from(value.matchAll(pattern), (match) => match[1]!))
  if (fields.some(isGenerated)) return true
  const innerIds = [...new Set(fields.flatMap(decodingsOf))].slice(0, MAX_INNER_IDS)
  for (const id of innerIds) if (await sessions.isLive(sessionKey(id))) return true
  return false
}

/** Returns the mistake with its remedy, or undefined if the text may be an id. */
const mistakeIn = async (id: string, sessions: SessionApi): Promise<string | undefined> => {
  if (hasHandleForm(id) && (await sessions.isLive(id)))
    return 'is the handle of a session, not its id. With a handle, call endHandle, updateHandle or isLive'
  if (await isCookie(id, sessions))
    return `is a cookie, not the id in it. Check its signature if it has one, and send only the id, which in Sojourn's cookie is the value up to the first "!". See "The app's cookie" in "Other languages" of the manual`
  return undefined
}

/**
 * Makes a call that does not return a list.
 * @throws INVALID_OPTION if it finds no session because its id is a cookie or a handle; the errors of the call
 */
export const callWithIdCheck = async (call: Call, sessions: SessionApi): Promise<unknown> => {
  const [id] = call.args
  if (call.declaration.parameters[0] !== 'id' || typeof id !== 'string' || isGenerated(id)) return call.on(sessions)
  const checkId = async () => {
    // If the lookup fails, the call's own outcome stands.
    const mistake = await mistakeIn(id, sessions).catch(() => undefined)
    if (mistake) throw new SojournError('INVALID_OPTION', `${call.name}: id ${mistake}`, { option: 'id' })
  }
  let result: unknown
  try {
    result = await call.on(sessions)
  } catch (error) {
    if (isSojournError(error, 'SESSION_NOT_FOUND')) await checkId()
    throw error
  }
  if (result === undefined || (call.name === 'end' && result === false)) await checkId()
  return result
}
