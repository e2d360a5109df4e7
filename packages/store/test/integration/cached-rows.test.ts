/** Tests which rows of a directory stay in memory, and how a checkpoint hands them to LevelDB. */
import type { Limits, StorageEngine } from '@sojourn/core/internal'
import { levelEngine } from '@sojourn/store'
import { describe, expect, it, onTestFinished } from 'vitest'
import { openRegions } from '#support/regions/region.js'
import { until } from '#support/until.js'

const MB = 2 ** 20
const SESSIONS = 50
const token = 'x'.repeat(4_400)
/** The memory of a cached row with that token. */
const ROW_BYTES = 5_100

/** Opens a region that makes a checkpoint after each write, and decodes a session for each read. */
const open = async (limits: Partial<Limits>, disk = true, freeBytes?: number) => {
  const seen = { reads: 0, largestBatchBytes: 0, bufferLimits: [] as number[], loans: [] as number[] }
  const storage: StorageEngine = {
    async open(location, region) {
      const opened = await levelEngine.open(location, region)
      const { rows } = opened
      const [get, write] = [rows.get.bind(rows), rows.write.bind(rows)]
      rows.get = (key) => {
        seen.reads++
        return get(key)
      }
      rows.write = (writes, sync) => {
        const bytes = writes.reduce((sum, one) => sum + (one.type === 'put' ? one.value.length : 0), 0)
        seen.largestBatchBytes = Math.max(seen.largestBatchBytes, bytes)
        return write(writes, sync)
      }
      if (freeBytes !== undefined) rows.freeBytes = () => freeBytes
      rows.limitBuffer = (bytes) => void seen.bufferLimits.push(bytes / MB)
      rows.lendToBuffer = (bytes) => void seen.loans.push(bytes / MB)
      return opened
    },
  }
  const allLimits = { maxCacheBytes: 1, checkpointBytes: 1, ...limits }
  const regions = await openRegions(['eu'], { disk, limits: allLimits, ports: { storage } })
  onTestFinished(() => regions[Symbol.asyncDispose]())
  const store = () => regions.eu.status().store
  const checkpointed = () => until(() => store().uncheckpointed.records === 0, 'a checkpoint')
  const create = async (count: number) => {
    const sessions = await Promise.all(Array.from({ length: count }, () => regions.eu.create({ token })))
    await checkpointed()
    return sessions.map(({ id }) => id)
  }
  return { eu: regions.eu, seen, store, checkpointed, create }
}

describe('the cached rows of a directory', () => {
  it('answer reads without LevelDB, and follow updates and logouts', async () => {
    const { eu, seen, checkpointed, create } = await open({})
    const [ended, ...ids] = await create(SESSIONS)
    seen.reads = 0
    for (const [n, id] of ids.entries()) await eu.update(id, { n })
    await eu.end(ended!)
    await checkpointed()
    for (const [n, id] of ids.entries()) expect((await eu.get(id))?.data).toEqual({ token, n })
    expect(seen.reads).toBe(0)
    expect(await eu.get(ended!)).toBeUndefined()
  })

  it('stay within their limit if most of them fit', async () => {
    const maxRowCacheBytes = 0.9 * SESSIONS * ROW_BYTES
    const { store, create } = await open({ maxRowCacheBytes })
    await create(SESSIONS)
    expect(store().rowCacheBytes).toBeGreaterThan(maxRowCacheBytes / 2)
    expect(store().rowCacheBytes).toBeLessThanOrEqual(maxRowCacheBytes)
  })

  it.each([
    ['too few of them would fit', { maxRowCacheBytes: 35 * ROW_BYTES }, true],
    ['all sessions can stay decoded', { maxCacheBytes: SESSIONS * ROW_BYTES }, true],
    ['the engine is in memory', {}, false],
  ])('take no memory if %s', async (_, limits, disk) => {
    const { store, create } = await open(limits, disk)
    await create(SESSIONS)
    expect(store().rowCacheBytes).toBe(0)
  })

  it('take half of the write buffer while they are larger than it', async () => {
    const { seen, create } = await open({ maxWriteBufferBytes: 16 * MB, maxCacheEntries: 3_600 })
    for (let round = 0; round < 3; round++) await create(1_000)
    expect(seen.bufferLimits).toEqual([16])
    await create(1_000)
    expect(seen.bufferLimits).toEqual([16, 8])
    await create(1_000)
    expect(seen.bufferLimits).toEqual([16, 8, 16])
  })

  it('lend their memory to the write buffer only while they are not kept', async () => {
    const { eu, seen, create } = await open({ maxWriteBufferBytes: MB, maxCacheEntries: 300 })
    const ids = await create(200)
    expect(seen.loans).toEqual([])
    ids.push(...(await create(300)))
    expect(seen.loans).toEqual([1])
    await Promise.all(ids.map((id) => eu.end(id)))
    await create(200)
    expect(seen.loans).toEqual([1, 0])
    const small = await open({ maxRowCacheBytes: 3 * MB })
    await small.create(1)
    expect(small.seen.loans).toEqual([1])
  })

  it('do not return the write buffer when they shrink a little, because each change reopens LevelDB', async () => {
    const { eu, seen, create } = await open({ maxWriteBufferBytes: 16 * MB })
    const ids: string[] = []
    for (let round = 0; round < 4; round++) ids.push(...(await create(1_000)))
    await Promise.all(ids.splice(2_000).map((id) => eu.end(id)))
    await create(1)
    expect(seen.bufferLimits).toEqual([16, 8])
    await Promise.all(ids.splice(100).map((id) => eu.end(id)))
    await create(1)
    expect(seen.bufferLimits).toEqual([16, 8, 16])
  })

  it('take no memory if the small ones would fit, but most of the bytes are in large ones', async () => {
    const { eu, store, checkpointed, create } = await open({ maxRowCacheBytes: 100 * ROW_BYTES })
    await Promise.all(Array.from({ length: 30 }, () => eu.create({ token: token.repeat(8) })))
    await checkpointed()
    const { rowCacheBytes } = store()
    await create(30)
    expect(store().rowCacheBytes).toBe(rowCacheBytes)
  })

  it('are dropped when the store outgrows the cache', async () => {
    const { store, create } = await open({ maxCacheEntries: 40 })
    await create(SESSIONS)
    expect(store().rowCacheBytes).toBeGreaterThan(0)
    await create(1)
    expect(store().rowCacheBytes).toBe(0)
  })

  it('are dropped when far too few would fit by their size, but not when the store is just too large', async () => {
    const { store, create } = await open({ maxRowCacheBytes: SESSIONS * ROW_BYTES })
    await create(SESSIONS)
    await create(SESSIONS)
    expect(store().rowCacheBytes).toBeGreaterThan(0)
    await create(SESSIONS)
    expect(store().rowCacheBytes).toBe(0)
  })
})

