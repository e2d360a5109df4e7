/**
 * The two parts of a split row (formats.md). Its *body* is the row as it once was, after the row's key. Its *head* is
 * stored under that key, and has the body's position, and a patch with the changes since.
 */
import { ByteReader, ByteWriter } from '@sojourn/core/internal'
import { CHECKSUM_BYTES, isRecordRow, RECORD_KEY_BYTES, verifyChecksum, withChecksum } from '../records/row.js'
import { applyPatch, writePatch } from './patch.js'

/** Follows a head's checksum. A whole row has a number in its shortest form there, which never begins like this. */
const MARK = Uint8Array.of(0x80, 0x00)

/** A patch may take this share of its row. Compactions copy heads again and again, so a new body is cheaper beyond it. */
const MAX_PATCH_SHARE = 1 / 8
/** A patch of this size is allowed for any row. A renewal needs about as much. */
const SMALL_PATCH_BYTES = 96
/**
 * If a row grows by more than this share of a patch at once, as at the first edit of a cart, its other changes hardly
 * ever fit, so the search is not worth its time. A row that has grown in small steps usually fits, and is searched.
 */
const MAX_GROWTH_SHARE = 3 / 4

export interface RowHead {
  readonly position: number
  /** The length of the row in the body, so that a write can count it as dead without reading it. */
  readonly bodyBytes: number
  readonly patch: Uint8Array
}

const writer = new ByteWriter(4096)

/** A head's checksum has another seed than a row's, so that no version takes a head for an intact row. */
const seedOf = (rowKey: Uint8Array): Uint8Array => rowKey.subarray(1)

/** Tells a head from a whole row, given the value under a record's key. */
export const isHead = (value: Uint8Array | undefined): value is Uint8Array =>
  value !== undefined && value[CHECKSUM_BYTES] === MARK[0] && value[CHECKSUM_BYTES + 1] === MARK[1]

/** Returns undefined for a value that is missing, a whole row, or corrupt. */
export const decodeHead = (rowKey: Uint8Array, value: Uint8Array | undefined): RowHead | undefined => {
  const content = isHead(value) ? verifyChecksum(seedOf(rowKey), value) : undefined
  if (content === undefined) return undefined
  const reader = new ByteReader(content, 'STORE_CORRUPT')
  reader.skip(MARK.length)
  return { position: reader.uint(), bodyBytes: reader.uint(), patch: reader.rest }
}

/** Returns the head of a row that equals its body. */
export const encodeHead = (rowKey: Uint8Array, position: number, bodyBytes: number): Uint8Array =>
  withChecksum(seedOf(rowKey), writer.raw(MARK).uint(position).uint(bodyBytes).toPooledBytes())

/** Returns the head that makes `row` of an existing body, or undefined if they differ too much. */
export const patchedHead = (
  rowKey: Uint8Array,
  { position, patch }: RowHead,
  body: Uint8Array,
  row: Uint8Array,
): Uint8Array | undefined => {
  const base = body.subarray(RECORD_KEY_BYTES)
  const maxBytes = Math.max(SMALL_PATCH_BYTES, row.length * MAX_PATCH_SHARE)
  if (patch.length <= SMALL_PATCH_BYTES && row.length - base.length > maxBytes * MAX_GROWTH_SHARE) return undefined
  writer.raw(MARK).uint(position).uint(base.length)
  const fits = writePatch(writer, base, row, maxBytes)
  const content = writer.toPooledBytes()
  return fits ? withChecksum(seedOf(rowKey), content) : undefined
}

/** A body needs no checksum, because that of its row covers the key, too. */
export const encodeBody = (rowKey: Uint8Array, row: Uint8Array): Uint8Array => Buffer.concat([rowKey, row])

/** Returns undefined for a body that is missing, or does not begin with the key of a record. */
export const rowKeyIn = (body: Uint8Array | undefined): Uint8Array | undefined => {
  const rowKey = body?.subarray(0, RECORD_KEY_BYTES)
  return rowKey && isRecordRow(rowKey) ? rowKey : undefined
}

export const rowBytesIn = (body: Uint8Array): number => Math.max(0, body.length - RECORD_KEY_BYTES)

export const isBodyOf = (rowKey: Uint8Array, body: Uint8Array | undefined): body is Uint8Array => {
  if (body === undefined) return false
  for (let at = 0; at < RECORD_KEY_BYTES; at++) if (body[at] !== rowKey[at]) return false
  return true
}

export const joinRow = ({ patch }: RowHead, body: Uint8Array): Uint8Array =>
  applyPatch(body.subarray(RECORD_KEY_BYTES), patch)
