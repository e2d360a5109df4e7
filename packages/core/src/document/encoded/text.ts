/**
 * The fastest write path: replaces the string in a top-level field of an encoded document, as every Redis `SET` does.
 * It writes the change and the new document into one buffer in a single pass. Both are byte for byte what splice.ts
 * would produce.
 */
import { hash } from 'node:crypto'
import { BLOCK_BYTES } from '../../encoding/bytes.js'
import { nibble } from '../../encoding/hex.js'
import { CHUNK_HEADER, UNHASHED_BYTES } from '../automerge/change.js'
import { type ActorId, NO_TIME } from '../automerge/op.js'
import {
  ACTION,
  COLUMNS,
  INSERT,
  KEY,
  MAX_COUNTER,
  ONE_VALUE,
  PRED_ACTOR,
  PRED_COUNT,
  PRED_COUNTER,
  SET,
  STR,
  VALUE_META,
  VALUE_RAW,
} from '../automerge/operation-columns.js'
import type { Edit } from '../edit.js'
import type { MutateOptions } from '../mutate.js'
import { keysOf } from '../pointer.js'
import { DocumentCursor, type FieldPosition, type MapPosition } from './cursor.js'
import { ACTOR_BYTES, HASH_BYTES, SCALAR, TIME_PREFIX } from './layout.js'
import type { SplicedEdits } from './splice.js'
import { findTargets, isAscii, targetOf } from './targets.js'

/** An upper bound on the bytes that a change and a document need besides the key, the text and the old document. */
const OVERHEAD_BYTES = 384
/** Larger writes take the next slower path, because they would waste much of a block. */
const MAX_BYTES = BLOCK_BYTES / 2
/** Up to this length, a loop is faster than a native call. */
const MAX_LOOP_BYTES = 48

/** Results are views into a shared block of memory, which is replaced when it is full. */
let memory = new ArrayBuffer(0)
let block = new Uint8Array(memory)
let blockAsBuffer = Buffer.from(memory)
let usedBytes = 0

const reserve = (count: number): void => {
  if (usedBytes + count <= block.length) return
  memory = new ArrayBuffer(BLOCK_BYTES)
  block = new Uint8Array(memory)
  blockAsBuffer = Buffer.from(memory)
  usedBytes = 0
}

// Each `put` function writes at an offset, and returns the offset after its output.

/** Writes a non-negative safe integer as LEB128. @param bound 0x40 for signed LEB128, which needs a sign bit */
const putInteger = (out: Uint8Array, start: number, value: number, bound = 0x80): number => {
  let at = start
  let rest = value
  for (; rest >= bound; rest = Math.floor(rest / 0x80)) out[at++] = rest | 0x80
  out[at] = rest
  return at + 1
}

const putPair = (out: Uint8Array, at: number, first: number, second: number): number => {
  out[at] = first
  out[at + 1] = second
  return at + 2
}

const putRange = (out: Uint8Array, at: number, bytes: Uint8Array, from: number, until: number): number => {
  if (until - from > 4 * MAX_LOOP_BYTES) out.set(bytes.subarray(from, until), at)
  else for (let index = from; index < until; index++) out[at + index - from] = bytes[index]!
  return at + until - from
}

const putHex = (out: Uint8Array, at: number, hex: string): number => {
  for (let digit = 0; digit < hex.length; digit += 2)
    out[at + (digit >> 1)] = (nibble(hex.charCodeAt(digit)) << 4) | nibble(hex.charCodeAt(digit + 1))
  return at + (hex.length >> 1)
}

/** @param size the length of the text in UTF-8 bytes */
const putText = (out: Uint8Array, at: number, text: string, size: number): number => {
  if (size !== text.length || size > MAX_LOOP_BYTES)
    blockAsBuffer.write(text, at, size, size === text.length ? 'latin1' : 'utf8')
  else for (let index = 0; index < size; index++) out[at + index] = text.charCodeAt(index)
  return at + size
}

const integerSize = (value: number, bound = 0x80): number => {
  let size = 1
  for (let rest = value; rest >= bound; rest = Math.floor(rest / 0x80)) size++
  return size
}

