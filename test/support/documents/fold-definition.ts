/** The reference implementation: keeps the whole history of a document, and computes its state by definition. */
import { createHash } from 'node:crypto'
import {
  type ActorId,
  type Change,
  type ChangeDelta,
  compareOpIds,
  decodeChange,
  type FoldedDocument,
  type LiveOp,
  MapNode,
  type Op,
  type OpId,
  type Scalar,
} from '@sojourn/core/internal'
import type { ChangeHash } from '../../../packages/core/src/crdt/document/automerge/op.js'
import type { Head } from '../../../packages/core/src/crdt/document/fold.js'
import { isInteger } from '../../../packages/core/src/crdt/document/value.js'
import { CHANGE_LIMITS } from './worlds.js'

export type History = ReadonlyMap<ChangeHash, ChangeDelta>

/** An operation, with the number of the last one in its change. */
type Numbered = Op & { readonly id: OpId; readonly end: number }

const idText = ({ counter, actor }: OpId): string => `${counter}@${actor}`
const isSame = (a: OpId | undefined, b: OpId | undefined): boolean =>
  a === b || (a !== undefined && b !== undefined && compareOpIds(a, b) === 0)

const changesOf = (history: History): readonly (Change & { readonly hash: ChangeHash })[] =>
  [...history].map(([hash, { bytes }]) => ({ hash, ...decodeChange(bytes, CHANGE_LIMITS).change }))

export const foldByDefinition = (history: History): FoldedDocument => {
  const changes = changesOf(history)
  const deps = new Set(changes.flatMap((change) => change.deps))
  const heads: Head[] = changes
    .filter(({ hash }) => !deps.has(hash))
    .map(({ hash, actor, seq }) => ({ hash, actor, seq }))
    .sort((a, b) => (a.hash < b.hash ? -1 : 1))
  const seen = new Map<string, { seq: number; maxOp: number }>()
  for (const { actor, seq, startOp, ops } of changes)
    if (seq > (seen.get(actor)?.seq ?? 0)) seen.set(actor, { seq, maxOp: startOp + ops.length - 1 })
  return { seen, heads, registers: new Defined(changes).registersOf(undefined) }
}

/** The maps of a history. Their content depends on the operations, not on their order of arrival. */
class Defined {
  readonly #ops: readonly Numbered[]
  /** Overwritten operations, which may still belong to the making of a map. */
  readonly #overwritten: ReadonlySet<string>

  constructor(changes: readonly Change[]) {
    this.#ops = changes.flatMap(({ actor, startOp, ops }) =>
      ops.map((op, index) => ({ ...op, id: { actor, counter: startOp + index }, end: startOp + ops.length - 1 })),
    )
    this.#overwritten = new Set(this.#ops.flatMap((op) => (op.action === 'inc' ? [] : op.pred.map(idText))))
  }

  /** All operations in a map that are not overwritten. */
  registersOf(map: OpId | undefined): Map<string, LiveOp[]> {
    const registers = new Map<string, LiveOp[]>()
    for (const op of this.#ops) {
      if ((op.action !== 'set' && op.action !== 'make') || !isSame(op.obj, map)) continue
      if (this.#overwritten.has(idText(op.id))) continue
      registers.set(op.key, [...(registers.get(op.key) ?? []), this.#liveOf(op)].sort(compareOpIds))
    }
    return registers
  }

  #liveOf(op: Numbered & { action: 'set' | 'make' }): LiveOp {
    const value = op.action === 'set' ? op.value : this.#nodeOf(op)
    return { ...op.id, value, increments: this.#incrementsOf(op), time: 0 }
  }

  #nodeOf(op: Numbered): MapNode {
    const lost = new Map(
      this.#initialContentOf(op)
        .filter(({ id }) => this.#overwritten.has(idText(id)))
        .map((made) => [made.key, this.#standsFor(made)]),
    )
    return new MapNode(this.registersOf(op.id), op.pred.length === 0, op.end, lost as MapNode['overwritten'])
  }

  /** The operations of a map's making. */
  #initialContentOf({ id, end }: Numbered): Numbered[] {
    return this.#ops.filter(
      (op) =>
        (op.action === 'set' || op.action === 'make') &&
        isSame(op.obj, id) &&
        op.id.actor === id.actor &&
        op.id.counter <= end,
    )
  }

  /** The making of a value, regardless of later changes: the hash of a scalar, or the same for each key of a map. */
  #standsFor(op: Numbered): unknown {
    if (op.action === 'set') return hashOf(op.value)
    return new Map(this.#initialContentOf(op).map((made) => [made.key, this.#standsFor(made)]))
  }

  #incrementsOf(op: Numbered): ReadonlyMap<ActorId, number> | undefined {
    if (op.action !== 'set' || !isInteger(op.value)) return undefined
    const increments = new Map<ActorId, number>()
    for (const inc of this.#ops)
      if (inc.action === 'inc' && inc.pred.some((pred) => compareOpIds(pred, op.id) === 0))
        increments.set(inc.id.actor, (increments.get(inc.id.actor) ?? 0) + inc.value)
    return increments.size > 0 ? increments : undefined
  }
}

/** The first 16 digits of SHA-256 of a type letter and the value as text. */
const hashOf = (value: Scalar): string => createHash('sha256').update(textOf(value)).digest('hex').slice(0, 16)

const textOf = (value: Scalar): string => {
  if (value === null || typeof value === 'boolean') return `${value}`
  if (typeof value === 'string') return `s${value}`
  if (typeof value === 'number') return `n${Object.is(value, -0) ? '-0' : value}`
  return value instanceof Date ? `d${value.getTime()}` : `b${Buffer.from(value).toString('hex')}`
}
