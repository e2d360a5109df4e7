/**
 * Passes data from the process that closes a store to the next one that opens it, but only if the store is provably
 * unchanged and is not a copy. The replica uses it to reuse its actors safely.
 */
import type { FeedId, RowWrite, Storage } from '@sojourn/core/internal'
import { ByteReader, ByteWriter } from '@sojourn/core/internal'
import type { SessionIndex } from '../index/session-index.js'
import { HANDOVER_KEY, verifyChecksum, withChecksum } from '../records/row.js'
import type { Recovered } from './recovery.js'

/**
 * Identifies the final state of a store by its files (`place`), its last feed, the end of its journal, and the
 * sum of its records.
 */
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
  return [{ type: 'put', key: HANDOVER_KEY, value: withChecksum(HANDOVER_KEY, body) }]
}

/**
 * Returns the previous process's data once, after deleting it from the disk. Undefined if the store was not closed, is
 * a copy, or has lost data. Call it after the recovery and before the first entry.
 */
export const consumeHandover = async (
  storage: Storage,
  index: SessionIndex,
  { incarnation, corrupt, lostEntries, isStateLost }: Recovered,
): Promise<Uint8Array | undefined> => {
  const row = await storage.rows.get(HANDOVER_KEY)
  if (row === undefined) return undefined
  await storage.rows.write([{ type: 'del', key: HANDOVER_KEY }], true)
  const body = verifyChecksum(HANDOVER_KEY, row)
  if (body === undefined || incarnation === undefined || isStateLost || lostEntries + corrupt.length > 0)
    return undefined
  const from = new ByteReader(body, 'STORE_CORRUPT')
  const fingerprint = fingerprintOf(storage, index, incarnation.actor, storage.journal.head)
  const isUnchanged = Buffer.compare(from.bytes(from.left), fingerprint) === 0
  return isUnchanged ? from.raw(from.left) : undefined
}
