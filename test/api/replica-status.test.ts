/** The status of a replica, and its limits on pending writes. */
import { afterEach, describe, expect, it } from 'vitest'
import { openRegions, SECRET } from '#support/regions/region.js'
import { all, closeOpened, open } from '#support/regions/replica.js'
import { until } from '#support/until.js'

afterEach(closeOpened)

describe('the status of a replica', () => {
  it("a replica's status reports its identity, its session counts and its links", async () => {
    await using regions = await openRegions(['eu', 'us'])
    const { eu, us } = regions
    const { id } = await eu.create({ a: 1 })
    await eu.create({})
    await eu.end(id)
    await regions.settled()
    await until(() => eu.status().links.us!.rtt !== undefined, 'a round trip')
    await until(() => eu.status().unauthenticated?.connections === 0, 'the other handshakes to end')
    const status = eu.status()
    expect(status).toEqual({
      region: 'eu',
      replica: expect.stringMatching(/^[0-9a-f]{32}$/),
      isolated: false,
      phase: 'serving',
      past: 'new',
      isCaughtUp: true,
      takenAt: [],
      sessions: 1,
      expired: 0,
      tombstones: 1,
      cutoffs: 0,
      certificateExpiresAt: undefined,
      encryption: undefined,
      head: 3,
      // Each replica counts received commits, too.
      vector: { [us.status().replica]: us.status().head },
      links: {
        us: {
          state: 'live',
          unacked: expect.any(Number),
          lag: expect.any(Number),
          rtt: expect.any(Number),
          skew: expect.any(Number),
          bufferedBytes: expect.any(Number),
          toReceive: 0,
          held: 3,
          bytes: { sent: expect.any(Number), received: expect.any(Number) },
          // The region that opened first fails to dial until the other one is open.
          lastError: status.links.us!.lastError,
          nextTryAt: undefined,
          failures: expect.any(Object),
          version: 9,
          standing: 'level',
          isAwaited: false,
          unackedBytes: expect.any(Number),
          endsHeld: expect.any(Number),
          toReceiveBytes: expect.any(Number),
          receiveLag: expect.any(Number),
          copied: 0,
          capabilities: [],
          differingOptions: [],
        },
      },
      conflicts: {},
      clock: { isTrusted: true, offBy: 0 },
      cache: { entries: 2, bytes: expect.any(Number), hits: expect.any(Number), misses: 0 },
      unauthenticated: { connections: 0, evicted: 0 },
      recentBytes: expect.any(Number),
      store: {
        backlogBytes: expect.any(Number),
        bufferBytes: 0,
        rowCacheBytes: 0,
        indexBytes: expect.any(Number),
        journalBytes: expect.any(Number),
        uncheckpointed: { records: 2, bytes: expect.any(Number) },
        checkpoints: { checkpoints: 0, rows: 0, failed: 0 },
      },
      pending: { commits: 0, writes: 0, reads: 0 },
      turns: { held: 0, waiting: 0, refused: 0, expired: 0 },
      totals: {
        commits: 3,
        refused: {},
        repaired: { read: 0, digest: 0, corrupt: 0 },
        conflicts: 0,
        reused: 0,
        expired: 0,
        expiredYoung: 0,
        collected: 0,
        refusedItems: 0,
        catchUps: expect.any(Number),
        fullCatchUps: 0,
        corrupt: 0,
      },
    })
    expect(us.status()).toMatchObject({ sessions: 1, tombstones: 1, vector: { [status.replica]: 3 } })
    await until(() => eu.status().links.us!.unacked === 0, 'the acks')
  })

  it("a replica's status reports a disconnected peer and how far it lags", async () => {
    await using regions = await openRegions(['eu', 'us'])
    const { eu } = regions
    await regions.cut('eu', 'us')
    for (let n = 0; n < 7; n++) await eu.create({ n })
    expect(eu.status().links.us).toMatchObject({ state: 'down', unacked: 7, rtt: undefined })
    regions.healAll()
    await regions.settled()
    await until(() => eu.status().links.us!.unacked === 0, 'the acks')
  })

  it("a replica's status counts bytes, cache hits and misses, and catch-ups that read the whole feed", async () => {
    await using regions = await openRegions(['eu', 'us'], { limits: { maxRecentCommits: 2, maxCacheEntries: 1 } })
    const { eu } = regions
    const ids: string[] = []
    for (let n = 0; n < 10; n++) ids.push((await eu.create({ n, text: 'x'.repeat(100) })).id)
    await regions.settled()
    // A row that waits for its checkpoint is a hit, too.
    await eu.runtime.store.parts.checkpoint.runNow()
    const before = eu.status()
    const heard = regions.us.status().links.eu!.bytes.received
    await eu.get(ids[9]!)
    await eu.get(ids[0]!)
    expect(eu.status().cache).toMatchObject({ hits: before.cache.hits + 1, misses: before.cache.misses + 1 })

    await regions.cut('eu', 'us')
    for (let n = 0; n < 10; n++) await eu.create({ n, text: 'x'.repeat(100) })
    regions.healAll()
    await regions.settled()
    const partial = eu.status()
    expect(partial.totals.catchUps).toBeGreaterThan(before.totals.catchUps)
    expect(partial.totals.fullCatchUps).toBe(before.totals.fullCatchUps)
    expect(partial.links.us!.bytes.sent).toBeGreaterThan(before.links.us!.bytes.sent + 1_000)
    expect(regions.us.status().links.eu!.bytes.received).toBeGreaterThan(heard + 1_000)

    // Its store was in memory.
    await regions.reopen('us')
    await regions.settled()
    await until(() => regions.us.status().links.eu!.toReceive === 0, 'us to have it all')
    // If both sides dial at once, the first link is replaced, and the second begins again.
    expect([1, 2]).toContain(eu.status().totals.fullCatchUps - before.totals.fullCatchUps)
  })

  it("a replica's status shows that the region is isolated, until it rejoins", async () => {
    await using regions = await openRegions(['eu', 'us'])
    const { eu, us } = regions
    eu.isolate()
    expect(eu.status().isolated).toBe(true)
    await until(() => us.status().links.eu!.state === 'down', 'the link to go')
    const { id } = await us.create({})
    expect(await eu.get(id)).toBeUndefined()
    eu.rejoin()
    await regions.settled()
    expect(eu.status().isolated).toBe(false)
    expect(await eu.get(id)).toBeDefined()
  })

  it("a replica's status names the region and its listening address", async () => {
    const eu = await open({ listen: { port: 0 }, secret: SECRET })
    expect(eu.region).toBe('eu')
    expect(eu.address).toEqual({ host: '127.0.0.1', port: expect.any(Number) })
    expect(eu.address!.port).toBeGreaterThan(0)
    expect((await open({ region: 'us' })).address).toBeUndefined()
  })
})

