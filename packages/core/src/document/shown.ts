/** The visible value of a key: the latest one, with a rule for maps that were created concurrently. */

import { isConvertedList, listOf } from './arrays/conversion.js'
import { compareOpIds, type Scalar } from './automerge/op.js'
import { shownCount } from './count.js'
import type { LiveMap, LiveOp, Register, Registers } from './live.js'
import {
  addedTo,
  compareLive,
  counterSum,
  isCounter,
  isList,
  isMap,
  liveValue,
  makingOf,
  makingsAgree,
  winner,
} from './live.js'
import { isConverted } from './value.js'

/** The content of a key, in all the maps that are shown as one. */
export interface Shown {
  /** The competing operations, the visible one last. Never empty. */
  readonly live: Register
  /** The visible one. */
  readonly top: LiveOp
  /** The maps that are shown as one object or list, the latest first. Undefined for a scalar. */
  readonly maps: readonly LiveMap[] | undefined
}

const NOBODY: Register = []

/**
 * Maps under one key are merged field by field if each was created where its author saw nothing, and if their makings
 * do not set a field differently. Otherwise, the latest map is visible, with those that agree with it and
 * with each other.
 * @param objects the registers of the maps that are shown as one, the latest first
 */
export const shownAt = (objects: readonly Registers[], key: string): Shown | undefined => {
  const all = liveAt(objects, key)
  const live = all.length < 2 ? all : all.filter((op) => !isConvertedList(op)).sort(compareLive)
  const top = live[live.length - 1]
  if (top === undefined) return undefined
  if (isMap(top)) return { live, top, maps: mergedWith(top, live) }
  const list = isConverted(top.value) ? listOf(top, all) : undefined
  return { live, top, maps: list && [list] }
}

const liveAt = (objects: readonly Registers[], key: string): Register => {
  if (objects.length === 1) return objects[0]!.get(key) ?? NOBODY
  return objects.flatMap((registers) => registers.get(key) ?? NOBODY)
}

/**
 * The limit of maps that are shown as one, the latest first. It is far above the number of concurrent writers, and low
 * enough that a peer cannot make each read take seconds.
 */
export const MAX_AS_ONE = 64

const mergedWith = (top: LiveMap, live: Register): readonly LiveMap[] => {
  if (live.length === 1 || !top.value.isFresh) return [top]
  const maps = [top]
  for (let at = live.length - 2; at >= 0 && maps.length < MAX_AS_ONE; at--) {
    const other = live[at]!
    if (!isMap(other) || !other.value.isFresh || isList(other) !== isList(top)) continue
    const making = makingOf(other)
    if (maps.every((map) => makingsAgree(makingOf(map), making))) maps.push(other)
  }
  return maps
}

/**
 * The visible scalar. A counter in several maps that are shown as one is the sum of all increments, if it started at
 * the same value in each, so that concurrently created carts lose nothing.
 */
export const scalarAt = (objects: readonly Registers[], key: string, top: LiveOp): Scalar =>
  objects.length === 1 || !isCounter(top) ? liveValue(top) : shownCount(sumAt(objects, key, top))

/** The exact sum of a visible counter. */
export const sumAt = (objects: readonly Registers[], key: string, top: LiveOp): bigint => {
  let sum = counterSum(top)
  for (const registers of objects) {
    const register = registers.get(key)
    const other = register && winner(register)
    if (other && other.value === top.value && isCounter(other) && compareOpIds(other, top) !== 0) sum += addedTo(other)
  }
  return sum
}