describe('the changed rows of a directory', () => {
  /** Without the cache, 8 changed rows would start a checkpoint, and 32 would refuse writes. */
  const limits = { checkpointBytes: 16 * MB, maxUncheckpointedBytes: 32 * ROW_BYTES }
  const fill = async (freeBytes?: number) => {
    const opened = await open({ ...limits, maxRowCacheBytes: SESSIONS * ROW_BYTES }, true, freeBytes)
    const ids: string[] = []
    for (let n = 0; n < SESSIONS; n++) {
      await opened.eu.runtime.store.whenWritable()
      ids.push((await opened.eu.create({ token })).id)
    }
    await opened.eu.runtime.store.checkpoint()
    return { ...opened, ids }
  }

  it('take the place of clean ones, and need no checkpoint while they fit', async () => {
    const { eu, ids, store } = await fill()
    const { checkpoints } = store()
    for (const round of [1, 2]) for (const id of ids) await eu.update(id, { round })
    expect(store()).toMatchObject({ checkpoints, uncheckpointed: { records: SESSIONS, bytes: 0 } })
    expect(store().rowCacheBytes).toBeLessThanOrEqual(SESSIONS * ROW_BYTES)
  })

  it('are written only when the journal has grown by checkpointBytes, so that writes share a checkpoint', async () => {
    const { eu, store } = await open({ checkpointBytes: 3 * MB, maxRowCacheBytes: 16 * MB })
    const write = (bytes: number) =>
      Promise.all(Array.from({ length: bytes / token.length }, () => eu.create({ token })))
    await write(2 * MB)
    await eu.create({})
    expect(store().checkpoints).toMatchObject({ checkpoints: 0, rows: 0 })
    await write(1.5 * MB)
    await until(() => store().checkpoints.checkpoints > 0, 'a checkpoint')
  })

  it('are written early if the free space could not take them all', async () => {
    const { eu, ids, store } = await fill(128 * ROW_BYTES)
    const { rows } = store().checkpoints
    for (const id of ids) {
      await eu.runtime.store.whenWritable()
      await eu.update(id, { n: 1 })
    }
    await until(() => store().checkpoints.rows > rows, 'a checkpoint')
  })

  it('are written when the store outgrows the cache, and refuse no write meanwhile', async () => {
    const { eu, ids, store } = await fill()
    for (const id of ids) await eu.update(id, { n: 1 })
    await Promise.all(Array.from({ length: 20 }, () => eu.create({ token })))
    await eu.create({ token })
    await until(() => store().uncheckpointed.records < 8, 'a checkpoint')
  })

  it('are written before a handover, while the store still takes calls', async () => {
    const { eu, ids, store } = await fill()
    expect(eu.runtime.store.prepareToClose()).toBeUndefined()
    for (const id of ids) await eu.update(id, { n: 1 })
    await Promise.all([eu.runtime.store.prepareToClose(), eu.update(ids[0]!, { n: 2 })])
    expect(store().uncheckpointed.records).toBeLessThanOrEqual(1)
  })
})

it.each([
  ['keeps up writes batches of 1 MB', {}, 1],
  ['caches no rows writes larger batches', { maxRowCacheBytes: 1 }, 2],
  ['has fallen behind writes larger batches', { maxUncheckpointedBytes: 4 * MB, maxRowCacheBytes: MB }, 3],
])('a checkpoint that %s', async (_, limits, batchMb) => {
  const { seen, create } = await open(limits)
  await create(1)
  await create(700)
  expect(Math.round(seen.largestBatchBytes / MB)).toBe(batchMb)
})
