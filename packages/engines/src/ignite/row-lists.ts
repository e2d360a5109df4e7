/** Lists the keys of a shard's rows, because a cache can be scanned neither by prefix nor in order. */
import type { RowWrite } from '@sojourn/core/internal'
import { hex } from '../shared/bytes.js'
import { groupBy } from '../shared/group-by.js'
import { hashCode } from './binary.js'
import type { ReadValues, ValueChanges } from './values.js'

/** A power of two. A new or deleted row rewrites the one list that its hash names. */
const LISTS = 1_024

const listOf = (shard: number, list: number) => `${shard}/list/${list}`
const keysIn = (list: Buffer | undefined): string[] => list?.toString().split(' ') ?? []

export const updateLists = async (
  read: ReadValues,
  changes: ValueChanges,
  shard: number,
  rows: readonly RowWrite[],
): Promise<void> => {
  const groups = [...groupBy(rows, ({ key }) => listOf(shard, hashCode(hex(key)) & (LISTS - 1)))]
  const lists = await read(groups.map(([name]) => name))
  for (const [at, [name, some]] of groups.entries()) {
    const keys = new Set(keysIn(lists[at]))
    if (some.every(({ type, key }) => keys.has(hex(key)) === (type === 'put'))) continue
    for (const { type, key } of some) keys[type === 'put' ? 'add' : 'delete'](hex(key))
    changes.set(name, keys.size > 0 ? Buffer.from([...keys].join(' ')) : undefined)
  }
}

/** The keys of all rows, in order and in hexadecimal. */
export const listedKeys = async (read: ReadValues, shard: number): Promise<string[]> =>
  (await read(Array.from({ length: LISTS }, (_, list) => listOf(shard, list)))).flatMap(keysIn).sort()
