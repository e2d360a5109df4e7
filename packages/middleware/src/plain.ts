/**
 * Copies a session object to plain data before it is saved. Apps expect the conversions of express-session, which uses
 * JSON, so the copy follows JSON's rules, except that it keeps dates and bytes.
 */
import { types } from 'node:util'
import { type OnCopy, warnOnce } from '@sojourn/core/internal'

/** Copying an own key with this name would replace the copy's prototype. */
const PROTO_KEY = '__proto__'

/** An earlier copy of the same value. The new copy reuses its unchanged array items, which speeds up long arrays. */
export interface PreviousCopy {
  readonly value: unknown
  /** Maps each object and array in that copy to its original. */
  readonly sources: ReadonlyMap<object, object>
}

/**
 * Copies a value as `JSON.parse(JSON.stringify(value))` would, so that one unusual value does not fail the whole save:
 * `NaN`, infinities and invalid dates become null; `undefined`, functions and symbols are left out, or become null in
 * an array, as do holes; `toJSON` is called; boxed primitives are unboxed; lone surrogates become U+FFFD. Unlike JSON,
 * it keeps dates and bytes, and writes a bigint as a decimal text.
 *
 * Cycles are copied as they are: the store refuses them and names the path.
 *
 * @example toPlain({ a: NaN, b: () => 1, c: [, 1n] }) // { a: null, c: [null, '1'] }
 * @param onCopy called with each object and array of the copy and its original
 * @param key passed to `toJSON`
 * @param ancestors the objects that contain this one
 * @returns undefined for a value that is left out
 */
export const toPlain = (
  value: unknown,
  onCopy?: OnCopy,
  key: string | number = '',
  ancestors: readonly object[] = [],
  previous?: PreviousCopy,
): unknown => {
  // Fast path for most values of most sessions, which have no `toJSON`.
  if (value === null || (!isObject(value) && typeof value !== 'bigint'))
    return copyIgnoringToJson(value, ancestors, onCopy)
  if (isOrdinary(value))
    return ancestors.includes(value) ? value : copyContainer(value, [...ancestors, value], onCopy, previous)
  if (types.isDate(value)) return Number.isNaN(Date.prototype.getTime.call(value)) ? null : new Date(value)
  if (types.isUint8Array(value)) {
    if (Buffer.isBuffer(value))
      warnOfLossyType('Buffer', 'a Uint8Array. Read it with Buffer.from(bytes), or store a text')
    return new Uint8Array(value)
  }
  if (isObject(value) && ancestors.includes(value)) return value
  const ancestorsAndSelf = isObject(value) ? [...ancestors, value] : ancestors
  const toJSON = (value as { toJSON?: unknown } | null | undefined)?.toJSON
  if (typeof toJSON === 'function' && (isObject(value) || typeof value === 'bigint'))
    // As in JSON, the result's own `toJSON` is not called.
    return copyIgnoringToJson(toJSON.call(value, String(key)), ancestorsAndSelf, onCopy)
  return copyIgnoringToJson(value, ancestorsAndSelf, onCopy)
}

const warnOfLossyType = (type: string, result: string): void =>
  warnOnce(`SOJOURN_${type.toUpperCase()}`, `a ${type} in a session comes back as ${result}`)

const isObject = (value: unknown): value is object =>
  typeof value === 'function' || (typeof value === 'object' && value !== null)

/** Returns true for ordinary objects and arrays, which can skip the `types` checks, each a call into C++. */
const isOrdinary = (value: object | bigint): value is object =>
  (Array.isArray(value) || Object.getPrototypeOf(value) === Object.prototype) && !('toJSON' in (value as object))

const copyIgnoringToJson = (value: unknown, ancestors: readonly object[], onCopy: OnCopy | undefined): unknown => {
  switch (typeof value) {
    case 'string':
      return value.toWellFormed()
    case 'number':
      return Number.isFinite(value) ? value : null
    case 'bigint':
      return value.toString()
    case 'object':
      return value === null ? null : copyObject(value, ancestors, onCopy)
    case 'boolean':
      return value
    default:
      return undefined
  }
}

