/** Tests when checkpoints start, and how requested and automatic checkpoints interact. */
import { DEFAULT_LIMITS, type Journal, type Rows } from '@sojourn/core/internal'
import { expect, it, vi } from 'vitest'
import { WorldTime } from '../../../sim/src/machine/time.js'
import { SavedIndex } from '../../src/index/saved-index.js'
import { SessionIndex } from '../../src/index/session-index.js'
import { Checkpoint, type CheckpointContext } from '../../src/journal/checkpoint.js'
import { RowCache } from '../../src/records/row-cache.js'

const MINUTE = 60_000
const MAX_BYTES = 10_000

/** Returns a checkpoint whose rows take a minute for each write. */
const slow = () => {
  const time = new WorldTime()
  const writes = { underWay: 0, most: 0 }
  const sleep = (ms: number) => new Promise<void>((resolve) => void time.schedule(ms, resolve))
  const journal = { head: 1, bytes: 0, sync: async () => {}, drop: async () => {} } as unknown as Journal
  const rows = {
    async write() {
      writes.most = Math.max(writes.most, ++writes.underWay)
      await sleep(MINUTE)
      writes.underWay--
    },
  } as unknown as Rows
  const index = new SessionIndex(0)
  const context = {
    journal,
    index,
    savedIndex: new SavedIndex(rows, index),
    clock: {
      now: () => time.wall,
      monotonic: () => time.now,
      after: (delayMs: number, callback: () => void) => time.schedule(delayMs, callback),
      soon: (callback: () => void) => void time.schedule(0, callback),
      endOfTurn: (callback: () => void) => void time.schedule(0, callback),
    },
    limits: { ...DEFAULT_LIMITS, maxUncheckpointedBytes: MAX_BYTES },
    writer: { head: 1, fenceError: undefined, fence: (error: unknown) => expect.unreachable(String(error)) },
    unverified: { save: () => undefined },
    readers: { isRetaining: false, checkpointWrites: () => [], drop: async () => {} },
    feedLog: { keptBytes: 0, dropOld() {}, toStored: () => undefined },
    location: ':memory:',
    rows,
    room: { checkpointBytes: DEFAULT_LIMITS.checkpointBytes },
    extraWrites: () => [],
    stateAt: (through: number) => ({
      ...{ actor: '0'.repeat(32), lineage: [], vector: [], head: 0, expiredThrough: 0 },
      checkpoint: through,
    }),
    failed: (error: unknown) => expect.unreachable(String(error)),
  } as unknown as CheckpointContext
  const rowCache = new RowCache(context)
  const checkpoint = new Checkpoint({ ...context, rowCache }, 0)
  const change = (key: number) => {
    rowCache.put(key.toString(16).padStart(32, '0'), undefined)
    checkpoint.poll()
  }
  return { time, writes, feedLog: context.feedLog, journal, checkpoint, rowCache, change }
}

it('[KEEP-1] no automatic checkpoint starts while a requested checkpoint is running', async () => {
  const { time, writes, checkpoint, rowCache, change } = slow()
  change(1)
  await time.advance(4.5 * MINUTE)
  const asked = checkpoint.runNow()
  await time.advance(2 * MINUTE)
  await asked
  expect(writes.most).toBe(1)
  expect(rowCache.changes.size).toBe(0)
})

it('[BOUND-2] changes made during a requested checkpoint get their own checkpoint, even while writes are blocked', async () => {
  const { time, checkpoint, rowCache, change } = slow()
  const asked = checkpoint.runNow()
  for (let key = 0; checkpoint.whenWritable() === undefined; key++) change(key)
  expect(() => checkpoint.admit()).toThrow()
  await time.advance(MINUTE)
  await asked
  await time.advance(10 * MINUTE)
  expect(rowCache.changes.size).toBe(0)
})

it('[PROC-2] a checkpoint starts early when many commits change few records, to keep the replay short', () => {
  const { journal, checkpoint, change } = slow()
  Object.assign(journal, { bytes: 1_000_000 })
  change(1)
  expect(checkpoint.running).toBeUndefined()
  Object.assign(journal, { bytes: 3_000_000 })
  change(1)
  expect(checkpoint.running).toBeDefined()
})

it('[PROC-2] a checkpoint syncs the journal once if no commits arrive, however many batches it writes', async () => {
  const { time, journal, checkpoint, rowCache } = slow()
  const sync = vi.spyOn(journal, 'sync')
  for (let key = 0; key < 10_000; key++) rowCache.put(key.toString(16).padStart(32, '0'), undefined)
  const closed = checkpoint.close()
  await time.advance(20 * MINUTE)
  await closed
  expect(checkpoint.totals.rows).toBe(10_000)
  expect(sync).toHaveBeenCalledOnce()
})

it('checkpoints go on without commits while entries are kept for a lagging peer, and stop when they are dropped', async () => {
  const { time, feedLog, change } = slow()
  const dropOld = vi.spyOn(feedLog, 'dropOld')
  Object.assign(feedLog, { keptBytes: 1 })
  change(1)
  await time.advance(30 * MINUTE)
  expect(dropOld.mock.calls.length).toBeGreaterThan(1)
  Object.assign(feedLog, { keptBytes: 0 })
  await time.advance(30 * MINUTE)
  dropOld.mockClear()
  await time.advance(30 * MINUTE)
  expect(dropOld).not.toHaveBeenCalled()
})
