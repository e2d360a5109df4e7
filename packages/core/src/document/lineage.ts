/**
 * Matches the objects and array elements of new data with those that the caller read. diff.ts needs this to distinguish
 * an edited object from an assigned one, and a moved element from a new one. Matching is by reference where possible,
 * and otherwise by value or by an id field.
 */
import { isDate } from '../ports/platform.js'
import { childOf, type Pointer } from './pointer.js'
import { isPlainObject, sameValue } from './value.js'

/** For each element of a new array, its index in the array that was read, or {@link NEW}. */
export type Origins = readonly number[]
export const NEW = -1

/** Returns true if the caller assigned `next` in place of `base`, rather than editing it. */
export interface IsAssigned {
  (next: object, base: object, path: Pointer): boolean
  /**
   * Returns the origins that are known by reference, or undefined for an assigned array that shares no object with the
   * one that was read. Without this function, all arrays count as assigned.
   */
  readonly originsOf?: (next: readonly unknown[], base: readonly unknown[], path: Pointer) => Origins | undefined
}

/** Returns the caller's own object for a copy of it, and undefined for any other value. */
type SourceOf = (copy: object) => object | undefined

export const isContainer = (value: unknown): value is object => Array.isArray(value) || isPlainObject(value)

/** Builds an {@link IsAssigned} that compares the originals of objects by reference. */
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

/** Builds the {@link IsAssigned} for `replace`, from its `assigned` option and the elements shared with the base. */
export const assignedFor = (options: { readonly assigned?: readonly Pointer[] | undefined } = {}): IsAssigned => {
  const clientOrigins = (options as { readonly [ORIGINS]?: ReadonlyMap<Pointer, Origins> })[ORIGINS]
  return clientOrigins || options.assigned?.length
    ? assignedAt(new Set(options.assigned), clientOrigins)
    : NONE_ASSIGNED
}

const assignedAt = (paths: ReadonlySet<Pointer>, clientOrigins?: ReadonlyMap<Pointer, Origins>): IsAssigned => {
  const isAssigned = (_next: object, _base: object, path: Pointer) => paths.has(path)
  isAssigned.originsOf = (next: readonly unknown[], base: readonly unknown[], path: Pointer) =>
    clientOrigins ? clientOrigins.get(path) : paths.has(path) ? undefined : originsBy(next, itself, base, itself)
  return isAssigned
}

const NONE_ASSIGNED = assignedAt(new Set())

/** The results of an {@link IsAssigned}, in a form that can be sent to another process. */
export interface Lineage {
  readonly assigned: Pointer[]
  readonly origins: (readonly [Pointer, Origins])[]
}

/** Adds the results for everything that differs inside a value to `into`. `next` must have been validated. */
export const traceLineage = (
  base: unknown,
  next: unknown,
  path: Pointer,
  isAssigned: IsAssigned,
  into: Lineage,
): Lineage => {
  const trace = (was: unknown, is: unknown, key: string): void => {
    if (!isContainer(was) || sameValue(was, is)) return
    const at = childOf(path, key)
    if (isPlainObject(was) && isPlainObject(is) && isAssigned(is, was, at)) into.assigned.push(at)
    traceLineage(was, is, at, isAssigned, into)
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
 * @param known origins found by reference. They may come from a client, so invalid ones are ignored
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
  // Among equal values, prefer those at the same distance from the start or the end.
  const shift = base.length - next.length
  for (let index = 0; index < next.length; index++) if (!takeEqual(index, index) && shift !== 0) break
  for (let index = next.length - 1; index >= 0 && takeEqual(index, index + shift); index--);
  takeBy(digestOf, takeEqual)
  if (byIds) takeBy(itemIdOf, take)
  return origins
}

const DIGEST_DEPTH = 4

/** Returns a lookup key that is the same for equal values. Different values may share one. */
const digestOf = (value: unknown, depth = 0): string => {
  if (isDate(value)) return `@${value.getTime()}`
  if (!isContainer(value)) return typeof value === 'object' && value !== null ? '' : `${typeof value}${String(value)}`
  if (depth === DIGEST_DEPTH) return ''
  const fields = Object.entries(value).map(([key, item]) => `${key}:${digestOf(item, depth + 1)}`)
  return `{${fields.sort()}}`
}

const ID_FIELD = /^(?:id|sku|key|uuid)$|_id$|[a-z]I[dD]$/

/** Returns a key from the fields that usually identify an item, such as `id`, `sku` and `productId`, if it has any. */
export const itemIdOf = (element: unknown): string | undefined => {
  if (!isPlainObject(element)) return undefined
  const ids = Object.entries(element).filter(([key]) => ID_FIELD.test(key))
  return ids.length === 0 ? undefined : digestOf(Object.fromEntries(ids))
}
