/**
 * Recognizes session ids in text that an operator has pasted into the console. Ids are secret, so only their hashes,
 * the handles, are sent to the server.
 */
import { sessionKey } from '@sojourn/core/edge'

/** Limits the candidate ids in one text. A Cookie header has few cookies, and each candidate costs a request. */
const MAX_CANDIDATES = 16
/** Browsers keep cookies of up to 4,096 bytes, and servers accept headers of two to four times that. */
const MAX_CHARS = 16_384

/** Patterns for cookie values, with the id as their first group. */
const COOKIE_PATTERNS = [
  // An id that Sojourn generated, alone or at the start of its cookie.
  /^([\w-]{22}\.[\w-]{22})(?:$|[!:])/,
  // Sojourn's cookie with an id that middleware chose.
  /^(\*?[\w.-]+)![\da-z.]*![\da-z]+(?:![\w-]{43})?$/,
  // The signed cookies of express-session and @fastify/session.
  /^(?:s:)?(.+)\.[\w+/]{43}$/,
]

/** The ids that other libraries choose: random text, or a UUID. User ids can look the same. */
const RANDOM_TEXT = /^[\w+/=,%.:-]{20,}$/

export interface PastedId {
  /** The handle of each candidate id in the text, the most likely first. */
  readonly handles: readonly string[]
  /** `id`: certainly an id or a cookie. `token`: either an id or a user's name. `text`: unlikely to be an id. */
  readonly form: 'id' | 'token' | 'text'
}

const decodeOrKeep = (decode: (text: string) => string, text: string): string => {
  try {
    return decode(text)
  } catch {
    return text
  }
}

/** Decodes an id with unusual characters, which Sojourn's cookie stores as an asterisk followed by Base64. */
const decodeStarredId = (id: string): string => {
  if (!id.startsWith('*')) return id
  const bytes = atob(id.slice(1).replaceAll('-', '+').replaceAll('_', '/'))
  return new TextDecoder().decode(Uint8Array.from(bytes, (byte) => byte.charCodeAt(0)))
}

const unquote = (text: string): string => text.trim().replace(/^(["'`])(.*)\1$/, '$2')

const extractId = (value: string): string | undefined => {
  const decoded = decodeOrKeep(decodeURIComponent, value)
  const id = COOKIE_PATTERNS.map((pattern) => pattern.exec(decoded)?.[1]).find(Boolean)
  return id && decodeOrKeep(decodeStarredId, id)
}

/**
 * Parses an id, a cookie's value, `name=value`, or a whole Cookie header. It does not verify signatures.
 * @example parsePastedId('connect.sid=s%3Aabc.…').handles[0] === sessionKey('abc')
 */
export const parsePastedId = (pasted: string): PastedId => {
  const text = unquote(pasted.slice(0, MAX_CHARS))
  const cookies = text.split(';').flatMap((pair) => (pair.includes('=') ? pair.slice(pair.indexOf('=') + 1) : []))
  const values = cookies.length > 0 ? [...cookies.map(unquote), text] : [text]
  const ids = values.flatMap((value) => extractId(value) ?? [])
  const tokens = values.filter((value) => RANDOM_TEXT.test(value))
  const candidates = new Set([...ids, ...tokens, text])
  return {
    handles: [...candidates].slice(0, MAX_CANDIDATES).map(sessionKey),
    form: ids.length > 0 ? 'id' : tokens.length > 0 ? 'token' : 'text',
  }
}
