/**
 * Copies a session object to plain data before it is saved. Apps expect the conversions of express-session, which uses
 * JSON, so the copy follows JSON's rules, except that it keeps dates and bytes. {@link asJson} removes that exception.
 */
import { types } from 'node:util'
import { childOf, mutableCopy, type OnCopy, SojournError } from '@sojourn/core/internal'
import { withStatus } from '../error-status.js'

/** A key that is never copied, because it would replace the copy's prototype. */
const PROTO_KEY = '__proto__'

/** The depth at which copying stops. It is more than any valid session has. */
const MAX_DEPTH = 256

/** True while {@link asJson} runs. */
let isJson = false

/** Runs a synchronous function in which copies convert dates, bytes, maps and sets exactly as JSON does. */
export const asJson = <T>(copy: () => T): T => {
  const wasJson = isJson
  isJson = true
  try {
    return copy()
  } finally {
    isJson = wasJson
  }
}

/** An earlier copy of the same value. The new copy shares its unchanged parts, so comparing the two costs little. */
export interface PreviousCopy {
  readonly value: unknown
  /** Gives the original of each object and array in that copy. */
  readonly sources: { get(copy: object): object | undefined }
  /**
   * For the top level: returns the stored, undecoded form of a field that the app has not read, and so needs no copy.
   */
  readonly unreadSlotOf?: (key: string) => unknown
}

/**
 * Copies a value as `JSON.parse(JSON.stringify(value))` would, so that one unusual value does not fail the whole save:
 * `NaN`, infinities and invalid dates become null; `undefined`, functions and symbols are left out, or become null in
 * an array, as do holes; `toJSON` is called; boxed primitives are unboxed; lone surrogates become U+FFFD. Unlike JSON,
 * it keeps dates and bytes, and writes a bigint as a decimal text.
 *
 * Cycles and values that are nested too deeply are not copied: the store refuses them and names the path.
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
  if (ancestors.length > MAX_DEPTH || ancestors.includes(value as object)) return value
  if (isOrdinary(value))
    return previous && isUnchanged(previous.value, value)
      ? previous.value
      : copyContainer(value, [...ancestors, value], onCopy, previous)
  if (!isJson && types.isDate(value)) return Number.isNaN(Date.prototype.getTime.call(value)) ? null : new Date(value)
  if (!isJson && types.isUint8Array(value)) return new Uint8Array(value)
  const ancestorsAndSelf = isObject(value) ? [...ancestors, value] : ancestors
  const toJSON = (value as { toJSON?: unknown }).toJSON
  if (typeof toJSON === 'function')
    // As in JSON, the result's own `toJSON` is not called.
    return copyIgnoringToJson(toJSON.call(value, String(key)), ancestorsAndSelf, onCopy)
  return copyIgnoringToJson(value, ancestorsAndSelf, onCopy)
}

/** Set during {@link refusingLosses}, with the top-level field that is being copied. */
let strictCopy: { field: string } | undefined

/**
 * Runs a copy that fails instead of losing a value, for a save. Other copies only compare data, or take it over from
 * another store.
 * @throws INVALID_DATA for a bigint, a `Map` or `Set` with content, or the key `__proto__`. Within {@link asJson},
 * a `Map` or `Set` becomes an empty object, as in other stores
 */
export const refusingLosses = <T>(copy: () => T): T => {
  const outer = strictCopy
  strictCopy = { field: '' }
  try {
    return copy()
  } finally {
    strictCopy = outer
  }
}

const onLoss = (valueAndRemedy: string, status = 500): void => {
  if (strictCopy === undefined) return
  const { field } = strictCopy
  throw withStatus(
    new SojournError('INVALID_DATA', `session.${field} has ${valueAndRemedy}`, { path: childOf('', field) }),
    status,
  )
}

/** A `Buffer` gets its own memory, unlike that of `Buffer.from(bytes)`, so its `buffer` holds only these bytes. */
const withBuffer = (value: Date | Uint8Array) =>
  types.isDate(value) ? new Date(value) : Buffer.from(new Uint8Array(value).buffer)

/** Copies a stored value for the app. Bytes become a `Buffer`, which also serves an app that stored a `Uint8Array`. */
export const appCopy = <T>(value: T, onCopy?: OnCopy): T => mutableCopy(value, onCopy, withBuffer)

const isObject = (value: unknown): value is object =>
  typeof value === 'function' || (typeof value === 'object' && value !== null)

