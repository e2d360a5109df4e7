/**
 * Converts a stored array into a list, the layout in which elements merge one by one (list.ts).
 *
 * An array is stored as one value until its first edit. Then a special change, the conversion, adds a list under the
 * same key. Its actor (writer id) is derived from the array, so regions that convert concurrently write the same
 * change. The operation that wrote the array remains, without its content, and the list is visible only while that
 * operation is. So a write that overwrites or deletes the array also removes a list that its author has never seen.
 */
import { sha256Of } from '../../../base/ports/platform.js'
import type { ActorId, OpId } from '../automerge/op.js'
import { formatOpId, isList, isMap, type LiveMap, type LiveOp, liveOp, type Register, scalarHash } from '../live.js'
import { convertedScalar, isArrayScalar, isConverted } from '../value.js'

/** Marks the actors of conversions: "list" in ASCII, and two zero bytes. Other actors are random or hashes. */
const CONVERSION_ACTOR_PREFIX = '6c6973740000'

/** Caches the last result, because one write looks up the same array many times. */
let lastResult = { counter: 0, actor: '', converter: '' }

/** Derives the actor of an array's conversion from the array's operation. */
export const conversionActorOf = ({ counter, actor }: OpId): ActorId => {
  if (counter !== lastResult.counter || actor !== lastResult.actor) {
    const hash = sha256Of(`sojourn list\0${formatOpId({ counter, actor })}`)
    const converter = CONVERSION_ACTOR_PREFIX + hash.slice(CONVERSION_ACTOR_PREFIX.length, 32)
    lastResult = { counter, actor, converter }
  }
  return lastResult.converter
}

export const isConversion = ({ actor }: { readonly actor: ActorId }): boolean =>
  actor.startsWith(CONVERSION_ACTOR_PREFIX)

/** True for a list that a conversion created. It does not compete with the other operations of its key. */
export const isConvertedList = (op: LiveOp): op is LiveMap => isMap(op) && isConversion(op) && isList(op)

const isListOfArray = (list: OpId, array: LiveOp): boolean =>
  list.counter === array.counter + 1 && list.actor === conversionActorOf(array)

/** Finds the list that a conversion made of this array, among the operations of its key. */
export const listOf = (array: LiveOp, register: Register): LiveMap | undefined =>
  register.find((op): op is LiveMap => isConvertedList(op) && isListOfArray(op, array))

const withoutContent = (array: LiveOp): LiveOp =>
  isArrayScalar(array.value)
    ? liveOp(array.counter, array.actor, convertedScalar(scalarHash(array.value)), undefined, array.time)
    : array

const isArray = ({ value }: LiveOp): boolean => isArrayScalar(value) || isConverted(value)

/** Returns the register with the content of the list's array removed, or undefined if that array no longer exists. */
export const withArrayEmptied = (register: Register, list: OpId): Register | undefined => {
  const at = register.findIndex((op) => isArray(op) && isListOfArray(list, op))
  return at < 0 ? undefined : register.with(at, withoutContent(register[at]!))
}

/** Tidies a key's operations after a write or merge: drops lists whose array is gone, and empties converted arrays. */
export const reconcileConversions = (register: Register): Register => {
  if (!register.some(isConvertedList)) return register
  // Every list starts as an orphan. `hasList` takes it out of the set when it finds the list's array.
  const orphans = new Set(register.filter(isConvertedList).map(formatOpId))
  const hasList = (op: LiveOp) => orphans.delete(formatOpId({ counter: op.counter + 1, actor: conversionActorOf(op) }))
  return register
    .map((op) => (isArray(op) && hasList(op) ? withoutContent(op) : op))
    .filter((op) => !orphans.has(formatOpId(op)))
}

/**
 * A document keeps the actor of each conversion forever. After this many, new arrays are written as lists from the
 * start, so that the document stops growing.
 */
export const MAX_CONVERSIONS = 8

export const hasMaxConversions = (actors: Iterable<ActorId>): boolean => {
  let count = 0
  for (const actor of actors) if (actor.startsWith(CONVERSION_ACTOR_PREFIX)) count++
  return count >= MAX_CONVERSIONS
}
