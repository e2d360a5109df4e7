/**
 * The fast path for common changes: sets a scalar or increments an integer directly in an encoded document (layout.ts).
 *
 * A *scalar* is any value other than a map. So an array is one, too, as long as it is stored as one value.
 *
 * Most writes change one or two small fields. The general path (mutate.ts, fold.ts) would decode the document, apply
 * the change in memory, and encode it again. A *splice* does this instead:
 *
 * 1. Find the fields in the bytes ({@link findTargets}).
 * 2. Write a new table of actors and a new head.
 * 3. Copy the old fields, with a *patch* in place of each changed range.
 *
 * `spliceEdits` handles local writes, and `spliceChange` those of peers. For a change that they cannot handle, both
 * return undefined, and the caller takes the general path.
 */
import { asBuffer, BLOCK_BYTES, ByteWriter } from '../../../base/encoding/bytes.js'
import { hasMaxConversions, isConversion } from '../arrays/conversion.js'
import { encodeChange } from '../automerge/change.js'
import {
  ACTOR_BYTES,
  type ActorId,
  type Change,
  type ChangeHash,
  MAX_COUNTER,
  NO_PREDS,
  type Op,
  type Scalar,
} from '../automerge/op.js'
import type { Edit } from '../edit.js'
import type { ChangeContext, Head } from '../fold.js'
import type { ChangeDelta, MutateOptions } from '../mutate.js'
import { keysOf } from '../pointer.js'
import { isArrayScalar, isContentMap, isInteger, isListOrWholeMarker, TAG_LIST, TAG_WHOLE } from '../value.js'
import type { FieldAssignment, ScalarAssignment } from '../view.js'
import { writeScalar } from './codec.js'
import { DocumentCursor } from './cursor.js'
import { HASH_BYTES, TIME_PREFIX, TYPE_CODE } from './layout.js'

/**
 * The document after a change, identical byte for byte to the result of mutate.ts and fold.ts. It lies in a shared
 * buffer, so copy it to keep it.
 */
export interface SplicedDocument {
  readonly document: Uint8Array
  /** The fields that the change has set, from which the cached data is updated (view.ts). */
  readonly sets: readonly FieldAssignment[]
}

/** The result of a local write: the new document, and the change for the journal and the peers. */
export interface SplicedEdits extends SplicedDocument {
  readonly change: ChangeDelta
}

/** The most operations in a spliced change. The search compares each field of the document with each operation. */
const MAX_IN_PLACE_OPS = 4

/** An entry of the actor table. */
interface ActorRow {
  readonly id: ActorId
  /** The offset of the entry. */
  readonly at: number
  /** The number of the actor's last change. */
  readonly seq: number
  /** The number of the actor's last operation. */
  readonly maxOp: number
}

/** The parts of a document before its fields: the table of actors (writers), and the heads (latest changes). */
export interface Preamble {
  readonly cursor: DocumentCursor
  readonly actors: readonly ActorRow[]
  /** The offset after the last actor. */
  readonly actorsEnd: number
  readonly heads: readonly Head[]
  /** The offset of the root's fields. */
  readonly fieldsAt: number
}

/** Reads the actors and heads of a trusted document, and leaves the cursor at its fields. */
export const readPreamble = (document: Uint8Array): Preamble => {
  const cursor = new DocumentCursor(document)
  // Allocated with its final length, because V8 reserves 17 slots for a growing array at the first push.
  const actors = new Array<ActorRow>(cursor.uint())
  for (let index = 0; index < actors.length; index++) {
    const at = cursor.at
    actors[index] = { id: cursor.hex(ACTOR_BYTES), at, seq: cursor.uint(), maxOp: cursor.uint() }
  }
  const actorsEnd = cursor.at
  const heads = new Array<Head>(cursor.uint())
  for (let index = 0; index < heads.length; index++)
    heads[index] = { actor: actors[cursor.uint()]!.id, seq: cursor.uint(), hash: cursor.hex(HASH_BYTES) }
  return { cursor, actors, actorsEnd, heads, fieldsAt: cursor.at }
}

