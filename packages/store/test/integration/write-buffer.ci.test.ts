/** Tests how LevelDB's write buffer is sized. */
import { cpSync, readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import type { RowWrite } from '@sojourn/core/internal'
import { openRegion } from '@sojourn/region'
import { levelEngine } from '@sojourn/store'
import { Level } from 'level'
import { expect, onTestFinished, test, vi } from 'vitest'
import { emptyPlace, ringOf } from '#support/stores/encrypted.js'
import { mountSmall } from '#support/stores/small-disk.js'
import { nextBufferBytes, rewrittenBytesIn } from '../../src/engines/write-buffer.js'

const KB = 1024
const MB = 1024 * KB
const small = mountSmall(32 * MB)

/** LevelDB's newest log has the content of its write buffer. */
const bufferedIn = (location: string): number => {
  const logs = readdirSync(join(location, 'rows')).filter((name) => name.endsWith('.log'))
  return statSync(join(location, 'rows', logs.sort().at(-1)!)).size
}

test.each([
  { current: 8, rows: 24, max: 160, next: 8 },
  { current: 8, rows: 25, max: 160, next: 16 },
  { current: 8, rows: 400, max: 160, next: 160 },
  { current: 160, rows: 40_000, max: 160, next: 160 },
  { current: 64, rows: 90, max: 160, next: 64 },
  { current: 64, rows: 40, max: 160, next: 16 },
  { current: 64, rows: 400, max: 40, next: 40 },
  { current: 8, rows: 0, max: 1, next: 1 },
])('a write buffer of $current MB becomes $next MB with $rows MB of rows and a limit of $max MB', (sizes) => {
  expect(nextBufferBytes(sizes.current * MB, sizes.rows * MB, sizes.max * MB)).toBe(sizes.next * MB)
})

test('the rows that the write buffer grows with leave out bodies, and level 0', () => {
  const table = (bytes: number, key: string) => ` 7:${bytes}['${key}' @ 1 : 1 .. 'w' @ 2 : 1]`
  const listingOf = (...levels: string[][]) =>
    levels.flatMap((tables, level) => [`--- level ${level} ---`, ...tables]).join('\n')
  const whole = [table(20, 'f'), table(30, 'r')]
  expect(rewrittenBytesIn(listingOf([table(900, 'r')], [table(40, 'r')], whole))).toBe(50)
  expect(rewrittenBytesIn(listingOf([], [], [table(1_000, 'b'), ...whole]))).toBe(200)
})

test('[STORE-4] the write buffer grows with the rows while reads continue, and a crash loses no buffered row', async () => {
  const [location, crashed] = [await emptyPlace(), await emptyPlace()]
  const storage = await levelEngine.open(location)
  const { rows } = storage
  const keyOf = (number: number) => Uint8Array.of(0x72, number)
  const put = (number: number, fill: number): RowWrite[] => [
    { type: 'put', key: keyOf(number), value: Buffer.alloc(MB, fill) },
  ]
  try {
    for (let number = 0; number < 52; number++) await rows.write(put(number, 1), false)
    await rows.compact!()

    rows.limitBuffer!(160 * MB)
    let isGrown = false
    const growing = rows.write(put(0, 2), false).finally(() => {
      isGrown = true
    })
    for (; !isGrown; await new Promise(setImmediate)) expect((await rows.get(keyOf(51)))?.[0]).toBe(1)
    await growing
    for (let number = 1; number < 26; number++) await rows.write(put(number, 2), false)
    expect(bufferedIn(location)).toBeGreaterThan(26 * MB)
    cpSync(join(location, 'rows'), join(crashed, 'rows'), { recursive: true })
  } finally {
    await storage.close()
  }
  expect(bufferedIn(location)).toBe(0)

  const next = await levelEngine.open(crashed)
  try {
    for (let number = 0; number < 52; number++)
      expect((await next.rows.get(keyOf(number)))?.[0]).toBe(number < 26 ? 2 : 1)
  } finally {
    await next.close()
  }
})

test.each([
  { hasBodies: true, isDoubled: true },
  { hasBodies: false, isDoubled: false },
])('lent memory raises the limit of the write buffer only beside bodies: %j', async (layout) => {
  const location = await emptyPlace()
  const storage = await levelEngine.open(location)
  const { rows } = storage
  const put = (prefix: number, number: number) =>
    rows.write([{ type: 'put', key: Uint8Array.of(prefix, number), value: Buffer.alloc(MB) }], false)
  try {
    for (let number = 0; number < 26; number++) await put(0x72, number)
    if (layout.hasBodies) await put(0x62, 0)
    await rows.compact!()
    rows.lendToBuffer!(8 * MB)
    rows.limitBuffer!(8 * MB)
    for (let number = 0; number < 4; number++) await put(0x72, number)
    const more: RowWrite = { type: 'put', key: Uint8Array.of(0x72), value: Buffer.alloc(6 * MB) }
    expect(rows.local!.buffer!.isNearlyFullWith([more])).toBe(!layout.isDoubled)
  } finally {
    await storage.close()
  }
})

test.runIf(small)('the write buffer keeps its size if its flush takes the space for reopening', async () => {
  const { rows, close } = await levelEngine.open(join(small!.directory, 'store'))
  onTestFinished(close)
  const flush = vi
    .spyOn(Level.prototype as unknown as { compactRange(): Promise<void> }, 'compactRange')
    .mockImplementationOnce(async () => small!.fill(16))
  onTestFinished(() => flush.mockRestore())
  const key = Uint8Array.of(1)
  rows.limitBuffer!(64 * KB)
  await rows.write([{ type: 'put', key, value: Uint8Array.of(7) }], false)
  expect(flush).toHaveBeenCalledOnce()
  expect((await rows.get(key))?.[0]).toBe(7)
})

test('maxWriteBufferBytes is applied to LevelDB, also in an encrypted store', async () => {
  const location = await emptyPlace()
  const limits = { maxWriteBufferBytes: 64 * KB, checkpointBytes: 1, checkpointRows: 1 }
  await using region = await openRegion({ region: 'eu', location, limits, encryption: ringOf('a') })
  while (region.status().shards[0]!.replica!.store.checkpoints.rows < 16)
    await region.create({ pad: 'x'.repeat(32 * KB) })
  expect(bufferedIn(location)).toBeLessThan(4 * 64 * KB)
})
