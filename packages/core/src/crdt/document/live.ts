/**
 * The in-memory structure of a document (a session's data). A map holds a register for each key, and a register holds
 * the key's live operations: those that nothing has overwritten. There are several after concurrent writes.
 *
 * Each map also remembers its initial content, the values that it was created with. visible.ts compares these to decide
 * whether concurrently created maps merge: `{ tea: 1 }` and `{ cup: 1 }` do, but `{ id: 1 }` and `{ id: 2 }` do not.
 */
import { sha256Of } from '../../base/ports/platform.js'
import { type ActorId, compareOpIds, NO_TIME, type OpId, type Scalar } from './automerge/op.js'
import { isConverted, isInteger, isListTag, isWholeData } from './value.js'

/** An operation that has not been overwritten. The latest one of a key is visible. */
export interface LiveOp extends OpId {
  readonly value: Scalar | MapNode
  /** Each actor's sum of increments to a counter, kept separately so that merges are exact. */
  readonly increments: ReadonlyMap<ActorId, number> | undefined
  /** The time of its change; 0 if that has none. */
  readonly time: number
}

/** Creates a live operation. All get the same V8 hidden class, because they are a replica's hottest objects. */
export const liveOp = (
  counter: number,
  actor: ActorId,
  value: Scalar | MapNode,
  increments?: ReadonlyMap<ActorId, number>,
  time = NO_TIME,
): LiveOp => ({ counter, actor, value, increments, time })

/** The live operations of a key in the order of their ids, never empty. */
export type Register = readonly LiveOp[]

/** The fields of a map. A nested map belongs to one operation, and is dropped when that operation is overwritten. */
export type Registers = ReadonlyMap<string, Register>

/** Stands for a value when initial contents are compared: a scalar's short hash, or a map of summaries. */
export type ValueSummary = string | SummaryMap
export type SummaryMap = ReadonlyMap<string, ValueSummary>

export const NOTHING_OVERWRITTEN: SummaryMap = new Map()

/** A map, with the facts about its creation that the merge rule in visible.ts needs, regardless of later edits. */
export class MapNode {
  declare readonly registers: Registers
  /** True if the map overwrote nothing when it was created. Only such maps merge with concurrently created ones. */
  readonly isFresh: boolean
  /** The last operation of the change that created it. Operations up to this one set its initial content. */
  readonly end: number
  /** Summaries of the initial values that later changes have overwritten. */
  readonly overwritten: SummaryMap

  /** @param registers undefined for a subclass that decodes them on demand */
  constructor(
    registers: Registers | undefined,
    isFresh: boolean,
    end: number,
    overwritten: SummaryMap = NOTHING_OVERWRITTEN,
  ) {
    if (registers) this.registers = registers
    this.isFresh = isFresh
    this.end = end
    this.overwritten = overwritten
  }

  /** False while reading its registers would decode them. */
  get isDecoded(): boolean {
    return true
  }

  get latestTime(): number {
    return latestTimeIn(this.registers)
  }

  /** The position of a visible list element, if a subclass knows it without decoding the registers. */
  get position(): string | undefined {
    return undefined
  }
}

/** A live operation that created a map. */
export interface LiveMap extends LiveOp {
  readonly value: MapNode
}

export const isMap = (live: LiveOp): live is LiveMap => live.value instanceof MapNode

/** The key that holds a list's tag or, in the root, the data of a session that is stored as one value. */
export const TAG_KEY = ''

export const isList = (live: LiveOp): boolean => isMap(live) && isListTag(live.value.registers.get(TAG_KEY)?.[0]?.value)

/** Returns the data of a session that is stored as one value, which hides all other fields. */
export const singleValueIn = (root: Registers): Uint8Array | undefined => {
  const wholeDataOps = root.get(TAG_KEY)?.filter(({ value }) => isWholeData(value))
  return wholeDataOps?.length ? (winnerOf(wholeDataOps).value as Uint8Array) : undefined
}

/** The latest time of the operations in a map; 0 if none has one. */
export const latestTimeIn = (registers: Registers): number => {
  let latest = 0
  for (const register of registers.values())
    for (const live of register) latest = Math.max(latest, live.time, isMap(live) ? live.value.latestTime : 0)
  return latest
}

/** Copies only the id of an operation, so that a reference to it does not retain its value. */
export const idOf = ({ counter, actor }: OpId): OpId => ({ counter, actor })

export const formatOpId = ({ counter, actor }: OpId): string => `${counter}@${actor}`