const seqOf = (actors: readonly ActorRow[], actor: ActorId): number => actors.find(({ id }) => id === actor)?.seq ?? 0

/** Returns the highest number of any operation in the document. The next change begins after it. */
export const maxOpOf = (actors: readonly ActorRow[]): number => {
  let maxOp = 0
  for (const actor of actors) maxOp = Math.max(maxOp, actor.maxOp)
  return maxOp
}

/** Returns the new visible value of each field. Undefined if a sum may be inexact, which needs the general path. */
const newFieldValues = (
  { cursor }: Preamble,
  targets: readonly FieldTarget[],
  ops: readonly InPlaceOp[],
): ScalarAssignment[] | undefined => {
  const sets = new Array<ScalarAssignment>(targets.length)
  for (let index = 0; index < targets.length; index++) {
    const { found, fields, key } = targets[index]!
    const { action, value } = ops[index]!
    const newValue = action === 'set' ? value : countAfter(integerAt(cursor, found!), value)
    if (newValue === undefined) return undefined
    const { map } = fields!
    sets[index] = { path: map ? [...pathOf(cursor.bytes, map), key] : [key], value: newValue }
  }
  return sets
}

/** Adds the operation's id to each assignment of an array, because identity.ts identifies an array by that id. */
const withArrayIds = (sets: ScalarAssignment[], { actor, startOp }: Operations): ScalarAssignment[] => {
  for (let index = 0; index < sets.length; index++)
    if (isArrayScalar(sets[index]!.value)) sets[index] = { ...sets[index]!, id: { counter: startOp + index, actor } }
  return sets
}

/**
 * Applies the edits of a local write to an encoded document, and returns the new document and the change.
 * @param actorFor returns the actor of the change, given those of the document
 * @param timeAfter returns the time of the change, given the latest time in the document
 * @returns undefined if the edits or their fields need the general path, `mutate`
 */
export const spliceEdits = (
  document: Uint8Array,
  actorFor: (actors: readonly ActorId[]) => ActorId,
  edits: readonly Edit[],
  timeAfter?: MutateOptions['timeAfter'],
): SplicedEdits | undefined => {
  if (edits.length === 0 || edits.length > MAX_IN_PLACE_OPS) return undefined
  const preamble = readPreamble(document)
  const { cursor, actors } = preamble
  const targets = new Array<FieldTarget>(edits.length)
  for (let index = 0; index < edits.length; index++) {
    const edit = edits[index]!
    const isInPlaceEdit = edit.kind === 'set' ? !isContentMap(edit.value) : edit.kind === 'increment' && edit.by !== 0
    const path = keysOf(edit.path)
    if (!isInPlaceEdit || !path.every(isAscii)) return undefined
    const isArray = edit.kind === 'set' && isArrayScalar(edit.value)
    // A document that has converted many arrays to lists gets new arrays as lists at once, which only the general path
    // can write. A change without a time writes no lists.
    const mustBeList = isArray && timeAfter !== undefined && hasMaxConversions(actors.map(({ id }) => id))
    if (mustBeList) return undefined
    const action = edit.kind === 'set' ? 'set' : 'inc'
    targets[index] = targetOf(action, path[path.length - 1]!, (map) => isOnPath(cursor.bytes, map, path))
  }
  const startOp = maxOpOf(actors) + 1
  if (!findTargets(cursor, targets) || startOp + edits.length > MAX_COUNTER) return undefined
  const ops = new Array<InPlaceOp>(edits.length)
  for (let index = 0; index < edits.length; index++) {
    const op = opOf(targets[index]!, edits[index]!, actors)
    if (op === undefined) return undefined
    ops[index] = op
  }
  const sets = newFieldValues(preamble, targets, ops)
  if (sets === undefined) return undefined
  const change = { actor: actorFor(actors.map(({ id }) => id)), startOp, time: timeAfter?.(cursor.latestTime), ops }
  const patchesFor = (actorIndex: number) => patchesOf(cursor, targets, change, actorIndex)
  return spliceOps(preamble, change, patchesFor, withArrayIds(sets, change))
}

/** A change before its place in the history (`seq` and `deps`) is known. */
type Operations = Pick<Change, 'actor' | 'startOp' | 'time' | 'ops'>

