/**
 * Copies a session object to plain data before it is saved. Apps expect the conversions of express-session, which uses
 * JSON, so the copy follows JSON's rules, except that it keeps dates and bytes. {@link CopyMode} can remove that exception.
 */
import { types } from 'node:util'
import {
  childOf,
  type Data,
  DeferredValue,
  mutableCopy,
  type OnCopy,
  SojournError,
  slotsOf,
} from '@sojourn/core/internal'
import { withStatus } from '../error-status.js'

/** A key that is never copied, because it would replace the copy's prototype. */
const PROTO_KEY = '__proto__'

/** The depth at which copying stops. It is more than any valid session has. */
const MAX_DEPTH = 256

export interface CopyMode {
  /** True to convert dates, bytes, maps and sets exactly as JSON does. */
  readonly isJson?: boolean | undefined
  /**
   * True for a save, which fails with INVALID_DATA instead of losing a bigint, a `Map` or `Set` with content, or the key
   * `__proto__`. Other copies only compare data, or take it over from another store.
   */
  readonly isStrict?: boolean | undefined
}

/** An earlier copy of the same value. The new copy shares its unchanged parts, so comparing the two costs little. */
export interface PreviousCopy {
  readonly value: unknown
  /** Gives the original of each object and array in that copy. */
  readonly sources: { get(copy: object): object | undefined }
  /** For the top level: returns the undecoded form of a field that needs no copy, because it is unread or a text. */
  readonly slotOf?: (key: string) => unknown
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
 * @returns undefined for a value that is left out
 */
export const toPlain = (value: unknown, mode: CopyMode = {}): unknown => new Copier(mode).copy(value, '', [])

/** Makes one copy. In its methods, `ancestors` are the objects that contain the value. */
export class Copier {
  readonly #mode: CopyMode
  readonly #onCopy: OnCopy | undefined
  /** The top-level field that is being copied, for errors. */
  #field = ''

  /** @param onCopy called with each object and array of the copy and its original */
  constructor(mode: CopyMode, onCopy?: OnCopy) {
    this.#mode = mode
    this.#onCopy = onCopy
  }

  /** Implements {@link toPlain}. @param key passed to `toJSON` */
  copy(value: unknown, key: string | number, ancestors: readonly object[], previous?: PreviousCopy): unknown {
    // Fast path for most values of most sessions, which have no `toJSON`.
    if (value === null || (!isObject(value) && typeof value !== 'bigint')) return this.#byType(value, ancestors)
    if (ancestors.length > MAX_DEPTH || ancestors.includes(value as object)) return value
    if (isOrdinary(value))
      return previous && isUnchanged(previous.value, value)
        ? previous.value
        : this.#container(value, [...ancestors, value], previous)
    if (!this.#mode.isJson) {
      if (types.isDate(value)) return Number.isNaN(Date.prototype.getTime.call(value)) ? null : new Date(value)
      if (types.isUint8Array(value)) return new Uint8Array(value)
    }
    const { toJSON } = value as { toJSON?: unknown }
    // As in JSON, the result's own `toJSON` is not called.
    const result = typeof toJSON === 'function' ? toJSON.call(value, String(key)) : value
    return this.#byType(result, isObject(value) ? [...ancestors, value] : ancestors)
  }

  /**
   * Copies the fields of an object, except `__proto__`.
   * @param omittedKey a field that keeps its place but is left undefined, for the caller to fill in or delete
   */
  fields(object: object, ancestors: readonly object[] = [], previous?: PreviousCopy, omittedKey?: string) {
    const copy: Record<string, unknown> = {}
    for (const key of Object.keys(object)) {
      if (ancestors.length === 0) this.#field = key
      const slot = key === omittedKey ? undefined : previous?.slotOf?.(key)
      if (key === PROTO_KEY)
        this.#onLoss('the key __proto__, which no session can hold. Validate input before you store it', 400)
      else if (key === omittedKey) copy[key] = undefined
      else if (slot !== undefined) copy[key] = slot
      else {
        const value = (object as Record<string, unknown>)[key]
        const earlier = isObject(value) ? (previous?.value as Record<string, unknown> | undefined)?.[key] : undefined
        const previousField = isObject(earlier) ? { value: earlier, sources: previous!.sources } : undefined
        const item = this.copy(value, key, ancestors, previousField)
        if (item !== undefined) copy[key.toWellFormed()] = item
      }
    }
    return copy
  }

