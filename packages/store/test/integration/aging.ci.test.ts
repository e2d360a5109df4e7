/** The costs of a store that runs for a long time: LevelDB's manifest, and the threads of its compactions. */
import { appendFileSync, renameSync } from 'node:fs'
import { join } from 'node:path'
import { deferred, type RowWrite } from '@sojourn/core/internal'
import { levelEngine } from '@sojourn/store'
import { Level } from 'level'
import { afterEach, expect, it, vi } from 'vitest'
import { emptyPlace } from '#support/stores/encrypted.js'
import { rowsAt } from '#support/stores/rot.js'
import { manifestBytesIn, manifestIn } from '../../src/engines/level-manifest.js'

const KB = 1024
const MB = 1024 * KB

afterEach(() => void vi.restoreAllMocks())

/** The manifest has the first and last key of each table, so one long key weighs as much as thousands of tables. */
const longKey = (bytes: number) => Buffer.alloc(bytes, 'x')
const put = (key: Uint8Array, value = 0): RowWrite[] => [{ type: 'put', key, value: Uint8Array.of(value) }]

it('the manifest stays short however many tables a store writes, and reads continue', async () => {
  const location = await emptyPlace()
  const { rows, close } = await levelEngine.open(location)
  rows.limitBuffer!(64 * KB)
  const key = longKey(16 * KB)
  let longest = 0
  for (let value = 0; value < 600; value++) {
    const [, read] = await Promise.all([rows.write(put(key, value), false), rows.get(key)])
    if (value > 0) expect(read).toBeDefined()
    longest = Math.max(longest, manifestBytesIn(rowsAt(location)))
  }
  expect((await rows.get(key))![0]).toBe(599 % 256)
  await close()
  expect(longest).toBeLessThan(3 * MB)
})

it('a store whose current tables make a long manifest does not reopen for that', async () => {
  const location = await emptyPlace()
  const first = await levelEngine.open(location)
  await first.rows.write(put(longKey(2 * MB)), false)
  await first.close()
  const { rows, close } = await levelEngine.open(location)
  const manifest = manifestIn(rowsAt(location))
  await rows.write(put(Uint8Array.of(1)), true)
  await close()
  expect(manifestBytesIn(rowsAt(location))).toBeGreaterThan(4 * MB)
  expect(manifestIn(rowsAt(location))).toBe(manifest)
})

it.each([
  { megabytes: 15, isMovedAway: false, warnings: 0 },
  { megabytes: 16, isMovedAway: false, warnings: 1 },
  { megabytes: 16, isMovedAway: true, warnings: 0 },
])('a store with a long manifest opens, and warns if it must read it: %j', async (example) => {
  const location = await emptyPlace()
  const key = Uint8Array.of(1)
  const first = await levelEngine.open(location)
  await first.rows.write(put(key, 7), false)
  await first.close()
  const manifest = manifestIn(rowsAt(location))
  // LevelDB skips zeros.
  appendFileSync(manifest, Buffer.alloc(example.megabytes * MB))
  if (example.isMovedAway) renameSync(manifest, join(location, 'moved'))
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  for (const _ of ['this start', 'the next']) {
    const { rows, close } = await levelEngine.open(location)
    expect((await rows.get(key))![0]).toBe(7)
    await close()
  }
  expect(warn.mock.calls.filter(([text]) => `${text}`.includes('has grown to 1'))).toHaveLength(example.warnings)
})

it("stores compact one at a time, and a closing store does not wait for another's compaction", async () => {
  const open = async () => levelEngine.open(await emptyPlace())
  const [running, closing, waiting] = await Promise.all([open(), open(), open()])
  const started = deferred()
  const mayFinish = deferred()
  const compactRange = vi
    .spyOn(Level.prototype as unknown as { compactRange(): Promise<void> }, 'compactRange')
    .mockImplementationOnce(() => {
      started.resolve()
      return mayFinish.promise
    })
  const failing = expect(running.rows.compact!()).rejects.toMatchObject({ code: 'STORE_FAILED' })
  await started.promise
  const others = [closing, waiting].map(({ rows }) => rows.compact!())
  // A compaction begins with a write, so it has reached the queue after two later ones.
  for (const { rows } of [closing, waiting, closing, waiting]) await rows.write(put(Uint8Array.of(1)), false)
  expect(compactRange).toHaveBeenCalledTimes(1)
  await closing.close()
  mayFinish.reject(new Error('the disk has failed'))
  await Promise.all([failing, ...others])
  expect(compactRange.mock.calls.length).toBeGreaterThan(16)
  await Promise.all([running.close(), waiting.close()])
})