/** The operation to write, and the offsets in the document that it needs. */
interface Assignment {
  readonly document: Uint8Array
  /** The field, with the operation that is overwritten. */
  readonly found: FieldPosition
  readonly text: string
  /** The length of the text in UTF-8 bytes. */
  readonly size: number
  readonly actors: readonly ActorId[]
  /** The offset of each row in the table of actors, and of the table's end. */
  readonly rows: readonly number[]
  /** The offset of the fields, which is where the only head ends. */
  readonly fieldsAt: number
  readonly actor: ActorId
  /** The author's index in the table; its length for a new actor. */
  readonly actorIndex: number
  readonly seq: number
  readonly counter: number
  readonly time: number
}

const isRoot = (map: MapPosition | undefined): boolean => map === undefined

/** Like `spliceEdits`, but only for a text that overwrites a top-level scalar in a document with a single head. */
export const spliceText = (
  document: Uint8Array,
  actorFor: (actors: readonly ActorId[]) => ActorId,
  edit: Edit,
  timeAfter?: MutateOptions['timeAfter'],
): SplicedEdits | undefined => {
  if (edit.kind !== 'set' || typeof edit.value !== 'string' || edit.within) return undefined
  const { value: text } = edit
  const path = keysOf(edit.path)
  if (path.length !== 1 || !isAscii(path[0]!)) return undefined
  const size = text.length <= MAX_LOOP_BYTES && isAscii(text) ? text.length : Buffer.byteLength(text)
  const neededBytes = OVERHEAD_BYTES + path[0]!.length + 2 * size + document.length
  if (neededBytes > MAX_BYTES) return undefined
  const cursor = new DocumentCursor(document)
  // Read the table of actors (id, seq, maxOp). The new operation's number follows the highest one.
  const actors = new Array<ActorId>(cursor.uint())
  const rows = new Array<number>(actors.length + 1)
  let counter = 1
  for (let index = 0; index < actors.length; index++) {
    rows[index] = cursor.at
    actors[index] = cursor.hex(ACTOR_BYTES)
    cursor.uint()
    counter = Math.max(counter, cursor.uint() + 1)
  }
  rows[actors.length] = cursor.at
  if (cursor.uint() !== 1 || counter >= MAX_COUNTER) return undefined
  const head = { actor: actors[cursor.uint()]!, seq: cursor.uint() }
  const fieldsAt = cursor.at + HASH_BYTES
  cursor.at = fieldsAt
  const target = targetOf('set', path[0]!, isRoot)
  if (!findTargets(cursor, [target]) || target.found === undefined) return undefined
  const actor = actorFor(actors)
  const existingIndex = actors.indexOf(actor)
  const actorIndex = existingIndex < 0 ? actors.length : existingIndex
  cursor.at = rows[actorIndex]! + ACTOR_BYTES
  const seq = existingIndex < 0 ? 1 : cursor.uint() + 1
  const time = timeAfter?.(cursor.latestTime) ?? NO_TIME
  const { found } = target
  const assignment = { document, found, text, size, actors, rows, fieldsAt, actor, actorIndex, seq, counter, time }
  reserve(neededBytes)
  const { bytes, digest } = finishChunk(writeChange(assignment))
  return {
    document: writeDocument(assignment, digest),
    sets: [{ path, value: text }],
    change: { bytes, context: [head] },
  }
}

/** The space reserved before a chunk's content: its header, and a length of up to three bytes. */
const CONTENT_AT = CHUNK_HEADER.length + 3

