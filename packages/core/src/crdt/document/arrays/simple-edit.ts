/**
 * Recognizes the array edits that merge with concurrent ones even without the `merge` option: adding at one end,
 * removing items, and changing one item. After any other edit, such as a sort, diff.ts writes the array as one value,
 * because merging it could give a result that no order of the requests would give.
 */

import { isContainer, NEW, type Origins } from '../identity.js'
import { childOf, type Pointer, type PointerSet } from '../pointer.js'
import { isInteger, sameValue } from '../value.js'

/** The fields that options declare as merging. A change to one of them does not count as a change of its item. */
interface MergingFields {
  readonly counters?: PointerSet | undefined
  readonly merge?: PointerSet | undefined
}

/** True if a value, or any field inside it, is declared as a counter or in `merge`. */
export const hasMergingField = (value: unknown, path: Pointer, merging: MergingFields): boolean =>
  isContainer(value)
    ? merging.merge?.has(path) === true ||
      Object.entries(value).some(([key, child]) => hasMergingField(child, childOf(path, key), merging))
    : isInteger(value) && merging.counters?.has(path) === true

/** True if two values are equal, apart from fields that are declared as counters or in `merge`. */
export const isUnchanged = (was: unknown, current: unknown, path: Pointer, merging: MergingFields): boolean => {
  if (sameValue(was, current)) return true
  const { counters, merge } = merging
  if (!(counters || merge) || !isContainer(was) || !isContainer(current)) return false
  if (Array.isArray(was) ? !Array.isArray(current) || was.length !== current.length : Array.isArray(current))
    return false
  return Object.keys({ ...was, ...current }).every((key) => {
    const old = Object.hasOwn(was, key) ? Reflect.get(was, key) : undefined
    const value = Object.hasOwn(current, key) ? Reflect.get(current, key) : undefined
    const childPath = childOf(path, key)
    const isCounter = isInteger(value) && (old === undefined || isInteger(old)) && counters?.has(childPath)
    return isCounter || merge?.has(childPath) || isUnchanged(old, value, childPath, merging)
  })
}

/**
 * Returns each item's index in the array that was read, or undefined if the edit is not a simple one.
 * @param knownOrigins those of the indexes that object identity has already revealed
 * @param isEqual compares `base[from]` with `next[index]`
 */
export const simpleOrigins = (
  base: readonly unknown[],
  next: readonly unknown[],
  knownOrigins: Origins,
  isEqual: (from: number, index: number) => boolean,
  path: Pointer,
  merging: MergingFields,
): Origins | undefined => {
  const isSameItem = (from: number, index: number) =>
    ((knownOrigins[index] ?? NEW) === NEW || knownOrigins[index] === from) &&
    (isEqual(from, index) || isUnchanged(base[from], next[index], `${path}/${index}`, merging))
  const addedCount = next.length - base.length
  if (addedCount > 0) {
    // The array has grown: all old items must be unchanged and side by side, at its start or at its end.
    const start = [0, addedCount].find((at) => base.every((_, from) => isSameItem(from, at + from)))
    if (start === undefined) return undefined
    return next.map((_, index) => (index >= start && index < start + base.length ? index - start : NEW))
  }
  // A shorter array must be a subsequence of the old one. At equal length, one item may differ, apart from counters.
  const origins: number[] = []
  let changedCount = 0
  for (let from = 0; from < base.length && origins.length < next.length; from++) {
    if (isSameItem(from, origins.length)) origins.push(from)
    else if (addedCount === 0 && (merging.counters?.has(`${path}/${from}`) || changedCount++ === 0)) origins.push(from)
  }
  return origins.length === next.length ? origins : undefined
}
