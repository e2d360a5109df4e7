/** Converts a session's data as JSON would, but keeps dates and bytes. */
import { types } from 'node:util'
import { type Copied, warnOnce } from '@sojourn/core/internal'

/** Copying an object with this as an own key would replace the copy's prototype. */
const LEFT_OUT = '__proto__'

/** The previous copy of a value. The next one shares the items of its arrays that have not changed. */
export interface Previous {
  readonly value: unknown
  /** The original of each of its objects and arrays. */
  readonly sources: ReadonlyMap<object, object>
}

/**
 * Copies a value as `JSON.parse(JSON.stringify(value))` would, so that one unusual value does not fail the whole save:
 * `NaN`, infinities and invalid dates become null; `undefined`, functions and symbols are left out, or become null in
 * an array, as do holes; `toJSON` is called; boxed primitives are unboxed; lone surrogates become U+FFFD. Unlike JSON,
 * it keeps dates and bytes, and writes a bigint as a decimal text.
 *
 * Cycles are copied as they are: the store refuses them and names the place.
 *
 * @example toPlain({ a: NaN, b: () => 1, c: [, 1n] }) // { a: null, c: [null, '1'] }
 * @param copied called with each object and array of the copy and its original
 * @param key passed to `toJSON`
 * @param above the objects that contain this one
 * @returns undefined for a value that is left out
 */
export const toPlain = (
  value: unknown,
  copied?: Copied,
  key: string | number = '',
  above: readonly object[] = [],
  previous?: Previous,
): unknown => {
  // Fast path for most values of most sessions, which have no `toJSON`.
  if (value === null || (!isObject(value) && typeof value !== 'bigint')) return withoutToJson(value, above, copied)
  if (isBare(value)) return above.includes(value) ? value : plainContainer(value, [...above, value], copied, previous)
  if (types.isDate(value)) return Number.isNaN(Date.prototype.getTime.call(value)) ? null : new Date(value)
  if (types.isUint8Array(value)) {
    if (Buffer.isBuffer(value)) warnOfType('Buffer', 'a Uint8Array. Read it with Buffer.from(bytes), or store a text')
    return new Uint8Array(value)
  }
  if (isObject(value) && above.includes(value)) return value
  const path = isObject(value) ? [...above, value] : above
  const own = (value as { toJSON?: unknown } | null | undefined)?.toJSON
  if (typeof own === 'function' && (isObject(value) || typeof value === 'bigint'))
    // As in JSON, the result's own `toJSON` is not called.
    return withoutToJson(own.call(value, String(key)), path, copied)
  return withoutToJson(value, path, copied)
}

const warnOfType = (type: string, result: string): void =>
  warnOnce(`SOJOURN_${type.toUpperCase()}`, `a ${type} in a session comes back as ${result}`)

const isObject = (value: unknown): value is object =>
  typeof value === 'function' || (typeof value === 'object' && value !== null)

/** True for ordinary objects and arrays. Each check of `types` is a call into C++, which these do not need. */
const isBare = (value: object | bigint): value is object =>
  (Array.isArray(value) || Object.getPrototypeOf(value) === Object.prototype) && !('toJSON' in (value as object))

const withoutToJson = (value: unknown, path: readonly object[], copied: Copied | undefined): unknown => {
  switch (typeof value) {
    case 'string':
      return value.toWellFormed()
    case 'number':
      return Number.isFinite(value) ? value : null
    case 'bigint':
      return value.toString()
    case 'object':
      return value === null ? null : plainObject(value, path, copied)
    case 'boolean':
      return value
    default:
      return undefined
  }
}

const plainObject = (value: object, path: readonly object[], copied: Copied | undefined): unknown => {
  // The result of a `toJSON`.
  if (types.isDate(value) || types.isUint8Array(value)) return toPlain(value)
  if (types.isBoxedPrimitive(value)) {
    if (types.isNumberObject(value)) return withoutToJson(Number(value), path, copied)
    if (types.isStringObject(value)) return withoutToJson(String(value), path, copied)
    if (types.isBooleanObject(value)) return Boolean.prototype.valueOf.call(value)
    if (types.isBigIntObject(value)) return withoutToJson(BigInt.prototype.valueOf.call(value), path, copied)
  }
  if (types.isMap(value)) warnOfType('Map', 'an empty object, as in JSON. Store Object.fromEntries(map)')
  if (types.isSet(value)) warnOfType('Set', 'an empty object, as in JSON. Store [...set]')
  return plainContainer(value, path, copied)
}

const plainContainer = (value: object, path: readonly object[], copied?: Copied, previous?: Previous): object => {
  const out = Array.isArray(value)
    ? plainItems(value, copied, path, previous)
    : plainFields(value, copied, path, LEFT_OUT, previous)
  copied?.(out, value)
  return out
}

const plainItems = (
  array: readonly unknown[],
  copied: Copied | undefined,
  path: readonly object[],
  previous: Previous | undefined,
): unknown[] => {
  const items: unknown[] = []
  const before: readonly unknown[] = Array.isArray(previous?.value) ? previous.value : []
  // Items before an edit keep their index, and those behind it their distance from the end.
  const shift = before.length - array.length
  // `map` would keep holes.
  for (let index = 0; index < array.length; index++) {
    const item = array[index]
    if (previous && isKept(before[index], item, previous.sources)) items.push(before[index])
    else if (previous && isKept(before[index + shift], item, previous.sources)) items.push(before[index + shift])
    else items.push(toPlain(item, copied, index, path) ?? null)
  }
  return items
}

/** True if an object or array is the original of a copy, and still has the same values and the same objects. */
const isKept = (copy: unknown, own: unknown, sources: Previous['sources']): boolean => {
  if (!isObject(own) || sources.get(copy as object) !== own || 'toJSON' in own) return false
  const was = copy as Record<string, unknown>
  const is = own as Record<string, unknown>
  const keys = Object.keys(is)
  let at = 0
  for (const key in was) {
    if (key !== keys[at++]) return false
    const value = was[key]
    if (isObject(value) ? !isKept(value, is[key], sources) : !Object.is(value, is[key])) return false
  }
  return at === keys.length && (!Array.isArray(own) || own.length === at)
}

/**
 * Copies the fields of an object as {@link toPlain} does, except `__proto__`.
 * @param above the objects that contain this one
 */
export const plainFields = (
  object: object,
  copied?: Copied,
  above: readonly object[] = [],
  leftOut = LEFT_OUT,
  previous?: Previous,
): Record<string, unknown> => {
  const out: Record<string, unknown> = {}
  for (const key of Object.keys(object)) {
    if (key === LEFT_OUT || key === leftOut) continue
    const was = (previous?.value as Record<string, unknown> | undefined)?.[key]
    const inner = isObject(was) ? { value: was, sources: previous!.sources } : undefined
    const item = toPlain((object as Record<string, unknown>)[key], copied, key, above, inner)
    if (item !== undefined) out[key.toWellFormed()] = item
  }
  return out
}
