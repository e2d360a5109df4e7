/**
 * Tracks which stored map each object in a caller's data came from. Example: a slow request reads `user`, another
 * request replaces `user`, and the first then sets `user.role`. That edit must be dropped, not applied to the new user.
 *
 * Within a process, each object is linked to the ids of the operations that created its maps. Another process
 * receives tokens instead, which are short hashes of those ids. token-lists.ts sends and receives them.
 */
import { keptAcrossReloads } from '../../base/ports/hot-reload.js'
import { sha256Of } from '../../base/ports/platform.js'
import { ReturnedObject } from '../../base/returned-object.js'
import type { OpId } from './automerge/op.js'
import { formatOpId, idOf } from './live.js'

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