/** Returns true for ordinary objects and arrays, which can skip the `types` checks, each a call into C++. */
const isOrdinary = (value: object | bigint): value is object =>
  (Array.isArray(value) || Object.getPrototypeOf(value) === Object.prototype) && !('toJSON' in (value as object))

/** Copies a value by its type, without calling its own `toJSON`. */
const copyIgnoringToJson = (value: unknown, ancestors: readonly object[], onCopy: OnCopy | undefined): unknown => {
  switch (typeof value) {
    case 'string':
      return value.toWellFormed()
    case 'number':
      return Number.isFinite(value) ? value : null
    case 'bigint':
      onLoss('a bigint, which would come back as text. Store String(value) or Number(value)')
      return value.toString()
    case 'object':
      return value === null ? null : copyObject(value, ancestors, onCopy)
    case 'boolean':
      return value
    default:
      return undefined
  }
}

/** Copies an object that may be of any class. */
const copyObject = (value: object, ancestors: readonly object[], onCopy: OnCopy | undefined): unknown => {
  // A `toJSON` may have returned one of these.
  if (!isJson && (types.isDate(value) || types.isUint8Array(value))) return toPlain(value)
  if (types.isBoxedPrimitive(value)) {
    if (types.isNumberObject(value)) return copyIgnoringToJson(Number(value), ancestors, onCopy)
    if (types.isStringObject(value)) return copyIgnoringToJson(String(value), ancestors, onCopy)
    if (types.isBooleanObject(value)) return Boolean.prototype.valueOf.call(value)
    if (types.isBigIntObject(value)) return copyIgnoringToJson(BigInt.prototype.valueOf.call(value), ancestors, onCopy)
  }
  if (isJson) return copyContainer(value, ancestors, onCopy)
  if (types.isMap(value) && value.size > 0) onLoss('a Map, whose entries would be lost. Store Object.fromEntries(map)')
  if (types.isSet(value) && value.size > 0) onLoss('a Set, whose items would be lost. Store [...set]')
  return copyContainer(value, ancestors, onCopy)
}

/** Copies the items of an array or the fields of an object, and reports the copy. */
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

/** Copies the items of an array. An unchanged item is taken from the previous copy. */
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
    // Equal items are told apart by their originals.
    const isInPlace = isObject(item) && previous?.sources.get(previousItems[index] as object) === item
    const previousIndex = isInPlace ? index : index + shift
    // V8 would look up a negative index as a string, which is slow.
    const copy = previousIndex < 0 ? undefined : previousItems[previousIndex]
    const isKept = isInPlace || (isObject(item) && previous?.sources.get(copy as object) === item)
    items.push(isKept && isUnchanged(copy, item) ? copy : (toPlain(item, onCopy, index, ancestors) ?? null))
  }
  return items
}

/** Returns true if copying `original` would give the same values as `copy` has. False for dates and bytes. */
export const isUnchanged = (copy: unknown, original: unknown): boolean => {
  if (!isObject(copy)) return Object.is(copy, original)
  if (!isObject(original) || !isOrdinary(original) || !isOrdinary(copy)) return false
  if (Array.isArray(copy) || Array.isArray(original)) {
    if (!Array.isArray(copy) || !Array.isArray(original) || copy.length !== original.length) return false
    for (let index = 0; index < copy.length; index++) if (!isUnchanged(copy[index], original[index])) return false
    return true
  }
  const keys = Object.keys(original)
  let count = 0
  for (const key in copy)
    if (key !== keys[count++] || !isUnchanged(copy[key as never], original[key as never])) return false
  return count === keys.length
}

/**
 * Copies the fields of an object as {@link toPlain} does, except `__proto__`.
 * @param ancestors the objects that contain this one
 * @param omittedKey a field that keeps its place but is left undefined, for the caller to fill in or delete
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
    if (strictCopy && ancestors.length === 0) strictCopy.field = key
    if (key === PROTO_KEY) {
      onLoss('the key __proto__, which no session can hold. Validate input before you store it', 400)
      continue
    }
    if (key === omittedKey) {
      copy[key] = undefined
      continue
    }
    const unread = previous?.unreadSlotOf?.(key)
    if (unread !== undefined) {
      copy[key] = unread
      continue
    }
    const previousValue = (previous?.value as Record<string, unknown> | undefined)?.[key]
    const previousField = isObject(previousValue) ? { value: previousValue, sources: previous!.sources } : undefined
    const item = toPlain((object as Record<string, unknown>)[key], onCopy, key, ancestors, previousField)
    if (item !== undefined) copy[key.toWellFormed()] = item
  }
  return copy
}
