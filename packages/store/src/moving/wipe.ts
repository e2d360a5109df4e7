/**
 * Deletes the sessions of a shard that is no longer needed after a move. It keeps the move marker, and the data keys
 * that are needed to read it.
 */
import { ByteReader, ByteWriter, type RowWrite, type Storage } from '@sojourn/core/internal'
import { isDataKeyRow, STATE_KEY } from '../records/row.js'

/**
 * Returns the keys of the rows to delete, packed into chunks. All are read first, because no scan may follow a write
 * (ADR 13). Packed, they take a fifth of the memory of an index.
 */
export const keysToWipe = async ({ rows }: Storage, checkWanted: () => void): Promise<Uint8Array[]> => {
  const chunks: Uint8Array[] = []
  for await (const chunk of rows.scan()) {
    checkWanted()
    const writer = new ByteWriter()
    for (const [key] of chunk) if (!isDataKeyRow(key) && Buffer.compare(key, STATE_KEY) !== 0) writer.bytes(key)
    if (writer.length > 0) chunks.push(writer.finish())
  }
  return chunks
}

/**
 * Deletes the rows and the journal of a shard.
 * @example await wipe(await storage.open(3), () => {})
 * @param checkWanted throws if the work is no longer wanted
 * @throws STORE_FAILED, STORE_FENCED
 */
export const wipe = async (storage: Storage, checkWanted: () => void, keys?: readonly Uint8Array[]): Promise<void> => {
  const { journal, rows } = storage
  for (const chunk of keys ?? (await keysToWipe(storage, checkWanted))) {
    checkWanted()
    const writes: RowWrite[] = []
    for (const reader = new ByteReader(chunk, 'STORE_CORRUPT'); reader.left > 0;)
      writes.push({ type: 'del', key: reader.bytes(reader.left) })
    await rows.write(writes, false)
  }
  await rows.write([], true)
  await journal.drop(journal.head)
}
