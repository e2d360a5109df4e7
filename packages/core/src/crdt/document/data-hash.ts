/** Names one state of a session's data in the same way in every region, which a write position cannot do (ADR 41). */
import { sha256Of } from '../../base/ports/platform.js'
import { tokensOf } from './token-lists.js'
import { type Data, dataToJson } from './value.js'

const HASH_DIGITS = 32

/** Hashes the values and the identities of objects, because an edit of a replaced object is dropped even if it is equal. */
export const hashData = (data: Data): string =>
  sha256Of(JSON.stringify([dataToJson(data), tokensOf(data, 'json')])).slice(0, HASH_DIGITS)
