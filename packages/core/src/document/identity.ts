/**
 * Tracks which stored map each object in a caller's data came from. Example: a slow request reads `user`, another
 * request replaces `user`, and the first then sets `user.role`. That edit must be dropped, not applied to the new user.
 *
 * Within a process, weak maps link each object to the ids of the operations that created its maps. Another process
 * receives tokens instead, which are short hashes of those ids.
 */
import { sha256Of } from '../ports/platform.js'
import type { OpId } from './automerge/op.js'
import { formatOpId, idOf } from './live.js'
import { childOf, keysOf, type Pointer } from './pointer.js'
import { type Data, isPlainObject } from './value.js'

/** Returns true for the stored maps that an object was read from. */
export type ObjectIdentity = (map: OpId) => boolean

/** An operation with its token, which is hashed on first use. Views share their objects, so once for many writes. */
type SourceOp = OpId & { token?: string }

/** The operations that each object was read from. An entry is collected with its object. */
const sourceOpsByObject = new WeakMap<object, readonly SourceOp[]>()

/** Records the operations that an object or array was read from: those of its merged maps, the latest first. */
export const setIdentity = (object: object, sourceOps: readonly OpId[]): void =>
  void sourceOpsByObject.set(object, sourceOps.map(idOf))

/** Gives `object` the identity of `source`. */
export const copyIdentity = (object: object, source: object): void => {
  const sourceOps = sourceOpsByObject.get(source)
  if (sourceOps) sourceOpsByObject.set(object, sourceOps)
  else if (receivedTokens.has(source)) receivedTokens.set(object, receivedTokens.get(source)!)
}

/** True if two objects that this process has read come from the same stored map, or if neither has an identity. */
export const isSameObject = (first: object, second: object): boolean => {
  const a = sourceOpsByObject.get(first)?.[0]
  const b = sourceOpsByObject.get(second)?.[0]
  return a?.counter === b?.counter && a?.actor === b?.actor
}

/** The tokens of objects that were received from another process. */
const receivedTokens = new WeakMap<object, string>()

/** The token of an object, wherever it was read. Undefined if it has no identity. */
export const tokenFor = (object: object): string | undefined => {
  const received = receivedTokens.get(object)
  if (received !== undefined) return received
  const latestOp = sourceOpsByObject.get(object)?.[0]
  if (latestOp) latestOp.token ??= tokenOf(latestOp)
  return latestOp?.token
}

/** Returns undefined for a copy, for the root of the data, and for an atomic object. */
export const identityOf = (object: object): ObjectIdentity | undefined => {
  const sourceOps = sourceOpsByObject.get(object)
  if (sourceOps) return (map) => sourceOps.some(({ counter, actor }) => counter === map.counter && actor === map.actor)
  const token = receivedTokens.get(object)
  return token === undefined || token === NO_TOKEN ? undefined : (map) => tokenOf(map) === token
}

/** The length of a token. To force a collision, a writer must create both maps, so it can harm only its own data. */
const TOKEN_DIGITS = 12
export const TOKEN_BYTES = TOKEN_DIGITS / 2
/** Stands for an object without an identity. */
const NO_TOKEN = '0'.repeat(TOKEN_DIGITS)

export const tokenOf = (map: OpId): string => sha256Of(formatOpId(map)).slice(0, TOKEN_DIGITS)

/**
 * Lists the tokens of all objects in the data, in the order of {@link objectsIn}, and then those of its arrays. They
 * accompany data that is sent to another process. A token identifies the latest of an object's merged maps.
 */
export const tokensOf = (data: Data, form: DataForm = 'packed'): string[] =>
  arrayTokensOf(data, objectsIn(data, form).map(tokenOrNone))

/** How the data travels. Beside JSON, tokens follow the sorted keys, because a JSON parser need not keep their order. */
type DataForm = 'packed' | 'json'

const tokenOrNone = (object: object): string => tokenFor(object) ?? NO_TOKEN

