/**
 * Orders the records of a split directory for a scan that may take them in any order, such as a backup.
 *
 * In the order of their keys, the bodies are scattered. If they exceed the page cache, the system reads far more around
 * each body than the body itself, and has dropped that again when the scan needs it. In the order of their positions,
 * each part of the files is read once. Until then, each key with a body takes 17 bytes.
 */
import { ByteWriter, type SessionKey } from '@sojourn/core/internal'
import { keyOfRecordRow, RECORD_KEY_BYTES, recordRowKey } from '../records/row.js'
import type { SplitRows } from './split-rows.js'

/** The bodies in this many positions are a group. They take about 2 MB at most, so their order does not matter. */
const POSITIONS_PER_GROUP = 256

/** Yields each key once: first those without a body, and then the others in groups of neighbours. */
export const inDiskOrder = async function* (
  rows: Pick<SplitRows, 'positionsOf'>,
  batches: Iterable<readonly SessionKey[]>,
): AsyncIterable<readonly SessionKey[]> {
  const groups = new Map<number, ByteWriter>()
  for (const keys of batches) {
    const rowKeys = keys.map(recordRowKey)
    const positions = await rows.positionsOf(rowKeys)
    for (const [index, position] of positions.entries()) {
      if (position === undefined) continue
      const number = Math.floor(position / POSITIONS_PER_GROUP)
      groups.getOrInsertComputed(number, () => new ByteWriter()).raw(rowKeys[index]!)
    }
    const others = keys.filter((_, index) => positions[index] === undefined)
    if (others.length > 0) yield others
  }
  for (const [, group] of [...groups].sort(([a], [b]) => a - b)) {
    const rowKeys = group.finish()
    const keyAt = (index: number) => keyOfRecordRow(rowKeys.subarray(index * RECORD_KEY_BYTES))
    yield Array.from({ length: rowKeys.length / RECORD_KEY_BYTES }, (_, index) => keyAt(index))
  }
}
