/** Deleted data is erased from the files of a running region. */
import type { Clock, StorageEngine } from '@sojourn/core'
import { openReplica, type ReplicaOptions } from '@sojourn/replica'
import { levelEngine } from '@sojourn/store'
import { describe, expect, test } from 'vitest'
import { emptyPlace, filesWith } from '#support/stores/encrypted.js'
import { until } from '#support/until.js'

const HOUR_MS = 3_600_000
const STEP_MS = 60_000

/** A clock that tests advance, with real files. */
const handClock = () => {
  let passed = 0
  const timers = new Set<{ at: number; callback: () => void }>()
  const clock: Clock = {
    now: () => 1_800_000_000_000 + passed,
    monotonic: () => passed,
    soon: (callback) => void setImmediate(callback),
    endOfTurn: (callback) => process.nextTick(callback),
    after(delayMs, callback) {
      const timer = { at: passed + delayMs, callback }
      timers.add(timer)
      return { cancel: () => void timers.delete(timer), hold() {}, release() {} }
    },
  }
  const pass = async (hours: number) => {
    for (const end = passed + hours * HOUR_MS; passed < end;) {
      passed += STEP_MS
      for (const timer of timers)
        if (timer.at <= passed) {
          timers.delete(timer)
          timer.callback()
        }
      await new Promise((resolve) => setImmediate(resolve))
    }
  }
  return { clock, pass }
}

/** The real engine, counting its compactions. */
const countedEngine = () => {
  const count = { begun: 0, over: 0 }
  const engine: StorageEngine = {
    async open(location, region) {
      const storage = await levelEngine.open(location, region)
      const { rows } = storage
      const compact = async () => {
        count.begun++
        await rows.compact!()
        count.over++
      }
      return {
        journal: storage.journal,
        rows: {
          get: (key) => rows.get(key),
          write: (...args) => rows.write(...args),
          scan: () => rows.scan(),
          compact,
        },
        close: () => storage.close(),
      }
    },
  }
  return { count, engine }
}

const ADDRESSES = ['12 St James Square', '7 Rue de la Paix', '221 Baker Street']

/** @param isNew false for a store that was opened before, whose first erasure is due a minute after each start */
const place = async (isNew = false) => {
  const location = await emptyPlace()
  const [time, { count, engine }] = [handClock(), countedEngine()]
  const ports = { clock: time.clock, storage: engine }
  const session = { maxLifetime: '30d', idleTimeout: '30d' } as const
  const open = (more: Partial<ReplicaOptions> = {}) =>
    openReplica({ region: 'eu', location, subjectKey: 'a key of sixteen characters', ports, session, ...more })
  if (!isNew) await (await open()).close()
  return { ...time, count, open, shown: () => filesWith(location, ...ADDRESSES) }
}

describe('erasure of deleted data', () => {
  test('a running region erases deleted and overwritten data from its files within a day', async () => {
    const { pass, count, open, shown } = await place()
    await using replica = await open()
    const [ended = '', changed = '', late = ''] = await Promise.all(
      ADDRESSES.map(async (address) => (await replica.create({ address })).id),
    )
    await pass(2)
    // The first compaction moves the addresses between files, where a search could miss them.
    await until(() => count.over > 0, 'the first compaction')
    expect(await shown()).not.toEqual([])
    await replica.end(ended)
    await replica.update(changed, { address: 'elsewhere' })
    await pass(10)
    await replica.update(late, { address: null })
    const { over } = count
    await pass(13)
    await until(() => count.over > over, 'a compaction')
    await until(async () => (await shown()).length === 0, 'files without the addresses')
    expect((await replica.get(changed))!.data).toEqual({ address: 'elsewhere' })
  })

  test('deleted data is erased from the files within a day even if the process restarts every few hours', async () => {
    const { pass, count, open, shown } = await place()
    const first = await open()
    const { id } = await first.create({ address: ADDRESSES[0] })
    await pass(1)
    await until(() => count.over > 0, 'the first compaction')
    await first.end(id)
    await first.close()
    for (let start = 0; start < 4; start++) {
      await using replica = await open()
      await pass(4)
      await replica.create({})
    }
    // Hours of this clock pass faster than the disk compacts, so only the last process has the time to finish.
    await using _last = await open()
    await pass(4)
    await until(async () => (await shown()).length === 0, 'files without the address')
  })

  test('a new store is compacted only after data was replaced', async () => {
    const { pass, count, open, shown } = await place(true)
    await using replica = await open()
    const { id } = await replica.create({ address: ADDRESSES[0] })
    await pass(2)
    expect(count.begun).toBe(0)
    await replica.end(id)
    await pass(13)
    await until(() => count.over > 0, 'a compaction')
    await until(async () => (await shown()).length === 0, 'files without the address')
  })

  test('a store is not compacted again while nothing is deleted or overwritten', async () => {
    const { pass, count, open } = await place()
    await using replica = await open()
    await pass(1)
    await until(() => count.over === 1, 'the first compaction')
    for (let day = 0; day < 3; day++) {
      await replica.create({ day })
      await pass(24)
    }
    expect(count).toEqual({ begun: 1, over: 1 })
  })
})
