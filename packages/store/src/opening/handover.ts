/**
 * Passes data from the process that closes a store to the next one that opens it, but only if the store is provably
 * unchanged and is not a copy. The replica passes on its *actors* (the author ids of its changes) this way: reusing
 * them keeps records small, but after a rollback or in a copy, two different changes would get the same id.
 */
import type { FeedId, RowWrite, Storage } from '@sojourn/core/internal'
import { ByteReader, ByteWriter } from '@sojourn/core/internal'
import type { SessionIndex } from '../index/session-index.js'
import { checkedWrite, HANDOVER_KEY, verifyChecksum } from '../records/row.js'
import type { RecoveryResult } from './recovery.js'

/** Identifies a store's final state: its files (`place`), last feed, journal head, and the digest of its records. */
const fingerprintOf = ({ place }: Storage, { sum, size }: SessionIndex, feed: FeedId, head: number): Uint8Array =>
  new ByteWriter()
    .text(place ?? '')
    .hex(feed)
    .uint(head)
    .uint(size)
    .uint(sum.high)
    .uint(sum.low)
    .finish()

/**
 * Returns the write that stores `bytes`, or none if the engine cannot distinguish a store from its copy.
 * @param head this process's last entry. If another owner appends more, the data becomes invalid
 */
export const handoverWrites = (
  storage: Storage,
  index: SessionIndex,
  feed: FeedId,
  head: number,
  bytes?: Uint8Array,
): RowWrite[] => {
  if (storage.place === undefined || bytes === undefined) return []
  const body = new ByteWriter()
    .bytes(fingerprintOf(storage, index, feed, head))
    .raw(bytes)
    .finish()
  return [checkedWrite(HANDOVER_KEY, body)]
}

/**
 * Returns the previous process's data once, after deleting it from the disk. Undefined if the store was not closed
 * cleanly, is a copy, or has lost data. Call it after the recovery and before the first append.
 */
export const consumeHandover = async (
  storage: Storage,
  index: SessionIndex,
  { incarnation, corrupt, lostEntries, isStateLost }: RecoveryResult,
): Promise<Uint8Array | undefined> => {
  const row = await storage.rows.get(HANDOVER_KEY)
  if (row === undefined) return undefined
  await storage.rows.write([{ type: 'del', key: HANDOVER_KEY }], true)
  const body = verifyChecksum(HANDOVER_KEY, row)
  if (body === undefined || incarnation === undefined || isStateLost || lostEntries + corrupt.length > 0)
    return undefined
  const reader = new ByteReader(body, 'STORE_CORRUPT')
  const fingerprint = fingerprintOf(storage, index, incarnation.actor, storage.journal.head)
  const isUnchanged = Buffer.compare(reader.bytes(reader.left), fingerprint) === 0
  return isUnchanged ? reader.raw(reader.left) : undefined
}
