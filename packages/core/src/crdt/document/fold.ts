/**
 * A fold is the state of a document (a session's data) without its history. It keeps the operations that nothing has
 * overwritten (live.ts), and a version vector of the changes that it includes, by actor (writer).
 *
 * This file applies a change to a fold, and joins two folds. Both give one result in any order, so regions converge.
 */
import { isConversion, reconcileConversions } from './arrays/conversion.js'
import { type ActorId, type Change, type ChangeHash, compareOpIds, type OpId } from './automerge/op.js'
import { FoldDraft } from './fold-draft.js'
import {
  indexIn,
  isMap,
  type LiveOp,
  liveOp,
  MapNode,
  type Register,
  type Registers,
  type SummaryMap,
  TAG_KEY,
} from './live.js'
import { isInteger, isListTag } from './value.js'

/** The changes of an actor that a document includes: all up to `seq`, with operations up to `maxOp`. */
export interface ActorProgress {
  readonly seq: number
  readonly maxOp: number
}

/** A change on which no other known change builds. Its actor and `seq` show whether another fold includes it. */
export interface Head {
  readonly hash: ChangeHash
  readonly actor: ActorId
  readonly seq: number
}

/**
 * A document without its history, which is enough to write the next change, apply a remote one, and merge with another
 * document. Invariant: the included changes are causally closed, and a prefix of each actor's changes.
 */
export interface FoldedDocument {
  readonly seen: ReadonlyMap<ActorId, ActorProgress>
  /** Sorted by hash. */
  readonly heads: readonly Head[]
  /** The fields of the root map. */
  readonly registers: Registers
}

/** The version of a document: how many changes of each writer it includes (`seen`), and the latest ones (`heads`). */
export type Frontier = Pick<FoldedDocument, 'seen' | 'heads'>

export const EMPTY_FOLD: FoldedDocument = { seen: new Map(), heads: [], registers: new Map() }

/** Valid data is never nested so deeply. */
export const MAX_MAP_DEPTH = 256

/** The author and sequence of each change on which a change builds. */
export type ChangeContext = readonly { readonly actor: ActorId; readonly seq: number }[]

export type ChangeReadiness = 'ready' | 'known' | 'missing'

/** `ready`: the change can be applied. `known`: it is already included. `missing`: changes that it needs are absent. */
export const readinessOf = (
  fold: FoldedDocument,
  change: Pick<Change, 'actor' | 'seq' | 'ops'>,
  context: ChangeContext,
): ChangeReadiness => {
  const seq = fold.seen.get(change.actor)?.seq ?? 0
  if (change.seq <= seq) return 'known'
  if (change.seq > seq + 1) return 'missing'
  if (!context.every((dep) => (fold.seen.get(dep.actor)?.seq ?? 0) >= dep.seq)) return 'missing'
  // The creation of a counter (see first-increment.ts) refers to its map, but has no dependency on another change.
  return change.ops.every(({ obj }) => !obj || obj.actor === change.actor || hasSeen(fold, obj)) ? 'ready' : 'missing'
}

/**
 * Returns the reason why a `ready` change is invalid, or undefined. Automerge would fail on such a change, or use
 * unlimited memory for operation numbers that are far ahead.
 */
