/**
 * Copies a session object to plain data before it is saved. Apps expect the conversions of express-session, which uses
 * JSON, so the copy follows JSON's rules, except that it keeps dates and bytes.
 */
import { types } from 'node:util'
import { type Copied, warnOnce } from '@sojourn/core/internal'

/** Copying an own key with this name would replace the copy's prototype. */
const LEFT_OUT = '__proto__'

/** The previous copy of a value. The next copy reuses the array items that have not changed. */
export interface Previous {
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
 * @param copied called with each object and array of the copy and its original
 * @param key passed to `toJSON`
 * @param ancestors the objects that contain this one
 * @returns undefined for a value that is left out
 */
export const toPlain = (
  value: unknown,
  copied?: Copied,
  key: string | number = '',
  ancestors: readonly object[] = [],
  previous?: Previous,
): unknown => {
  // Fast path for most values of most sessions, which have no `toJSON`.
  if (value === null || (!isObject(value) && typeof value !== 'bigint')) return withoutToJson(value, ancestors, copied)
  if (isBare(value))
    return ancestors.includes(value) ? value : plainContainer(value, [...ancestors, value], copied, previous)
  if (types.isDate(value)) return Number.isNaN(Date.prototype.getTime.call(value)) ? null : new Date(value)
  if (types.isUint8Array(value)) {
    if (Buffer.isBuffer(value)) warnOfType('Buffer', 'a Uint8Array. Read it with Buffer.from(bytes), or store a text')
    return new Uint8Array(value)
  }
  if (isObject(value) && ancestors.includes(value)) return value
  const path = isObject(value) ? [...ancestors, value] : ancestors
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

/** Returns true for ordinary objects and arrays, which can skip the `types` checks, each a call into C++. */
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
  // A `toJSON` may have returned one of these.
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
  // Items before an edit keep their index, and items after it keep their distance from the end.
  const shift = before.length - array.length
  // A plain loop, because `map` would keep holes.
  for (let index = 0; index < array.length; index++) {
    const item = array[index]
    if (previous && isUnchanged(before[index], item, previous.sources)) items.push(before[index])
    else if (previous && isUnchanged(before[index + shift], item, previous.sources)) items.push(before[index + shift])
    else items.push(toPlain(item, copied, index, path) ?? null)
  }
  return items
}

/** Returns true if `own` is the original of `copy`, and still has the same values and the same nested objects. */
const isUnchanged = (copy: unknown, own: unknown, sources: Previous['sources']): boolean => {
  if (!isObject(own) || sources.get(copy as object) !== own || 'toJSON' in own) return false
  const was = copy as Record<string, unknown>
  const is = own as Record<string, unknown>
  const keys = Object.keys(is)
  let at = 0
  for (const key in was) {
    if (key !== keys[at++]) return false
    const value = was[key]
    if (isObject(value) ? !isUnchanged(value, is[key], sources) : !Object.is(value, is[key])) return false
  }
  return at === keys.length && (!Array.isArray(own) || own.length === at)
}

/**
 * Copies the fields of an object as {@link toPlain} does, except `__proto__`.
 * @param ancestors the objects that contain this one
 */
export const plainFields = (
  object: object,
  copied?: Copied,
  ancestors: readonly object[] = [],
  leftOut = LEFT_OUT,
  previous?: Previous,
): Record<string, unknown> => {
  const out: Record<string, unknown> = {}
  for (const key of Object.keys(object)) {
    if (key === LEFT_OUT || key === leftOut) continue
    const was = (previous?.value as Record<string, unknown> | undefined)?.[key]
    const inner = isObject(was) ? { value: was, sources: previous!.sources } : undefined
    const item = toPlain((object as Record<string, unknown>)[key], copied, key, ancestors, inner)
    if (item !== undefined) out[key.toWellFormed()] = item
  }
  return out
}
