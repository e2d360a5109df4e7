/**
 * Converts a stored array into a list, whose elements merge one by one (ADR 46).
 *
 * An array is stored as one value until its first edit. A conversion is the change that then adds a list under the same
 * key. It is identical in every region, so concurrent conversions are the same change. The array's operation remains,
 * without its content, and decides whether the list is visible. A write that overwrites or deletes the array therefore
 * also removes the list, even if its author has not seen the list.
 */
import { sha256Of } from '../../ports/platform.js'
import type { ActorId, OpId } from '../automerge/op.js'
import { formatOpId, isList, type LiveMap, type LiveOp, liveOp, type Register, scalarHash } from '../live.js'
import { convertedScalar, isArrayScalar, isConverted } from '../value.js'

/** Identifies the actors of conversions. Other actors begin with 8 random bytes, or are hashes. */
const CONVERSION_ACTOR_PREFIX = '6c6973740000'

/** Caches the last result, because one write looks up the same array many times. */
let lastConverter = { counter: 0, actor: '', converter: '' }

/** Derives the actor of an array's conversion from the array's operation. */
export const converterOf = ({ counter, actor }: OpId): ActorId => {
  if (counter !== lastConverter.counter || actor !== lastConverter.actor) {
    const hash = sha256Of(`sojourn list\0${formatOpId({ counter, actor })}`)
    lastConverter = {
      counter,
      actor,
      converter: CONVERSION_ACTOR_PREFIX + hash.slice(CONVERSION_ACTOR_PREFIX.length, 32),
    }
  }
  return lastConverter.converter
}

/** True for the operations of conversions. */
export const isConversion = ({ actor }: { readonly actor: ActorId }): boolean =>
  actor.startsWith(CONVERSION_ACTOR_PREFIX)

/** True for a list that a conversion created. It does not compete with the other operations of its key. */
export const isConvertedList = (op: LiveOp): op is LiveMap => isConversion(op) && isList(op)

const isListOfArray = (list: OpId, array: LiveOp): boolean =>
  list.counter === array.counter + 1 && list.actor === converterOf(array)

/** Finds the list that a conversion made of this array, among the operations of its key. */
export const listOf = (array: LiveOp, register: Register): LiveMap | undefined =>
  register.find((op): op is LiveMap => isConvertedList(op) && isListOfArray(op, array))

const withoutContent = (array: LiveOp): LiveOp =>
  isArrayScalar(array.value)
    ? liveOp(array.counter, array.actor, convertedScalar(scalarHash(array.value)), undefined, array.time)
    : array

const isArray = ({ value }: LiveOp): boolean => isArrayScalar(value) || isConverted(value)

/** Returns the register with the content of the list's array removed, or undefined if that array no longer exists. */
export const withConverted = (register: Register, list: OpId): Register | undefined => {
  const at = register.findIndex((op) => isArray(op) && isListOfArray(list, op))
  return at < 0 ? undefined : register.with(at, withoutContent(register[at]!))
}

/** Removes the lists whose arrays are gone, and the content of the arrays that have a list. */
export const reconcileConversions = (register: Register): Register => {
  if (!register.some(isConvertedList)) return register
  const orphans = new Set(register.filter(isConvertedList).map(formatOpId))
  const hasList = (op: LiveOp) => orphans.delete(formatOpId({ counter: op.counter + 1, actor: converterOf(op) }))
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
