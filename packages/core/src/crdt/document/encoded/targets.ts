/**
 * Finds the *targets* of a change, the fields that it sets or increments, in an encoded document (layout.ts). It also
 * decides whether they can be changed in place. `splice.ts` and `list-splice.ts` then build the new bytes.
 *
 * A document has no index, so the search is one pass over its bytes for all targets together. It compares keys as bytes
 * and decodes none, which is why the fast paths take only keys in ASCII.
 */
import type { Op } from '../automerge/op.js'
import { TAG_LIST, TAG_WHOLE } from '../value.js'
import type { DocumentCursor } from './cursor.js'
import { TYPE_CODE } from './layout.js'

/** A map on the path to a field. `counter` and `actor` name the operation that created it. */
interface MapPosition {
  readonly counter: number
  /** The index of its actor in the table. */
  readonly actor: number
  /** The last operation of the change that created it. */
  readonly end: number
  readonly parent: MapPosition | undefined
  /** The offset of the key under which it is stored. */
  readonly keyAt: number
  readonly keyLength: number
  /** True if this map and all enclosing maps are the only values under their keys. */
  readonly hasNoRivals: boolean
  /** 1 for a map in the root. */
  readonly depth: number
  /** True if the map is a list. This is known only once its fields have been visited. */
  isList: boolean
}

/** Where the fields of a map are. A splice needs that to add a field. */
interface FieldsPosition {
  /** Undefined for the root. */
  readonly map: MapPosition | undefined
  /** The offset of the number of fields. */
  readonly countAt: number
  readonly count: number
  readonly firstAt: number
  readonly endAt: number
}

/** Where the operations of one field are. `actor`, `counter` and `type` describe the last of them. */
interface FieldPosition {
  readonly count: number
  readonly opsAt: number
  readonly endAt: number
  readonly actor: number
  readonly counter: number
  readonly type: number
}

/** The operations that can be applied to an encoded document. */
export type InPlaceOp = Op & { action: 'set' | 'inc' }

/** A field to change. The search fills in `fields` for its map, and `found` if the field has a value. */
export interface FieldTarget {
  readonly action: InPlaceOp['action']
  readonly key: string
  /** Returns true for the map that contains the field. */
  readonly isIn: (map: MapPosition | undefined) => boolean
  found: FieldPosition | undefined
  fields: FieldsPosition | undefined
}

/** Returns a target that has not been searched for yet. */
export const targetOf = (action: FieldTarget['action'], key: string, isIn: FieldTarget['isIn']): FieldTarget => ({
  action,
  key,
  isIn,
  found: undefined,
  fields: undefined,
})

/**
 * Finds the fields of all targets in one pass over a map and the maps in it, starting at the count of its fields. It
 * skips the elements of lists. Returns false if the session is stored as one value, which hides all fields.
 */
export const walkTargets = (cursor: DocumentCursor, targets: readonly FieldTarget[], map?: MapPosition): boolean => {
  const countAt = cursor.at
  const count = cursor.uint()
  const firstAt = cursor.at
  for (let remaining = count; remaining > 0; remaining--) if (!walkField(cursor, targets, map)) return false
  for (const target of targets) if (target.isIn(map)) target.fields = { map, countAt, count, firstAt, endAt: cursor.at }
  return true
}

/**
 * Visits one field and the maps in it, and records it in the targets that name it. Returns like {@link walkTargets}.
 */
const walkField = (cursor: DocumentCursor, targets: readonly FieldTarget[], map: MapPosition | undefined): boolean => {
  const keyLength = cursor.skipBytes()
  const keyAt = cursor.at - keyLength
  const count = cursor.uint()
  const opsAt = cursor.at
  let actor = 0
  let counter = 0
  let type = 0
  for (let remaining = count; remaining > 0; remaining--) {
    actor = cursor.uint()
    counter = cursor.uint()
    type = cursor.type()
    if (type === TYPE_CODE.bytes) {
      const tag = cursor.skipTagged()
      if (tag === TAG_WHOLE) return false
      if (tag === TAG_LIST && map) map.isList = true
    } else if (type === TYPE_CODE.map && !map?.isList) {
      const end = counter + cursor.enterMap()
      const hasNoRivals = count === 1 && map?.hasNoRivals !== false
      const depth = (map?.depth ?? 0) + 1
      const child = { counter, actor, end, parent: map, keyAt, keyLength, hasNoRivals, depth, isList: false }
      if (!walkTargets(cursor, targets, child)) return false
    } else cursor.skipValue(type)
  }
  for (const target of targets)
    if (keyEquals(cursor.bytes, keyAt, keyLength, target.key) && target.isIn(map))
      target.found = { count, opsAt, endAt: cursor.at, actor, counter, type }
  return true
}