/**
 * Writes a change's new bytes to {@link patchBytes}, and returns its patches, sorted by offset. It is a callback
 * because the bytes contain the author's index in the new table of actors.
 */
type PatchesFor = (actorIndex: number) => readonly Patch[]

/** Encodes operations as the change that follows all heads, and builds the document after it. */
export const spliceOps = (
  preamble: Preamble,
  { actor, startOp, time, ops }: Operations,
  patchesFor: PatchesFor,
  sets: readonly FieldAssignment[],
): SplicedEdits => {
  const { actors, heads } = preamble
  const seq = seqOf(actors, actor) + 1
  const change = { actor, seq, startOp, deps: heads.map(({ hash }) => hash), time, ops }
  const { bytes, hash } = encodeChange(change)
  const context = heads.map(({ actor: headActor, seq: headSeq }) => ({ actor: headActor, seq: headSeq }))
  return { document: splice(preamble, patchesFor, change, hash), sets, change: { bytes, context } }
}

/** Builds the operation for an edit. Returns undefined if the edit's object has been replaced since it was read. */
const opOf = ({ key, found, fields }: FieldTarget, edit: Edit, actors: readonly ActorRow[]): InPlaceOp | undefined => {
  const map = fields!.map
  const obj = map && { counter: map.counter, actor: actors[map.actor]!.id }
  if (edit.within && !(obj && edit.within(obj))) return undefined
  const pred = found ? [{ counter: found.counter, actor: actors[found.actor]!.id }] : NO_PREDS
  if (edit.kind === 'increment') return { action: 'inc', obj, key, value: edit.by, pred }
  return edit.kind === 'set' ? { action: 'set', obj, key, value: edit.value as Scalar, pred } : undefined
}

/**
 * Applies a peer's change to an encoded document.
 * @param change decoded, with valid values
 * @returns undefined if it needs the general path in fold.ts
 */
export const spliceChange = (
  document: Uint8Array,
  change: Change,
  hash: ChangeHash,
  context: ChangeContext,
): SplicedDocument | undefined => {
  const { ops } = change
  if (ops.length === 0 || ops.length > MAX_IN_PLACE_OPS || isConversion(change)) return undefined
  const preamble = readPreamble(document)
  const { cursor, actors } = preamble
  if (!followsAllHeads(preamble, change, context)) return undefined
  const targets: FieldTarget[] = []
  for (const op of ops) {
    const { action, key, obj } = op
    if ((action !== 'set' && action !== 'inc') || !isAscii(key) || isListOrWholeMarker(op.value)) return undefined
    const actor = obj && actors.findIndex(({ id }) => id === obj.actor)
    targets.push(targetOf(action, key, (map) => map?.counter === obj?.counter && map?.actor === actor))
  }
  if (!findTargets(cursor, targets)) return undefined
  // Each operation must overwrite exactly the field's current value. Otherwise, concurrent values would have to be
  // kept.
  for (const [index, { found }] of targets.entries()) {
    const { pred } = ops[index]!
    if (pred.length !== (found ? 1 : 0)) return undefined
    if (found && (pred[0]!.counter !== found.counter || pred[0]!.actor !== actors[found.actor]!.id)) return undefined
  }
  const sets = newFieldValues(preamble, targets, ops as readonly InPlaceOp[])
  const patchesFor = (actorIndex: number) => patchesOf(cursor, targets, change, actorIndex)
  return sets && { document: splice(preamble, patchesFor, change, hash), sets: withArrayIds(sets, change) }
}

/** True if the change directly follows everything that the document has seen. */
export const followsAllHeads = ({ actors, heads }: Preamble, change: Change, context: ChangeContext): boolean =>
  change.seq === seqOf(actors, change.actor) + 1 &&
  change.startOp === maxOpOf(actors) + 1 &&
  change.deps.length === heads.length &&
  change.deps.every((dep, index) => dep === heads[index]!.hash) &&
  context.every((dep) => seqOf(actors, dep.actor) >= dep.seq)

/**
 * Receives the new documents. Its blocks are large, so that even a session with tokens needs no allocation of its own.
 */
