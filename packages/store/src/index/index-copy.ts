/** Saves the in-memory index to rows at a clean close, so that the next opening need not scan all records. */
import type { Rows, RowWrite } from '@sojourn/core/internal'
import { indexRowKey, verifyChecksum, withChecksum } from '../records/row.js'
import type { SessionIndex } from './session-index.js'

/** Saves the index, and returns the number of its rows, which the state row must record. @throws STORE_FAILED */
export const saveIndex = async (rows: Rows, index: SessionIndex): Promise<number> => {
  let count = 0
  for (const part of index.dump()) {
    const key = indexRowKey(count++)
    await rows.write([{ type: 'put', key, value: withChecksum(key, part) }], false)
  }
  return count
}

/** Loads the saved index. Returns false if a row is missing or corrupt; then the index must be rebuilt. */
export const loadSavedIndex = async (rows: Rows, index: SessionIndex, count: number): Promise<boolean> => {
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

/** Returns the writes that delete the saved index. */
export const savedIndexDeletions = (count: number): RowWrite[] =>
  Array.from({ length: count }, (_, part) => ({ type: 'del', key: indexRowKey(part) }))
