/** Enforces `limits.maxSessionBytes` on local writes, warns well before it, and names the largest fields. */
import type { Limits, LiveRecord, Pointer, Registers, Scalar, SessionRecord, View } from '@sojourn/core/internal'
import {
  asScalar,
  childOf,
  createDocument,
  DEFAULT_LIMITS,
  elementIdsOf,
  formatValue,
  isMap,
  isPlainObject,
  LARGE_SESSION_BYTES,
  MAX_MAP_DEPTH,
  materialize,
  recordBytesPerFrame,
  SojournError,
  sharesDocument,
  warnOnce,
} from '@sojourn/core/internal'
import type { RecordRead } from '@sojourn/store'

/** The assumed size of a value that is neither text nor bytes, and the overhead of each field. */
const SCALAR_BYTES = 8

const MAX_FIELDS_IN_ERROR = 3

/**
 * Rejects a write that grows a session beyond the limit. Merges and regions with higher limits can
 * make a session too large, so writes that do not grow its data are allowed; otherwise it could not even be renewed
 * or logged out.
 * @param bytes the encoded size of the next record
 * @param view the data of the next record, if it is already decoded
 * @throws SESSION_TOO_LARGE
 */
export const checkSize = (
  limits: Limits,
  bytes: number,
  next: SessionRecord,
  before: RecordRead,
  view: View | undefined,
): void => {
  const { maxSessionBytes, maxRecordBytes } = limits
  if (next.kind === 'ended') return
  if (bytes <= maxSessionBytes) {
    if (bytes > LARGE_SESSION_BYTES && maxSessionBytes === DEFAULT_LIMITS.maxSessionBytes) warnOfSize(next, bytes)
    return
  }
  const liveRecord = before.state === 'held' && before.record.kind === 'live' ? before.record : undefined
  if (liveRecord && sharesDocument(liveRecord, next)) return
  const nextView = view ?? materialize(next.document)
  const sizeWithoutArrayIds = bytesWithoutArrayIds(next, nextView)
  // An edited array stores an id for each element. Tolerate these ids while merges still fit `maxRecordBytes`.
  if (sizeWithoutArrayIds <= maxSessionBytes && bytes <= maxRecordBytes / 2 && hasEditedArray(nextView.data)) return
  // Even a deletion can add metadata, such as its writer's id. So it may go beyond `maxRecordBytes`, up to a frame.
  const isShrinking = liveRecord !== undefined && dataBytes(next) < dataBytes(liveRecord)
  const recordLimit = isShrinking ? recordBytesPerFrame(limits) : maxRecordBytes
  const isWithinRecordLimit = before.state === 'held' && bytes <= Math.max(recordLimit, before.size)
  if (
    liveRecord &&
    isWithinRecordLimit &&
    (sizeWithoutArrayIds <= bytesWithoutArrayIds(liveRecord, before.view) || dataBytes(next) <= dataBytes(liveRecord))
  )
    return
  throw tooLargeError(next, bytes, maxSessionBytes)
}

/** Returns true if the data contains an array that was edited in place, and so stores an id for each element. */
const hasEditedArray = (value: unknown): boolean =>
  Array.isArray(value)
    ? elementIdsOf(value) !== undefined
    : isPlainObject(value) && Object.values(value).some(hasEditedArray)

/** Returns the size of a document with each array as one value, so that editing an array does not count against it. */
const bytesWithoutArrayIds = (liveRecord: LiveRecord, view = materialize(liveRecord.document)): number =>
  createDocument(withBlankArrays(view.data), liveRecord.idle.timestamp.actor, { maxDepth: MAX_MAP_DEPTH }).length

/** The encoded sizes of arrays, without their tag. Views share an array until it changes, so it is measured once. */
const arrayBytes = new WeakMap<object, number>()

