/**
 * Tracks which stored map each object in a caller's data came from. Example: a slow request reads `user`, another
 * request replaces `user`, and the first then sets `user.role`. That edit must be dropped, not applied to the new user.
 *
 * Within a process, each object is linked to the ids of the operations that created its maps. Another process
 * receives tokens instead, which are short hashes of those ids. token-lists.ts sends and receives them.
 */
import { keptAcrossReloads } from '../../base/ports/hot-reload.js'
import { isDate, sha256Of } from '../../base/ports/platform.js'
import { ReturnedObject } from '../../base/returned-object.js'
import type { OpId } from './automerge/op.js'
import { formatOpId, idOf } from './live.js'
import type { Pointer } from './pointer.js'
import { isPlainObject, sameValue } from './value.js'

/** Returns true for the stored maps that an object was read from. */
export type ObjectIdentity = (map: OpId) => boolean

/** An operation with its token, which is hashed on first use. Views share their objects, so once for many writes. */
type SourceOp = OpId & { token?: string }

/** The operations that each object was read from. An entry is collected with its object. */
const sourceOpsByObject = new WeakMap<object, readonly SourceOp[]>()

/**
 * Holds those operations for an object that was decoded from a document's bytes. A request decodes dozens of such
 * objects and drops them again, which takes three times as long with an entry in a weak map for each.
 */
class DecodedObject extends ReturnedObject {
  #sourceOps: readonly SourceOp[]

  constructor(object: object, sourceOp: OpId) {
    super(object)
    this.#sourceOps = [sourceOp]
  }

  static sourceOpsOf(object: object): readonly SourceOp[] | undefined {
    return isObject(object) && #sourceOps in object ? object.#sourceOps : sourceOpsByObject.get(object)
  }