/** All objects in the data, except those in arrays. Each comes before the objects in it. */
const objectsIn = (data: object, form: DataForm): object[] => {
  const listed = form === 'json' ? Object.fromEntries(Object.entries(data).sort(([a], [b]) => (a < b ? -1 : 1))) : data
  const objects: object[] = []
  for (const value of Object.values(listed)) if (isPlainObject(value)) objects.push(value, ...objectsIn(value, form))
  return objects
}

/** Returns the pointer and token of each object in the data that has one, except those in arrays. */
export const tokensIn = (data: object, parent: Pointer = ''): { readonly path: Pointer; readonly object: string }[] =>
  Object.entries(data).flatMap(([key, value]) => {
    if (!isPlainObject(value)) return []
    const path = childOf(parent, key)
    const object = tokenFor(value)
    return [...(object === undefined ? [] : [{ path, object }]), ...tokensIn(value, path)]
  })

/** The reverse of one entry of {@link tokensIn}: gives the object at `path` the token that a client has sent. */
export const identifyAt = (base: object, path: Pointer, token: string): void => {
  let value: unknown = base
  for (const key of keysOf(path)) value = isPlainObject(value) && Object.hasOwn(value, key) ? value[key] : undefined
  if (isPlainObject(value)) receivedTokens.set(value, token)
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

export const tokenOfElement = (id: string): string =>
  ELEMENT_ID.test(id) ? id.padStart(TOKEN_DIGITS, '0') : UNKNOWN_ELEMENT

/** The keys of an object that may lead to arrays, sorted, so that sender and receiver agree on the order. */
const nestedKeysOf = (object: Record<string, unknown>): string[] => {
  const keys: string[] = []
  for (const key in object) if (typeof object[key] === 'object' && Object.hasOwn(object, key)) keys.push(key)
  return keys.length > 1 ? keys.sort() : keys
}

/**
 * Lists the tokens of all arrays in a value, in the order of their keys. A list's token is followed by each element's
 * id and the tokens inside that element. The token of any other non-empty array is followed by {@link NO_TOKEN}.
 */
export const arrayTokensOf = (value: unknown, tokens: string[] = [], isInList = false): string[] => {
  if (isPlainObject(value)) {
    if (isInList) tokens.push(tokenOrNone(value))
    for (const key of nestedKeysOf(value)) arrayTokensOf(value[key], tokens, isInList)
  } else if (Array.isArray(value)) {
    tokens.push(tokenOrNone(value))
    const ids = elementIds.get(value)
    if (ids === undefined && value.length > 0) tokens.push(NO_TOKEN)
    for (const [index, id] of ids?.entries() ?? []) {
      tokens.push(tokenOfElement(id))
      arrayTokensOf(value[index], tokens, true)
    }
  }
  return tokens
}

/**
 * The reverse of {@link arrayTokensOf}. If the tokens run out, the remaining arrays get no identity.
 * @returns the index of the first token that it has not used
 */
export const identifyArrays = (data: unknown, received: readonly string[], from = 0, isItem = false): number => {
  let at = from
  const visit = (value: unknown, isInList: boolean): void => {
    if (at >= received.length) return
    if (isPlainObject(value)) {
      if (isInList) receivedTokens.set(value, received[at++]!)
      for (const key of nestedKeysOf(value)) visit(value[key], isInList)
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
      if (at <= received.length) receivedTokens.set(value, token)
    }
  }
  visit(data, isItem)
  return at
}

/** The reverse of {@link tokensOf}. An older server sends no tokens of arrays. */
export const identifyAll = (data: object, received: readonly string[], form: DataForm = 'packed'): void => {
  if (received.length === 0) return
  const objects = objectsIn(data, form)
  for (const [index, object] of objects.entries()) receivedTokens.set(object, received[index] ?? NO_TOKEN)
  identifyArrays(data, received, objects.length)
}
