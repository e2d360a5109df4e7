/** Regions that are killed with SIGKILL under load, and the cost of catching up afterwards. */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { openReplica, type Replica } from '@sojourn/replica'
import { describe, expect, onTestFinished, test } from 'vitest'
import { type Acknowledged, nothingAcknowledged, openRegionProcess } from '#support/processes/region-process.js'
import { openProxy } from '#support/regions/proxy.js'
import { contents, SECRET } from '#support/regions/region.js'
import { until } from '#support/until.js'

const WORKERS = 32
const MB = 1024 * 1024
const LINKS = { heartbeat: 50, timeout: '1s', maxReconnectDelay: 100, digestInterval: '1h' } as const

const temporary = async (): Promise<string> => {
  const directory = await mkdtemp(join(tmpdir(), 'sojourn-kill-'))
  onTestFinished(() => rm(directory, { recursive: true, force: true }))
  return directory
}

/** Checks that every acknowledged write is present, allowing for the writes that were in flight. */
const expectKept = async (replica: Replica, { counts, ended }: Acknowledged) => {
  for (const [id, count] of counts) {
    const session = await replica.get(id)
    if (ended.has(id)) expect(session, 'an ended session').toBeUndefined()
    // It may have been ending at the time of the kill.
    else if (session !== undefined) expect(session.data.n).toBeGreaterThanOrEqual(count)
  }
  const missing = [...counts.keys()].filter((id) => !ended.has(id)).length - (await contents(replica)).sessions.length
  expect(missing, 'sessions that are gone without an acknowledged end').toBeLessThanOrEqual(WORKERS)
}

const alive = ({ counts, ended }: Acknowledged) => [...counts.keys()].filter((id) => !ended.has(id))

describe('kill -9', () => {
  test.each(['everysec', 'always', 'never'] as const)(
    '[KEEP-1] repeated kill -9 under load loses no acknowledged write (fsync %s)',
    async (fsync) => {
      const location = await temporary()
      const acknowledged = nothingAcknowledged()
      for (let round = 0; round < 3; round++) {
        const region = await openRegionProcess({ region: 'a', location, fsync }, acknowledged)
        const before = acknowledged.counts.size
        await region.load({ workers: WORKERS, ids: alive(acknowledged).slice(-WORKERS / 2) })
        await until(() => acknowledged.counts.size > before + 64, 'load')
        await region.kill()

        await using replica = await openReplica({ region: 'a', location, fsync })
        replica.on('fault', (fault) => expect.fail(fault.message))
        await expectKept(replica, acknowledged)
        const { sessions, tombstones } = await contents(replica)
        expect(replica.status()).toMatchObject({ sessions: sessions.length, tombstones })
      }
      expect(acknowledged.ended.size).toBeGreaterThan(0)
      console.info(`kill -9 (fsync ${fsync}): ${acknowledged.counts.size} sessions, ${acknowledged.ended.size} ended`)
    },
  )

  test('[KEEP-1] after kill -9 of one region under load, all regions agree and have every acknowledged write', async () => {
    const location = await temporary()
    const common = { location: ':memory:', secret: SECRET, links: LINKS, listen: { port: 0 } }
    await using b = await openReplica({ ...common, region: 'b', peers: { a: null, c: null } })
    const bUrl = `ws://127.0.0.1:${b.address!.port}`
    await using c = await openReplica({ ...common, region: 'c', peers: { a: null, b: bUrl } })
    const cUrl = `ws://127.0.0.1:${c.address!.port}`
    const a = { region: 'a', location, secret: SECRET, links: LINKS, peers: { b: bUrl, c: cUrl } }
    const byAll = nothingAcknowledged()
    const byB = new Map<string, number>()
    const shared = (await b.create({ n: 0 })).id
    byB.set(shared, 0)

    for (let round = 0; round < 3; round++) {
      const acknowledged = nothingAcknowledged()
      const region = await openRegionProcess(a, acknowledged)
      await region.load({ workers: WORKERS, write: round === 1 ? 'majority' : 'local', ids: alive(byAll).slice(-8) })
      await until(
        async () => {
          await b.increment(shared, '/n')
          byB.set(shared, byB.get(shared)! + 1)
          return acknowledged.counts.size > 80
        },
        () => `load in round ${round}: ${acknowledged.counts.size} sessions`,
      )
      await region.kill()
      if (round === 1) {
        // A write that a majority acknowledged is already at b or c, although a is dead.
        for (const [id, count] of acknowledged.counts) {
          const held = await Promise.all([b.get(id), c.get(id)])
          if (acknowledged.ended.has(id)) expect(held.filter(Boolean).length).toBeLessThan(2)
          else if (held.some(Boolean))
            expect(Math.max(...held.map((one) => one?.data.n ?? 0))).toBeGreaterThanOrEqual(count)
        }
      }
      for (const [id, count] of acknowledged.counts) byAll.counts.set(id, count)
      for (const id of acknowledged.ended) byAll.ended.add(id)
      await until(() => b.status().links.a!.state === 'down', 'the peers to see it go')
      await b.increment(shared, '/n')
      byB.set(shared, byB.get(shared)! + 1)
    }

    const region = await openRegionProcess(a)
    await until(async () => {
      const status = await region.status()
      const all = [status, b.status(), c.status()]
      return all.every((one) => all.every((other) => one === other || (one.vector[other.replica] ?? 0) >= other.head))
    }, 'all to hold all')
    for (const replica of [b, c]) await expectKept(replica, byAll)
    expect((await c.get(shared))!.data.n).toBe(byB.get(shared))
    const held = await region.contents()
    expect(held).toEqual(await contents(b))
    expect(held).toEqual(await contents(c))
    await region.close()
  })
})

