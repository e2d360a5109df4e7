/**
 * An index of each shard's row keys, which scans need because an Ignite cache can be iterated neither by prefix nor in
 * order. The keys are hashed into lists, and each list is one cache value.
 */

import type { RowWrite } from '@sojourn/core/internal'
import { hashCode } from './binary.js'
import type { ReadValues, ValueChanges } from './values.js'

/** Lists per shard; must be a power of two. Adding or deleting a row rewrites only the list that its key hashes to. */
const LISTS_PER_SHARD = 1_024

const listKey = (shard: number, list: number) => `${shard}/list/${list}`
const decodeKeyList = (list: Buffer | undefined): string[] => list?.toString().split(' ') ?? []

/** Adds the list updates for these row writes to a transaction's changes. */
export const updateKeyLists = async (
  read: ReadValues,
  changes: ValueChanges,
  shard: number,
  rows: readonly RowWrite[],
): Promise<void> => {
  const groups = [...Map.groupBy(rows, ({ key }) => listKey(shard, hashCode(key.toHex()) & (LISTS_PER_SHARD - 1)))]
  const lists = await read(groups.map(([name]) => name))
  for (const [index, [name, writes]] of groups.entries()) {
    const keys = new Set(decodeKeyList(lists[index]))
    // Leave the list alone if the writes neither add nor remove a key.
    if (writes.every(({ type, key }) => keys.has(key.toHex()) === (type === 'put'))) continue
    for (const { type, key } of writes) keys[type === 'put' ? 'add' : 'delete'](key.toHex())
    changes.set(name, keys.size > 0 ? Buffer.from([...keys].join(' ')) : undefined)
  }
}

/** Returns the keys of all rows of a shard, sorted and in hexadecimal. */
export const readRowKeys = async (read: ReadValues, shard: number): Promise<string[]> =>
  (await read(Array.from({ length: LISTS_PER_SHARD }, (_, list) => listKey(shard, list)))).flatMap(decodeKeyList).sort()
