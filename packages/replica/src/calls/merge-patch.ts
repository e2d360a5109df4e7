/** JSON merge patches (RFC 7396), which `update` takes instead of a function. */
import {
  childOf,
  dataOfSlots,
  isAtOrBelow,
  isPlainObject,
  type PointerSet,
  sameValue,
  slotsOf,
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

/**
 * Returns true if a part of the patch could be lost because `target` is stale. Only differences are written, so an equal
 * value writes nothing, and a deletion removes only the values that `target` has.
 */
export const needsFreshTarget = (target: unknown, patch: unknown, depth = 0): boolean => {
  if (patch === null || depth > MAX_PATCH_DEPTH) return true
  if (!isPlainObject(patch)) return sameValue(target, patch)
  const fields = isPlainObject(target) ? target : undefined
  const entries = Object.entries(patch)
  if (entries.length === 0) return depth > 0 && fields !== undefined
  return entries.some(([key, value]) => needsFreshTarget(fields?.[key], value, depth + 1))
}

/**
 * Returns true if the patch changes an array that is declared in `merge`. The caller has built that array from the data
 * of this region, so a comparison with fresher data would delete the items that others have added.
 */
export const editsMergedArray = (target: unknown, patch: unknown, merge: PointerSet): boolean => {
  // A patch may be cyclic, and is only validated later.
  const visited = new Set<object>()
  const edits = (was: unknown, value: unknown, path: string, depth: number): boolean => {
    if (Array.isArray(value)) return isAtOrBelow(merge, path) && !sameValue(was, value)
    if (!isPlainObject(value) || visited.has(value) || depth > MAX_PATCH_DEPTH) return false
    visited.add(value)
    const fields = isPlainObject(was) ? was : undefined
    return Object.entries(value).some(([key, child]) => edits(fields?.[key], child, childOf(path, key), depth + 1))
  }
  return edits(target, patch, '', 0)
}
