/**
 * Recognizes the array edits that merge without the `merge` option: adding at one end, removing items, and changing one
 * item. After any other edit, diff.ts writes the array as one value (ADR 46).
 */

import { isInteger } from '../automerge/op.js'
import { isContainer, NEW, type Origins } from '../lineage.js'
import { childOf, type Pointer, type PointerSet } from '../pointer.js'
import { sameValue } from '../value.js'

/** The fields that options declare as merging. A change to one of them does not count as a change of its item. */
interface Declared {
  readonly counters?: PointerSet | undefined
  readonly merge?: PointerSet | undefined
}

/** True if a value, or any field inside it, is declared as a counter or in `merge`. */
export const holdsDeclared = (value: unknown, path: Pointer, declared: Declared): boolean =>
  isContainer(value)
    ? declared.merge?.has(path) === true ||
      Object.entries(value).some(([key, inner]) => holdsDeclared(inner, childOf(path, key), declared))
    : isInteger(value) && declared.counters?.has(path) === true

/** True if two values are equal, apart from their declared fields. */
export const isUnchanged = (was: unknown, is: unknown, path: Pointer, declared: Declared): boolean => {
  if (sameValue(was, is)) return true
  const { counters, merge } = declared
  if (!(counters || merge) || !isContainer(was) || !isContainer(is)) return false
  if (Array.isArray(was) ? !Array.isArray(is) || was.length !== is.length : Array.isArray(is)) return false
  return Object.keys({ ...was, ...is }).every((key) => {
    const [old, value] = [was, is].map((one) => (Object.hasOwn(one, key) ? Reflect.get(one, key) : undefined))
    const at = childOf(path, key)
    const isCount = isInteger(value) && (old === undefined || isInteger(old)) && counters?.has(at)
    return isCount || merge?.has(at) || isUnchanged(old, value, at, declared)
  })
}

/**
 * Returns each item's index in the array that was read, or undefined if the edit is not a simple one.
 * @param known the origins that are known by reference
 * @param isEqual compares two items by their indexes
 */
export const simpleOrigins = (
  base: readonly unknown[],
  next: readonly unknown[],
  known: Origins,
  isEqual: (from: number, index: number) => boolean,
  path: Pointer,
  declared: Declared,
): Origins | undefined => {
  const continues = (from: number, index: number) =>
    ((known[index] ?? NEW) === NEW || known[index] === from) &&
    (isEqual(from, index) || isUnchanged(base[from], next[index], `${path}/${index}`, declared))
  const more = next.length - base.length
  if (more > 0) {
    const start = [0, more].find((at) => base.every((_, from) => continues(from, at + from)))
    if (start === undefined) return undefined
    return next.map((_, index) => (index >= start && index < start + base.length ? index - start : NEW))
  }
  const origins: number[] = []
  let changed = 0
  for (let from = 0; from < base.length && origins.length < next.length; from++) {
    if (continues(from, origins.length)) origins.push(from)
    else if (more === 0 && (declared.counters?.has(`${path}/${from}`) || changed++ === 0)) origins.push(from)
  }
  return origins.length === next.length ? origins : undefined
}
