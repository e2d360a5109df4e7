/**
 * Creates a missing counter with a change that is identical in every region, so that concurrent first increments add up
 * instead of overwriting each other.
 */
import { hash } from 'node:crypto'
import { encodeChange } from './automerge/change.js'
import type { ActorId, Change, ChangeHash, OpId } from './automerge/op.js'
import type { Increment } from './edit.js'
import { fieldSlotOf, ROOT } from './field-slot.js'
import type { Fold } from './fold.js'
import { checkCount } from './increment.js'
import { idOf, nameOf } from './live.js'

/**
 * Returns the change that creates a counter of 0 in an existing object, or undefined if none is needed or possible. The
 * change depends only on the object, the key, and the number of earlier creations. Its actor is derived from the field,
 * and each creation after a deletion is that actor's next change.
 */
export const makeCounter = (fold: Fold, edit: Increment): Change | undefined => {
  const place = fieldSlotOf(edit, (map) => map?.value.registers ?? fold.registers, ROOT)
  if (place === undefined || place.shown !== undefined) return undefined
  const { objects, key } = place
  checkCount([], key, undefined, edit.path, edit.by)
  const obj = objects[0] && idOf(objects[0])
  const actor = hash('sha256', `sojourn counter\0${obj ? nameOf(obj) : ''}\0${key}`, 'hex').slice(0, 32)
  const seq = (fold.seen.get(actor)?.seq ?? 0) + 1
  return seq <= MAX_CREATIONS
    ? counterChange({ actor, obj, key }, seq, counterHash({ actor, obj, key }, seq - 1))
    : undefined
}

/**
 * Limits how often one field is created this way, so that a forged count from a peer costs milliseconds at most. Beyond
 * the limit, an increment of a missing field writes a plain value.
 */
const MAX_CREATIONS = 10_000

interface CounterField {
  readonly actor: ActorId
  readonly obj: OpId | undefined
  readonly key: string
}

const counterChange = ({ actor, obj, key }: CounterField, seq: number, previous: ChangeHash): Change => ({
  actor,
  seq,
  // Automerge requires a higher number than that of the operation that created the map.
  startOp: (obj?.counter ?? 0) + seq,
  deps: seq === 1 ? [] : [previous],
  ops: [{ action: 'set', obj, key, value: 0, pred: [] }],
})

/** Caches the last change of each field, so that repeated creations do not hash the whole chain again. */
const chains = new Map<ActorId, { readonly seq: number; readonly hash: ChangeHash }>()
const MAX_CHAINS = 1_024

const counterHash = (field: CounterField, through: number): ChangeHash => {
  if (through === 0) return ''
  const known = chains.get(field.actor)
  let seq = known && known.seq <= through ? known.seq : 0
  let last = seq > 0 ? known!.hash : ''
  while (seq < through) {
    seq++
    last = encodeChange(counterChange(field, seq, last)).hash
  }
  if (chains.size >= MAX_CHAINS) chains.clear()
  chains.set(field.actor, { seq, hash: last })
  return last
}