const copyObject = (value: object, ancestors: readonly object[], onCopy: OnCopy | undefined): unknown => {
  // A `toJSON` may have returned one of these.
  if (types.isDate(value) || types.isUint8Array(value)) return toPlain(value)
  if (types.isBoxedPrimitive(value)) {
    if (types.isNumberObject(value)) return copyIgnoringToJson(Number(value), ancestors, onCopy)
    if (types.isStringObject(value)) return copyIgnoringToJson(String(value), ancestors, onCopy)
    if (types.isBooleanObject(value)) return Boolean.prototype.valueOf.call(value)
    if (types.isBigIntObject(value)) return copyIgnoringToJson(BigInt.prototype.valueOf.call(value), ancestors, onCopy)
  }
  if (types.isMap(value)) warnOfLossyType('Map', 'an empty object, as in JSON. Store Object.fromEntries(map)')
  if (types.isSet(value)) warnOfLossyType('Set', 'an empty object, as in JSON. Store [...set]')
  return copyContainer(value, ancestors, onCopy)
}

const copyContainer = (
  value: object,
  ancestors: readonly object[],
  onCopy?: OnCopy,
  previous?: PreviousCopy,
): object => {
  const copy = Array.isArray(value)
    ? copyItems(value, onCopy, ancestors, previous)
    : plainFields(value, onCopy, ancestors, PROTO_KEY, previous)
  onCopy?.(copy, value)
  return copy
}

const copyItems = (
  array: readonly unknown[],
  onCopy: OnCopy | undefined,
  ancestors: readonly object[],
  previous: PreviousCopy | undefined,
): unknown[] => {
  const items: unknown[] = []
  const previousItems: readonly unknown[] = Array.isArray(previous?.value) ? previous.value : []
  // After an insertion or removal, an item is either at its old index, or at its old distance from the end.
  const shift = previousItems.length - array.length
  // A plain loop, because `map` would keep holes.
  for (let index = 0; index < array.length; index++) {
    const item = array[index]
    if (previous && isUnchanged(previousItems[index], item, previous.sources)) items.push(previousItems[index])
    else if (previous && isUnchanged(previousItems[index + shift], item, previous.sources))
      items.push(previousItems[index + shift])
    else items.push(toPlain(item, onCopy, index, ancestors) ?? null)
  }
  return items
}

/** Returns true if `copy` was made from `original`, which still has the same values and the same nested objects. */
const isUnchanged = (copy: unknown, original: unknown, sources: PreviousCopy['sources']): boolean => {
  if (!isObject(original) || sources.get(copy as object) !== original || 'toJSON' in original) return false
  const copyFields = copy as Record<string, unknown>
  const originalFields = original as Record<string, unknown>
  const keys = Object.keys(originalFields)
  let keyCount = 0
  for (const key in copyFields) {
    if (key !== keys[keyCount++]) return false
    const value = copyFields[key]
    if (isObject(value) ? !isUnchanged(value, originalFields[key], sources) : !Object.is(value, originalFields[key]))
      return false
  }
  return keyCount === keys.length && (!Array.isArray(original) || original.length === keyCount)
}

/**
 * Copies the fields of an object as {@link toPlain} does, except `__proto__`.
 * @param ancestors the objects that contain this one
 */
export const plainFields = (
  object: object,
  onCopy?: OnCopy,
  ancestors: readonly object[] = [],
  omittedKey = PROTO_KEY,
  previous?: PreviousCopy,
): Record<string, unknown> => {
  const copy: Record<string, unknown> = {}
  for (const key of Object.keys(object)) {
    if (key === PROTO_KEY || key === omittedKey) continue
    const previousValue = (previous?.value as Record<string, unknown> | undefined)?.[key]
    const previousField = isObject(previousValue) ? { value: previousValue, sources: previous!.sources } : undefined
    const item = toPlain((object as Record<string, unknown>)[key], onCopy, key, ancestors, previousField)
    if (item !== undefined) copy[key.toWellFormed()] = item
  }
  return copy
}
