/** The content of a document without history: the live operations of each key, and the original content of each map. */
import { sha256Of } from '../ports/platform.js'
import { type ActorId, compareOpIds, isInteger, NO_TIME, type OpId, type Scalar } from './automerge/op.js'
import { shownCount } from './count.js'
import { isConverted, isListTag, isWholeData } from './value.js'

/** An operation that has not been overwritten. The latest one of a key is visible. */
export interface LiveOp extends OpId {
  readonly value: Scalar | MapNode
  /** The additions to a counter by each actor, kept separately for exact merges. */
  readonly increments: ReadonlyMap<ActorId, number> | undefined
  /** The time of its change; 0 if that has none. */
  readonly time: number
}

/** Creates all live operations with the same shape, because a busy replica reads them most. */
export const liveOp = (
  counter: number,
  actor: ActorId,
  value: Scalar | MapNode,
  increments?: ReadonlyMap<ActorId, number>,
  time = NO_TIME,
): LiveOp => ({
  counter,
  actor,
  value,
  increments,
  time,
})

/** The live operations of a key in the order of their ids, never empty. */
export type Register = readonly LiveOp[]

/**
 * The fields of a map. Invariant: each nested map belongs to one operation, so it is dropped when that is overwritten.
 */
export type Registers = ReadonlyMap<string, Register>

/**
 * A value that the making of a map set and that is overwritten now: the short hash of a scalar, or the same for each
 * key of a map.
 */
export type Lost = string | LostMap
export type LostMap = ReadonlyMap<string, Lost>

export const NOTHING_LOST: LostMap = new Map()

/** A map, with the information about its making that the rule in shown.ts needs, regardless of later edits. */
export class MapNode {
  declare readonly registers: Registers
  /** True if its author saw nothing under the key. */
  readonly isFresh: boolean
  /** The last operation of the change that made it. Operations up to here belong to its making. */
  readonly end: number
  /** Values of its making that are overwritten now. */
  readonly lost: LostMap

  /** @param registers undefined for a subclass that decodes them on demand */
  constructor(registers: Registers | undefined, isFresh: boolean, end: number, lost: LostMap = NOTHING_LOST) {
    if (registers) this.registers = registers
    this.isFresh = isFresh
    this.end = end
    this.lost = lost
  }

  /** False while reading its registers would decode them. */
  get isDecoded(): boolean {
    return true
  }

  get latestTime(): number {
    return latestTimeIn(this.registers)
  }

  /** The position of a visible element, if it is known without its registers. */
  get position(): string | undefined {
    return undefined
  }
}

/** A live operation that made a map. */
export interface LiveMap extends LiveOp {
  readonly value: MapNode
}

export const isMap = (live: LiveOp): live is LiveMap => live.value instanceof MapNode

/** The key of the mark of a list, and of the data of a session that is one value. */
export const TAG_KEY = ''

export const hasListTag = (registers: Registers): boolean => isListTag(registers.get(TAG_KEY)?.[0]?.value)

export const isList = (live: LiveOp): boolean => isMap(live) && hasListTag(live.value.registers)

/** The data of a session that is one value. It hides all other fields. */
export const wholeIn = (root: Registers): Uint8Array | undefined => {
  const wholes = root.get(TAG_KEY)?.filter(({ value }) => isWholeData(value))
  return wholes?.length ? (winner(wholes).value as Uint8Array) : undefined
}

/** The latest time of the operations in a map; 0 if none has one. */
export const latestTimeIn = (registers: Registers): number => {
  let latest = 0
  for (const register of registers.values())
    for (const live of register) latest = Math.max(latest, live.time, isMap(live) ? live.value.latestTime : 0)
  return latest
}

export const idOf = ({ counter, actor }: OpId): OpId => ({ counter, actor })

/** A text key for an operation. */
export const nameOf = ({ counter, actor }: OpId): string => `${counter}@${actor}`