  static setSourceOps(object: object, sourceOps: readonly SourceOp[]): void {
    if (#sourceOps in object) object.#sourceOps = sourceOps
    else sourceOpsByObject.set(object, sourceOps)
  }
}

const KeptDecodedObject = keptAcrossReloads('DecodedObject', DecodedObject)
const { sourceOpsOf, setSourceOps } = KeptDecodedObject

/** Callers may ask for the identity of any value, and the operator `in` throws for a primitive. */
const isObject = (value: unknown): boolean => typeof value === 'object' && value !== null

/** Freezes a new object or array, and records the operation that it was read from. */
export const freezeWithIdentity = (object: object, sourceOp: OpId): void =>
  void Object.freeze(new KeptDecodedObject(object, sourceOp))

/** Records the operations that an object or array was read from: those of its merged maps, the latest first. */
export const setIdentity = (object: object, sourceOps: readonly OpId[]): void =>
  setSourceOps(object, sourceOps.map(idOf))

/** The tokens of objects that were received from another process. */
const receivedTokens = keptAcrossReloads('receivedTokens', new WeakMap<object, string>())

export const setReceivedToken = (object: object, token: string): void => void receivedTokens.set(object, token)

/** Gives `object` the identity of `source`. */
export const copyIdentity = (object: object, source: object): void => {
  const sourceOps = sourceOpsOf(source)
  if (sourceOps) setSourceOps(object, sourceOps)
  else if (receivedTokens.has(source)) receivedTokens.set(object, receivedTokens.get(source)!)
}

/** True if two objects that this process has read come from the same stored map, or if neither has an identity. */
export const isSameObject = (first: object, second: object): boolean => {
  const a = sourceOpsOf(first)?.[0]
  const b = sourceOpsOf(second)?.[0]
  return a?.counter === b?.counter && a?.actor === b?.actor
}

/** The token of an object, wherever it was read. Undefined if it has no identity. */
export const tokenFor = (object: object): string | undefined => {
  const received = receivedTokens.get(object)
  if (received !== undefined) return received
  const latestOp = sourceOpsOf(object)?.[0]
  if (latestOp) latestOp.token ??= tokenOf(latestOp)
  return latestOp?.token
}

/** Returns undefined for a copy, for the root of the data, and for an atomic object. */
export const identityOf = (object: object): ObjectIdentity | undefined => {
  const sourceOps = sourceOpsOf(object)
  if (sourceOps) return (map) => sourceOps.some(({ counter, actor }) => counter === map.counter && actor === map.actor)
  const token = receivedTokens.get(object)
  return token === undefined || token === NO_TOKEN ? undefined : (map) => tokenOf(map) === token
}

/** The length of a token. To force a collision, a writer must create both maps, so it can harm only its own data. */
export const TOKEN_DIGITS = 12
export const TOKEN_BYTES = TOKEN_DIGITS / 2
/** Stands for an object without an identity. */
export const NO_TOKEN = '0'.repeat(TOKEN_DIGITS)

export const tokenOf = (map: OpId): string => sha256Of(formatOpId(map)).slice(0, TOKEN_DIGITS)

/** The element ids of each array that was read from a list. */
const elementIds = keptAcrossReloads('elementIds', new WeakMap<object, readonly string[]>())

export const identifyElements = (array: object, ids: readonly string[]): void => void elementIds.set(array, ids)

/** Undefined for a copy, and for an array that is one value. */
export const elementIdsOf = (array: object): readonly string[] | undefined => elementIds.get(array)

/** An element's id is a token without its leading zeros. */
export const elementIdOf = (token: string): string => token.replace(/^0+/, '')

// Matches the objects and array elements of new data with those that the caller read. diff.ts needs this to tell an
// edited object (`cart.tea = 1`) from an assigned one (`cart = { tea: 1 }`), and a moved element from a new one.
// Matching is by reference where possible, and otherwise by value or by an id field.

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
export const assignedBy = (sourceOfNext: SourceOf, sourceOfBase: SourceOf): IsAssigned => {
  const isAssigned = (next: object, base: object) => sourceOfNext(next) !== sourceOfBase(base)
  // Named first, because V8 keeps a function that is written into an assignment in its old generation (ADR 80).
  const originsOf = (next: readonly unknown[], base: readonly unknown[]) =>
    originsBy(next, sourceOfNext, base, sourceOfBase)
  isAssigned.originsOf = originsOf
  return isAssigned
}

/** Implements `originsOf`: an element's origin is the element of `base` that has the same source object. */
const originsBy = (
  next: readonly unknown[],
  sourceOfNext: SourceOf,
  base: readonly unknown[],
  sourceOfBase: SourceOf,
) => {
  const indexes = new Map<object | undefined, number>()
  for (let index = 0; index < base.length; index++) indexes.set(sourceOfBase(base[index] as object), index)
  indexes.delete(undefined)
  const origins: number[] = []
  for (const element of next) origins.push(indexes.get(sourceOfNext(element as object)) ?? NEW)
  const arraySource = sourceOfNext(next)
  return (arraySource !== undefined && arraySource === sourceOfBase(base)) || origins.some((from) => from !== NEW)
    ? origins
    : undefined
}

export const selfAsSource: SourceOf = (value) => (isContainer(value) ? value : undefined)

/** Builds an {@link IsAssigned} from the pointers of the assigned values, and a client's origins of elements. */
export const assignedAt = (paths: ReadonlySet<Pointer>, clientOrigins?: ReadonlyMap<Pointer, Origins>): IsAssigned => {
  const isAssigned = (_next: object, _base: object, path: Pointer) => paths.has(path)
  const originsOf = (next: readonly unknown[], base: readonly unknown[], path: Pointer) =>
    clientOrigins
      ? clientOrigins.get(path)
      : paths.has(path)
        ? undefined
        : originsBy(next, selfAsSource, base, selfAsSource)
  isAssigned.originsOf = originsOf
  return isAssigned
}

/** The results of an {@link IsAssigned}, by pointer. */
export interface Lineage {
  readonly assigned: readonly Pointer[]
  readonly origins: ReadonlyMap<Pointer, Origins>
}

/**
 * Returns each element's index in `base`, or {@link NEW}. It matches by reference, then by equal value, and then, if
 * `byIds` is set, by id fields. Each element of `base` is matched at most once.
 * @param knownOrigins the matches by reference. They may come from a client, so invalid ones are ignored
 */
export const matchElements = (
  base: readonly unknown[],
  next: readonly unknown[],
  knownOrigins: Origins = [],
  byIds = true,
): number[] => {
  const origins = new Array<number>(next.length).fill(NEW)
  const isMatched = new Array<boolean>(base.length).fill(false)
  const match = (index: number, from: number | undefined): boolean => {
    if (from === undefined || origins[index] !== NEW || isMatched[from] !== false) return false
    origins[index] = from
    isMatched[from] = true
    return true
  }
  const matchIfEqual = (index: number, from: number) =>
    origins[index] === from || (isMatched[from] === false && sameValue(base[from], next[index]) && match(index, from))
  // Groups the unmatched elements of `base` by a key. Each unmatched new element tries the first one with its key.
  const matchByKey = (keyOf: (element: unknown) => string | undefined, tryMatch: typeof matchIfEqual) => {
    if (!origins.includes(NEW)) return
    const unmatched = new Map<string | undefined, number[]>()
    for (let from = base.length - 1; from >= 0; from--) {
      const key = isMatched[from] ? undefined : keyOf(base[from])
      if (key !== undefined) unmatched.get(key)?.push(from) ?? unmatched.set(key, [from])
    }
    for (let index = 0; index < next.length && unmatched.size > 0; index++) {
      const candidates = origins[index] === NEW ? unmatched.get(keyOf(next[index])) : undefined
      if (candidates?.length && tryMatch(index, candidates.at(-1)!)) candidates.pop()
    }
  }
  for (let index = 0; index < next.length; index++) match(index, knownOrigins[index])
  // Among equal values, prefer those at the same distance from the start or the end.
  const shift = base.length - next.length
  for (let index = 0; index < next.length; index++) if (!matchIfEqual(index, index) && shift !== 0) break
  for (let index = next.length - 1; index >= 0 && matchIfEqual(index, index + shift); index--);
  matchByKey(lookupKeyOf, matchIfEqual)
  if (byIds) matchByKey(itemIdOf, match)
  return origins
}

const LOOKUP_KEY_DEPTH = 4

/** Returns a lookup key that is the same for equal values. Different values may share one. */
const lookupKeyOf = (value: unknown, depth = 0): string => {
  if (isDate(value)) return `@${value.getTime()}`
  if (!isContainer(value)) return typeof value === 'object' && value !== null ? '' : `${typeof value}${String(value)}`
  if (depth === LOOKUP_KEY_DEPTH) return ''
  const fields = Object.entries(value).map(([key, item]) => `${key}:${lookupKeyOf(item, depth + 1)}`)
  return `{${fields.sort()}}`
}

const ID_FIELD = /^(?:id|sku|key|uuid)$|_id$|[a-z]I[dD]$/

/** Returns a key from the fields that usually identify an item, such as `id`, `sku` and `productId`, if it has any. */
export const itemIdOf = (element: unknown): string | undefined => {
  if (!isPlainObject(element)) return undefined
  const ids = Object.entries(element).filter(([key]) => ID_FIELD.test(key))
  return ids.length === 0 ? undefined : lookupKeyOf(Object.fromEntries(ids))
}
