/** Files of LevelDB that are missing or cut short, as after a power loss. */
import {
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { openReplica } from '@sojourn/replica'
import { levelEngine, loadLevel } from '@sojourn/store'
import { Level } from 'level'
import { openRegion, type Region } from 'sojourn'
import { afterEach, expect, it, vi } from 'vitest'
import { closeOpened, temporary } from '#support/regions/replica.js'
import { mountSmall } from '#support/stores/small-disk.js'
import { SPLITS_EVERY_ROW } from '#support/stores/split-limits.js'
import { markLoss } from '../../src/directory/loss-marker.js'

afterEach(closeOpened)

const small = mountSmall(64 * 2 ** 20)

const newestFile = (location: string, pattern: RegExp): string => {
  const names = readdirSync(join(location, 'rows')).sort()
  return join(location, 'rows', names.findLast((name) => pattern.test(name))!)
}

/** Returns a closed store with one session. */
const closedStore = async (location: string) => {
  const open = () => openReplica({ region: 'eu', location })
  await using first = await open()
  const { id } = await first.create({ user: 'ada' })
  return {
    file: (pattern: RegExp) => newestFile(location, pattern),
    /** LevelDB's repair moves the files that it replaces to the folder `lost`. */
    wasRepaired: () => readdirSync(join(location, 'rows')).includes('lost'),
    async read() {
      await using replica = await open()
      return { data: (await replica.get(id))?.data, losses: replica.status().losses }
    },
  }
}

const INTACT = { data: { user: 'ada' }, losses: undefined }

it.each([/^CURRENT/, /^MANIFEST/])('a store without the file %s keeps its sessions', async (pattern) => {
  const store = await closedStore(await temporary())
  rmSync(store.file(pattern))
  expect(await store.read()).toEqual(INTACT)
})

it.each([0, 100])('a store whose only table has %i bytes opens, and reports the loss', async (bytes) => {
  const store = await closedStore(await temporary())
  truncateSync(store.file(/\.ldb$/), bytes)
  expect((await store.read()).losses).toHaveLength(1)
})

/** Returns a closed region whose `table` has a logout. An older table has that session, and newer ones have others. */
const regionWithLogout = async () => {
  const location = await temporary()
  const run = async <T>(call: (region: Region) => Promise<T>) => {
    await using region = await openRegion({ region: 'eu', location })
    return await call(region)
  }
  const { id } = await run((region) => region.create({}))
  await run((region) => region.end(id))
  const table = newestFile(location, /\.ldb$/)
  for (const _ of [1, 2]) await run((region) => region.create({}))
  return { run, id, table, location }
}

it('a truncated table is not dropped, because the older tables have the sessions that it ends', async () => {
  const { run, id, table } = await regionWithLogout()
  const bytes = readFileSync(table)
  truncateSync(table, bytes.length - 100)
  await expect(run((region) => region.get(id))).rejects.toMatchObject({
    code: 'STORE_FAILED',
    message: expect.stringContaining(`${table} is truncated. Stop the region, and restore`),
  })
  writeFileSync(table, bytes)
  expect(await run((region) => region.get(id))).toBeUndefined()
})

it.each([/^CURRENT/, /^MANIFEST/])('a truncated table is not dropped if %s is missing, too', async (pattern) => {
  const { run, id, table, location } = await regionWithLogout()
  const bytes = readFileSync(table)
  truncateSync(table, bytes.length - 100)
  rmSync(newestFile(location, pattern))
  await expect(run((region) => region.get(id))).rejects.toThrow(`${table} is truncated`)
  writeFileSync(table, bytes)
  expect(await run((region) => region.get(id))).toBeUndefined()
})

it.each(['missing', 'truncated'])('a repair without a %s table reports that logouts may be lost', async (damage) => {
  const { run, table, location } = await regionWithLogout()
  if (damage === 'missing') rmSync(table)
  else for (const file of [table, newestFile(location, /^MANIFEST/)]) truncateSync(file)
  const losses = await run(async (region) => region.status().shards[0]?.replica?.losses)
  expect(losses).toEqual([
    expect.stringMatching(/^a file of the store is missing or truncated\. Sessions and logouts may/),
    // The session's earlier head is back, but the sweep has deleted its body.
    ...(SPLITS_EVERY_ROW ? [expect.stringMatching(/^1 records cannot be read/)] : []),
  ])
})

it.each(['a whole', 'an interrupted'])(
  'after %s repair, a row has its latest value, even if an older one is in a newer file',
  async (repair) => {
    const location = await temporary()
    const level = new Level(join(location, 'rows')) as Level & { compactRange(from: string, to: string): Promise<void> }
    for (const batch of [{ a: 'first', z: 'first' }, { a: 'second', z: 'second' }, { z: 'latest' }]) {
      for (const [key, value] of Object.entries(batch)) await level.put(key, value)
      // A range without rows only flushes the batch to a table.
      await level.compactRange('~', '~')
    }
    // This merges the first two tables into a new one.
    await level.compactRange('a', 'a')
    await level.close()
    rmSync(newestFile(location, /^MANIFEST/))
    if (repair === 'an interrupted') {
      const LevelDb = await loadLevel()
      const rebuild = LevelDb.repair
      using _ = vi
        .spyOn(LevelDb, 'repair')
        .mockImplementation((path) => rebuild(path).then(() => Promise.reject(new Error('killed'))))
      await expect(levelEngine.open(location)).rejects.toThrow('killed')
    }
    const storage = await levelEngine.open(location)
    const value = await storage.rows.get(Buffer.from('z'))
    await storage.close()
    expect(Buffer.from(value!).toString()).toBe('latest')
  },
)

it('a repair that is interrupted before it replaces a truncated manifest loses no table', async () => {
  const location = await temporary()
  const store = await closedStore(location)
  const manifest = newestFile(location, /^MANIFEST/)
  truncateSync(manifest, statSync(manifest).size - 1)
  // LevelDB's repair begins by moving the logs away.
  using _ = vi.spyOn(await loadLevel(), 'repair').mockImplementationOnce(async () => {
    rmSync(newestFile(location, /\.log$/))
    throw new Error('killed')
  })
  await expect(levelEngine.open(location)).rejects.toThrow('killed')
  expect(await store.read()).toEqual(INTACT)
})

it.each([false, true])(
  'the next start reports the repair of a running store (during a refill: %s)',
  async (isRefilling) => {
    const location = await temporary()
    const store = await closedStore(location)
    const table = store.file(/\.ldb$/)
    // A table with a wrong last byte opens, but fails the first compaction.
    writeFileSync(table, readFileSync(table).fill(0, statSync(table).size - 1))
    if (isRefilling) markLoss(join(location, 'rows'), 'log')
    const running = await levelEngine.open(location)
    await running.rows.compact!()
    running.rowLoss?.forget()
    await running.close()
    expect(store.wasRepaired()).toBe(true)
    const { rowLoss, close } = await levelEngine.open(location)
    await close()
    expect(rowLoss?.cause).toBe('block')
  },
)

it('a changed digit in the number of shards is refused with the remedy', async () => {
  const { run, location } = await regionWithLogout()
  writeFileSync(join(location, 'shards'), '3')
  await expect(run((region) => region.count())).rejects.toThrow('or 1 if there are none')
  writeFileSync(join(location, 'shards'), '1\n')
  expect(await run((region) => region.count())).toBe(2)
})

it('a number of shards that would hide some of them is refused with the remedy', async () => {
  const location = await temporary()
  const open = () => openRegion({ region: 'eu', location, shards: 4 })
  await (await open()).close()
  for (const digit of ['2', '1']) {
    writeFileSync(join(location, 'shards'), digit)
    await expect(open()).rejects.toThrow('Write the number of the folders')
  }
})

it('the empty table of an interrupted compaction starts no repair', async () => {
  const store = await closedStore(await temporary())
  writeFileSync(join(store.file(/^CURRENT/), '../000099.ldb'), '')
  expect([await store.read(), store.wasRepaired()]).toEqual([INTACT, false])
})

it.each([
  ['the manifest', /^MANIFEST/, false],
  ['a table of a damaged store', /\.ldb$/, true],
])('no repair starts while %s cannot be read', async (_, pattern, isDamaged) => {
  const store = await closedStore(await temporary())
  const path = store.file(pattern)
  if (isDamaged) rmSync(store.file(/^CURRENT/))
  // Permissions do not stop root, but a link to itself does.
  renameSync(path, `${path}.away`)
  symlinkSync(path, path)
  await expect(store.read()).rejects.toMatchObject({ code: 'STORE_FAILED' })
  expect(store.wasRepaired()).toBe(false)
  renameSync(`${path}.away`, path)
  expect(await store.read()).toEqual(INTACT)
})

it.skipIf(small === undefined)('no repair starts on a full disk', async () => {
  const store = await closedStore(join(small!.directory, 'eu'))
  rmSync(store.file(/^CURRENT/))
  small!.fill(16)
  await expect(store.read()).rejects.toThrow('too little space for the repair')
  expect(store.wasRepaired()).toBe(false)
  small!.free()
  expect(await store.read()).toEqual(INTACT)
})
