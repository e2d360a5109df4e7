/** Tests replicas with a remote journal, where an append takes a round trip and can fail. */
import { SojournError, type StorageEngine } from '@sojourn/core/internal'
import { openReplica } from '@sojourn/replica'
import { expect, it } from 'vitest'
import { codeOf } from '#support/refusal.js'
import { openRegions } from '#support/regions/region.js'
import { Database } from '#support/stores/database.js'
import { remoteEngine } from '#support/stores/remote-engine.js'
import { until } from '#support/until.js'

const listed = async <T>(values: AsyncIterable<T>): Promise<T[]> => {
  const out: T[] = []
  for await (const value of values) out.push(value)
  return out
}

const refusal = () => new SojournError('STORE_FAILED', 'the database is read-only')

it("a read waits for its session's pending append, and never returns a write that the journal rejects", async () => {
  const storage = remoteEngine()
  await using regions = await openRegions(['eu'], {
    disk: true,
    subjectKey: 'a key for subjects, of the tests',
    ports: { storage },
  })
  const { eu } = regions
  const { id, handle } = await eu.create({ n: 1 }, { subject: 'ada' })
  const other = await eu.create({ n: 10 })
  const append = storage.hold()
  const answers: string[] = []
  const noted = <T>(name: string, call: Promise<T>) => call.finally(() => answers.push(name))
  const writes = [
    noted('update', eu.update(id, { n: 2 })),
    noted('increment', eu.increment(id, '/n', 1)),
    noted('rotate', eu.rotate(id)),
  ].map((call) =>
    call.then(
      () => 'kept',
      ({ code }: SojournError) => code,
    ),
  )
  const reads = Promise.all([
    noted('get', eu.get(id)),
    eu.isLive(handle),
    listed(eu.sessionsOf('ada')),
    listed(eu.sessions()),
    eu.update(id, { late: true }).then(
      () => 'kept',
      ({ code }: SojournError) => code,
    ),
  ])
  // Other sessions are not affected.
  expect((await eu.get(other.id))!.data).toEqual({ n: 10 })
  await append.begun
  expect(answers).toEqual([])
  append.end({ error: refusal() })
  expect(await Promise.all(writes)).toEqual(['STORE_FAILED', 'STORE_FAILED', 'STORE_FAILED'])
  const [got, isLive, ofAda, all, late] = await reads
  expect(got!.data).toEqual({ n: 1 })
  expect(isLive).toBe(true)
  expect(ofAda.map((session) => session.handle)).toEqual([handle])
  expect(all.map(({ data }) => data)).toContainEqual({ n: 1 })
  expect(late).toBe('kept')
  expect((await eu.get(id))!.data).toEqual({ n: 1, late: true })
})

it('a replica that has lost its store to another owner fails its pending calls, and answers nobody', async () => {
  const storage = remoteEngine()
  await using regions = await openRegions(['eu', 'us'], { disk: true, each: { eu: { ports: { storage } } } })
  const { eu, us } = regions
  const { id } = await eu.create({ n: 1 })
  await regions.settled()
  const isFenced = new Promise<void>((resolve) => eu.on('fenced', () => resolve()))
  const append = storage.hold()
  const first = codeOf(eu.update(id, { n: 2 }))
  await append.begun
  const waiting = [eu.update(id, { n: 3 }), eu.create({}), eu.get(id), eu.get(id, { read: 'all' })].map(codeOf)
  append.end({ error: new SojournError('STORE_FENCED', 'another owner') })
  expect(await first).toMatchObject({ code: 'STORE_FENCED' })
  for (const error of await Promise.all(waiting)) {
    expect(error).toMatchObject({ code: 'STORE_FENCED' })
    expect(error).not.toHaveProperty('mayHaveApplied')
  }
  await isFenced
  expect(await codeOf(eu.get(id))).toMatchObject({ code: 'STORE_FENCED' })
  expect(await codeOf(us.get(id, { read: 'all', timeout: '100ms' }))).toMatchObject({ code: 'QUORUM_UNMET' })
  expect(regions.faults).toMatchObject([{ region: 'eu', code: 'STORE_FENCED' }])
  await regions.reopen('eu')
  expect((await regions.eu.get(id))!.data).toEqual({ n: 1 })
})

