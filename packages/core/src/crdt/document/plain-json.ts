/**
 * Recognizes the usual JSON of a stored array or object without building its values. A region checks every record that
 * a peer sends, and parsing these texts would be a fifth of the work of copying a session.
 *
 * The check knows only a subset of JSON, in which nothing can be wrong: no white space, no escapes, no exponents, and no
 * keys that begin with `$` or `_`, as the special and the reserved ones do. Any other text goes to the full parser.
 */

const MAX_DEPTH = 32
const FAILED = -1

const code = (character: string): number => character.charCodeAt(0)
const QUOTE = code('"')
const BACKSLASH = code('\\')
const COMMA = code(',')
const COLON = code(':')
const MINUS = code('-')
const POINT = code('.')
const ZERO = code('0')
const NINE = code('9')
const SPACE = code(' ')
const DOLLAR = code('$')
const UNDERSCORE = code('_')
const OPEN_ARRAY = code('[')
const CLOSE_ARRAY = code(']')
const OPEN_OBJECT = code('{')
const CLOSE_OBJECT = code('}')
const WORDS = ['null', 'true', 'false'].map((word) => [...word].map(code))

/** Returns true if the bytes from `start` on are an array or an object in that subset. False says nothing. */
export const isPlainJson = (bytes: Uint8Array, start: number, kind: 'array' | 'object'): boolean =>
  bytes[start] === (kind === 'array' ? OPEN_ARRAY : OPEN_OBJECT) && afterValue(bytes, start, 0) === bytes.length

// Each function takes the offset at which something begins, and returns the offset after it, or FAILED.

const afterValue = (bytes: Uint8Array, at: number, depth: number): number => {
  const first = bytes[at]
  if (first === QUOTE) return afterText(bytes, at)
  if (first === OPEN_ARRAY || first === OPEN_OBJECT) return depth < MAX_DEPTH ? afterMembers(bytes, at, depth) : FAILED
  if (first === MINUS || isDigit(first)) return afterNumber(bytes, at)
  const word = WORDS.find((codes) => codes.every((byte, index) => bytes[at + index] === byte))
  return word ? at + word.length : FAILED
}

const afterMembers = (bytes: Uint8Array, start: number, depth: number): number => {
  const isObject = bytes[start] === OPEN_OBJECT
  const closing = isObject ? CLOSE_OBJECT : CLOSE_ARRAY
  if (bytes[start + 1] === closing) return start + 2
  let at = start
  do {
    at = isObject ? afterKey(bytes, at + 1) : at + 1
    if (at !== FAILED) at = afterValue(bytes, at, depth + 1)
    if (at === FAILED) return FAILED
  } while (bytes[at] === COMMA)
  return bytes[at] === closing ? at + 1 : FAILED
}

/** Includes the colon. */
const afterKey = (bytes: Uint8Array, at: number): number => {
  if (bytes[at] !== QUOTE || bytes[at + 1] === DOLLAR || bytes[at + 1] === UNDERSCORE) return FAILED
  const end = afterText(bytes, at)
  return end !== FAILED && bytes[end] === COLON ? end + 1 : FAILED
}

const afterText = (bytes: Uint8Array, start: number): number => {
  for (let at = start + 1; at < bytes.length; at++) {
    const byte = bytes[at]!
    if (byte === QUOTE) return at + 1
    if (byte < SPACE || byte === BACKSLASH) return FAILED
  }
  return FAILED
}

const afterNumber = (bytes: Uint8Array, start: number): number => {
  const digitsAt = bytes[start] === MINUS ? start + 1 : start
  const end = bytes[digitsAt] === ZERO ? digitsAt + 1 : afterDigits(bytes, digitsAt)
  return end !== FAILED && bytes[end] === POINT ? afterDigits(bytes, end + 1) : end
}

const afterDigits = (bytes: Uint8Array, start: number): number => {
  let at = start
  while (isDigit(bytes[at])) at++
  return at === start ? FAILED : at
}

const isDigit = (byte: number | undefined): boolean => byte !== undefined && byte >= ZERO && byte <= NINE