/** Compares an encoded key with a text in ASCII, without decoding it. */
export const keyEquals = (bytes: Uint8Array, keyAt: number, keyLength: number, key: string): boolean => {
  if (keyLength !== key.length) return false
  for (let index = 0; index < keyLength; index++) if (bytes[keyAt + index] !== key.charCodeAt(index)) return false
  return true
}

export const isAscii = (text: string): boolean => {
  for (let index = 0; index < text.length; index++) if (text.charCodeAt(index) >= 0x80) return false
  return true
}

/**
 * True if a target can be changed in place. That needs all of the following:
 * - Its map is outside any list, and neither it nor a map around it has a concurrent value.
 * - The field has at most one value, which is not a map.
 * - An increment finds an integer.
 * - A set overwrites no value that the map was created with. Only the general path records such values (live.ts).
 */
const canChangeInPlace = ({ action, found, fields }: FieldTarget): boolean => {
  if (fields === undefined) return false
  const { map } = fields
  if (map && !map.hasNoRivals) return false
  for (let ancestor = map; ancestor; ancestor = ancestor.parent) if (ancestor.isList) return false
  if (found === undefined) return action === 'set'
  if (found.count !== 1 || found.type === TYPE_CODE.map) return false
  if (action === 'inc') return found.type === TYPE_CODE.integer
  const isInitialOp = map && map.actor === found.actor && found.counter > map.counter && found.counter <= map.end
  return !isInitialOp
}

/** True if all targets are different fields. Two patches of one field would overlap. */
const areDistinct = (targets: readonly FieldTarget[]): boolean =>
  targets.every(({ key, fields }, index) =>
    targets.every((other, at) => at >= index || other.key !== key || other.fields !== fields),
  )

/** An integer in an encoded document. */
export interface EncodedInteger {
  /** The value that was set. */
  readonly value: number
  /** The offset of the increments. */
  readonly incrementsAt: number
  /** The sum of each actor's increments, by its index in the table. */
  readonly increments: Map<number, number>
}

/** Reads the integer in a field, with its increments. */
export const integerAt = (cursor: DocumentCursor, { opsAt }: FieldPosition): EncodedInteger => {
  cursor.at = opsAt
  cursor.enterOp()
  const value = cursor.int()
  const incrementsAt = cursor.at
  const increments = new Map<number, number>()
  for (let count = cursor.uint(); count > 0; count--) increments.set(cursor.uint(), cursor.int())
  return { value, incrementsAt, increments }
}

/** Returns the value of an integer after an increment, or undefined if an intermediate sum may be inexact. */
export const countAfter = ({ value, increments }: EncodedInteger, by: number): number | undefined => {
  let count = value + by
  let magnitude = Math.abs(value) + Math.abs(by)
  for (const sum of increments.values()) {
    count += sum
    magnitude += Math.abs(sum)
  }
  return magnitude <= Number.MAX_SAFE_INTEGER ? count : undefined
}

/** True if `map` is the one that directly contains the field with this path. Undefined stands for the root. */
export const isOnPath = (bytes: Uint8Array, map: MapPosition | undefined, path: readonly string[]): boolean => {
  if ((map?.depth ?? 0) !== path.length - 1) return false
  for (let ancestor = map; ancestor; ancestor = ancestor.parent)
    if (!keyEquals(bytes, ancestor.keyAt, ancestor.keyLength, path[ancestor.depth - 1]!)) return false
  return true
}

/** Returns the keys that lead from the root to a map. */
export const pathOf = (bytes: Uint8Array, map: MapPosition | undefined): string[] => {
  const path: string[] = []
  const text = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  for (let at = map; at; at = at.parent) path.unshift(text.toString('utf8', at.keyAt, at.keyAt + at.keyLength))
  return path
}

/**
 * Finds the fields of the targets. Returns true if all of them can be changed in place. At most one may be new, so that
 * a field count is patched only once.
 */
export const findTargets = (cursor: DocumentCursor, targets: readonly FieldTarget[]): boolean =>
  walkTargets(cursor, targets) &&
  targets.every(canChangeInPlace) &&
  (targets.length === 1 || (targets.filter(({ found }) => !found).length <= 1 && areDistinct(targets)))
