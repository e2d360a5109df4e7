/**
 * An item is one commit as it is written to the journal and sent to other regions: either a whole record, or a delta
 * with changes, a renewal or an end. This file encodes and decodes items. A renewal of the idle deadline has the type
 * `lease`.
 */

import { ByteReader, ByteWriter } from '../../base/encoding/bytes.js'
import { ACTOR_BYTES } from '../document/automerge/op.js'
import type { ChangeDelta } from '../document/mutate.js'
import { readEnd, readIdleDeadline, writeEnd, writeIdleDeadline, writeRecord } from './codec.js'
import type { End, IdleDeadline } from './lifetime.js'
import type { SessionRecord } from './record.js'
import { KEY_BYTES, type SessionKey } from './session-id.js'

/** Each change comes with its context, the changes that it builds on, so that a receiver can detect a gap. */
export type Item =
  | { readonly type: 'record'; readonly key: SessionKey; readonly record: Uint8Array }
  | {
      readonly type: 'changes'
      readonly key: SessionKey
      readonly changes: readonly ChangeDelta[]
      readonly idle: IdleDeadline | undefined
      /** The record's part for the order of keys (codec.ts), if the write has changed that. */
      readonly order?: Uint8Array
    }
  | { readonly type: 'lease'; readonly key: SessionKey; readonly idle: IdleDeadline }
  | { readonly type: 'end'; readonly key: SessionKey; readonly end: End }

const TYPES = ['record', 'changes', 'lease', 'end'] as const
const MAX_CHANGES = 64
const MAX_CONTEXT_ENTRIES = 1_024

/** A smaller change is always within a receiver's limits for operations, predecessors and dependencies. */
const SMALL_CHANGE_BYTES = 16_384

/**
 * True if the item is within the limits of receivers. Otherwise, the caller sends the whole record.
 * @param isAccepted returns true if a receiver accepts the encoded change
 */
export const fitsReceiver = (item: Item, isAccepted: (change: Uint8Array) => boolean): boolean =>
  item.type !== 'changes' ||
  (item.changes.length <= MAX_CHANGES &&
    item.changes.every(
      ({ bytes, context }) =>
        context.length + countOrderEntries(item.order) <= MAX_CONTEXT_ENTRIES &&
        (bytes.length < SMALL_CHANGE_BYTES || isAccepted(bytes)),
    ))

/**
 * An order of keys travels in the context of the first change, cut into pieces of an actor's size, each with the change
 * number 0. Every document includes "0 changes" of any actor, so these entries ask for nothing.
 * The last piece is filled up with bytes that give their own number, from 1 to 16.
 */
const countOrderEntries = (order: Uint8Array | undefined): number =>
  order ? Math.floor(order.length / ACTOR_BYTES) + 1 : 0

const writeOrderEntries = (out: ByteWriter, order: Uint8Array): void => {
  const padded = new Uint8Array(countOrderEntries(order) * ACTOR_BYTES)
  padded.fill(padded.length - order.length).set(order)
  for (let at = 0; at < padded.length; at += ACTOR_BYTES) out.copy(padded, at, at + ACTOR_BYTES).uint(0)
}

/** Takes the order out of the context of an item's first change. Returns undefined if it has none. */
const takeOrderEntries = (reader: ByteReader, context: ContextEntry[]): Uint8Array | undefined => {
  const pieces = context.splice(context.findLastIndex(({ seq }) => seq > 0) + 1)
  if (pieces.length === 0) return undefined
  const padded = Buffer.from(pieces.map(({ actor }) => actor).join(''), 'hex')
  const padding = padded.at(-1)!
  if (padding === 0 || padding > ACTOR_BYTES || padded.subarray(-padding).some((byte) => byte !== padding))
    reader.fail('an order of keys is malformed')
  return new Uint8Array(padded.subarray(0, -padding))
}

type ContextEntry = ChangeDelta['context'][number]

const writer = new ByteWriter(1024)

export const encodeItem = (item: Item): Uint8Array => writeItem(writer, item).finish()

/** Replaces the content of a writer with an item. */
export const writeItem = (out: ByteWriter, item: Item): ByteWriter => {
  // A failed call may have left partial output.
  out.clear()
  out.u8(TYPES.indexOf(item.type)).hex(item.key)
  if (item.type === 'record') return out.bytes(item.record)
  if (item.type === 'lease') return writeIdleDeadline(out, item.idle)
  if (item.type === 'end') return writeEnd(out, item.end)
  out.uint(item.changes.length)
  let { order } = item
  for (const { bytes, context } of item.changes) {
    out.bytes(bytes).uint(context.length + countOrderEntries(order))
    for (const { actor, seq } of context) out.hex(actor).uint(seq)
    if (order) writeOrderEntries(out, order)
    order = undefined
  }
  return item.idle ? writeIdleDeadline(out.u8(1), item.idle) : out.u8(0)
}

/** Encodes a whole record as an item. `encoded` is a view of the record in it. @param document see `encodeRecord` */
export const encodeRecordItem = (
  key: SessionKey,
  record: SessionRecord,
  document: Uint8Array | undefined,
): { readonly item: Uint8Array; readonly encoded: Uint8Array } => {
  writer.clear()
  const length = writeRecord(writer.u8(TYPES.indexOf('record')).hex(key), record, document)
  const item = writer.finish()
  return { item, encoded: item.subarray(item.length - length) }
}

/** The key of an encoded item, without decoding the rest. */
export const keyOfItem = (bytes: Uint8Array): SessionKey =>
  Buffer.from(bytes.buffer, bytes.byteOffset + 1, KEY_BYTES).toString('hex')

/** True if an encoded item is a whole record, and no delta. */
export const isRecordItem = (bytes: Uint8Array): boolean => TYPES[bytes[0]!] === 'record'

/** Decodes an item. Its byte strings are views of `bytes`. @throws FRAME_INVALID */
export const decodeItem = (bytes: Uint8Array): Item => {
  const reader = new ByteReader(bytes, 'FRAME_INVALID')
  const type = TYPES[reader.u8()] ?? reader.fail('an unknown type')
  const key = reader.hex(KEY_BYTES)
  const item = readBody(reader, type, key)
  reader.end()
  return item
}

const readBody = (reader: ByteReader, type: Item['type'], key: SessionKey): Item => {
  if (type === 'record') return { type, key, record: reader.bytes(reader.left) }
  if (type === 'lease') return { type, key, idle: readIdleDeadline(reader) }
  if (type === 'end') return { type, key, end: readEnd(reader) }
  const changes: ReturnType<typeof readChange>[] = []
  for (let count = reader.uint(Math.min(MAX_CHANGES, reader.left)); count > 0; count--) changes.push(readChange(reader))
  const order = changes[0] && takeOrderEntries(reader, changes[0].context)
  const item = { type, key, changes, idle: reader.flag() ? readIdleDeadline(reader) : undefined }
  return order ? { ...item, order } : item
}

const readChange = (reader: ByteReader): ChangeDelta & { readonly context: ContextEntry[] } => {
  const bytes = reader.bytes(reader.left)
  const context: ContextEntry[] = []
  for (let count = reader.uint(Math.min(MAX_CONTEXT_ENTRIES, reader.left)); count > 0; count--)
    context.push({ actor: reader.hex(ACTOR_BYTES), seq: reader.uint() })
  return { bytes, context }
}
