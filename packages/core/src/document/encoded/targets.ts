/**
 * Locates the fields that a change sets or increments in an encoded document, and decides whether they can be changed
 * in place. It serves splice.ts and list-splice.ts.
 */
import type { Op } from '../automerge/op.js'
import type { DocumentCursor, FieldPosition, FieldsPosition, FieldVisitor, MapPosition } from './cursor.js'
import { SCALAR } from './layout.js'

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

/** Finds the fields of all targets in one pass. */
class TargetFinder implements FieldVisitor {
  readonly #bytes: Uint8Array
  readonly #targets: readonly FieldTarget[]

  constructor(bytes: Uint8Array, targets: readonly FieldTarget[]) {
    this.#bytes = bytes
    this.#targets = targets
  }

  needsField(keyAt: number, keyLength: number, map: MapPosition | undefined): boolean {
    for (const { key, isIn } of this.#targets)
      if (keyEquals(this.#bytes, keyAt, keyLength, key) && isIn(map)) return true
    return false
  }

  onField(position: FieldPosition, map: MapPosition | undefined): void {
    for (const target of this.#targets)
      if (keyEquals(this.#bytes, position.keyAt, position.keyLength, target.key) && target.isIn(map))
        target.found = position
  }

  onMapEnd(position: FieldsPosition): void {
    for (const target of this.#targets) if (target.isIn(position.map)) target.fields = position
  }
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
const canChangeInPlace = (target: FieldTarget): boolean => {
  const { action, found, fields } = target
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

/** True if all fields can be changed in place. At most one may be new, so that a field count is patched only once. */
const canAllChangeInPlace = (targets: readonly FieldTarget[]): boolean =>
  targets.every(canChangeInPlace) &&
  (targets.length === 1 || (targets.filter(({ found }) => !found).length <= 1 && areDistinct(targets)))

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
  // Actor and counter.
  cursor.uint()
  cursor.uint()
  cursor.type()
  const value = cursor.int()
  const incrementsAt = cursor.at
  const increments = new Map<number, number>()
  for (let count = cursor.uint(); count > 0; count--) increments.set(cursor.uint(), cursor.int())
  return { value, incrementsAt, increments }
}

/** Returns the value of a counter after an increment, or undefined if an intermediate sum may be inexact. */
export const countAfter = ({ value, increments }: EncodedCounter, by: number): number | undefined => {
  let [count, magnitude] = [value + by, Math.abs(value) + Math.abs(by)]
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

/** Finds the fields of the targets. Returns false if the session is stored as one value, which hides them. */
export const walkTargets = (cursor: DocumentCursor, targets: readonly FieldTarget[]): boolean => {
  cursor.walk(new TargetFinder(cursor.bytes, targets))
  return !cursor.hasWholeData
}

/** Finds the fields of the targets. Returns true if all of them can be changed in place. */
export const findTargets = (cursor: DocumentCursor, targets: readonly FieldTarget[]): boolean =>
  walkTargets(cursor, targets) && canAllChangeInPlace(targets)