/** The visible value of a scalar, including a counter's additions. */
export const liveValue = (live: LiveOp): Scalar => {
  const value = live.value as Scalar
  if (live.increments === undefined) return value
  let sum = value as number
  let isExact = true
  for (const by of live.increments.values()) {
    sum += by
    isExact &&= Number.isSafeInteger(sum)
  }
  return isExact ? sum : shownCount(counterSum(live))
}

/**
 * The exact sum of a counter. Beyond 2^53, a sum of numbers would depend on their order, which differs between regions.
 */
export const counterSum = (live: LiveOp): bigint => BigInt(live.value as number) + addedTo(live)

/** The sum of a counter's additions. */
export const addedTo = (live: LiveOp): bigint => {
  let sum = 0n
  for (const by of live.increments?.values() ?? []) sum += BigInt(by)
  return sum
}

/** True for a counter, which others can increment. */
export const isCounter = (live: LiveOp): boolean => isInteger(live.value)

/** The index of an operation in a sorted register, or -1. */
export const indexIn = (register: Register, id: OpId): number => {
  let [low, high] = [0, register.length - 1]
  while (low <= high) {
    const middle = (low + high) >>> 1
    const order = compareOpIds(register[middle]!, id)
    if (order === 0) return middle
    if (order < 0) low = middle + 1
    else high = middle - 1
  }
  return -1
}

/**
 * The order in which concurrent operations win: by time, then by actor, so that one change wins all the fields that it
 * shares with another. Those without a time come first, by id, as in Automerge.
 */
export const compareLive = (a: LiveOp, b: LiveOp): number =>
  a.time - b.time || (a.time === 0 || a.actor === b.actor ? compareOpIds(a, b) : a.actor < b.actor ? -1 : 1)

/** The visible operation. */
export const winner = (register: Register): LiveOp => register.reduce((a, b) => (compareLive(a, b) < 0 ? b : a))

// Makings. The content that a change gave to its new map never changes, so neither does the comparison of two of them.

// Cached per map; otherwise, each level of nested maps would traverse all levels below it.
const makings = new WeakMap<MapNode, LostMap>()

/** Describes an overwritten value, which still counts when makings are compared. */
export const lostOf = (live: LiveOp): Lost => (isMap(live) ? makingOf(live) : scalarHash(live.value as Scalar))

/** The content that the making of a map set, including values that are overwritten now. */
export const makingOf = (map: LiveMap): LostMap => {
  const known = makings.get(map.value)
  if (known) return known
  const making = new Map(map.value.lost)
  for (const [key, register] of map.value.registers)
    for (const live of register) if (isOfMaking(map, live)) making.set(key, lostOf(live))
  makings.set(map.value, making)
  return making
}

/** True if an operation is part of a map's making. */
export const isOfMaking = (map: LiveMap, op: OpId): boolean =>
  op.actor === map.actor && op.counter > map.counter && op.counter <= map.value.end

/** True if no field has different values in the two makings. */
export const makingsAgree = (a: Lost, b: Lost): boolean => {
  if (typeof a === 'string' || typeof b === 'string') return a === b
  const [few, many] = a.size < b.size ? [a, b] : [b, a]
  for (const [key, made] of few) {
    const other = many.get(key)
    if (other !== undefined && !makingsAgree(made, other)) return false
  }
  return true
}

/** Hex digits of the hash of a scalar. Only an author who makes two collide is affected. */
export const LOST_DIGITS = 16

/** An array keeps its hash when it becomes a list. */
export const scalarHash = (value: Scalar): string =>
  isConverted(value) ? String.fromCharCode(...value.subarray(1)) : sha256Of(scalarText(value)).slice(0, LOST_DIGITS)

/** Different for each scalar; -0 differs from 0. */
const scalarText = (value: Scalar): string => {
  if (typeof value === 'string') return `s${value}`
  if (typeof value === 'number') return Object.is(value, -0) ? 'n-0' : `n${value}`
  if (value instanceof Date) return `d${value.getTime()}`
  if (value instanceof Uint8Array) return `b${Buffer.from(value).toString('hex')}`
  return String(value)
}
