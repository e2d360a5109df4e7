/**
 * Recognizes session ids and handles in text that an operator has pasted into the console. Ids are secret, so only
 * their hashes are sent to the server.
 */
import { resolveId } from '@sojourn/core/edge'

/** The console shows this many digits of a handle, and the admin API finds a session by them. */
export const SHORT_HANDLE_DIGITS = 12

/** True for a handle, or for enough of its first digits. */
export const isHandlePrefix = (text: string): boolean =>
  text.length >= SHORT_HANDLE_DIGITS && /^[\da-f]{1,32}$/.test(text)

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
  /^(?:(?:[\w.-]+:)?s:)?(.+)\.[\w+/]{43}$/,
]

/** The ids that other libraries choose: random text, or a UUID. User ids can look the same. */
const RANDOM_TEXT = /^[\w+/=,%.:-]{20,}$/

/** An id that Sojourn generated, whatever touches it. The lookahead lets matches overlap. */
const EMBEDDED_ID = /(?=([\w-]{22}\.[\w-]{22}))/g

/** Random text inside a word, as in a path, or in a cookie that was cut off. */
const EMBEDDED_TOKEN = /[\w-]{20,}/g

/** The same in any alphabet of ids. It has no dot, so that most names with dots count as plain text. */
const POSSIBLE_SECRET = /[\w+/=,%-]{20}/

/** No cookie looks like an email address, however long its parts are. */
const EMAIL_ADDRESS = /^[\w.+'-]{1,64}@[\da-z-]+(?:\.[\da-z-]+)+$/i

/** A handle inside JSON, an address or a sentence: whole, or as short as the console shows it. */
const EMBEDDED_HANDLE = /(?<![\w-])(?:[\da-f]{32}|[\da-f]{12})(?![\w-])/g

/** A handle that is named as one, as in a log line or a query string. A signature after it would make it a cookie. */
const NAMED_HANDLE = /(?<=handle["']?\s?[=:]\s?["']?)[\da-f]{12,32}(?![\w-]|\.[\w+/]{43})/g

/** The value of a `name=value` pair, or of a signed cookie that was cut off. Hex digits in it may be a secret id. */
const COOKIE_VALUE = /(?:=\s*|\bs:)[^\s;&#]*/g

/** A change of case inside a word, or between letters and digits. Random text has many, and a name has few. */
const IRREGULARITY = /[a-z](?=[A-Z\d])|[A-Z](?=\d)|\d(?=[a-zA-Z])/g
const MAX_IRREGULARITIES_IN_NAME = 2

/** The delimiter of a pasted cookie: any character that is not part of a cookie or an email address. */
const SEPARATORS = /[^\w+/=,%.:!*@-]+/

export interface PastedId {
  /** The hashes of each candidate id in the text, the most likely first. Only ids that Sojourn made have a secret. */
  readonly candidates: readonly { readonly handle: string; readonly secretHash?: string }[]
  /** The handles in the text, or their first digits. Some apps' ids have the same form, so they may be secret. */
  readonly handles: readonly string[]
  /**
   * - `id`: has an id that Sojourn made, or a signed cookie.
   * - `token`: has random text, which may be an id, or a user's name.
   * - `text`: is unlikely to have an id.
   */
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
const decodeStarredId = (id: string): string =>
  id.startsWith('*') ? new TextDecoder().decode(Uint8Array.fromBase64(id.slice(1), { alphabet: 'base64url' })) : id

/** Removes the spaces and quotes around a pasted text. */
export const unquote = (text: string): string => text.trim().replace(/^["'`“‘](.*)["'`”’]$/, '$1')

const extractId = (value: string): string | undefined => {
  const decoded = decodeOrKeep(decodeURIComponent, value)
  const id = COOKIE_PATTERNS.map((pattern) => pattern.exec(decoded)?.[1]).find(Boolean)
  return id && decodeOrKeep(decodeStarredId, id)
}

/** Returns the parts of a text that could be the value of a cookie: each word, with and without a name before it. */
const valuesIn = (text: string): string[] =>
  text
    // Some JSON encoders escape slashes, which signatures contain.
    .replaceAll('\\/', '/')
    .split(SEPARATORS)
    .map((word) => word.replace(/[,.:]+$/, ''))
    .flatMap((word) => [word.replace(/^.*?=(?=[^=])/, ''), word.replace(/^.*?[:,]/, ''), word])

const hashesOf = (id: string): PastedId['candidates'][number] => {
  const { key: handle, secret: secretHash } = resolveId(id)
  return secretHash === undefined ? { handle } : { handle, secretHash }
}

const handlesIn = (text: string): string[] =>
  isHandlePrefix(text) ? [text] : (text.replace(COOKIE_VALUE, ' ').match(EMBEDDED_HANDLE) ?? [])

/** Returns digits that have the form of a handle, even in a cookie. Only an operator can say that they are no secret. */
export const possibleHandleIn = (pasted: string): string | undefined =>
  pasted.slice(0, MAX_CHARS).toLowerCase().match(EMBEDDED_HANDLE)?.[0]

const parseText = (pasted: string): PastedId => {
  const text = unquote(pasted.slice(0, MAX_CHARS))
  const values = valuesIn(text)
  // `decodeURIComponent` would refuse the whole text for one damaged escape.
  const decoded = text.replace(/%[0-7][\da-f]/gi, decodeURIComponent)
  const ids = [
    ...values.flatMap((value) => extractId(value) ?? []),
    ...Array.from(decoded.matchAll(EMBEDDED_ID), ([, id]) => id!),
  ]
  const tokens = [...values.filter((value) => RANDOM_TEXT.test(value)), ...(decoded.match(EMBEDDED_TOKEN) ?? [])]
  const lowerCase = decoded.toLowerCase()
  const handles = [...(lowerCase.match(NAMED_HANDLE) ?? []), ...(ids.length > 0 ? [] : handlesIn(lowerCase))]
  const hasToken = !EMAIL_ADDRESS.test(unquote(pasted)) && (tokens.length > 0 || POSSIBLE_SECRET.test(pasted))
  return {
    candidates: [...new Set([...ids, ...tokens, text])].slice(0, MAX_CANDIDATES).map(hashesOf),
    handles: [...new Set(handles)].slice(0, MAX_CANDIDATES),
    form: ids.length > 0 ? 'id' : hasToken ? 'token' : 'text',
  }
}

/**
 * Finds the ids and handles in a text, such as a cookie's value, a Cookie header or a row of DevTools. It does not
 * verify signatures.
 * @example parsePastedId('connect.sid=s%3Aabc.…').candidates[0].handle === sessionKey('abc')
 */
export const parsePastedId = (pasted: string): PastedId => {
  const parsed = parseText(pasted)
  if (parsed.form !== 'text' || (pasted.match(IRREGULARITY) ?? []).length <= MAX_IRREGULARITIES_IN_NAME) return parsed
  // Spaces or line breaks may have split an id into parts that are each too short to look like one.
  const joined = parseText(pasted.replace(/\s+/g, ''))
  return joined.form === 'text' ? parsed : { ...joined, handles: parsed.handles }
}
