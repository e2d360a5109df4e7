/**
 * Reads the rows that every opening needs in one request. The parts of a store ask for them one after the other, which
 * would take a dozen round trips to a database, while the calls of a shard that is being handed over wait.
 */
import type { Rows, Storage } from '@sojourn/core/internal'
import { type CompleteStorage, completeStorage, withOverrides } from '../engines/complete.js'
import {
  DATA_KEY_ROWS,
  ERASED_KEY,
  FORMAT_KEY,
  HANDOVER_KEY,
  indexRowKey,
  MEMO_KEYS,
  READERS_KEY,
  STATE_KEY,
  UNVERIFIED_KEY,
  WRITE_IDS_KEY,
} from '../records/row.js'

const OPENING_KEYS = [
  ...DATA_KEY_ROWS,
  ...Object.values(MEMO_KEYS),
  ...[STATE_KEY, FORMAT_KEY, WRITE_IDS_KEY, READERS_KEY, UNVERIFIED_KEY, indexRowKey(0), HANDOVER_KEY, ERASED_KEY],
]
const MAX_KEY_BYTES = Math.max(...OPENING_KEYS.map(({ length }) => length))

/**
 * @internal Returns a storage that answers the first read of each of those rows from memory, unless it was written since.
 * @example const engine = { open: () => withOpeningRows(storage) }
 */
export const withOpeningRows = async (original: Storage): Promise<CompleteStorage> => {
  const storage = completeStorage(original)
  const { rows } = storage
  const unread = new Map(
    await Promise.all(OPENING_KEYS.map(async (key) => [key.join(), { value: await rows.get(key) }] as const)),
  )
  const take = (key: Uint8Array) => {
    if (key.length > MAX_KEY_BYTES) return undefined
    const row = unread.get(key.join())
    unread.delete(key.join())
    return row
  }
  const get: Rows['get'] = (key) => {
    const row = take(key)
    return row ? row.value : rows.get(key)
  }
  const write: Rows['write'] = (writes, sync) => {
    for (const { key } of writes) take(key)
    return rows.write(writes, sync)
  }
  return withOverrides(storage, {}, { get, write })
}