describe('catching up', () => {
  const SESSIONS = 20_000

  test("a peer's catch-up needs bounded memory for 20,000 changed sessions, and transfers few bytes for ten", async () => {
    const common = { secret: SECRET, links: LINKS }
    await using b = await openReplica({
      ...common,
      region: 'b',
      location: await temporary(),
      listen: { port: 0 },
      peers: { a: null },
    })
    const proxy = await openProxy(() => b.address)
    onTestFinished(() => proxy.close())
    // A cache would hide the cost of catching up.
    const limits = { maxCacheEntries: 1_000, maxRecentCommits: 1_000 }
    const a = { ...common, limits, region: 'a', location: await temporary(), peers: { b: proxy.url } }
    const open = () => openRegionProcess(a, undefined, { maxHeapMb: 128 })
    const inStep = async (region: Awaited<ReturnType<typeof open>>) => {
      const { vector, links } = await region.status()
      return links.b!.state === 'live' && (vector[b.status().replica] ?? 0) >= b.status().head
    }

    const ids: string[] = []
    const inBatches = async (count: number, act: (index: number) => Promise<unknown>) => {
      for (let start = 0; start < count; start += 500)
        await Promise.all(Array.from({ length: Math.min(500, count - start) }, (_, index) => act(start + index)))
    }
    await inBatches(SESSIONS, async (index) => {
      ids[index] = (await b.create({ user: `user ${index}`, cart: { items: index }, n: 0 })).id
    })
    const first = await open()
    await until(() => inStep(first), 'the region to hold all that is there')
    const idle = await first.heap()
    await first.close()

    await inBatches(SESSIONS, (index) =>
      index % 20 === 19 ? b.end(ids[index]!) : b.update(ids[index]!, { n: index, late: true }),
    )
    const before = proxy.bytes.back
    const started = performance.now()
    const second = await open()
    const opened = performance.now()
    await until(() => inStep(second), 'the region to catch up')
    const caughtUp = performance.now()
    const { heapUsed, peakHeap } = await second.heap()
    const bytes = proxy.bytes.back - before
    console.info(
      `20,000 changed sessions caught up in ${Math.round(caughtUp - opened)} ms` +
        ` (${Math.round(opened - started)} ms to open), ${(bytes / MB).toFixed(1)} MB;` +
        ` heap ${(heapUsed / MB).toFixed(1)} MB afterwards, ${(idle.heapUsed / MB).toFixed(1)} MB before,` +
        ` peak ${(peakHeap / MB).toFixed(1)} MB`,
    )
    expect(await second.contents()).toEqual(await contents(b))
    expect(heapUsed - idle.heapUsed).toBeLessThan(8 * MB)
    // This includes garbage, so it is not exact; the process's limit of 128 MB is.
    expect(peakHeap - idle.heapUsed).toBeLessThan(64 * MB)
    await second.close()

    await inBatches(10, (index) => b.update(ids[index]!, { n: -1 }))
    const beforeFew = proxy.bytes.back
    const third = await open()
    await until(() => inStep(third), 'the region to catch up')
    const few = proxy.bytes.back - beforeFew
    console.info(`10 changed sessions caught up with ${few} bytes`)
    expect(few).toBeLessThan(20_000)
    expect(await third.contents()).toEqual(await contents(b))
    await third.close()
  })
})
