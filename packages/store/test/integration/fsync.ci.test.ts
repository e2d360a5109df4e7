/** Follows the option `fsync` down to the system calls on a real directory, which the simulated disk replaces. */
import { type NoParamCallback, readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, expect, test, vi } from 'vitest'
import { manualClock } from '#support/manual-clock.js'
import { temporary } from '#support/regions/replica.js'
import { until } from '#support/until.js'

/** The size of each file at the start of its last completed sync, by inode. */
const syncedBytes = new Map<number, number>()

vi.resetModules()
vi.doMock('node:fs', async (importOriginal) => {
  const fs = await importOriginal<typeof import('node:fs')>()
  const recorded = (sync: typeof fs.fsync) => (file: number, done: NoParamCallback) => {
    const { ino, size } = fs.fstatSync(file)
    sync(file, (error) => {
      if (!error) syncedBytes.set(ino, size)
      done(error)
    })
  }
  return { ...fs, fsync: recorded(fs.fsync), fdatasync: recorded(fs.fdatasync) }
})
const { openReplica } = await import('@sojourn/replica')

afterAll(() => {
  vi.doUnmock('node:fs')
  vi.resetModules()
})

test.each([
  ['always', 0],
  ['everysec', 1_000],
  [undefined, 1_000],
  ['never', 300_000],
] as const)("[KEEP-2] with fsync: %s, the journal's file and its name are synced after %i ms", async (fsync, ms) => {
  syncedBytes.clear()
  const clock = manualClock()
  const location = await temporary()
  const replica = await openReplica({ region: 'eu', location, ports: { clock }, ...(fsync && { fsync }) })
  try {
    await replica.create({ cart: 1 })
    const journal = join(location, 'journal')
    const { ino, size } = statSync(join(journal, readdirSync(journal).sort().at(-1)!))
    const isSynced = () => (syncedBytes.get(ino) ?? 0) >= size && syncedBytes.has(statSync(journal).ino)
    expect(isSynced()).toBe(ms === 0)
    clock.pass(ms)
    await until(isSynced, 'the sync')
  } finally {
    await replica.close()
  }
})