export const changeFault = (fold: FoldedDocument, change: Change): string | undefined => {
  if (change.ops.length === 0) return 'a change is empty'
  if (change.startOp <= (fold.seen.get(change.actor)?.maxOp ?? 0)) return 'a change uses operation numbers again'
  // This also holds for the creation of a counter, because `readinessOf` has checked that its map was seen.
  if (change.startOp > maxOpOf(fold) + 1) return 'a change leaves out operation numbers'
  if (isConversion(change) && !makesList(change)) return 'a conversion makes no list'
  const written: WrittenKeys = new Map()
  const draft = new FoldDraft(fold.registers, change)
  const newMapDepths = new Map<number, number>()
  for (const [index, op] of change.ops.entries()) {
    const keys = keysWrittenIn(op.obj, written)
    if (op.action !== 'inc' && keys.size === keys.add(op.key).size) return 'a change writes one key twice'
    if (op.action === 'make') {
      const newParentDepth = op.obj?.actor === change.actor && newMapDepths.get(op.obj.counter)
      const depth = (newParentDepth || draft.depthOf(op.obj)) + 1
      if (depth > MAX_MAP_DEPTH) return `maps are nested deeper than ${MAX_MAP_DEPTH}`
      newMapDepths.set(change.startOp + index, depth)
    }
    const register = draft.registersOf(op.obj)?.get(op.key) ?? []
    for (const pred of op.pred) {
      if (!hasSeen(fold, pred) && pred.actor !== change.actor) return 'a change overwrites an unknown operation'
      const live = op.action === 'inc' ? register[indexIn(register, pred)] : undefined
      if (live && !isInteger(live.value)) return 'a change increments something that is not an integer'
    }
  }
  return undefined
}

/** The keys that a change writes, by their map's actor and counter. Hashing a text for each field is much slower. */
type WrittenKeys = Map<ActorId | undefined, Map<number | undefined, Set<string>>>

/** @param map undefined for the root */
const keysWrittenIn = (map: OpId | undefined, written: WrittenKeys): Set<string> => {
  const byCounter = written.get(map?.actor) ?? written.set(map?.actor, new Map()).get(map?.actor)!
  return byCounter.get(map?.counter) ?? byCounter.set(map?.counter, new Set()).get(map?.counter)!
}

/** True if the change begins as every conversion of an array must: by creating a map and tagging it as a list. */
const makesList = ({ actor, seq, startOp, ops: [make, tag] }: Change): boolean =>
  seq === 1 &&
  make?.action === 'make' &&
  make.pred.length === 0 &&
  tag?.action === 'set' &&
  tag.obj?.actor === actor &&
  tag.obj.counter === startOp &&
  tag.key === TAG_KEY &&
  isListTag(tag.value)

const registersAfter = (fold: FoldedDocument, change: Change): Registers => {
  const draft = new FoldDraft(fold.registers, change)
  for (const op of change.ops) draft.apply(op)
  return draft.finish()
}

/** Applies a change that is `ready`. @param registers the new fields, if the change's author has built them already */
export const applyChange = (
  fold: FoldedDocument,
  change: Change,
  hash: ChangeHash,
  registers = registersAfter(fold, change),
): FoldedDocument => {
  const seen = new Map(fold.seen)
  seen.set(change.actor, { seq: change.seq, maxOp: change.startOp + change.ops.length - 1 })
  const head: Head = { hash, actor: change.actor, seq: change.seq }
  return { seen, registers, heads: sortHeads([...fold.heads.filter((h) => !change.deps.includes(h.hash)), head]) }
}

const sortHeads = (heads: Head[]): Head[] =>
  heads.length < 2 ? heads : heads.sort((a, b) => (a.hash < b.hash ? -1 : a.hash > b.hash ? 1 : 0))

/**
 * Merges two documents. An operation that is live on one side, and seen but not live on the other, was overwritten
 * there (the observed-remove rule of Bieniusa et al., "An optimized conflict-free replicated set", 2012).
 */
export const joinFolds = (a: FoldedDocument, b: FoldedDocument): FoldedDocument => {
  // The usual case when a region catches up: one side already includes the other.
  if (covers(b, a)) return b
  if (covers(a, b)) return a
  const seen = new Map(a.seen)
  for (const [actor, theirs] of b.seen) {
    const ours = seen.get(actor)
    if (ours === undefined || ours.seq < theirs.seq) seen.set(actor, theirs)
  }
  // A head remains one unless the other side has it and has already built on it.
  const staysHeadWith = (other: FoldedDocument) => (head: Head) =>
    (other.seen.get(head.actor)?.seq ?? 0) < head.seq || other.heads.some((h) => h.hash === head.hash)
  const heads = new Map(
    [...a.heads.filter(staysHeadWith(b)), ...b.heads.filter(staysHeadWith(a))].map((h) => [h.hash, h]),
  )
  const registers = joinMaps(a.registers, b.registers, { ourFold: a, theirFold: b })
  return { seen, registers, heads: sortHeads([...heads.values()]) }
}

