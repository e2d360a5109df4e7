/**
 * Prunes the old and new data of a `replace` to the parts that differ, so that a client sends only those. The server
 * computes the same edits from the pruned pair as from the whole. For example, if only `b` of `{ a, b }` has changed,
 * both sides become `{ b }`. An *assigned* object is one that the caller has replaced, rather than edited in place.
 */
import { isSojournError } from '@sojourn/core'
import {
  checkTopLevel,
  childOf,
  contentOf,
  dataKeys,
  isPlainObject,
  pointerSet,
  sameValue,
  traceLineage,
} from '@sojourn/core/edge'
import type { IsAssigned, Lineage } from '@sojourn/core/internal'

/** Only guards against cycles. The server enforces its own, lower limit. */
const MAX_DEPTH = 256

type PlainObject = Record<string, unknown>

/** @throws INVALID_DATA if no session can hold the data */
export const checkData = (data: unknown): PlainObject => {
  contentOf(checkTopLevel(data), '', { maxDepth: MAX_DEPTH })
  return data as PlainObject
}

interface PrunedPair {
  readonly base: PlainObject
  readonly next: PlainObject
}

export type Difference = PrunedPair & Lineage

/** The most assigned objects that a request can name. Further nested ones are treated as edited in place. */
const MAX_ASSIGNED = 1_024

interface DifferenceRules {
  /** JSON pointers of objects that are sent whole if anything in them differs. */
  readonly atomic?: readonly string[] | undefined
  readonly isAssigned?: IsAssigned | undefined
}

/** Returns the differing parts, and which objects were assigned. @throws INVALID_DATA for an invalid new value */
export const difference = (before: unknown, after: unknown, rules: DifferenceRules = {}): Difference => {
  const { isAssigned } = rules
  const atomic = pointerSet(rules.atomic)
  const assigned: string[] = []
  const changedObjects: (readonly [was: unknown, is: unknown, path: string])[] = []
  const prune = (base: PlainObject, next: PlainObject, path: string, depth: number): PrunedPair | undefined => {
    let pruned: PrunedPair | undefined
    const keep = (side: keyof PrunedPair, key: string, value: unknown) => {
      pruned ??= { base: {}, next: {} }
      pruned[side][key] = value
    }
    for (const key of dataKeys(next, path)) {
      const [oldValue, newValue] = [Object.hasOwn(base, key) ? base[key] : undefined, next[key]]
      if (oldValue !== undefined && Object.is(oldValue, newValue)) continue
      const childPath = childOf(path, key)
      const areObjects = isPlainObject(oldValue) && isPlainObject(newValue)
      const wasAssigned = areObjects && isAssigned?.(newValue, oldValue, childPath)
      if (areObjects && !wasAssigned && !atomic?.has(childPath) && depth < MAX_DEPTH) {
        const child = prune(oldValue, newValue, childPath, depth + 1)
        if (child === undefined) continue
        keep('base', key, child.base)
        keep('next', key, child.next)
      } else if (oldValue === undefined || !sameValue(oldValue, newValue)) {
        if (wasAssigned) assigned.push(childPath)
        keep('next', key, newValue)
        // An invalid value cannot have been read from a session, so it is left out of the base.
        if (oldValue === undefined || !isData(withoutSharedItems(oldValue, newValue))) continue
        keep('base', key, oldValue)
        if (typeof oldValue === 'object') changedObjects.push([oldValue, newValue, childPath])
      }
    }
    // A deleted key appears only in `base`.
    for (const key of Object.keys(base))
      if (!Object.hasOwn(next, key) && isData(base[key])) keep('base', key, base[key])
    return pruned
  }
  const oldData = isPlainObject(before) ? before : {}
  const { base = {}, next = {} } = prune(oldData, checkTopLevel(after), '', 1) ?? {}
  if (atomic?.has('')) return { base: isData(oldData) ? oldData : base, next: checkData(after), assigned, origins: [] }
  checkData(next)
  // Values that are sent whole may contain further assigned objects, and array elements that have only moved.
  const nested: Lineage = { assigned: [], origins: [] }
  if (isAssigned)
    for (const [oldValue, newValue, path] of changedObjects) traceLineage(oldValue, newValue, path, isAssigned, nested)
  assigned.push(...nested.assigned.slice(0, Math.max(0, MAX_ASSIGNED - assigned.length)))
  return { base, next, assigned, origins: nested.origins }
}

/** Blanks the items that an old array shares with the new one, because those are checked as part of the new one. */
const withoutSharedItems = (oldValue: unknown, newValue: unknown): unknown => {
  if (!Array.isArray(oldValue) || !Array.isArray(newValue)) return oldValue
  const shared = new Set(newValue)
  return oldValue.map((item) => (shared.has(item) ? null : item))
}

const isData = (value: unknown): boolean => {
  if (typeof value === 'string' || typeof value === 'boolean' || value === null || Number.isFinite(value)) return true
  try {
    checkData({ value })
    return true
  } catch (error) {
    if (isSojournError(error, 'INVALID_DATA')) return false
    throw error
  }
}
