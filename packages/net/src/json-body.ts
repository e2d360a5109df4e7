/**
 * Reads the JSON body of a request from a program in any language. `Buffer.toString` and `JSON.parse` silently change
 * the text and the numbers that they cannot represent, so such bodies are refused.
 */
import { isUtf8 } from 'node:buffer'
import { SojournError } from '@sojourn/core/internal'
import { parseJson } from './http.js'
import { encodingOf } from './text-file.js'

const BYTE_ORDER_MARK = '\uFEFF'

/** Returns the reason why a body is not text in UTF-8, with the remedy. */
const encodingFault = (body: Buffer): string | undefined => {
  if (body[0] === 0x1f && body[1] === 0x8b) return 'is compressed with gzip. Send it uncompressed'
  if (encodingOf(body) !== 'utf-8') return 'is UTF-16. Send it as UTF-8'
  if (!isUtf8(body)) return 'is not UTF-8. It may be Latin-1, or compressed. Send it as uncompressed UTF-8'
  return undefined
}

/**
 * Decodes a body, and skips its byte order mark.
 * @example const call = parseJsonBody(decodeBody(await readBodyBytes(request)))
 * @throws FRAME_INVALID if it is not UTF-8
 */
export const decodeBody = (body: Buffer): string => {
  const fault = encodingFault(body)
  if (fault) throw new SojournError('FRAME_INVALID', `the body ${fault}`)
  const text = body.toString('utf8')
  return text.startsWith(BYTE_ORDER_MARK) ? text.slice(1) : text
}

/** A double holds every integer of up to 15 digits. */
const LONG_DIGITS = /\d{16}/
/** Matches an escape, a quote, or a long integer that is not part of another number. */
const TOKENS = /\\.|"|(?<![\d.eE+-])-?\d{16,}(?![\d.eE])/g

/** Returns the offset of the first integer in valid JSON that JavaScript would write back with other digits. */
const findRoundedInteger = (json: string): number | undefined => {
  if (!LONG_DIGITS.test(json)) return undefined
  let isInString = false
  for (const { 0: token, index } of json.matchAll(TOKENS)) {
    if (token === '"') isInString = !isInString
    else if (!isInString && String(Number(token)) !== token) return index
  }
  return undefined
}

/**
 * Parses a body. The errors do not quote it, because it may have ids.
 * @example parseJsonBody('{"user": 1234567890123456789}') // throws, because the user would become …800
 * @throws FRAME_INVALID if it is not JSON; INVALID_DATA for an integer that would be rounded
 */
export const parseJsonBody = (text: string): unknown => {
  const value = parseJson(text, 'the body')
  const offset = findRoundedInteger(text)
  if (offset === undefined) return value
  throw new SojournError(
    'INVALID_DATA',
    `the integer at character ${offset + 1} of the body is beyond 2^53, and would come back with other digits: send it as a string`,
  )
}
