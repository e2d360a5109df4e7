/**
 * Tells `diff` which objects and array elements in new data are the ones that the caller read, and which it assigned.
 * An edited object merges with concurrent edits, and an assigned one replaces them. The origin of an element is its
 * index in the array that was read.
 */
import { isDate } from '../ports/platform.js'
import { childOf, type Pointer } from './pointer.js'
import { isPlainObject, sameValue } from './value.js'

/** For each element of a new array, its index in the array that was read, or {@link NEW}. */
export type Origins = readonly number[]
export const NEW = -1

/** Returns true if an object was assigned in place of another, instead of being changed. */
export interface IsAssigned {
  (next: object, base: object, path: Pointer): boolean
  /**
   * Returns the origins that object references reveal, or undefined for an assigned array that shares no object with
   * the one that was read. Without this function, every array counts as assigned.
   */
  readonly originsOf?: (next: readonly unknown[], base: readonly unknown[], path: Pointer) => Origins | undefined
}

/** Returns the caller's own object for a copy of it, and undefined for any other value. */
type SourceOf = (copy: object) => object | undefined

export const isContainer = (value: unknown): value is object => Array.isArray(value) || isPlainObject(value)

/** Returns the rule that an object was assigned unless both copies come from the same object of the caller. */
export const assignedBy = (ofNext: SourceOf, ofBase: SourceOf): IsAssigned => {
  const isAssigned = (next: object, base: object) => ofNext(next) !== ofBase(base)
  isAssigned.originsOf = (next: readonly unknown[], base: readonly unknown[]) => originsBy(next, ofNext, base, ofBase)
  return isAssigned
}

const originsBy = (next: readonly unknown[], ofNext: SourceOf, base: readonly unknown[], ofBase: SourceOf) => {
  const indexes = new Map<object | undefined, number>()
  for (let index = 0; index < base.length; index++) indexes.set(ofBase(base[index] as object), index)
  indexes.delete(undefined)
  const origins: number[] = []
  for (const element of next) origins.push(indexes.get(ofNext(element as object)) ?? NEW)
  const own = ofNext(next)
  return (own !== undefined && own === ofBase(base)) || origins.some((from) => from !== NEW) ? origins : undefined
}

export const itself: SourceOf = (value) => (isContainer(value) ? value : undefined)

/** The option by which a server passes on the origins that its client has found. Not for applications. */
export const ORIGINS: unique symbol = Symbol('sojourn.origins')

/** Returns the rule for `replace`, from its option `assigned` and the elements that its arrays share with the base. */
export const assignedFor = (options: { readonly assigned?: readonly Pointer[] | undefined } = {}): IsAssigned => {
  const received = (options as { readonly [ORIGINS]?: ReadonlyMap<Pointer, Origins> })[ORIGINS]
  return received || options.assigned?.length ? assignedAt(new Set(options.assigned), received) : NONE_ASSIGNED
}

const assignedAt = (paths: ReadonlySet<Pointer>, received?: ReadonlyMap<Pointer, Origins>): IsAssigned => {
  const isAssigned = (_next: object, _base: object, path: Pointer) => paths.has(path)
  isAssigned.originsOf = (next: readonly unknown[], base: readonly unknown[], path: Pointer) =>
    received ? received.get(path) : paths.has(path) ? undefined : originsBy(next, itself, base, itself)
  return isAssigned
}

const NONE_ASSIGNED = assignedAt(new Set())

/** The results of an {@link IsAssigned} as plain data, which a client sends to the server. */
export interface Lineage {
  readonly assigned: Pointer[]
  readonly origins: (readonly [Pointer, Origins])[]
}

/** Records the results of `isAssigned` for each difference inside a value. The new value must have been checked. */
export const traceLineage = (
  base: unknown,
  next: unknown,
  path: Pointer,
  isAssigned: IsAssigned,
  into: Lineage,
): Lineage => {
  const trace = (previous: unknown, current: unknown, key: string): void => {
    if (!isContainer(previous) || sameValue(previous, current)) return
    const at = childOf(path, key)
    if (isPlainObject(previous) && isPlainObject(current) && isAssigned(current, previous, at)) into.assigned.push(at)
    traceLineage(previous, current, at, isAssigned, into)
  }
  if (isPlainObject(base) && isPlainObject(next)) {
    for (const key of Object.keys(next)) if (Object.hasOwn(base, key)) trace(base[key], next[key], key)
  } else if (Array.isArray(base) && Array.isArray(next)) {
    const known = isAssigned.originsOf?.(next, base, path)
    if (known) into.origins.push([path, known])
    for (const [index, from] of matchElements(base, next, known).entries()) trace(base[from], next[index], `${index}`)
  }
  return into
}

/**
 * Completes the origins of an array's elements: by equal values, and then by equal ids. Each origin is used once.
 * @param known the origins found by reference. They may come from a socket, so invalid ones are ignored
 */
export const matchElements = (
  base: readonly unknown[],
  next: readonly unknown[],
  known: Origins = [],
  byIds = true,
): number[] => {
  const origins = new Array<number>(next.length).fill(NEW)
  const isTaken = new Array<boolean>(base.length).fill(false)
  const take = (index: number, from: number | undefined): boolean => {
    if (from === undefined || origins[index] !== NEW || isTaken[from] !== false) return false
    origins[index] = from
    isTaken[from] = true
    return true
  }
  const takeEqual = (index: number, from: number) =>
    origins[index] === from || (isTaken[from] === false && sameValue(base[from], next[index]) && take(index, from))
  const takeBy = (nameOf: (element: unknown) => string | undefined, match: typeof takeEqual) => {
    if (!origins.includes(NEW)) return
    const free = new Map<string | undefined, number[]>()
    for (let from = base.length - 1; from >= 0; from--) {
      const name = isTaken[from] ? undefined : nameOf(base[from])
      if (name !== undefined) free.get(name)?.push(from) ?? free.set(name, [from])
    }
    for (let index = 0; index < next.length && free.size > 0; index++) {
      const named = origins[index] === NEW ? free.get(nameOf(next[index])) : undefined
      if (named?.length && match(index, named.at(-1)!)) named.pop()
    }
  }
  for (let index = 0; index < next.length; index++) take(index, known[index])
  // Among equal values, those that kept their place come first.
  const shift = base.length - next.length
  for (let index = 0; index < next.length; index++) if (!takeEqual(index, index) && shift !== 0) break
  for (let index = next.length - 1; index >= 0 && takeEqual(index, index + shift); index--);
  takeBy(digestOf, takeEqual)
  if (byIds) takeBy(itemIdOf, take)
  return origins
}

const DIGEST_DEPTH = 4

/** Returns a text that equal values share. Different values can share it, too. */
const digestOf = (value: unknown, depth = 0): string => {
  if (isDate(value)) return `@${value.getTime()}`
  if (!isContainer(value)) return typeof value === 'object' && value !== null ? '' : `${typeof value}${String(value)}`
  if (depth === DIGEST_DEPTH) return ''
  const fields = Object.entries(value).map(([key, item]) => `${key}:${digestOf(item, depth + 1)}`)
  return `{${fields.sort()}}`
}

const ID_FIELD = /^(?:id|sku|key|uuid)$|_id$|[a-z]I[dD]$/

/** Returns a digest of an element's id fields, such as `id`, `sku` and `productId`, or undefined if it has none. */
export const itemIdOf = (element: unknown): string | undefined => {
  if (!isPlainObject(element)) return undefined
  const ids = Object.entries(element).filter(([key]) => ID_FIELD.test(key))
  return ids.length === 0 ? undefined : digestOf(Object.fromEntries(ids))
}
