/**
 * The part of a record that holds the order of its keys (document/order): the time of the write that last changed the
 * order, and then the order. The time is big endian and comes first. So the later write has the larger bytes, and wins
 * like any other optional part.
 */

import { textOfBytes } from '../../base/encoding/bytes.js'
import { type KeyOrder, keyOrderOf, SORTED } from '../document/order/key-order.js'
import { type RecordParts, type UnknownParts, withPart } from './record.js'

const ORDER_TAG = 12
const TIME_BYTES = 6
type Parts = Pick<RecordParts, 'others'>

export const orderPartOf = ({ others }: Parts): Uint8Array | undefined => others?.get(ORDER_TAG)

/** Returns the order of a record's keys. Without this part, they are sorted. */
export const orderOf = (record: Parts): KeyOrder => {
  const part = orderPartOf(record)
  if (part === undefined) return SORTED
  return ordersByParts.get(record.others!) ?? keyOrderOf(textOfBytes(part, TIME_BYTES))
}

/** The parts that {@link partsOfCreation} has made. They live as long as their order is in use. */
const partsByOrder = new WeakMap<KeyOrder, UnknownParts>()
const ordersByParts = new WeakMap<UnknownParts, KeyOrder>()

/**
 * Returns the optional parts of a new session. Their time is 0, so that the order of any write wins, also over a
 * creation in another region. All sessions with this order can therefore share them, in memory and in caches of hashes.
 */
export const partsOfCreation = (order: KeyOrder): UnknownParts => {
  const shared = partsByOrder.get(order)
  if (shared) return shared
  const parts = withPart(undefined, ORDER_TAG, orderPartAfter(undefined, order, 0))
  partsByOrder.set(order, parts)
  ordersByParts.set(parts, order)
  return parts
}

/** Replaces decoded parts with the equal ones that sessions share, if there are such. */
export const sharedParts = (others: UnknownParts | undefined): UnknownParts | undefined => {
  const part = others?.size === 1 && !ordersByParts.has(others) ? others.get(ORDER_TAG) : undefined
  return part && part.length > TIME_BYTES && timeIn(part) === 0 ? partsOfCreation(orderOf({ others })) : others
}

const timeIn = (part: Uint8Array): number => {
  let time = 0
  for (let at = 0; at < TIME_BYTES; at++) time = time * 256 + (part[at] ?? 0)
  return time
}

/** Encodes an order that is written at `now`, and that wins over the part `previous` even if this clock is slow. */
export const orderPartAfter = (previous: Uint8Array | undefined, { text }: KeyOrder, now: number): Uint8Array => {
  const part = new Uint8Array(TIME_BYTES + text.length)
  let time = Math.min(MAX_ORDER_TIME, Math.max(Math.floor(now), previous ? timeIn(previous) + 1 : 0))
  for (let at = TIME_BYTES - 1; at >= 0; at--) {
    part[at] = time % 256
    time = Math.floor(time / 256)
  }
  for (let at = 0; at < text.length; at++) part[TIME_BYTES + at] = text.charCodeAt(at)
  return part
}

/** Merges an order into a record's parts. Returns the same parts if theirs is the later one. */
export const joinOrderPart = (others: UnknownParts | undefined, part: Uint8Array): UnknownParts => {
  const existing = others?.get(ORDER_TAG)
  return existing && Buffer.compare(existing, part) >= 0 ? others! : withPart(others, ORDER_TAG, part)
}

/** Returns the bytes from which a client reads a session's data: the document, and then its order, without the time. */
export const documentWithOrder = (document: Uint8Array, record: Parts): Uint8Array => {
  const part = orderPartOf(record)
  return part ? Buffer.concat([document, part.subarray(TIME_BYTES)]) : document
}

const MAX_ORDER_TIME = 2 ** (8 * TIME_BYTES) - 1
