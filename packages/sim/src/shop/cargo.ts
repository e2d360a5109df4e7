/**
 * Classifies the change that a frame between two replicas carries, so that the demo page can draw it as a dot on a
 * link.
 */
import { decodeChange, decodeItem, type Item } from '@sojourn/core/internal'
import { decodeMessage } from '@sojourn/wire'
import { PRODUCTS, type Product } from './clicks.js'

/** The content of a frame: a cart line, for example. A whole `session` is sent after a login or in a catch-up. */
export type Cargo = Product | 'logout' | 'renewal' | 'confirmation' | 'session'

/** Limits for decoding a change. They are enough for the change of one click. */
const DECODE_LIMITS = { maxOps: 16, maxPreds: 16, maxDeps: 1_024 }

const cargoOfItem = (item: Item): Cargo => {
  if (item.type === 'lease') return 'renewal'
  if (item.type !== 'changes') return item.type === 'end' ? 'logout' : 'session'
  const ops = item.changes.flatMap(({ bytes }) => decodeChange(bytes, DECODE_LIMITS).change.ops)
  return PRODUCTS.find((product) => ops.some((op) => op.action === 'set' && op.value === product)) ?? 'session'
}

/** Returns the content of a frame; undefined for handshakes, heartbeats and acknowledgements. */
export const cargoOfFrame = (frame: Uint8Array): Cargo | undefined => {
  const message = decodeMessage(frame, frame.length)
  if (message.type === 'records' && message.records.length > 0) return 'session'
  const item = message.type === 'segment' ? message.items.at(-1) : undefined
  return item && cargoOfItem(decodeItem(item))
}
