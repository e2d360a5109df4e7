/** Converts between the values of keys and the data of sessions. */
import type { Data, Value } from '@sojourn/core/internal'
import { fieldsIn, fromField, PARSED_LEAVES, TEXT_LEAVES, toField, withFields } from './json-fields.js'

/** A string with one character for each byte (Latin-1). Unlike buffers, such strings compare and serve as map keys. */
export type Bytes = string
export type Hash = ReadonlyMap<Bytes, Bytes>

export interface KeyItem {
  readonly value: Bytes | Hash
  /** The number that Memcached's clients store with a value. */
  readonly flags?: number | undefined
}

/** The data of a key's session: see SPEC.md. */
export type Stored = {
  /** Also tells the sessions of keys from those of native clients. */
  readonly $db?: number
  readonly prefix?: Bytes
  readonly flags?: number
  /** The bytes of the last write. */
  readonly value?: Value
  /** For a key in `keyspace.merge`. Where they differ from `value`, they count. */
  readonly fields?: Data
  /** Earlier versions wrote this in place of `fields`. */
  readonly json?: Data
  readonly hash?: Data
}

const isAscii = (text: string): boolean => Buffer.byteLength(text) === text.length
export const bytesOf = (text: string): Bytes => (isAscii(text) ? text : Buffer.from(text).toString('latin1'))
export const textOf = (bytes: Bytes): string => (isAscii(bytes) ? bytes : Buffer.from(bytes, 'latin1').toString())

const toRegister = (bytes: Bytes): Value => (isAscii(bytes) ? bytes : Buffer.from(bytes, 'latin1'))
const fromRegister = (value: Value): Bytes =>
  value instanceof Uint8Array ? Buffer.from(value).toString('latin1') : bytesOf(String(value))

/** Undefined unless the bytes are UTF-8, which JSON requires. */
const strictTextOf = (bytes: Bytes): string | undefined => {
  const text = textOf(bytes)
  return bytesOf(text) === bytes ? text : undefined
}

/** The fields for `SCAN`. */
export type Label = Pick<Stored, 'prefix'> & { readonly $db: number }

export const toStored = ({ value, flags }: KeyItem, label: Label, isMerged: boolean): Stored => {
  const { $db, prefix } = label
  if (typeof value !== 'string')
    return { ...label, hash: Object.fromEntries([...value].map(([name, each]) => [toField(name), toRegister(each)])) }
  const fields = isMerged ? fieldsIn(strictTextOf(value) ?? '') : undefined
  // Field by field, because copying objects into each other is several times slower.
  const stored: { -readonly [name in keyof Stored]: Stored[name] } = { value: toRegister(value), $db }
  if (prefix !== undefined) stored.prefix = prefix
  if (fields) stored.fields = fields
  if (flags !== undefined) stored.flags = flags
  return stored
}

const decode = ({ value, fields, json, hash }: Stored): Bytes | Hash => {
  const pairs = Object.entries(hash ?? {})
  if (pairs.length > 0 || value === undefined)
    return new Map(pairs.map(([field, each]) => [fromField(field), fromRegister(each)]))
  const bytes = fromRegister(value)
  const merged = fields ?? json
  const text = merged && strictTextOf(bytes)
  return text ? bytesOf(withFields(text, merged, fields ? TEXT_LEAVES : PARSED_LEAVES)) : bytes
}

/** Lives as long as the store caches the data. */
const decoded = new WeakMap<Stored, Bytes | Hash>()

/** The bytes of the last write, unless a merge has changed them. */
export const valueIn = (stored: Stored): Bytes | Hash => {
  if (typeof stored.value === 'string' && !(stored.fields ?? stored.json ?? stored.hash)) return bytesOf(stored.value)
  if (!decoded.has(stored)) decoded.set(stored, decode(stored))
  return decoded.get(stored)!
}