/** Writes the content of the chunk as change.ts and operations.ts do, and returns its end. */
const writeChange = (assignment: Assignment): number => {
  const { document, found, text, size, rows, fieldsAt, actor, actorIndex, seq, counter, time } = assignment
  const out = block
  const otherActorCount = found.actor === actorIndex ? 0 : 1
  const meta = size * 16 + STR
  // One dependency (the document's head), the author, its sequence number, and the number of the operation.
  let at = putInteger(out, usedBytes + CONTENT_AT, 1)
  at = putRange(out, at, document, fieldsAt - HASH_BYTES, fieldsAt)
  at = putHex(out, putInteger(out, at, ACTOR_BYTES), actor)
  at = putInteger(out, putInteger(out, at, seq), counter)
  // The time, an empty message, and the actor of the overwritten operation unless that is the author.
  at = putPair(out, putInteger(out, at, time, 0x40), 0, otherActorCount)
  const otherAt = rows[found.actor]!
  if (otherActorCount > 0)
    at = putRange(out, putInteger(out, at, ACTOR_BYTES), document, otherAt, otherAt + ACTOR_BYTES)

  // The number of columns, then the id and length of each. A top-level field has no object columns.
  at = putPair(out, at, COLUMNS.length - (size > 0 ? 2 : 3), KEY)
  at = putInteger(out, at, 1 + integerSize(found.keyLength) + found.keyLength)
  at = putPair(out, putPair(out, at, INSERT, 1), ACTION, 2)
  at = putPair(out, at, VALUE_META, 1 + integerSize(meta))
  if (size > 0) at = putInteger(out, putInteger(out, at, VALUE_RAW), size)
  at = putPair(out, putPair(out, at, PRED_COUNT, 2), PRED_ACTOR, 2)
  at = putPair(out, at, PRED_COUNTER, 1 + integerSize(found.counter, 0x40))

  // The content of the columns, in the same order. Each has one value.
  at = putInteger(out, putInteger(out, at, ONE_VALUE), found.keyLength)
  at = putRange(out, at, document, found.keyAt, found.keyAt + found.keyLength)
  at = putPair(out, putInteger(out, at, 1), ONE_VALUE, SET)
  at = putInteger(out, putInteger(out, at, ONE_VALUE), meta)
  at = putText(out, at, text, size)
  at = putPair(out, putPair(out, at, ONE_VALUE, 1), ONE_VALUE, otherActorCount)
  return putInteger(out, putInteger(out, at, ONE_VALUE), found.counter, 0x40)
}

/** Writes the header and the checksum in front of the chunk's content. */
const finishChunk = (end: number): { readonly bytes: Uint8Array; readonly digest: string } => {
  const out = block
  const length = end - usedBytes - CONTENT_AT
  const start = usedBytes + CONTENT_AT - integerSize(length) - CHUNK_HEADER.length
  putInteger(out, putRange(out, start, CHUNK_HEADER, 0, CHUNK_HEADER.length), length)
  const digest = hash('sha256', new Uint8Array(memory, start + UNHASHED_BYTES, end - start - UNHASHED_BYTES), 'hex')
  putHex(out, start + UNHASHED_BYTES / 2, digest.slice(0, UNHASHED_BYTES))
  usedBytes = end
  return { bytes: new Uint8Array(memory, start, end - start), digest }
}

/** Writes the new document: the actors with the author's row updated, the new head, and the patched fields. */
const writeDocument = (assignment: Assignment, digest: string): Uint8Array => {
  const { document, found, text, size, actors, rows, fieldsAt, actor, actorIndex, seq, counter, time } = assignment
  const out = block
  const start = usedBytes
  let at = putInteger(out, start, Math.max(actors.length, actorIndex + 1))
  at = putHex(out, putRange(out, at, document, rows[0]!, rows[actorIndex]!), actor)
  at = putInteger(out, putInteger(out, at, seq), counter)
  if (actorIndex < actors.length) at = putRange(out, at, document, rows[actorIndex + 1]!, rows[actors.length]!)
  at = putInteger(out, putInteger(out, at, 1), actorIndex)
  at = putHex(out, putInteger(out, at, seq), digest)
  at = putRange(out, at, document, fieldsAt, found.opsAt)
  at = putInteger(out, putInteger(out, at, actorIndex), counter)
  if (time > 0) {
    out[at] = TIME_PREFIX
    at = putInteger(out, at + 1, time)
  }
  at = putInteger(out, putInteger(out, at, SCALAR.text), size)
  at = putText(out, at, text, size)
  usedBytes = putRange(out, at, document, found.endAt, document.length)
  return new Uint8Array(memory, start, usedBytes - start)
}
