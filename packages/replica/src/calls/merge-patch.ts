/** JSON merge patches (RFC 7396), which `update` takes instead of a function. */
import {
  childOf,
  type Data,
  dataOfSlots,
  isAtOrBelow,
  isPlainObject,
  mutableCopy,
  type Pointer,
  type PointerSet,
  sameValue,
  slotsOf,
  type Value,
} from '@sojourn/core/internal'

/** Deeper than any valid session. Deeper or cyclic values are not merged, and are rejected when they are written. */
const MAX_PATCH_DEPTH = 256

/** Applies a patch. It decodes only the fields into which the patch merges an object. */
export const mergePatch = (target: unknown, patch: unknown, depth = 0): unknown => {
  if (!isPlainObject(patch) || depth > MAX_PATCH_DEPTH) return patch
  const fields: Record<string, unknown> = isPlainObject(target) ? target : {}
  const result = { ...slotsOf(fields) }
  for (const [key, value] of Object.entries(patch)) {
    if (value === null) {
      delete result[key]
      continue
    }
    const merged = isPlainObject(value) ? mergePatch(fields[key], value, depth + 1) : value
    // An assignment would take this key for the prototype. The patch still has it, and is refused when it is written.
    if (key === '__proto__') return patch
    result[key] = merged
  }
  return dataOfSlots(result)
}

/** Returns the fields of `data` that a patch names. Comparing only those makes a write independent of the others. */
export const fieldsNamedBy = (patch: object, data: Data): Data => {
  const named: Record<string, Value> = {}
  for (const key of Object.keys(patch)) if (Object.hasOwn(data, key)) named[key] = data[key]!
  return named
}

/** A part of a patch without fields of its own: a value, an empty object, or `null` for a deletion. */
export interface PatchField {
  readonly path: Pointer
  readonly keys: readonly string[]
  readonly value: unknown
  /** True for an array in `merge`, which must keep the items of others. */
  readonly isMerged?: boolean
}

/** Lists copies of a valid patch's fields. */
export const fieldsOfPatch = (patch: object, merge: PointerSet | undefined, parent?: PatchField): PatchField[] =>
  Object.entries(patch).flatMap(([key, value]) => {
    const field = { path: childOf(parent?.path ?? '', key), keys: [...(parent?.keys ?? []), key], value }
    if (isPlainObject(value) && Object.keys(value).length > 0) return fieldsOfPatch(value, merge, field)
    const isMerged = Array.isArray(value) && merge !== undefined && isAtOrBelow(merge, field.path)
    return { ...field, value: mutableCopy(value), isMerged }
  })

export const patchOfField = ({ keys, value }: Omit<PatchField, 'path'>): object =>
  keys.reduceRight((inner, key) => ({ [key]: inner }), value) as object

export const valueAtKeys = (data: unknown, keys: readonly string[]): unknown =>
  keys.reduce((value, key) => (isPlainObject(value) && Object.hasOwn(value, key) ? value[key] : undefined), data)

/** Like {@link valueAtKeys}, but returns a value that stands in the place of one of the objects on the way. */
export const valueOnPath = (data: unknown, keys: readonly string[]): unknown =>
  keys.reduce((value, key) => (isPlainObject(value) ? valueAtKeys(value, [key]) : value), data)

export const hasParent = (data: object, keys: readonly string[]): boolean =>
  isPlainObject(valueAtKeys(data, keys.slice(0, -1)))

/** True if two states differ in a field, or in the objects on the way to it. */
export const differsAt = (keys: readonly string[], before: object, after: object): boolean =>
  (hasParent(before, keys) && !hasParent(after, keys)) ||
  [valueAtKeys, valueOnPath].some((valueIn) => !sameValue(valueIn(before, keys), valueIn(after, keys)))

/** True if the field would not change the data. */
export const holds = (data: object, { keys, value }: PatchField): boolean => {
  const current = valueAtKeys(data, keys)
  if (value === null) return current === undefined && hasParent(data, keys)
  return isPlainObject(value) ? isPlainObject(current) : sameValue(current, value)
}