  #onLoss(valueAndRemedy: string, status = 500): void {
    if (!this.#mode.isStrict) return
    const path = childOf('', this.#field)
    throw withStatus(new SojournError('INVALID_DATA', `session.${this.#field} has ${valueAndRemedy}`, { path }), status)
  }

  /** Copies a value without calling its own `toJSON`. */
  #byType(value: unknown, ancestors: readonly object[]): unknown {
    switch (typeof value) {
      case 'string':
        return value.toWellFormed()
      case 'number':
        return Number.isFinite(value) ? value : null
      case 'bigint':
        this.#onLoss('a bigint, which would come back as text. Store String(value) or Number(value)')
        return value.toString()
      case 'object':
        return value === null ? null : this.#ofAnyClass(value, ancestors)
      case 'boolean':
        return value
      default:
        return undefined
    }
  }

  #ofAnyClass(value: object, ancestors: readonly object[]): unknown {
    const { isJson } = this.#mode
    // A `toJSON` may have returned one of these.
    if (!isJson && (types.isDate(value) || types.isUint8Array(value))) return toPlain(value)
    if (types.isBoxedPrimitive(value)) {
      if (types.isNumberObject(value)) return this.#byType(Number(value), ancestors)
      if (types.isStringObject(value)) return this.#byType(String(value), ancestors)
      if (types.isBooleanObject(value)) return Boolean.prototype.valueOf.call(value)
      if (types.isBigIntObject(value)) return this.#byType(BigInt.prototype.valueOf.call(value), ancestors)
    }
    if (isJson) return this.#container(value, ancestors)
    if (types.isMap(value) && value.size > 0)
      this.#onLoss('a Map, whose entries would be lost. Store Object.fromEntries(map)')
    if (types.isSet(value) && value.size > 0) this.#onLoss('a Set, whose items would be lost. Store [...set]')
    return this.#container(value, ancestors)
  }

  /** Copies the items of an array or the fields of an object, and reports the copy. */
  #container(value: object, ancestors: readonly object[], previous?: PreviousCopy): object {
    const copy = Array.isArray(value)
      ? this.#items(value, ancestors, previous)
      : this.fields(value, ancestors, previous)
    this.#onCopy?.(copy, value)
    return copy
  }

  /** An unchanged item is taken from the previous copy. */
  #items(array: readonly unknown[], ancestors: readonly object[], previous: PreviousCopy | undefined): unknown[] {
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
      items.push(isKept && isUnchanged(copy, item) ? copy : (this.copy(item, index, ancestors) ?? null))
    }
    return items
  }
}

/** A `Buffer` gets its own memory, unlike that of `Buffer.from(bytes)`, so its `buffer` holds only these bytes. */
const withBuffer = (value: Date | Uint8Array) =>
  types.isDate(value) ? new Date(value) : Buffer.from(new Uint8Array(value).buffer)

/** Copies a stored value for the app. Bytes become a `Buffer`, which also serves an app that stored a `Uint8Array`. */
export const appCopy = <T>(value: T, onCopy?: OnCopy): T => mutableCopy(value, onCopy, withBuffer)

/**
 * Returns the app's copy of a stored top-level field, if it can be parsed from its text.
 * @param onCopy called once, with the list of the copy's objects and arrays, and with the field's slot
 */
export const parsedCopy = (stored: Data, key: string, onCopy?: OnCopy): object | undefined => {
  const slot = slotsOf(stored)[key]
  if (!(slot instanceof DeferredValue)) return undefined
  const containers: object[] = []
  const copy = slot.parse(containers)
  if (copy) onCopy?.(containers, slot)
  return copy
}

const isObject = (value: unknown): value is object =>
  typeof value === 'function' || (typeof value === 'object' && value !== null)

/** Returns true for ordinary objects and arrays, which can skip the `types` checks, each a call into C++. */
const isOrdinary = (value: object | bigint): value is object =>
  (Array.isArray(value) || Object.getPrototypeOf(value) === Object.prototype) && !('toJSON' in (value as object))

/** Returns true if copying `original` would give the same values as `copy` has. False for dates and bytes. */
const isUnchanged = (copy: unknown, original: unknown): boolean => {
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
