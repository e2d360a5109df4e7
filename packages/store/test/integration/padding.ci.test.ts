/** Padding works only if LevelDB ends its tables and buffers where we expect, so this file uses the real one. */
import { randomBytes } from 'node:crypto'
import { type Clock, DEFAULT_LIMITS, type RowWrite } from '@sojourn/core/internal'
import { expect, it } from 'vitest'
import { emptyPlace } from '#support/stores/encrypted.js'
import { Sweeper } from '../../src/bodies/sweeper.js'
import type { CompleteStorage } from '../../src/engines/complete.js'
import { openLevel, TABLE_BYTES } from '../../src/engines/level-opening.js'
import { LevelRows } from '../../src/engines/level-rows.js'
import { checkedWrite, recordRowKey } from '../../src/records/row.js'

const MB = 1024 * 1024
const BUFFER_BYTES = 16 * MB
const ROW_BYTES = 4_500

const newRows = (count: number, bytes: number): RowWrite[] =>
  Array.from({ length: count }, () =>
    checkedWrite(recordRowKey(randomBytes(16).toString('hex')), Buffer.alloc(bytes, 1)),
  )

/** Opens a directory whose small rows have made the write buffer grow. */
const openGrown = async (location: string, freeBytes: number) => {
  const level = await LevelRows.open(location)
  await level.write(newRows(40_000, 700), false)
  await level.compact()
  level.limitBuffer(BUFFER_BYTES)
  await level.write(newRows(1, 700), false)
  const rows = {
    get: (key: Uint8Array) => level.get(key),
    write: (writes: readonly RowWrite[], sync: boolean) => level.write(writes, sync),
    local: { ...level.local, freeBytes: () => freeBytes },
  }
  const storage = { rows, journal: { readsAnytime: true }, close: () => level.close() } as unknown as CompleteStorage
  const failed = (error: unknown) => expect.unreachable(String(error))
  const options = { clock: {} as Clock, limits: DEFAULT_LIMITS, isSplit: false, layout: () => 'split' as const, failed }
  return (await Sweeper.open(storage, options))!
}

/** Writes new large rows until there is this much padding, or for three buffers. Returns their bytes. */
const logIn = async (sweeper: Sweeper, paddings: number): Promise<number> => {
  const figures = () => sweeper.figures ?? { liveBytes: 0, deadBytes: 0 }
  while (Math.round(figures().deadBytes / TABLE_BYTES) < paddings && figures().liveBytes < 3 * BUFFER_BYTES)
    await sweeper.storage.rows.write(newRows(100, ROW_BYTES), false)
  return figures().liveBytes
}

it('padding ends each write buffer, so that no table has both bodies and other rows', async () => {
  const location = await emptyPlace()
  const sweeper = await openGrown(location, 1e12)
  const bytes = await logIn(sweeper, 2)
  await sweeper.storage.close()
  expect(bytes / 2).toBeGreaterThan(BUFFER_BYTES - 2 * TABLE_BYTES)
  expect(bytes / 2).toBeLessThan(BUFFER_BYTES)

  const level = await openLevel(location, BUFFER_BYTES)
  await level.compactRange(Uint8Array.of(0), Uint8Array.of(0xff), { keyEncoding: 'view' })
  const tables = level.getProperty('leveldb.sstables').split('\n')
  await level.close()
  const withBodies = tables.filter((table) => /^ \d+:\d+\['b/.test(table))
  expect(withBodies.length).toBeGreaterThan(10)
  expect(withBodies.filter((table) => !table.includes(" .. 'b"))).toEqual([])
})

it('a disk with little free space gets no padding', async () => {
  const sweeper = await openGrown(await emptyPlace(), 4 * MB)
  await logIn(sweeper, 1)
  await sweeper.storage.close()
  expect(sweeper.figures?.deadBytes).toBe(0)
})
