/**
 * Locates the fields that a change sets or increments in an encoded document, and decides whether they can be changed
 * in place. It serves splice.ts and list-splice.ts.
 */
import type { Op } from '../automerge/op.js'
import { TAG_LIST, TAG_WHOLE } from '../value.js'
import type { DocumentCursor } from './cursor.js'
import { SCALAR } from './layout.js'

/** A map on the path to a field. `counter` and `actor` name the operation that created it. */
interface MapPosition {
  readonly counter: number
  /** The index of its actor in the table. */
  readonly actor: number
  /** The last operation of the change that created it. */
  readonly end: number
  readonly parent: MapPosition | undefined
  /** The offset and length of the key that holds it. */
  readonly keyAt: number
  readonly keyLength: number
  /** True if this map and all enclosing maps are the only values under their keys. */
  readonly hasNoRivals: boolean
  readonly depth: number
  /** True if the map is a list. This is known only once its fields have been visited. */
  isList: boolean
}

/** The offsets of a map's fields. */
interface FieldsPosition {
  readonly map: MapPosition | undefined
  /** The offset of the number of fields. */
  readonly countAt: number
  readonly count: number
  readonly firstAt: number
  readonly endAt: number
}

/** The offsets of a field's operations, with the actor, counter and type of the last one. */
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
    if (type === SCALAR.bytes) {
      const tag = cursor.skipTagged()
      if (tag === TAG_WHOLE) return false
      if (tag === TAG_LIST && map) map.isList = true
    } else if (type === SCALAR.map && !map?.isList) {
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
 * True if the field can be changed in place. Its map must be outside any list and have no concurrent sibling. The field
 * must have at most one value, which is not a map. An increment needs an integer. A set must not overwrite a value that
 * the map was created with, because the general path has to remember such values (live.ts).
 */
const canChangeInPlace = ({ action, found, fields }: FieldTarget): boolean => {
  if (fields === undefined) return false
  const { map } = fields
  if (map && !map.hasNoRivals) return false
  for (let ancestor = map; ancestor; ancestor = ancestor.parent) if (ancestor.isList) return false
  if (found === undefined) return action === 'set'
  if (found.count !== 1 || found.type === SCALAR.map) return false
  if (action === 'inc') return found.type === SCALAR.integer
  const isInitialOp = map && map.actor === found.actor && found.counter > map.counter && found.counter <= map.end
  return !isInitialOp
}

/** True if all targets are different fields, as in every valid change. */
const areDistinct = (targets: readonly FieldTarget[]): boolean =>
  targets.every(({ key, fields }, index) =>
    targets.every((other, at) => at >= index || other.key !== key || other.fields !== fields),
  )

/** An integer in an encoded document. */
export interface EncodedCounter {
  /** The value that was set. */
  readonly value: number
  /** The offset of the increments. */
  readonly incrementsAt: number
  /** The sum of each actor's increments, by its index in the table. */
  readonly increments: Map<number, number>
}

export const counterAt = (cursor: DocumentCursor, { opsAt }: FieldPosition): EncodedCounter => {
  cursor.at = opsAt
  cursor.enterOp()
  const value = cursor.int()
  const incrementsAt = cursor.at
  const increments = new Map<number, number>()
  for (let count = cursor.uint(); count > 0; count--) increments.set(cursor.uint(), cursor.int())
  return { value, incrementsAt, increments }
}

/** Returns the value of a counter after an increment, or undefined if an intermediate sum may be inexact. */
export const countAfter = ({ value, increments }: EncodedCounter, by: number): number | undefined => {
  let count = value + by
  let magnitude = Math.abs(value) + Math.abs(by)
  for (const sum of increments.values()) {
    count += sum
    magnitude += Math.abs(sum)
  }
  return magnitude <= Number.MAX_SAFE_INTEGER ? count : undefined
}

/** True if the map contains the field with this path. */
export const isOnPath = (bytes: Uint8Array, map: MapPosition | undefined, path: readonly string[]): boolean => {
  if ((map?.depth ?? 0) !== path.length - 1) return false
  for (let ancestor = map; ancestor; ancestor = ancestor.parent)
    if (!keyEquals(bytes, ancestor.keyAt, ancestor.keyLength, path[ancestor.depth - 1]!)) return false
  return true
}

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