it('a failed commit is marked mayHaveApplied only if its journal append got no response', async () => {
  const storage = remoteEngine()
  await using regions = await openRegions(['eu', 'us'], { disk: true, each: { eu: { ports: { storage } } } })
  const { id } = await regions.eu.create({ n: 1 })
  const lost = async (isKept: boolean) => {
    const append = storage.hold()
    const unsure = codeOf(regions.eu.increment(id, '/n', 1))
    await append.begun
    const later = codeOf(regions.eu.increment(id, '/n', 10))
    append.end({ isKept, error: new SojournError('STORE_FAILED', 'connection lost', { mayHaveApplied: true }) })
    expect(await unsure).toMatchObject({ code: 'STORE_FAILED', mayHaveApplied: true })
    expect(await later).toMatchObject({ code: 'STORE_FAILED' })
    expect(await later).not.toHaveProperty('mayHaveApplied')
  }
  await lost(false)
  expect((await regions.eu.increment(id, '/n', 100)).data).toEqual({ n: 101 })
  await lost(true)
  // The journal has an entry that this replica does not know, so it cannot go on.
  expect(await codeOf(regions.eu.increment(id, '/n', 100))).toMatchObject({ code: 'STORE_FENCED' })
  await regions.reopen('eu')
  expect((await regions.eu.get(id))!.data).toEqual({ n: 102 })
  await regions.settled()
  expect((await regions.us.get(id))!.data).toEqual({ n: 102 })
})

it('concurrent calls share one round trip to a remote store, and scans of many records need only a few', async () => {
  const storage = remoteEngine(new Database())
  await using regions = await openRegions(['eu', 'us'], {
    subjectKey: 'a key for subjects, of the tests',
    each: { eu: { limits: { maxCacheEntries: 1 }, ports: { storage } } },
  })
  const made = Array.from({ length: 300 }, (_, n) => regions.eu.create({ n }, { subject: 'ada' }))
  const ids = (await Promise.all(made)).map(({ id }) => id)
  await regions.settled()
  await regions.shut('us')
  await regions.reopen('eu')
  // Repeated, because the store notes its progress now and then.
  const tripsOf = async (call: (id: string) => Promise<unknown>) => {
    const taken: ReturnType<typeof storage.trips>[] = []
    for (const id of ids.slice(0, 3)) {
      storage.trips()
      await call(id)
      taken.push(storage.trips())
    }
    const least = (kind: 'append' | 'read') => Math.min(...taken.map((trips) => trips[kind]))
    return { append: least('append'), read: least('read') }
  }
  const { eu } = regions
  expect(await tripsOf(() => Promise.all(ids.slice(0, 100).map((id) => eu.get(id))))).toEqual({ append: 0, read: 1 })
  expect(await tripsOf((id) => eu.increment(id, '/n', 1))).toEqual({ append: 1, read: 1 })
  expect(await tripsOf(() => eu.increment(ids[2]!, '/n', 1))).toEqual({ append: 1, read: 0 })
  const changeAll = () => Promise.all(ids.slice(5).map((id) => eu.increment(id, '/n', 1)))
  expect(await tripsOf(changeAll)).toEqual({ append: 1, read: 0 })

  // The next owner replays these changes, without a close.
  const next = await openReplica({ region: 'eu', location: 'the database', ports: { storage } })
  expect((await next.get(ids[7]!))!.data).toEqual({ n: 10 })
  await next.close()
  expect(storage.trips().read).toBeLessThan(15)

  await regions.reopen('eu')
  expect(await listed(regions.eu.sessionsOf('ada'))).toHaveLength(300)
  expect(storage.trips().read).toBeLessThan(16)
  // It starts empty, and gets all records.
  await regions.reopen('us')
  await until(async () => (await regions.us.count()) === 300, 'all sessions')
  expect(storage.trips().read).toBeLessThan(15)
})

it('a replica that fails to start closes its store, so that the next one can open it', async () => {
  const database = new Database()
  let failure: SojournError | undefined
  let closed = 0
  const storage: StorageEngine = {
    async open() {
      const opened = await database.open()
      const get = async (key: Uint8Array) => {
        // Records are read when the store is open already.
        if (failure && key.length > 2) throw failure
        return opened.rows.get(key)
      }
      return { ...opened, rows: { ...opened.rows, get }, close: async () => void closed++ }
    },
  }
  const options = { region: 'eu', location: 'the database', subjectKey: 'a key for subjects, of the tests' }
  const open = () => openReplica({ ...options, ports: { storage } })
  const first = await open()
  await first.endSubject('ada')
  await first.close()
  failure = new SojournError('STORE_FENCED', 'another owner')
  expect(await codeOf(open())).toMatchObject({ code: 'STORE_FENCED' })
  expect(closed).toBe(2)
  failure = undefined
  await (await open()).close()
})