/** True if a document includes every change of another. */
export const covers = (fold: Pick<FoldedDocument, 'seen'>, other: Pick<FoldedDocument, 'seen'>): boolean => {
  for (const [actor, { seq }] of other.seen) if ((fold.seen.get(actor)?.seq ?? 0) < seq) return false
  return true
}

export const maxOpOf = ({ seen }: FoldedDocument): number =>
  [...seen.values()].reduce((max, { maxOp }) => Math.max(max, maxOp), 0)

/** True if the document includes the operation, even if it has since been overwritten. */
export const hasSeen = (fold: FoldedDocument, op: OpId): boolean => (fold.seen.get(op.actor)?.maxOp ?? 0) >= op.counter

/** The two documents that are being joined. */
interface JoinedSides {
  readonly ourFold: FoldedDocument
  readonly theirFold: FoldedDocument
}

const joinMaps = (ours: Registers, theirs: Registers, sides: JoinedSides): Registers => {
  const registers = new Map<string, Register>()
  for (const key of new Set([...ours.keys(), ...theirs.keys()])) {
    const joined = joinRegisters(ours.get(key) ?? [], theirs.get(key) ?? [], sides)
    if (joined.length > 0) registers.set(key, joined)
  }
  return registers
}

const joinRegisters = (ours: Register, theirs: Register, sides: JoinedSides): Register => {
  const joined: LiveOp[] = []
  for (const op of ours) {
    const counterpart = theirs.find((other) => compareOpIds(op, other) === 0)
    if (counterpart) joined.push(joinSameOp(op, counterpart, sides))
    else if (!hasSeen(sides.theirFold, op)) joined.push(op)
  }
  for (const op of theirs) if (!hasSeen(sides.ourFold, op)) joined.push(op)
  return reconcileConversions(joined.sort(compareOpIds))
}

const joinSameOp = (ours: LiveOp, theirs: LiveOp, sides: JoinedSides): LiveOp => {
  if (!isMap(ours) || !isMap(theirs)) return joinIncrements(ours, theirs, sides)
  const { isFresh, end, registers, overwritten } = ours.value
  const joined = joinMaps(registers, theirs.value.registers, sides)
  const node = new MapNode(joined, isFresh, end, joinInitialValues(overwritten, theirs.value.overwritten))
  return liveOp(ours.counter, ours.actor, node, undefined, ours.time)
}

/** Joins the overwritten initial values of one map. An entry that both sides have is equal on both. */
const joinInitialValues = (ours: SummaryMap, theirs: SummaryMap): SummaryMap =>
  theirs.size === 0 ? ours : new Map([...theirs, ...ours])

/** Takes each actor's sum from the side that has seen more of that actor's changes. */
const joinIncrements = (ours: LiveOp, theirs: LiveOp, { ourFold, theirFold }: JoinedSides): LiveOp => {
  if (ours.increments === undefined && theirs.increments === undefined) return ours
  const increments = new Map<ActorId, number>()
  for (const actor of new Set([...(ours.increments?.keys() ?? []), ...(theirs.increments?.keys() ?? [])])) {
    const oursIsNewer = (ourFold.seen.get(actor)?.maxOp ?? 0) >= (theirFold.seen.get(actor)?.maxOp ?? 0)
    increments.set(actor, (oursIsNewer ? ours : theirs).increments?.get(actor) ?? 0)
  }
  return liveOp(ours.counter, ours.actor, ours.value, increments, ours.time)
}