const documentWriter = new ByteWriter(8 * BLOCK_BYTES)
/**
 * Scratch space for the new bytes of the current splice, shared so that a write allocates no buffer. That is safe
 * because a splice is synchronous, and clears it first. Write to it only inside a {@link PatchesFor} callback, as
 * `list-change.ts` does.
 */
export const patchBytes = new ByteWriter(256)

/** Replaces the document's bytes `from`..`to` with the bytes `start`..`end` of `patchBytes`. */
export interface Patch {
  readonly from: number
  readonly to: number
  readonly start: number
  readonly end: number
}

/** Builds the document after a change that has seen all heads. */
export const splice = (preamble: Preamble, patchesFor: PatchesFor, change: Change, hash: ChangeHash): Uint8Array => {
  // A failed call may have left partial output.
  documentWriter.clear()
  patchBytes.clear()
  const { cursor, actors, actorsEnd } = preamble
  const { bytes } = cursor
  const maxOp = change.startOp + change.ops.length - 1
  const existingIndex = actors.findIndex(({ id }) => id === change.actor)
  const actorIndex = existingIndex < 0 ? actors.length : existingIndex
  // Copy the table of actors, with the author's row replaced or appended. The change becomes the only head.
  documentWriter.uint(existingIndex < 0 ? actors.length + 1 : actors.length)
  documentWriter.copy(bytes, actors[0]?.at ?? actorsEnd, actors[actorIndex]?.at ?? actorsEnd)
  documentWriter.hex(change.actor).uint(change.seq).uint(maxOp)
  if (existingIndex >= 0) documentWriter.copy(bytes, actors[actorIndex + 1]?.at ?? actorsEnd, actorsEnd)
  documentWriter.uint(1).uint(actorIndex).uint(change.seq).hex(hash)
  const patches = patchesFor(actorIndex)
  let from = preamble.fieldsAt
  for (const { from: until, to, start, end } of patches) {
    documentWriter.copy(bytes, from, until).part(patchBytes, start, end)
    from = to
  }
  return documentWriter.copy(bytes, from, bytes.length).take()
}

/**
 * Returns the patches for operations that set or increment fields, sorted by offset.
 * @param actorIndex the author's index in the table of actors
 */
const patchesOf = (
  cursor: DocumentCursor,
  targets: readonly FieldTarget[],
  { startOp, time, ops }: Operations,
  actorIndex: number,
): Patch[] => {
  const patches: Patch[] = []
  for (let index = 0; index < targets.length; index++) {
    const { key, found, fields } = targets[index]!
    const { action, value } = ops[index] as InPlaceOp
    const { countAt, firstAt, count, endAt } = fields!
    let start = patchBytes.length
    let from = found?.opsAt ?? endAt
    if (action === 'inc') from = patchIncrements(integerAt(cursor, found!), actorIndex, value)
    else {
      if (!found) {
        // A new field: raise the map's field count, and append the key with one operation at the end of the map.
        patchBytes.uint(count + 1)
        patches.push({ from: countAt, to: firstAt, start, end: patchBytes.length })
        start = patchBytes.length
        patchBytes.text(key).uint(1)
      }
      patchBytes.uint(actorIndex).uint(startOp + index)
      if (time) patchBytes.u8(TIME_PREFIX).uint(time)
      writeScalar(patchBytes, value)
      // The number of actors that have incremented the integer.
      if (isInteger(value)) patchBytes.uint(0)
    }
    patches.push({ from, to: found?.endAt ?? endAt, start, end: patchBytes.length })
  }
  return patches.length < 2 ? patches : patches.sort((a, b) => a.from - b.from)
}

/**
 * Writes an integer's increments, with a new one, to `patchBytes`. Returns the offset of the old ones in the document.
 */
const patchIncrements = ({ increments, incrementsAt }: EncodedInteger, actorIndex: number, by: number): number => {
  increments.set(actorIndex, (increments.get(actorIndex) ?? 0) + by)
  patchBytes.uint(increments.size)
  for (const [actor, sum] of increments) patchBytes.uint(actor).int(sum)
  return incrementsAt
}