/**
 * The largest visible value of a counter; the smallest is its negative. Concurrent increments can exceed it. Reads then
 * return the limit, but the exact sum is kept, so that the order of increments does not matter.
 */
export const MAX_COUNT = Number.MAX_SAFE_INTEGER
const MAX_SUM = /* @__PURE__ */ BigInt(MAX_COUNT)

export const clampCount = (sum: bigint): number =>
  sum > MAX_SUM ? MAX_COUNT : sum < -MAX_SUM ? -MAX_COUNT : Number(sum)

/** The visible value of a scalar, including a counter's increments. */
export const liveValue = (live: LiveOp): Scalar => {
  const value = live.value as Scalar
  if (live.increments === undefined) return value
  let sum = value as number
  let isExact = true
  for (const by of live.increments.values()) {
    sum += by
    isExact &&= Number.isSafeInteger(sum)
  }
  return isExact ? sum : clampCount(counterSum(live))
}

/** The exact sum of a counter. Beyond 2^53, a float sum would depend on the order, which differs between regions. */
export const counterSum = (live: LiveOp): bigint => BigInt(live.value as number) + sumOfIncrements(live)

export const sumOfIncrements = (live: LiveOp): bigint => {
  let sum = 0n
  for (const by of live.increments?.values() ?? []) sum += BigInt(by)
  return sum
}

export const isCounter = (live: LiveOp): boolean => isInteger(live.value)

/** The index of an operation in a sorted register, or -1. */
export const indexIn = (register: Register, id: OpId): number => {
  let low = 0
  let high = register.length - 1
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
 * Orders concurrent operations so that the winner is last: by time, then by actor, so that one change wins all the
 * fields that it shares with another. Operations without a time come first, ordered by id as in Automerge.
 */
export const compareLive = (a: LiveOp, b: LiveOp): number =>
  a.time - b.time || (a.time === 0 || a.actor === b.actor ? compareOpIds(a, b) : a.actor < b.actor ? -1 : 1)

/** Returns the operation that wins among concurrent ones, and so is visible. */
export const winnerOf = (register: Register): LiveOp => register.reduce((a, b) => (compareLive(a, b) < 0 ? b : a))

// A map's initial content never changes, so all regions get the same result when they compare two of them.

// Cached per map; otherwise, each level of nested maps would traverse all levels below it.
const initialContents = new WeakMap<MapNode, SummaryMap>()

/** Summarizes a value for the comparison of initial contents, in which overwritten values still count. */
export const summarize = (live: LiveOp): ValueSummary =>
  isMap(live) ? initialContentOf(live) : scalarHash(live.value as Scalar)

/** Returns the content that a map was created with, including values that have been overwritten since. */
export const initialContentOf = (map: LiveMap): SummaryMap => {
  const cached = initialContents.get(map.value)
  if (cached) return cached
  const initial = new Map(map.value.overwritten)
  for (const [key, register] of map.value.registers)
    for (const live of register) if (isInitialOp(map, live)) initial.set(key, summarize(live))
  initialContents.set(map.value, initial)
  return initial
}

/** True if an operation set part of a map's initial content. */
export const isInitialOp = (map: LiveMap, op: OpId): boolean =>
  op.actor === map.actor && op.counter > map.counter && op.counter <= map.value.end

/** True if no field has different values in the two initial contents. */
export const initialContentsAgree = (a: ValueSummary, b: ValueSummary): boolean => {
  if (typeof a === 'string' || typeof b === 'string') return a === b
  const [smaller, larger] = a.size < b.size ? [a, b] : [b, a]
  for (const [key, summary] of smaller) {
    const other = larger.get(key)
    if (other !== undefined && !initialContentsAgree(summary, other)) return false
  }
  return true
}

/** The length of a scalar's hash in hex digits. A writer that makes two of them collide harms only itself. */
export const SCALAR_HASH_DIGITS = 16

/** Returns the short hash of a scalar. An array keeps its hash when it becomes a list. */
export const scalarHash = (value: Scalar): string =>
  isConverted(value)
    ? String.fromCharCode(...value.subarray(1))
    : sha256Of(scalarText(value)).slice(0, SCALAR_HASH_DIGITS)

/** Returns a string that is unique to the scalar; -0 differs from 0. */
const scalarText = (value: Scalar): string => {
  if (typeof value === 'string') return `s${value}`
  if (typeof value === 'number') return Object.is(value, -0) ? 'n-0' : `n${value}`
  if (value instanceof Date) return `d${value.getTime()}`
  if (value instanceof Uint8Array) return `b${value.toHex()}`
  return String(value)
}
