/** Reduces an edit to the part that the server needs, in one comparison of the data. */
import { isSojournError } from '@sojourn/core'
import {
  checkTop,
  childOf,
  contentOf,
  dataKeys,
  isPlainObject,
  pointerSet,
  sameValue,
  traceLineage,
} from '@sojourn/core/edge'
import type { IsAssigned, Lineage } from '@sojourn/core/internal'

/** Stops at cycles. The server checks its own, lower limit. */
const MAX_DEPTH = 256

type Plain = Record<string, unknown>

/** @throws INVALID_DATA if no session can hold the data */
export const checkData = (data: unknown): Plain => {
  contentOf(checkTop(data), '', { maxDepth: MAX_DEPTH })
  return data as Plain
}

/** The parts of two states that differ. */
interface Parts {
  readonly base: Plain
  readonly next: Plain
}

export type Difference = Parts & Lineage

/** The most assigned objects that a request can name. Further ones inside of others count as changed. */
const MAX_ASSIGNED = 1_024

interface Rules {
  /** JSON pointers of objects that are sent whole if anything in them differs. */
  readonly atomic?: readonly string[] | undefined
  readonly isAssigned?: IsAssigned | undefined
}

/** @throws INVALID_DATA if no session can hold a new value */
export const difference = (before: unknown, after: unknown, rules: Rules = {}): Difference => {
  const { isAssigned } = rules
  const atomic = pointerSet(rules.atomic)
  const assigned: string[] = []
  const changed: (readonly [was: unknown, is: unknown, path: string])[] = []
  const prune = (base: Plain, next: Plain, path: string, depth: number): Parts | undefined => {
    let out: Parts | undefined
    const put = (side: keyof Parts, key: string, value: unknown) => {
      out ??= { base: {}, next: {} }
      out[side][key] = value
    }
    for (const key of dataKeys(next, path)) {
      const [was, is] = [Object.hasOwn(base, key) ? base[key] : undefined, next[key]]
      if (was !== undefined && Object.is(was, is)) continue
      const at = childOf(path, key)
      const areObjects = isPlainObject(was) && isPlainObject(is)
      const isNew = areObjects && isAssigned?.(is, was, at)
      if (areObjects && !isNew && !atomic?.has(at) && depth < MAX_DEPTH) {
        const inner = prune(was, is, at, depth + 1)
        if (inner === undefined) continue
        put('base', key, inner.base)
        put('next', key, inner.next)
      } else if (was === undefined || !sameValue(was, is)) {
        if (isNew) assigned.push(at)
        put('next', key, is)
        // A value that no session can hold was not read from one, so it is no base.
        if (was === undefined || !isData(was)) continue
        put('base', key, was)
        if (typeof was === 'object') changed.push([was, is, at])
      }
    }
    for (const key of Object.keys(base)) if (!Object.hasOwn(next, key) && isData(base[key])) put('base', key, base[key])
    return out
  }
  const read = isPlainObject(before) ? before : {}
  const { base = {}, next = {} } = prune(read, checkTop(after), '', 1) ?? {}
  if (atomic?.has('')) return { base: isData(read) ? read : base, next: checkData(after), assigned, origins: [] }
  checkData(next)
  const inner: Lineage = { assigned: [], origins: [] }
  if (isAssigned) for (const [was, is, path] of changed) traceLineage(was, is, path, isAssigned, inner)
  assigned.push(...inner.assigned.slice(0, Math.max(0, MAX_ASSIGNED - assigned.length)))
  return { base, next, assigned, origins: inner.origins }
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