// Finds the *targets* of a change, the fields that it sets or increments, in an encoded document (layout.ts). It also
// decides whether they can be changed in place. The code above, or `list-splice.ts`, then builds the new bytes.
//
// A document has no index, so the search is one pass over its bytes for all targets together. It compares keys as bytes
// and decodes none, which is why the fast paths take only keys in ASCII.

/** A map on the path to a field. `counter` and `actor` name the operation that created it. */
interface MapPosition {
  readonly counter: number
  /** The index of its actor in the table. */
  readonly actor: number
  /** The last operation of the change that created it. */
  readonly end: number
  readonly parent: MapPosition | undefined
  /** The offset of the key under which it is stored. */
  readonly keyAt: number
  readonly keyLength: number
  /** True if this map and all enclosing maps are the only values under their keys. */
  readonly hasNoRivals: boolean
  /** 1 for a map in the root. */
  readonly depth: number
  /** True if the map is a list. This is known only once its fields have been visited. */
  isList: boolean
}

/** Where the fields of a map are. A splice needs that to add a field. */
interface FieldsPosition {
  /** Undefined for the root. */
  readonly map: MapPosition | undefined
  /** The offset of the number of fields. */
  readonly countAt: number
  readonly count: number
  readonly firstAt: number
  readonly endAt: number
}

/** Where the operations of one field are. `actor`, `counter` and `type` describe the last of them. */
interface FieldPosition {
  readonly count: number
  readonly opsAt: number
  readonly endAt: number
  readonly actor: number
  readonly counter: number
  readonly type: number
}

/** The operations that can be applied to an encoded document. */
type InPlaceOp = Op & { action: 'set' | 'inc' }

/** A field to change. The search fills in `fields` for its map, and `found` if the field has a value. */
interface FieldTarget {
  readonly action: InPlaceOp['action']
  readonly key: string
  /** Returns true for the map that contains the field. */
  readonly isIn: (map: MapPosition | undefined) => boolean
  found: FieldPosition | undefined
  fields: FieldsPosition | undefined
}

/** Returns a target that has not been searched for yet. */
export const targetOf = (action: FieldTarget['action'], key: string, isIn: FieldTarget['isIn']): FieldTarget => ({
  action,
  key,
  isIn,
  found: undefined,
  fields: undefined,
})

/**
 * Finds the fields of all targets in one pass over a map and the maps in it, starting at the count of its fields. It
 * skips the elements of lists. Returns false if the session is stored as one value, which hides all fields.
 */
export const walkTargets = (cursor: DocumentCursor, targets: readonly FieldTarget[], map?: MapPosition): boolean => {
  const countAt = cursor.at
  const count = cursor.uint()
  const firstAt = cursor.at
  for (let remaining = count; remaining > 0; remaining--) if (!walkField(cursor, targets, map)) return false
  for (const target of targets) if (target.isIn(map)) target.fields = { map, countAt, count, firstAt, endAt: cursor.at }
  return true
}

/**
 * Visits one field and the maps in it, and records it in the targets that name it. Returns like {@link walkTargets}.
 */
const walkField = (cursor: DocumentCursor, targets: readonly FieldTarget[], map: MapPosition | undefined): boolean => {
  const keyLength = cursor.skipBytes()
  const keyAt = cursor.at - keyLength
  const count = cursor.uint()
  const opsAt = cursor.at
  let actor = 0
  let counter = 0
  let type = 0
  for (let remaining = count; remaining > 0; remaining--) {
    actor = cursor.uint()
    counter = cursor.uint()
    type = cursor.type()
    if (type === TYPE_CODE.bytes) {
      const tag = cursor.skipTagged()
      if (tag === TAG_WHOLE) return false
      if (tag === TAG_LIST && map) map.isList = true
    } else if (type === TYPE_CODE.map && !map?.isList) {
      const end = counter + cursor.enterMap()
      const hasNoRivals = count === 1 && map?.hasNoRivals !== false
      const depth = (map?.depth ?? 0) + 1
      const child = { counter, actor, end, parent: map, keyAt, keyLength, hasNoRivals, depth, isList: false }
      if (!walkTargets(cursor, targets, child)) return false
    } else cursor.skipValue(type)
  }
  for (const target of targets)
    if (keyEquals(cursor.bytes, keyAt, keyLength, target.key) && target.isIn(map))
      target.found = { count, opsAt, endAt: cursor.at, actor, counter, type }
  return true
}

