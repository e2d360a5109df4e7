/**
 * The identity of the objects that a caller has read. An edit applies to the object on which it was made, not to one
 * that has replaced it.
 */
import { sha256Of } from '../platform.js'
import type { LiveMap } from './live.js'
import { nameOf } from './live.js'
import type { OpId } from './op.js'
import type { Pointer } from './pointer.js'
import { childOf } from './pointer.js'
import { type Data, isPlainObject } from './value.js'

/** Returns true for a map that the object showed. */
export type ObjectIdentity = (map: OpId) => boolean

/** Weak, so that the entries live as long as the objects. */
const maps = new WeakMap<object, readonly OpId[]>()

/** @param object a part of a view @param shown the maps that it shows, highest id first */
export const identify = (object: object, shown: readonly LiveMap[]): void =>
  void maps.set(
    object,
    shown.map(({ counter, actor }) => ({ counter, actor })),
  )

/** Gives an object the identity of another. */
export const identifyAs = (object: object, other: object): void => {
  const shown = maps.get(other)
  if (shown) maps.set(object, shown)
}

/** The tokens of objects that were received from another process. */
const tokens = new WeakMap<object, string>()

/** Gives an object the identity that a token stands for. */
export const identifyByToken = (object: object, token: string): void => void tokens.set(object, token)

/** The token of an object, wherever it was read. Undefined if it has no identity. */
const tokenFor = (object: object): string | undefined => {
  const received = tokens.get(object)
  if (received !== undefined) return received
  const top = maps.get(object)?.[0]
  return top && tokenOf(top)
}

/** Undefined for a copy, for the whole data, and for an object that is one value. */
const identityOf = (object: object): ObjectIdentity | undefined => {
  const shown = maps.get(object)
  if (shown) return (map) => shown.some(({ counter, actor }) => counter === map.counter && actor === map.actor)
  const token = tokens.get(object)
  return token === undefined || token === NO_TOKEN ? undefined : identityOfToken(token)
}

/** Hex digits of a token. Only the author of two maps can make them collide, and affects nobody else. */
const TOKEN_DIGITS = 12
export const TOKEN_BYTES = TOKEN_DIGITS / 2
/** Stands for an object without an identity. */
export const NO_TOKEN = '0'.repeat(TOKEN_DIGITS)

const tokenOf = (map: OpId): string => sha256Of(nameOf(map)).slice(0, TOKEN_DIGITS)

/** The identity that a token stands for. */
const identityOfToken =
  (token: string): ObjectIdentity =>
  (map) =>
    tokenOf(map) === token

/**
 * The tokens of all objects in the data, in the order of {@link objectsIn}, for callers that receive a copy. A token
 * stands for the map with the highest id that the object shows.
 */
export const tokensOf = (data: Data): string[] => objectsIn(data).map((object) => tokenFor(object) ?? NO_TOKEN)

/** All objects in the data, except those in arrays. Each comes before the objects in it. */
export const objectsIn = (data: object): object[] => {
  const found: object[] = []
  for (const value of Object.values(data)) if (isPlainObject(value)) found.push(value, ...objectsIn(value))
  return found
}

/** The option by which a server passes on the objects that its client had read. Not for applications. */
export const READ_OBJECTS: unique symbol = Symbol('sojourn.read-objects')

export interface ReadObjects {
  readonly [READ_OBJECTS]?: ReadonlyMap<Pointer, string>
}

/** The objects that were read, by pointer, if the call names them. */
export const readObjectsOf = (options: object | undefined): ReadonlyMap<Pointer, string> | undefined =>
  (options as ReadObjects | undefined)?.[READ_OBJECTS]

/** @param base the object that was read at the pointer */
export const identityAt = (
  base: object,
  path: Pointer,
  read: ReadonlyMap<Pointer, string> | undefined,
): ObjectIdentity | undefined => {
  const token = read?.get(path)
  return token === undefined || token === NO_TOKEN ? identityOf(base) : identityOfToken(token)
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
