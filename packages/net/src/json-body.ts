/**
 * Reads the JSON body of a request from a program in any language. `Buffer.toString` and `JSON.parse` silently change
 * the text and the numbers that they cannot represent, so such bodies are refused.
 */
import { SojournError } from '@sojourn/core/internal'
import { parseJson } from './http.js'
import { decodeText } from './text-file.js'

/**
 * Decodes a body, and skips its byte order mark.
 * @example const call = parseJsonBody(decodeBody(await readBodyBytes(request)))
 * @throws FRAME_INVALID if it is not UTF-8
 */
export const decodeBody = (body: Buffer): string => {
  const text = decodeText(body)
  if (text !== undefined) return text
  throw new SojournError('FRAME_INVALID', 'the body is not UTF-8 text. Send it as UTF-8, without compression')
}

/** A double holds every integer of up to 15 digits. */
const LONG_DIGITS = /\d{16}/
/** Matches an escape, a quote, a bracket, a comma, or a long integer that is not part of another number. */
const TOKENS = /\\.|["[\]{},]|(?<![\d.eE+-])-?\d{16,}(?![\d.eE])/g
/** The depth of a list that is a field of the body. */
const LIST_DEPTH = 2

interface RoundedInteger {
  readonly offset: number
  /** The index of the item that contains it, if it is in a list that is a field of the body. */
  readonly item: number | undefined
}

/** Yields the integers in valid JSON that JavaScript would write back with other digits. */
function* roundedIntegersIn(json: string): Generator<RoundedInteger, undefined> {
  if (!LONG_DIGITS.test(json)) return
  let isInString = false
  let depth = 0
  let item: number | undefined
  for (const { 0: token, index } of json.matchAll(TOKENS)) {
    if (token === '"') isInString = !isInString
    else if (isInString) continue
    else if (token === '[' || token === '{') {
      depth++
      if (depth === LIST_DEPTH && token === '[') item = 0
    } else if (token === ']' || token === '}') {
      depth--
      if (depth < LIST_DEPTH) item = undefined
    } else if (token === ',') {
      if (depth === LIST_DEPTH && item !== undefined) item++
    } else if (String(Number(token)) !== token) yield { offset: index, item }
  }
}

const roundingError = (offset: number): SojournError =>
  new SojournError(
    'INVALID_DATA',
    `the integer at character ${offset + 1} of the body is beyond 2^53, and would come back with other digits: send it as a string`,
  )

/**
 * Parses a body. The errors do not quote it, because it may have ids.
 * @example parseJsonBody('{"user": 1234567890123456789}') // throws, because the user would become …800
 * @throws FRAME_INVALID if it is not JSON; INVALID_DATA for an integer that would be rounded
 */
export const parseJsonBody = (text: string): unknown => {
  const value = parseJson(text, 'the body')
  const rounded = roundedIntegersIn(text).next().value
  if (rounded) throw roundingError(rounded.offset)
  return value
}

/**
 * Parses a body that has one list of independent items among its fields. An integer that would be rounded spoils only
 * its own item, so the caller must refuse each item for which `faultOf` returns an error.
 * @example parseJsonBatch('{"calls": [1, 1234567890123456789]}').faultOf(1) // INVALID_DATA
 * @throws FRAME_INVALID if it is not JSON; INVALID_DATA for such an integer outside the list
 */
export const parseJsonBatch = (text: string) => {
  const json: unknown = parseJson(text, 'the body')
  const offsets = new Map<number, number>()
  for (const { offset, item } of roundedIntegersIn(text)) {
    if (item === undefined) throw roundingError(offset)
    offsets.getOrInsert(item, offset)
  }
  const faultOf = (item: number) => (offsets.has(item) ? roundingError(offsets.get(item)!) : undefined)
  return { json, faultOf }
}
