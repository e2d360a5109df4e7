/**
 * Carries the identities of objects and arrays (identity.ts) to another process. Encoded data has no identities, so the
 * sender lists their tokens beside it. The receiver walks its copy in the same order, and gives each object its token.
 *
 *   tokens of            sender           receiver
 *   all the data         tokensOf         identifyAll
 *   its arrays           arrayTokensOf    identifyArrays
 *   objects, by pointer  tokensIn         identifyAt
 */
import {
  elementIdOf,
  elementIdsOf,
  identifyElements,
  NO_TOKEN,
  setReceivedToken,
  TOKEN_DIGITS,
  tokenFor,
} from './identity.js'
import { childOf, keysOf, type Pointer } from './pointer.js'
import { type Data, isPlainObject } from './value.js'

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
  if (isPlainObject(value)) setReceivedToken(value, token)
}

const ELEMENT_ID = new RegExp(`^[1-9a-f][0-9a-f]{0,${TOKEN_DIGITS - 1}}$`)
/** Stands for an id that only a forged list can have. */
export const UNKNOWN_ELEMENT = 'f'.repeat(TOKEN_DIGITS)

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
    const ids = elementIdsOf(value)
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
      if (isInList) setReceivedToken(value, received[at++]!)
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
      if (at <= received.length) setReceivedToken(value, token)
    }
  }
  visit(data, isItem)
  return at
}

/** The reverse of {@link tokensOf}. The tokens of arrays may be missing. */
export const identifyAll = (data: object, received: readonly string[], form: DataForm = 'packed'): void => {
  if (received.length === 0) return
  const objects = objectsIn(data, form)
  for (const [index, object] of objects.entries()) setReceivedToken(object, received[index] ?? NO_TOKEN)
  identifyArrays(data, received, objects.length)
}
