/**
 * Makes concurrent first increments of a counter add up. If two regions each created the missing field, one creation
 * would overwrite the other, with its increment. So mutate.ts first creates the counter at 0 with a separate change
 * that is identical in every region, and both increments then refer to the same operation.
 *
 * This is why every safe integer is stored as an Automerge counter. If each region had to convert a plain integer at
 * its first increment, there would again be two counters, and only one would win.
 */
import { hash } from 'node:crypto'
import { encodeChange } from './automerge/change.js'
import type { ActorId, Change, ChangeHash, OpId } from './automerge/op.js'
import type { Increment } from './edit.js'
import { fieldSlotOf, ROOT_SCOPE, readerOf } from './field-slot.js'
import type { FoldedDocument } from './fold.js'
import { formatOpId, idOf, isCounter, isMap, type Registers } from './live.js'

/**
 * Returns the change that creates a counter of 0 in an existing object, or undefined if none is needed or possible. The
 * change depends only on the object, the key, and the number of earlier creations. Its actor (writer id) is a hash of
 * the field, and each creation after a deletion is that actor's next change.
 * @param spareBytes the space that the actors of deleted counters may take
 */
export const counterCreationFor = (fold: FoldedDocument, edit: Increment, spareBytes = 0): Change | undefined => {
  const slot = fieldSlotOf(edit, readerOf(fold.registers), ROOT_SCOPE)
  if (slot === undefined || slot.visible !== undefined) return undefined
  const { objects, key } = slot
  const obj = objects[0] && idOf(objects[0])
  const actor = hash('sha256', `sojourn counter\0${obj ? formatOpId(obj) : ''}\0${key}`, 'hex').slice(0, 32)
  const seq = (fold.seen.get(actor)?.seq ?? 0) + 1
  if (seq === 1 && hasMaxSpareActors(fold, spareBytes)) return undefined
  const field = { actor, obj, key }
  return seq <= MAX_CREATIONS ? counterChange(field, seq, counterHash(field, seq - 1)) : undefined
}

/**
 * Limits how often one field is created this way, so that a forged count from a peer costs milliseconds at most. Beyond
 * the limit, an increment of a missing field writes a plain value.
 */
const MAX_CREATIONS = 10_000

const ACTOR_BYTES = 20
const MIN_SPARE_ACTORS = 64

/**
 * A document keeps every actor forever, even after its counter is deleted. So counters under changing keys would fill
 * it. With too many more actors than counters, a new field is written as a plain value.
 */
const hasMaxSpareActors = ({ seen, registers }: FoldedDocument, spareBytes: number): boolean => {
  const limit = Math.max(MIN_SPARE_ACTORS, spareBytes / ACTOR_BYTES)
  return seen.size >= limit && seen.size - countCounters(registers) >= limit
}

const countCounters = (registers: Registers): number => {
  let count = 0
  for (const register of registers.values())
    for (const live of register) count += isMap(live) ? countCounters(live.value.registers) : Number(isCounter(live))
  return count
}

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
const lastCreations = new Map<ActorId, { readonly seq: number; readonly hash: ChangeHash }>()
const MAX_CACHED_FIELDS = 1_024

/** Returns the hash of the field's creation number `lastSeq`. Each creation depends on the previous one. */
const counterHash = (field: CounterField, lastSeq: number): ChangeHash => {
  if (lastSeq === 0) return ''
  const cached = lastCreations.get(field.actor)
  let seq = cached && cached.seq <= lastSeq ? cached.seq : 0
  let lastHash = seq > 0 ? cached!.hash : ''
  while (seq < lastSeq) {
    seq++
    lastHash = encodeChange(counterChange(field, seq, lastHash)).hash
  }
  if (lastCreations.size >= MAX_CACHED_FIELDS) lastCreations.clear()
  lastCreations.set(field.actor, { seq, hash: lastHash })
  return lastHash
}
