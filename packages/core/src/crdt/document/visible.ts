/**
 * Decides which of a key's concurrent values is visible. The latest one wins, except that concurrently created maps
 * merge if their initial contents do not contradict each other. Example: `cart = { tea: 1 }` and `cart = { cup: 1 }`
 * give a cart with both, while `user = { id: 1 }` and `user = { id: 2 }` give only the later user.
 */

import { isConvertedList, listOf } from './arrays/conversion.js'
import { compareOpIds, type Scalar } from './automerge/op.js'
import {
  clampCount,
  compareLive,
  counterSum,
  initialContentOf,
  initialContentsAgree,
  isCounter,
  isList,
  isMap,
  type LiveMap,
  type LiveOp,
  latestTimeIn,
  liveValue,
  type Register,
  type Registers,
  sumOfIncrements,
  winnerOf,
} from './live.js'
import { isConverted } from './value.js'

/** The content of a key. If its object consists of several merged maps, this covers all of them. */
export interface VisibleContent {
  /** The competing operations, the visible one last. Never empty. */
  readonly live: Register
  readonly winner: LiveOp
  /** The maps that are merged into one object or list, the latest first. Undefined for a scalar. */
  readonly maps: readonly LiveMap[] | undefined
}

const NO_OPS: Register = []

/**
 * Returns the visible content of a key. Maps under one key merge field by field if each was created in an empty field,
 * and if their initial contents do not set a field differently. Otherwise, the latest map is visible, along with those
 * that agree with it and with each other.
 * @param objects the registers of the merged maps, the latest first
 */
export const visibleAt = (objects: readonly Registers[], key: string): VisibleContent | undefined => {
  const allOps = liveAt(objects, key)
  const live = allOps.length < 2 ? allOps : allOps.filter((op) => !isConvertedList(op)).sort(compareLive)
  const winner = live[live.length - 1]
  if (winner === undefined) return undefined
  if (isMap(winner)) return { live, winner, maps: mapsMergedWith(winner, live) }
  // An array that has been converted shows the list that its conversion created (arrays/conversion.ts).
  const list = isConverted(winner.value) ? listOf(winner, allOps) : undefined
  return { live, winner, maps: list && [list] }
}

/** Returns the visible content of each key on a path. Undefined if there is no value at its end. */
export const visibleOnPath = (root: Registers, keys: readonly string[]): VisibleContent[] | undefined => {
  const contents: VisibleContent[] = []
  for (const key of keys) {
    const content = visibleAt(objectsIn(contents.at(-1), root), key)
    if (content === undefined) return undefined
    contents.push(content)
  }
  return contents
}

const objectsIn = (content: VisibleContent | undefined, root: Registers): readonly Registers[] =>
  content ? (content.maps ?? []).map(({ value }) => value.registers) : [root]

/** Returns the time of the latest operation in the visible value at a path. Undefined if there is no such value. */
export const latestTimeAt = (root: Registers, keys: readonly string[]): number | undefined => {
  const contents = visibleOnPath(root, keys)
  if (contents === undefined) return undefined
  return Math.max(
    0,
    ...contents.map(({ winner }) => winner.time),
    ...objectsIn(contents.at(-1), root).map(latestTimeIn),
  )
}

const liveAt = (objects: readonly Registers[], key: string): Register => {
  if (objects.length === 1) return objects[0]!.get(key) ?? NO_OPS
  return objects.flatMap((registers) => registers.get(key) ?? NO_OPS)
}

/**
 * The most maps that are merged, counting from the latest. It is far above the number of concurrent writers, and low
 * enough that a peer cannot make each read take seconds.
 */
export const MAX_MERGED_MAPS = 64

const mapsMergedWith = (winner: LiveMap, live: Register): readonly LiveMap[] => {
  if (live.length === 1 || !winner.value.isFresh) return [winner]
  const maps = [winner]
  for (let at = live.length - 2; at >= 0 && maps.length < MAX_MERGED_MAPS; at--) {
    const other = live[at]!
    if (!isMap(other) || !other.value.isFresh || isList(other) !== isList(winner)) continue
    const initial = initialContentOf(other)
    if (maps.every((map) => initialContentsAgree(initialContentOf(map), initial))) maps.push(other)
  }
  return maps
}

/**
 * Returns the visible scalar. If a counter started at the same value in several merged maps, the increments of all of
 * them add up, so that concurrently created carts lose nothing.
 */
export const scalarAt = (objects: readonly Registers[], key: string, winner: LiveOp): Scalar =>
  objects.length === 1 || !isCounter(winner) ? liveValue(winner) : clampCount(sumAt(objects, key, winner))

/** The exact sum of a visible counter. */
export const sumAt = (objects: readonly Registers[], key: string, winner: LiveOp): bigint => {
  let sum = counterSum(winner)
  for (const registers of objects) {
    const register = registers.get(key)
    const other = register && winnerOf(register)
    if (other && other.value === winner.value && isCounter(other) && compareOpIds(other, winner) !== 0)
      sum += sumOfIncrements(other)
  }
  return sum
}
