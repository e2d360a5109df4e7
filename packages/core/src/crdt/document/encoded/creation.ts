/**
 * The fast path for new sessions: encodes a document (layout.ts) directly from the caller's data.
 *
 * The general path would compute edits against an empty document, apply them in memory, and encode the result. A new
 * document needs none of that, because it has one actor, one change, and no concurrent values. That change is still
 * encoded in Automerge's format, but only to get its hash.
 */

import { BLOCK_BYTES, ByteWriter } from '../../../base/encoding/bytes.js'
import { encodeChange } from '../automerge/change.js'
import type { ActorId } from '../automerge/op.js'
import { type DiffOptions, editsFor } from '../diff.js'
import { EMPTY_FOLD } from '../fold.js'
import { NOTHING_OVERWRITTEN } from '../live.js'
import { mutate } from '../mutate.js'
import type { PointerSet } from '../pointer.js'
import { Allowance, appendOps, type ContentMap, checkTopLevel, contentOf, isContentMap, isInteger } from '../value.js'
import { writeDocument, writeMapHeader, writeScalar } from './codec.js'
import { TIME_PREFIX } from './layout.js'

export type CreationOptions = Pick<DiffOptions, 'maxDepth' | 'maxBytes' | 'maxKeyBytes' | 'atomic' | 'merge'>

/** Shared by all calls, so that a creation allocates no buffer. */
const writer = new ByteWriter(BLOCK_BYTES)

/**
 * Returns a document with a single change by `actor` that sets the data, identical to the result of `mutate`.
 * @param time the change's time, which settles concurrent creations of the same session
 * @throws INVALID_DATA, SESSION_TOO_LARGE
 */
export const createDocument = (data: unknown, actor: ActorId, options: CreationOptions, time?: number): Uint8Array => {
  if (time && options.merge) return createWithLists(data, actor, options, time)
  const { maxDepth, maxBytes, maxKeyBytes, atomic } = options
  const allowance = maxBytes === undefined ? undefined : new Allowance(maxBytes, () => 0)
  const content = contentOf(checkTopLevel(data), '', {
    maxDepth,
    maxKeyBytes,
    atomic: withoutRoot(atomic),
    allowance,
  }) as ContentMap
  // A failed call may have left partial output.
  writer.clear()
  // An empty document: no actors, no heads, no fields.
  if (content.size === 0) return writer.u8(0).u8(0).u8(0).take()
  const ops = appendOps([], content, undefined, actor, 1)
  const { hash } = encodeChange({ actor, seq: 1, startOp: 1, deps: [], time, ops })
  // One actor (id, seq 1, last operation), then one head (actor 0, seq 1, hash).
  writer.u8(1).hex(actor).u8(1).uint(ops.length)
  writer.u8(1).u8(0).u8(1).hex(hash)
  writeFields(content, 0, ops.length, time)
  return writer.take()
}

/** Removes the root from `atomic`, because a new session is always written field by field. */
const withoutRoot = (atomic: PointerSet | undefined): PointerSet | undefined =>
  atomic?.has('') ? { has: (path) => path !== '' && atomic.has(path) } : atomic

/**
 * Creates a document by the general path. Only that writes the arrays in `merge` as lists, whose elements merge with
 * those of a concurrent creation.
 */
const createWithLists = (data: unknown, actor: ActorId, options: CreationOptions, time: number): Uint8Array => {
  const mutateOptions = { timeAfter: () => time, maxKeyBytes: options.maxKeyBytes }
  const fold = mutate(EMPTY_FOLD, actor, editsFor(data, options), mutateOptions)?.fold ?? EMPTY_FOLD
  writer.clear()
  return writeDocument(writer, fold).take()
}

/**
 * Writes the fields of a map, with their operations numbered as in {@link appendOps}. Returns the last number.
 * @param previousCounter the number of the operation before the first field's
 * @param end the number of the last operation of the whole change
 * @param time given only for the root, because the fields of a nested map inherit its time
 */
const writeFields = (map: ContentMap, previousCounter: number, end: number, time?: number): number => {
  let counter = previousCounter
  writer.uint(map.size)
  for (const [key, value] of map) {
    // The key, then one operation, by actor 0.
    writer.text(key).u8(1).u8(0).uint(++counter)
    if (time) writer.u8(TIME_PREFIX).uint(time)
    if (isContentMap(value)) {
      writeMapHeader(writer, /* isFresh */ true, end - counter, NOTHING_OVERWRITTEN)
      counter = writeFields(value, counter, end)
    } else {
      writeScalar(writer, value)
      // The number of actors that have incremented the integer.
      if (isInteger(value)) writer.u8(0)
    }
  }
  return counter
}
