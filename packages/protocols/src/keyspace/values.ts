/** Converts between the value of a Redis or Memcached key and the data of the session that stores it. */
import type { Data, Value } from '@sojourn/core/internal'
import {
  applyFields,
  escapeFieldName,
  PARSED_LEAVES,
  parseFields,
  TEXT_LEAVES,
  unescapeFieldName,
} from './json-fields.js'

/** A string with one character per byte (Latin-1). Unlike buffers, these compare by value and work as map keys. */
export type ByteString = string
export type Hash = ReadonlyMap<ByteString, ByteString>

export interface KeyItem {
  readonly value: ByteString | Hash
  /** The opaque number that Memcached clients store with a value. */
  readonly flags?: number | undefined
}

/** The data of a key's session. formats.md specifies this format. */
export type StoredKey = {
  /** The database number. Sessions that were created through Sojourn's own API lack it. */
  readonly $db?: number
  readonly prefix?: ByteString
  readonly flags?: number
  /** The bytes of the last write. */
  readonly value?: Value
  /** The mergeable fields of a key in `keyspace.merge`. They take precedence where they differ from `value`. */
  readonly fields?: Data
  /** Only read: a stored key may have this in place of `fields`. */
  readonly json?: Data
  readonly hash?: Data
}

const isAscii = (text: string): boolean => Buffer.byteLength(text) === text.length
export const bytesOf = (text: string): ByteString => (isAscii(text) ? text : Buffer.from(text).toString('latin1'))
export const textOf = (bytes: ByteString): string => (isAscii(bytes) ? bytes : Buffer.from(bytes, 'latin1').toString())

const toStoredValue = (bytes: ByteString): Value => (isAscii(bytes) ? bytes : Buffer.from(bytes, 'latin1'))
const fromStoredValue = (value: Value): ByteString =>
  value instanceof Uint8Array ? Buffer.from(value).toString('latin1') : bytesOf(String(value))

/** Returns undefined unless the bytes are valid UTF-8, which JSON requires. */
const strictTextOf = (bytes: ByteString): string | undefined => {
  const text = textOf(bytes)
  return bytesOf(text) === bytes ? text : undefined
}

/** The stored fields that `SCAN` needs to list a key. */
export type ListingLabel = Pick<StoredKey, 'prefix'> & { readonly $db: number }

export const toStored = ({ value, flags }: KeyItem, label: ListingLabel, isMerged: boolean): StoredKey => {
  const { $db, prefix } = label
  if (typeof value !== 'string')
    return {
      ...label,
      hash: Object.fromEntries([...value].map(([name, field]) => [escapeFieldName(name), toStoredValue(field)])),
    }
  const fields = isMerged ? parseFields(strictTextOf(value) ?? '') : undefined
  // Assigned field by field, because spreading objects is several times slower.
  const stored: { -readonly [name in keyof StoredKey]: StoredKey[name] } = { value: toStoredValue(value), $db }
  if (prefix !== undefined) stored.prefix = prefix
  if (fields) stored.fields = fields
  if (flags !== undefined) stored.flags = flags
  return stored
}

const decodeUncached = ({ value, fields, json, hash }: StoredKey): ByteString | Hash => {
  const pairs = Object.entries(hash ?? {})
  if (pairs.length > 0 || value === undefined)
    return new Map(pairs.map(([field, stored]) => [unescapeFieldName(field), fromStoredValue(stored)]))
  const bytes = fromStoredValue(value)
  const merged = fields ?? json
  const text = merged && strictTextOf(bytes)
  return text ? bytesOf(applyFields(text, merged, fields ? TEXT_LEAVES : PARSED_LEAVES)) : bytes
}

/** Caches decoded values for as long as the store caches their data objects. */
const decodedValues = new WeakMap<StoredKey, ByteString | Hash>()

/** Returns a key's value: the bytes of the last write, with any merged fields applied. */
export const decodeValue = (stored: StoredKey): ByteString | Hash => {
  if (typeof stored.value === 'string' && !(stored.fields ?? stored.json ?? stored.hash)) return bytesOf(stored.value)
  return decodedValues.getOrInsertComputed(stored, decodeUncached)
}