/** Compares an encoded key with a text in ASCII, without decoding it. */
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
 * True if a target can be changed in place. That needs all of the following:
 * - Its map is outside any list, and neither it nor a map around it has a concurrent value.
 * - The field has at most one value, which is not a map.
 * - An increment finds an integer.
 * - A set overwrites no value that the map was created with. Only the general path records such values (live.ts).
 */
const canChangeInPlace = ({ action, found, fields }: FieldTarget): boolean => {
  if (fields === undefined) return false
  const { map } = fields
  if (map && !map.hasNoRivals) return false
  for (let ancestor = map; ancestor; ancestor = ancestor.parent) if (ancestor.isList) return false
  if (found === undefined) return action === 'set'
  if (found.count !== 1 || found.type === TYPE_CODE.map) return false
  if (action === 'inc') return found.type === TYPE_CODE.integer
  const isInitialOp = map && map.actor === found.actor && found.counter > map.counter && found.counter <= map.end
  return !isInitialOp
}

/** True if all targets are different fields. Two patches of one field would overlap. */
const areDistinct = (targets: readonly FieldTarget[]): boolean =>
  targets.every(({ key, fields }, index) =>
    targets.every((other, at) => at >= index || other.key !== key || other.fields !== fields),
  )

/** An integer in an encoded document. */
interface EncodedInteger {
  /** The value that was set. */
  readonly value: number
  /** The offset of the increments. */
  readonly incrementsAt: number
  /** The sum of each actor's increments, by its index in the table. */
  readonly increments: Map<number, number>
}

/** Reads the integer in a field, with its increments. */
const integerAt = (cursor: DocumentCursor, { opsAt }: FieldPosition): EncodedInteger => {
  cursor.at = opsAt
  cursor.enterOp()
  const value = cursor.int()
  const incrementsAt = cursor.at
  const increments = new Map<number, number>()
  for (let count = cursor.uint(); count > 0; count--) increments.set(cursor.uint(), cursor.int())
  return { value, incrementsAt, increments }
}

/** Returns the value of an integer after an increment, or undefined if an intermediate sum may be inexact. */
const countAfter = ({ value, increments }: EncodedInteger, by: number): number | undefined => {
  let count = value + by
  let magnitude = Math.abs(value) + Math.abs(by)
  for (const sum of increments.values()) {
    count += sum
    magnitude += Math.abs(sum)
  }
  return magnitude <= Number.MAX_SAFE_INTEGER ? count : undefined
}

/** True if `map` is the one that directly contains the field with this path. Undefined stands for the root. */
export const isOnPath = (bytes: Uint8Array, map: MapPosition | undefined, path: readonly string[]): boolean => {
  if ((map?.depth ?? 0) !== path.length - 1) return false
  for (let ancestor = map; ancestor; ancestor = ancestor.parent)
    if (!keyEquals(bytes, ancestor.keyAt, ancestor.keyLength, path[ancestor.depth - 1]!)) return false
  return true
}

/** Returns the keys that lead from the root to a map. */
const pathOf = (bytes: Uint8Array, map: MapPosition | undefined): string[] => {
  const path: string[] = []
  const text = asBuffer(bytes)
  for (let at = map; at; at = at.parent) path.unshift(text.toString('utf8', at.keyAt, at.keyAt + at.keyLength))
  return path
}

/**
 * Finds the fields of the targets. Returns true if all of them can be changed in place. At most one may be new, so that
 * a field count is patched only once.
 */
const findTargets = (cursor: DocumentCursor, targets: readonly FieldTarget[]): boolean =>
  walkTargets(cursor, targets) &&
  targets.every(canChangeInPlace) &&
  (targets.length === 1 || (targets.filter(({ found }) => !found).length <= 1 && areDistinct(targets)))
