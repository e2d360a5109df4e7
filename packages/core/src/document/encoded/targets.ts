/**
 * Locates the fields that a change sets or increments in an encoded document, and decides whether they can be changed
 * in place. It serves the fast paths in splice.ts and text.ts.
 */
import type { Op } from '../automerge/op.js'
import type { DocumentCursor, FieldPosition, FieldsPosition, FieldVisitor, MapPosition } from './cursor.js'
import { SCALAR } from './layout.js'

/** The operations that can be applied to an encoded document. */
export type UsualOp = Op & { action: 'set' | 'inc' }

/** A field to change. The search fills in `fields` for its map, and `found` if the field has a value. */
export interface FieldTarget {
  readonly action: UsualOp['action']
  readonly key: string
  /** Returns true for the map that contains it. */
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
class Finder implements FieldVisitor {
  readonly #bytes: Uint8Array
  readonly #targets: readonly FieldTarget[]

  constructor(bytes: Uint8Array, targets: readonly FieldTarget[]) {
    this.#bytes = bytes
    this.#targets = targets
  }

  wants(keyAt: number, keyLength: number, map: MapPosition | undefined): boolean {
    for (const { key, isIn } of this.#targets) if (isKey(this.#bytes, keyAt, keyLength, key) && isIn(map)) return true
    return false
  }

  field(place: FieldPosition, map: MapPosition | undefined): void {
    for (const target of this.#targets)
      if (isKey(this.#bytes, place.keyAt, place.keyLength, target.key) && target.isIn(map)) target.found = place
  }

  fields(place: FieldsPosition): void {
    for (const target of this.#targets) if (target.isIn(place.map)) target.fields = place
  }
}

/** Compares a key with an ASCII string. */
const isKey = (bytes: Uint8Array, keyAt: number, keyLength: number, key: string): boolean => {
  if (keyLength !== key.length) return false
  for (let index = 0; index < keyLength; index++) if (bytes[keyAt + index] !== key.charCodeAt(index)) return false
  return true
}

export const isAscii = (text: string): boolean => {
  for (let index = 0; index < text.length; index++) if (text.charCodeAt(index) >= 0x80) return false
  return true
}

/**
 * True if the field can be changed in place: it has at most one value, which is not a map and not part of its own map's
 * initial content. For an increment, the value must be an integer.
 */
const isUsual = (target: FieldTarget): boolean => {
  const { action, found, fields } = target
  if (fields === undefined) return false
  const { map } = fields
  if (map && !map.isAlone) return false
  for (let around = map; around; around = around.parent) if (around.isList) return false
  if (found === undefined) return action === 'set'
  if (found.count !== 1 || found.type === SCALAR.map) return false
  if (action === 'inc') return found.type === SCALAR.integer
  const isInitialOp = map && map.actor === found.actor && found.counter > map.counter && found.counter <= map.end
  return !isInitialOp
}

/** True if all fields can be changed in place. At most one may be new, so that a field count is patched only once. */
const areUsual = (targets: readonly FieldTarget[]): boolean =>
  targets.every(isUsual) &&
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
  readonly addedAt: number
  /** The sum of each actor's increments, by its index in the table. */
  readonly added: Map<number, number>
}

export const counterAt = (cursor: DocumentCursor, { opsAt }: FieldPosition): EncodedCounter => {
  cursor.at = opsAt
  // Actor and counter.
  cursor.uint()
  cursor.uint()
  cursor.type()
  const value = cursor.int()
  const addedAt = cursor.at
  const added = new Map<number, number>()
  for (let count = cursor.uint(); count > 0; count--) added.set(cursor.uint(), cursor.int())
  return { value, addedAt, added }
}

/** Returns the value of a counter after an increment, or undefined if an intermediate sum may be inexact. */
export const countAfter = ({ value, added }: EncodedCounter, by: number): number | undefined => {
  let [count, reach] = [value + by, Math.abs(value) + Math.abs(by)]
  for (const sum of added.values()) {
    count += sum
    reach += Math.abs(sum)
  }
  return reach <= Number.MAX_SAFE_INTEGER ? count : undefined
}

/** True if the map contains the field with this path. */
export const isOnPath = (bytes: Uint8Array, map: MapPosition | undefined, path: readonly string[]): boolean => {
  if ((map?.depth ?? 0) !== path.length - 1) return false
  for (let at = map; at; at = at.parent) if (!isKey(bytes, at.keyAt, at.keyLength, path[at.depth - 1]!)) return false
  return true
}

export const pathOf = (bytes: Uint8Array, map: MapPosition | undefined): string[] => {
  const path: string[] = []
  const text = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  for (let at = map; at; at = at.parent) path.unshift(text.toString('utf8', at.keyAt, at.keyAt + at.keyLength))
  return path
}

/** Finds the fields of the targets. Returns true if all of them can be changed in place. */
export const findTargets = (cursor: DocumentCursor, targets: readonly FieldTarget[]): boolean => {
  cursor.walk(new Finder(cursor.bytes, targets))
  return !cursor.isWhole && areUsual(targets)
}
