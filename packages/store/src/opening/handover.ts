/**
 * Passes data from the process that closes a store to the next one that opens it, but only if the store is provably
 * unchanged and is not a clone. The replica passes on its *actors* (the author ids of its changes) this way: reusing
 * them keeps records small, but after a rollback or in a clone, two different changes would get the same id.
 *
 * The replica's *handoff state* needs no such proof, so every engine passes it on. It comes first in the row, after a
 * zero byte, which tells such a row from one that begins with the fingerprint.
 */
import type { FeedId, RowWrite, Storage } from '@sojourn/core/internal'
import { ByteReader, ByteWriter } from '@sojourn/core/internal'
import type { SessionIndex } from '../index/session-index.js'
import { checkedWrite, HANDOVER_KEY, verifyChecksum } from '../records/row.js'
import type { RecoveryResult } from './recovery.js'

export interface Handover {
  /** The data that needs an unchanged store. */
  readonly bytes?: Uint8Array | undefined
  readonly handoffState?: string | undefined
}

const WITH_HANDOFF_STATE = 0

/** Identifies a store's final state: its files (`place`), last feed, journal head, and the digest of its records. */
const fingerprintOf = (
  { place }: Storage,
  { rootDigest, size }: SessionIndex,
  feed: FeedId,
  head: number,
): Uint8Array =>
  new ByteWriter()
    .text(place ?? '')
    .hex(feed)
    .uint(head)
    .uint(size)
    .uint(rootDigest.high)
    .uint(rootDigest.low)
    .finish()

/**
 * Returns the write that stores a handover. It leaves out `bytes` if the engine cannot distinguish a store from its
 * clone.
 * @param head this process's last entry. If another owner appends more, the data becomes invalid
 */
export const handoverWrites = (
  storage: Storage,
  index: SessionIndex,
  feed: FeedId,
  head: number,
  { bytes, handoffState }: Handover,
): RowWrite[] => {
  const writer = new ByteWriter()
  if (handoffState !== undefined) writer.u8(WITH_HANDOFF_STATE).text(handoffState)
  if (storage.place !== undefined && bytes) writer.bytes(fingerprintOf(storage, index, feed, head)).raw(bytes)
  const body = writer.finish()
  return body.length > 0 ? [checkedWrite(HANDOVER_KEY, body)] : []
}

/**
 * Returns the previous process's data once, after deleting it from the disk. It is empty if the store was not closed
 * cleanly, or has lost data. Call it after the recovery and before the first append.
 */
export const consumeHandover = async (
  storage: Storage,
  index: SessionIndex,
  { incarnation, corrupt, lostEntries, isStateLost, rowLoss }: RecoveryResult,
): Promise<Handover> => {
  const row = await storage.rows.get(HANDOVER_KEY)
  if (row === undefined) return {}
  await storage.rows.write([{ type: 'del', key: HANDOVER_KEY }], true)
  const body = verifyChecksum(HANDOVER_KEY, row)
  const hasLostData = isStateLost || rowLoss !== undefined || lostEntries + corrupt.length > 0
  if (body === undefined || incarnation === undefined || hasLostData) return {}
  const reader = new ByteReader(body, 'STORE_CORRUPT')
  const hasHandoffState = body[0] === WITH_HANDOFF_STATE
  if (hasHandoffState) reader.skip(1)
  const handoffState = hasHandoffState ? reader.text(reader.left) : undefined
  const fingerprint = fingerprintOf(storage, index, incarnation.actor, storage.journal.head)
  const isUnchanged = reader.left > 0 && Buffer.compare(reader.bytes(reader.left), fingerprint) === 0
  return { handoffState, bytes: isUnchanged ? reader.raw(reader.left) : undefined }
}
