/**
 * Tracks which stored map each object in a caller's data came from, so that an edit applies to the object that was read
 * and not to one that has replaced it.
 *
 * Within a process, weak maps link objects to operation ids. For other processes, an identity is sent as a token, which
 * is a short hash of the operation id.
 */
import { sha256Of } from '../ports/platform.js'
import type { OpId } from './automerge/op.js'
import { formatOpId } from './live.js'
import { childOf, keysOf, type Pointer } from './pointer.js'
import { type Data, isPlainObject } from './value.js'

/** Returns true for the stored maps that an object was read from. */
export type ObjectIdentity = (map: OpId) => boolean

/** The operations that each object was read from. An entry is collected with its object. */
const sourceOpsByObject = new WeakMap<object, readonly OpId[]>()

/**
 * Records where an object of a view was read from. @param sourceOps its maps, the latest first, or an array's operation
 */
export const setIdentity = (object: object, sourceOps: readonly OpId[]): void =>
  void sourceOpsByObject.set(
    object,
    sourceOps.map(({ counter, actor }) => ({ counter, actor })),
  )

/** Gives an object the identity of another. */
export const copyIdentity = (object: object, other: object): void => {
  const sourceOps = sourceOpsByObject.get(other)
  if (sourceOps) sourceOpsByObject.set(object, sourceOps)
  else if (tokens.has(other)) tokens.set(object, tokens.get(other)!)
}

/** True if two objects of views have the same token. */
export const isSameObject = (one: object, other: object): boolean => {
  const [a, b] = [sourceOpsByObject.get(one)?.[0], sourceOpsByObject.get(other)?.[0]]
  return a?.counter === b?.counter && a?.actor === b?.actor
}

/** The tokens of objects that were received from another process. */
const tokens = new WeakMap<object, string>()

/** The token of an object, wherever it was read. Undefined if it has no identity. */
export const tokenFor = (object: object): string | undefined => {
  const received = tokens.get(object)
  if (received !== undefined) return received
  const top = sourceOpsByObject.get(object)?.[0]
  return top && tokenOf(top)
}

/** Returns undefined for a copy, for the root of the data, and for an atomic object. */
export const identityOf = (object: object): ObjectIdentity | undefined => {
  const sourceOps = sourceOpsByObject.get(object)
  if (sourceOps) return (map) => sourceOps.some(({ counter, actor }) => counter === map.counter && actor === map.actor)
  const token = tokens.get(object)
  return token === undefined || token === NO_TOKEN ? undefined : (map) => tokenOf(map) === token
}

/** The length of a token. Only a writer that creates both maps can make them collide, and harms only itself. */
const TOKEN_DIGITS = 12
export const TOKEN_BYTES = TOKEN_DIGITS / 2
/** Stands for an object without an identity. */
const NO_TOKEN = '0'.repeat(TOKEN_DIGITS)

export const tokenOf = (map: OpId): string => sha256Of(formatOpId(map)).slice(0, TOKEN_DIGITS)

/**
 * Lists the tokens of all objects in the data, in the order of {@link objectsIn}, and then those of its arrays. They
 * accompany data that is sent to another process. A token identifies the latest of an object's merged maps.
 */
export const tokensOf = (data: Data): string[] =>
  arrayTokensOf(
    data,
    objectsIn(data).map((object) => tokenFor(object) ?? NO_TOKEN),
  )

/** All objects in the data, except those in arrays. Each comes before the objects in it. */
const objectsIn = (data: object): object[] => {
  const found: object[] = []
  for (const value of Object.values(data)) if (isPlainObject(value)) found.push(value, ...objectsIn(value))
  return found
}