describe('the limits on pending writes', () => {
  it('a commit beyond maxPendingCommits is refused with OVERLOADED and not written', async () => {
    const eu = await open({ limits: { maxPendingCommits: 3 } })
    const { id } = await eu.create({ n: 0 })
    const results = await Promise.allSettled(Array.from({ length: 10 }, () => eu.increment(id, '/n')))
    const refused = results.flatMap((result) => (result.status === 'rejected' ? [result.reason] : []))
    expect(refused.length).toBe(7)
    for (const error of refused) expect(error).toMatchObject({ code: 'OVERLOADED', limit: 3 })
    expect((await eu.get(id))?.data.n).toBe(3)
    expect(eu.status().pending.commits).toBe(0)
    await eu.increment(id, '/n')
  })

  it('maxPendingBytes bounds pending commits, and writes that wait for a quorum', async () => {
    const text = 'x'.repeat(2_000)
    const eu = await open({ limits: { maxPendingBytes: 5_000 } })
    const results = await Promise.allSettled(Array.from({ length: 10 }, () => eu.create({ text })))
    const refused = results.flatMap((result) => (result.status === 'rejected' ? [result.reason] : []))
    // The third reaches the limit, and then no more are accepted.
    expect(refused.length).toBe(7)
    for (const error of refused) expect(error).toMatchObject({ code: 'OVERLOADED', limit: 5_000 })
    expect(await eu.count()).toBe(3)
    await eu.create({ text })

    const peers = { us: null }
    const secret = 'a secret of the tests'
    const lonely = await open({ peers, secret, limits: { maxPendingQuorumBytes: 5_000 } })
    const waiting = Array.from({ length: 10 }, () => lonely.create({ text }, { write: 'all', timeout: 100 }))
    const codes = (await Promise.allSettled(waiting)).map(
      (each) => (each as { reason?: { code: string } }).reason?.code,
    )
    expect(codes.filter((code) => code === 'QUORUM_UNMET')).toHaveLength(3)
    expect(codes.filter((code) => code === 'OVERLOADED')).toHaveLength(7)
    expect(lonely.status().sessions).toBe(3)
  })

  it('reads and refused calls do not count against the limits on pending writes', async () => {
    const eu = await open({ limits: { maxPendingCommits: 1 } })
    const { id } = await eu.create({ n: 0 })
    const write = eu.increment(id, '/n')
    await Promise.all([eu.get(id), eu.count(), all(eu)])
    await write
  })
})
