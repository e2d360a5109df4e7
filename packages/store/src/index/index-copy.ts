/**
 * Saves the in-memory index to rows at a clean close, so that the next opening need not read all records to rebuild it.
 */
import type { Rows, RowWrite } from '@sojourn/core/internal'
import { indexRowKey, verifyChecksum, withChecksum } from '../records/row.js'
import type { SessionIndex } from './session-index.js'

/** Writes the copy, and returns its number of rows for the store's state. @throws STORE_FAILED */
export const writeIndexCopy = async (rows: Rows, index: SessionIndex): Promise<number> => {
  let count = 0
  for (const part of index.dump()) {
    const key = indexRowKey(count++)
    await rows.write([{ type: 'put', key, value: withChecksum(key, part) }], false)
  }
  return count
}

/** Loads the index from a copy. Returns false if a row is missing or corrupt; then the index must be rebuilt. */
export const readIndexCopy = async (rows: Rows, index: SessionIndex, count: number): Promise<boolean> => {
  index.reserve(count)
  for (let part = 0; part < count; part++) {
    const key = indexRowKey(part)
    const row = await rows.get(key)
    const body = row && verifyChecksum(key, row)
    if (body === undefined) return false
    index.load(body, part === 0)
  }
  return true
}

/** Returns the writes that delete an outdated copy. */
export const indexCopyDeletions = (count: number): RowWrite[] =>
  Array.from({ length: count }, (_, part) => ({ type: 'del', key: indexRowKey(part) }))
