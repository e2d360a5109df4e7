/** Encodes the document of a new session, and the hash of its only change, directly from the data. */
import { BLOCK_BYTES, ByteWriter } from './bytes.js'
import { Allowance } from './document/allowance.js'
import { hashOfCreation } from './document/change.js'
import { type DiffOptions, editsFor } from './document/diff.js'
import { type FieldList, listFields } from './document/field-list.js'
import { EMPTY_FOLD } from './document/fold.js'
import { mutate } from './document/mutate.js'
import { type ActorId, isInteger } from './document/op.js'
import { checkTop } from './document/value.js'
import { SCALAR, TIMED, writeDocument, writeScalar } from './document-codec.js'

export type CreationOptions = Pick<DiffOptions, 'maxDepth' | 'maxBytes' | 'maxKeyBytes' | 'atomic' | 'merge'>

const out = new ByteWriter(BLOCK_BYTES)

/**
 * Returns a document with a single change by `actor` that sets the data, identical to the result of `mutate`.
 * @param time makes it a document of format 2, for a session that another region may create at the same time
 * @throws INVALID_DATA, SESSION_TOO_LARGE
 */
export const createDocument = (data: unknown, actor: ActorId, options: CreationOptions, time?: number): Uint8Array => {
  if (time && options.merge) return withLists(data, actor, options, time)
  const { maxDepth, maxBytes, maxKeyBytes, atomic } = options
  const allowance = maxBytes === undefined ? undefined : new Allowance(maxBytes, () => 0)
  const fields: FieldList = { keys: [], values: [], sizes: [], maps: [] }
  const size = listFields(checkTop(data), '', maxDepth - 1, { maxDepth, maxKeyBytes, atomic, allowance }, fields)
  // A failed encoding may have left a part of its output.
  out.clear()
  const count = fields.keys.length
  // Without a change, there are no actors and heads.
  if (count === 0) return out.u8(0).u8(0).u8(0).take()
  const hash = hashOfCreation(actor, fields, time)
  out.u8(1).hex(actor).u8(1).uint(count)
  out.u8(1).u8(0).u8(1).hex(hash)
  out.uint(size)
  for (let index = 0; index < count; index++) writeField(fields, index, time)
  return out.take()
}

/** Writes the arrays in `merge` as lists, which join those of a concurrent creation. */
const withLists = (data: unknown, actor: ActorId, options: CreationOptions, time: number): Uint8Array => {
  const writing = { timeAfter: () => time, maxKeyBytes: options.maxKeyBytes }
  const fold = mutate(EMPTY_FOLD, actor, editsFor(data, options), writing)?.fold ?? EMPTY_FOLD
  out.clear()
  writeDocument(out, fold)
  return out.take()
}

/** Writes a field with its only operation, by the only actor. The fields of a map follow it, as in the list. */
const writeField = ({ keys, values, sizes, maps }: FieldList, index: number, time: number | undefined): void => {
  const counter = index + 1
  out.text(keys[index]!).u8(1).u8(0).uint(counter)
  if (time && maps[index] === null) out.u8(TIMED).uint(time)
  const size = sizes[index]!
  // A fresh map, of which nothing is overwritten.
  if (size >= 0)
    out
      .u8(SCALAR.map)
      .u8(1)
      .uint(keys.length - counter)
      .u8(0)
      .uint(size)
  else {
    const value = values[index]!
    writeScalar(out, value)
    // No additions.
    if (isInteger(value)) out.u8(0)
  }
}
