/** Tells a gap in LevelDB's log, which loses rows, from the traces of a crash or a power cut. */
import { cpSync, existsSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { levelEngine } from '@sojourn/store'
import { expect, it } from 'vitest'
import { emptyPlace } from '#support/stores/encrypted.js'
import { rowsAt } from '#support/stores/rot.js'
import { mountSmall } from '#support/stores/small-disk.js'
import { STATE_KEY } from '../../src/records/row.js'

const small = mountSmall(4 * 2 ** 20)

/** Returns a store as a kill leaves it. Its log has two batches, the state row, and three unsynced batches. */
const killedStore = async () => {
  const running = await emptyPlace()
  const location = await emptyPlace()
  const { rows, close } = await levelEngine.open(running)
  const name = readdirSync(rowsAt(running)).find((each) => each.endsWith('.log'))!
  const starts: number[] = []
  for (const key of [1, 2, STATE_KEY[0]!, 3, 4, 5]) {
    starts.push(statSync(join(rowsAt(running), name)).size)
    await rows.write([{ type: 'put', key: Uint8Array.of(key), value: Buffer.alloc(70_000, 1) }], false)
  }
  cpSync(rowsAt(running), rowsAt(location), { recursive: true })
  await close()
  return { location, name, starts, log: join(rowsAt(location), name) }
}

const lossAt = async (location: string) => {
  const { rowLoss, close } = await levelEngine.open(location)
  await close()
  return rowLoss
}

it.each([0, 1])('a zeroed sector in synced batch %i is a loss, and the log is kept', async (batch) => {
  const { location, name, starts, log } = await killedStore()
  const damaged = readFileSync(log).fill(0, starts[batch], starts[batch]! + 512)
  writeFileSync(log, damaged)
  expect((await lossAt(location))?.cause).toBe('log')
  expect(readFileSync(join(rowsAt(location), 'lost', `${name}.damaged`)).equals(damaged)).toBe(true)
  ;(await lossAt(location))!.forget()
  expect(await lossAt(location)).toBeUndefined()
})

it.skipIf(small === undefined)('a damaged log is kept on a disk that has no room for a copy', async () => {
  const { location, log } = await killedStore()
  writeFileSync(log, readFileSync(log).fill(0, 0, 512))
  const crowded = join(small!.directory, 'eu')
  cpSync(location, crowded, { recursive: true })
  // The log has 103 pages, and LevelDB makes a table of it.
  small!.fill(150)
  expect((await lossAt(crowded))?.cause).toBe('log')
  expect(readdirSync(join(rowsAt(crowded), 'lost'))).toHaveLength(1)
})

it.each(['deleted', 'emptied'])('it is a loss if the older of two logs is %s', async (damage) => {
  const { location, log } = await killedStore()
  // A copy of the store writes the next log.
  const copy = await emptyPlace()
  cpSync(location, copy, { recursive: true })
  const { rows, close } = await levelEngine.open(copy)
  await rows.write([{ type: 'put', key: STATE_KEY, value: Uint8Array.of(1) }], true)
  const newer = readdirSync(rowsAt(copy)).find((name) => name.endsWith('.log'))!
  cpSync(join(rowsAt(copy), newer), join(rowsAt(location), newer))
  await close()
  if (damage === 'deleted') rmSync(log)
  else writeFileSync(log, '')
  expect((await lossAt(location))?.cause).toBe('log')
})

it.each<[string, (bytes: Buffer, unsyncedAt: number) => Buffer]>([
  ['nothing', (bytes) => bytes],
  ['a torn header', (bytes, at) => bytes.subarray(0, at + 3)],
  ['a torn batch', (bytes, at) => bytes.subarray(0, at + 40_000)],
  ['zeros at the end', (bytes, at) => bytes.fill(0, at + 100)],
  ['a hole among unsynced batches', (bytes, at) => bytes.fill(0, at + 100, at + 4_196)],
])('a power cut that leaves %s is no loss', async (_, cut) => {
  const { location, starts, log } = await killedStore()
  writeFileSync(log, cut(readFileSync(log), starts[3]!))
  expect(await lossAt(location)).toBeUndefined()
  expect(existsSync(join(rowsAt(location), 'lost'))).toBe(false)
})
