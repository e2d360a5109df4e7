/**
 * Validates a session that was read from another store, and normalizes it for import: its id, its data as a plain
 * object, its subject, and its remaining lifetime.
 */
import {
  boundedId,
  type Data,
  isDate,
  isPlainObject,
  keysOf,
  MAX_ID_CHARS,
  SojournError,
  SUBJECT_RULE,
} from '@sojourn/core/internal'
import {
  describeTypedValue,
  foreignTypeOf,
  formerSessionOf,
  toPlain,
  typedValuesIn,
  userIdOf,
} from '@sojourn/middleware'
import { tryParseJson } from '@sojourn/net'
import type { ForeignSession } from './source.js'

export interface ImportedSession {
  readonly id: string
  readonly data: Data
  readonly subject: string | undefined
  /** The remaining lifetime in milliseconds; undefined if neither the store nor the cookie has one. */
  readonly remainingMs: number | undefined
  /** The fields that lose their type, such as `/userId (ObjectId)`. */
  readonly retypedFields: readonly string[]
}

/** A timestamp below this value is in seconds. As milliseconds it would be before 1974. */
const MIN_TIMESTAMP_MS = 1e11
const MAX_DATE_CHARS = 100

const refuse = (why: string): never => {
  throw new SojournError('INVALID_DATA', why)
}

/**
 * Normalizes a session of another store.
 * @param subjectPointer a JSON pointer to the id of the user
 * @throws INVALID_DATA, with a message that shows neither the id nor the data
 */
export const normalizeSession = (
  foreign: ForeignSession,
  subjectPointer: string | undefined,
  now: number,
): ImportedSession => {
  const { id: key, fault } = foreign
  if (fault !== undefined) return refuse(fault)
  // `toPlain` converts MongoDB's own types, such as ObjectId.
  const stored = toPlain(typeof foreign.data === 'string' ? tryParseJson(foreign.data) : foreign.data)
  if (key === undefined) return refuse('it has no id')
  if (typeof key !== 'string' || boundedId(key) !== key)
    return refuse(`its id is not a string of 1 to ${MAX_ID_CHARS} characters`)
  if (!isPlainObject(stored)) return refuse('its data is not a JSON object')
  const { id, data, idleTimeoutMs, fixedEnd } = formerSessionOf(key, stored)
  const { expires: _, ...cookie } = isPlainObject(stored.cookie) ? stored.cookie : {}
  const expiresAt = parseExpiry(foreign.expiresAt) ?? parseExpiry(fixedEnd)
  return {
    id,
    // Drop `cookie.expires`. Stores do not renew it, so it may have passed although the session is live.
    data: (typeof cookie.originalMaxAge !== 'number' ? data : { ...data, cookie }) as Data,
    subject: subjectPointer === undefined ? undefined : subjectAt(data, subjectPointer),
    remainingMs: expiresAt === undefined ? idleTimeoutMs : expiresAt - now,
    retypedFields: isPlainObject(foreign.data) ? typedValuesIn(foreign.data, typeOf).map(describeTypedValue) : [],
  }
}

/** Matches the key with which `mongoexport` wraps a value that JSON has no type for. */
const EXTENDED_JSON_KEY = /^\$(oid|date|binary|uuid|timestamp|regularExpression|number(Int|Long|Double|Decimal))$/

const typeOf = (value: object): string | undefined =>
  isPlainObject(value) ? Object.keys(value).find((key) => EXTENDED_JSON_KEY.test(key)) : foreignTypeOf(value)

const subjectAt = (data: unknown, pointer: string): string | undefined => {
  let value = data
  for (const key of keysOf(pointer))
    value = value && typeof value === 'object' && Object.hasOwn(value, key) ? Reflect.get(value, key) : undefined
  if (value === undefined || value === null || value === false || value === '') return undefined
  const userId = userIdOf(value)
  const subject = typeof userId === 'number' ? String(userId) : userId
  return SUBJECT_RULE.takes(subject, 'subject', 'import')
    ? (subject as string)
    : refuse(`${pointer} is not the id of a user`)
}

/** Matches dates that begin with the year or name the month. `Date.parse` would also guess at 01/02/2027. */
const UNAMBIGUOUS_DATE = /^\s*\d{4}[-/]\d|[a-z]{3}.*\b\d{4}\b/i
/** Matches a time of day with a zone after it, in the forms that `Date.parse` knows. */
const HAS_ZONE = /\d:\d\d.*(?:z|gmt|ut|[ecmp][sd]t|[+-]\d)/i

/** Adds UTC to a date without a zone. Databases write UTC that way, and `Date.parse` would take it for local time. */
const withZone = (text: string): string => (HAS_ZONE.test(text) ? text : `${text.replace(/(\d)T(\d)/i, '$1 $2')} UTC`)

/** Parses an expiry in any common form, including those of `mongoexport`. @throws INVALID_DATA */
const parseExpiry = (value: unknown): number | undefined => {
  if (value === undefined || value === null || value === '') return undefined
  if (isDate(value)) return value.getTime()
  if (isPlainObject(value)) return parseExpiry(value.$date ?? value.$numberLong)
  const text = String(value)
  const timestamp = Number(text)
  if (!Number.isNaN(timestamp)) return timestamp < MIN_TIMESTAMP_MS ? timestamp * 1_000 : timestamp
  const time = text.length <= MAX_DATE_CHARS && UNAMBIGUOUS_DATE.test(text) ? Date.parse(withZone(text)) : Number.NaN
  return Number.isNaN(time)
    ? refuse('its expiry is not a time; give one such as 2027-01-31T18:00:00Z, or seconds since the epoch')
    : time
}