/** The tokens of the known objects of `base` that also exist in `part`, by pointer. */
export const tokensIn = (base: object, part: object, path: Pointer = ''): (readonly [Pointer, string])[] =>
  Object.entries(part).flatMap(([key, inner]) => {
    const value = Object.hasOwn(base, key) ? (base as Record<string, unknown>)[key] : undefined
    if (!isPlainObject(value) || !isPlainObject(inner)) return []
    const at = childOf(path, key)
    const token = tokenFor(value)
    return [...(token === undefined ? [] : [[at, token] as const]), ...tokensIn(value, inner, at)]
  })

/** Gives the objects of a base that was received from a client the identities of {@link tokensIn}. */
export const identifyAt = (base: object, path: Pointer, token: string): void => {
  let value: unknown = base
  for (const key of keysOf(path)) value = isPlainObject(value) && Object.hasOwn(value, key) ? value[key] : undefined
  if (isPlainObject(value)) tokens.set(value, token)
}

/** The element ids of each array that was read from a list. */
const elementIds = new WeakMap<object, readonly string[]>()

export const identifyElements = (array: object, ids: readonly string[]): void => void elementIds.set(array, ids)

/** Undefined for a copy, and for an array that is one value. */
export const elementIdsOf = (array: object): readonly string[] | undefined => elementIds.get(array)

/** An element's id is a token without its leading zeros. */
export const elementIdOf = (token: string): string => token.replace(/^0+/, '')

const ELEMENT_ID = new RegExp(`^[1-9a-f][0-9a-f]{0,${TOKEN_DIGITS - 1}}$`)
/** Stands for an id that only a forged list can have. */
const UNKNOWN_ELEMENT = 'f'.repeat(TOKEN_DIGITS)

const innerValues = (object: Record<string, unknown>): unknown[] =>
  Object.keys(object)
    .filter((key) => typeof object[key] === 'object')
    .sort()
    .map((key) => object[key])

/**
 * Lists the tokens of all arrays in a value, in the order of their keys. A list's token is followed by each element's
 * id and the tokens inside that element. The token of any other non-empty array is followed by {@link NO_TOKEN}.
 */
export const arrayTokensOf = (value: unknown, out: string[] = [], isInList = false): string[] => {
  if (isPlainObject(value)) {
    if (isInList) out.push(tokenFor(value) ?? NO_TOKEN)
    for (const inner of innerValues(value)) arrayTokensOf(inner, out, isInList)
  } else if (Array.isArray(value)) {
    out.push(tokenFor(value) ?? NO_TOKEN)
    const ids = elementIds.get(value)
    if (ids === undefined && value.length > 0) out.push(NO_TOKEN)
    for (const [index, id] of ids?.entries() ?? []) {
      out.push(ELEMENT_ID.test(id) ? id.padStart(TOKEN_DIGITS, '0') : UNKNOWN_ELEMENT)
      arrayTokensOf(value[index], out, true)
    }
  }
  return out
}

/** The reverse of {@link arrayTokensOf}. If the tokens run out, the remaining arrays get no identity. */
export const identifyArrays = (data: object, received: readonly string[], from = 0): void => {
  let at = from
  const visit = (value: unknown, isInList: boolean): void => {
    if (at >= received.length) return
    if (isPlainObject(value)) {
      if (isInList) tokens.set(value, received[at++]!)
      for (const inner of innerValues(value)) visit(inner, isInList)
    } else if (Array.isArray(value)) {
      const token = received[at++]!
      if (value.length > 0 && received[at] === NO_TOKEN) at++
      else {
        const ids = value.map((element) => {
          const id = elementIdOf(received[at++] ?? UNKNOWN_ELEMENT)
          visit(element, true)
          return id
        })
        identifyElements(value, ids)
      }
      if (at <= received.length) tokens.set(value, token)
    }
  }
  visit(data, false)
}

/** The reverse of {@link tokensOf}. An older server sends no tokens of arrays. */
export const identifyAll = (data: object, received: readonly string[]): void => {
  if (received.length === 0) return
  const objects = objectsIn(data)
  for (const [index, object] of objects.entries()) tokens.set(object, received[index] ?? NO_TOKEN)
  identifyArrays(data, received, objects.length)
}