/** Replaces each array with bytes of the same encoded size. */
const withBlankArrays = (value: unknown): unknown => {
  if (isPlainObject(value))
    return Object.fromEntries(Object.entries(value).map(([key, field]) => [key, withBlankArrays(field)]))
  if (!Array.isArray(value)) return value
  return new Uint8Array(arrayBytes.getOrInsertComputed(value, () => (asScalar(value) as Uint8Array).length - 1))
}

/** Returns the size of all names and values, including values that lost against concurrent ones. */
const dataBytes = ({ document }: LiveRecord): number => registerBytes(document.registers)

const registerBytes = (registers: Registers): number => {
  let bytes = 0
  for (const [key, register] of registers) {
    bytes += Buffer.byteLength(key) + SCALAR_BYTES
    for (const candidate of register)
      bytes += isMap(candidate) ? registerBytes(candidate.value.registers) : scalarBytes(candidate.value as Scalar)
  }
  return bytes
}

const scalarBytes = (value: Scalar): number => {
  if (typeof value === 'string') return Buffer.byteLength(value)
  return value instanceof Uint8Array ? value.length : SCALAR_BYTES
}

/** True after the warning. It saves later writes from decoding a whole session to find its largest field. */
let hasWarnedOfSize = false

/** Warns once that a session is large. It names only a top-level field, because deeper keys can be personal data. */
const warnOfSize = (liveRecord: LiveRecord, bytes: number): void => {
  if (hasWarnedOfSize) return
  hasWarnedOfSize = true
  const [largest] = fieldsOf(materialize(liveRecord.document).data, '')
  warnOnce(
    'SOJOURN_LARGE_SESSION',
    `a session has ${bytes} bytes, and its largest field is ${formatValue(largest?.path)}. Large sessions slow their requests down, and writes beyond ${DEFAULT_LIMITS.maxSessionBytes} bytes (limits.maxSessionBytes) fail. Keep large values elsewhere`,
  )
}

const tooLargeError = (liveRecord: LiveRecord, bytes: number, limit: number): SojournError => {
  const fields = fieldsOf(materialize(liveRecord.document).data, '').slice(0, MAX_FIELDS_IN_ERROR).map(dominantField)
  const fieldList = fields.map((field) => `${formatValue(field.path)} (${field.bytes} bytes)`).join(', ')
  return new SojournError(
    'SESSION_TOO_LARGE',
    `the session would have ${bytes} bytes, and limits.maxSessionBytes is ${limit}. Its largest fields: ${fieldList}. Keep large values elsewhere, or raise the limit in all regions`,
    { limit, ...(fields[0] && { path: fields[0].path }) },
  )
}

interface FieldSize {
  readonly path: Pointer
  readonly value: unknown
  /** Bytes of keys and values, without the overhead of the encoding. */
  readonly bytes: number
}

/** Returns the fields of an object, largest first. */
const fieldsOf = (object: object, path: Pointer): FieldSize[] =>
  Object.entries(object)
    .map(([key, value]) => ({ path: childOf(path, key), value, bytes: Buffer.byteLength(key) + valueBytes(value) }))
    .sort((a, b) => b.bytes - a.bytes)

/** If one nested field makes up most of a field, returns that instead: `/profile/avatar` rather than `/profile`. */
const dominantField = (field: FieldSize): FieldSize => {
  const largest = isPlainObject(field.value) ? fieldsOf(field.value, field.path)[0] : undefined
  return largest !== undefined && largest.bytes > field.bytes / 2 ? dominantField(largest) : field
}

const valueBytes = (value: unknown): number => {
  if (typeof value === 'string') return Buffer.byteLength(value)
  if (value instanceof Uint8Array) return value.length
  if (typeof value !== 'object' || value === null || value instanceof Date) return SCALAR_BYTES
  const isList = Array.isArray(value)
  return Object.entries(value).reduce(
    (sum, [key, item]) => sum + (isList ? 1 : Buffer.byteLength(key)) + valueBytes(item),
    0,
  )
}
