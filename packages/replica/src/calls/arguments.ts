/**
 * Copies the arguments of a call that must wait, because the app may change them as soon as the call has returned:
 *
 *   ids.map((id, n) => sessions.update(id, Object.assign(patch, { n })))
 *
 * A call that runs at once copies nothing.
 */
import {
  copyIdentity,
  elementIdsOf,
  identifyElements,
  isBytes,
  isPlainObject,
  mutableCopy,
} from '@sojourn/core/internal'

/** Deeper than any valid session. */
const MAX_DEPTH = 256
/** A field or an item takes at least this much of a session. */
const MIN_ENTRY_BYTES = 2

/** Returns options whose inherited values, such as a class's getters, are own properties, so that a copy has them. */
export const withOwnValues = <O extends object>(options: O): O => {
  if (isPlainObject(options)) return options
  const own: Record<PropertyKey, unknown> = {}
  for (let holder = options; holder && !Object.hasOwn(holder, 'isPrototypeOf'); holder = Object.getPrototypeOf(holder))
    for (const name of Reflect.ownKeys(holder))
      try {
        own[name] = Reflect.get(options, name)
      } catch {
        // This getter is not an option, because the validation has read all of those.
      }
  return own as O
}

/** Copies validated options with their context. `base` stays, because it must be copied together with the new data. */
export const copyOptions = <O extends object | undefined>(options: O): O => {
  if (!options) return options
  const copy: Record<string, unknown> = { ...withOwnValues<object>(options) }
  for (const name of Object.keys(copy)) if (name !== 'base') copy[name] = mutableCopy(copy[name])
  return copy as O
}

/**
 * Copies unvalidated data and its base, so that the copies have the same diff as the originals:
 * - An object that occurs twice is copied once, and an immutable one is kept, because items are matched by reference.
 * - A copy has the identity of its original.
 * - A part that is invalid or far too large is kept, so that the write refuses it with the usual error.
 */
export const copyData = <T, B = undefined>(data: T, maxBytes: number, base?: B): { data: T; base: B | undefined } => {
  const copies = new Map<object, object>()
  // A lower bound on the bytes of everything that has been visited.
  let size = 0
  let maxSize = Number.POSITIVE_INFINITY
  const fits = (added: number): boolean => {
    size += added
    return size <= maxSize
  }
  const copyValue = (value: unknown, depth: number): unknown => {
    if (typeof value !== 'object' || value === null || depth > MAX_DEPTH) return value
    if (copies.has(value)) return copies.get(value)
    // A cycle finds this first entry, and so leads back to the original.
    copies.set(value, value)
    try {
      if (Array.isArray(value) || isPlainObject(value)) copies.set(value, copyContainer(value, depth))
      else if (!isBytes(value) || fits(value.length)) copies.set(value, mutableCopy(value))
    } catch {
      // A getter of the app has thrown. The write will call it again, and fail with its error.
    }
    return copies.get(value)
  }
  const copyContainer = (original: object, depth: number): object => {
    const isArray = Array.isArray(original)
    if (isArray && !fits(original.length * MIN_ENTRY_BYTES)) return original
    const keys = Object.keys(original)
    if (!isArray && !fits(keys.length * MIN_ENTRY_BYTES)) return original
    // An array is filled by its keys, which keeps its holes and extra keys.
    const copy = (isArray ? new Array(original.length) : { ...original }) as Record<PropertyKey, unknown>
    let isImmutable = Object.isFrozen(original)
    for (const key of keys) {
      const child: unknown = Reflect.get(isArray ? original : copy, key)
      copy[key] = copyValue(child, depth + 1)
      isImmutable &&= copy[key] === child
    }
    if (isImmutable) return original
    // A symbol key is invalid even if it is not enumerable.
    if (!isArray) for (const symbol of Object.getOwnPropertySymbols(original)) copy[symbol] = true
    copyIdentity(copy, original)
    const ids = elementIdsOf(original)
    if (ids) identifyElements(copy, ids)
    return copy
  }
  const baseCopy = copyValue(base, 0) as B
  // Merges can take a session over its limit, and a write may keep that size.
  maxSize = 2 * size + maxBytes
  return { data: copyValue(data, 0) as T, base: baseCopy }
}
