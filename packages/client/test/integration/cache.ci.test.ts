/** When the client's near cache answers a read, and when it is invalidated. */
import type { Session } from '@sojourn/core'
import type { ReplicaOptions } from '@sojourn/replica'
import { afterEach, describe, expect, it } from 'vitest'
import { codeOf } from '#support/refusal.js'
import { openRegions, steppedClock } from '#support/regions/region.js'
import { Gate, Opened } from '#support/regions/serve.js'
import { until } from '#support/until.js'

const opened = new Opened()
afterEach(() => opened.close())

const cached = async (region: Partial<ReplicaOptions> = {}, nearCache: object | true = true, limits = {}) => {
  const served = await opened.serve({ region, limits })
  const client = await opened.connect({ url: served.url, nearCache, whenUnavailable: 'wait' })
  const requests = () => served.listener.status().totals.requests
  return { ...served, client, requests, cache: () => client.status().nearCache! }
}

describe('the near cache', () => {
  it('[NET-5] the near cache answers a repeated read without asking the server', async () => {
    const { client, replica, requests, cache } = await cached()
    const { id } = await replica.create({ user: 'ada', deep: { list: [1] } })
    const first = (await client.get(id))!
    const before = requests()
    const second = (await client.get(id))!
    expect(second).toEqual(first)
    expect(Object.isFrozen(second.data.deep.list)).toBe(true)
    expect(await client.get(id, { read: 'local' })).toEqual(first)
    expect(requests()).toBe(before)
    expect(cache()).toMatchObject({ entries: 1, hits: 2, misses: 1 })
  })

  it('[NET-5] the near cache is off by default', async () => {
    const { url, replica, listener } = await opened.serve()
    const client = await opened.connect({ url })
    const { id } = await replica.create({})
    for (let n = 0; n < 3; n++) await client.get(id)
    expect(listener.status()).toMatchObject({ watched: 0, totals: { requests: 3 } })
    expect(client.status().nearCache).toBeUndefined()
  })

  it('[NET-5] the near cache returns a separate copy of dates and bytes to each caller', async () => {
    const { client, replica } = await cached()
    const { id } = await replica.create({ at: new Date(5), bytes: Uint8Array.of(1) })
    const first = (await client.get(id))!
    first.data.at.setTime(6)
    first.data.bytes[0] = 2
    expect((await client.get(id))!.data).toEqual({ at: new Date(5), bytes: Uint8Array.of(1) })
    expect(client.status().nearCache!.hits).toBe(1)
  })

  it('[NET-5] every edit, renewal and end invalidates the cached session, whichever region makes it', async () => {
    await using regions = await openRegions(['eu', 'us'])
    const { url } = await opened.serve({ on: regions.eu })
    const client = await opened.connect({ url, nearCache: true })
    const { id } = await regions.eu.create({ n: 0 }, { idleTimeout: '10m' })
    await regions.settled()
    const is = (isSo: (session: Session<{ n: number }> | undefined) => boolean, what: string) =>
      until(async () => isSo(await client.get<{ n: number }>(id)), what)
    await is((session) => session?.data.n === 0, 'the session')
    await regions.eu.increment(id, '/n')
    await is((session) => session?.data.n === 1, 'an edit')
    await regions.us.increment(id, '/n')
    await is((session) => session?.data.n === 2, 'an edit of another region')
    const { expiresAt } = (await regions.us.touch(id, { idleTimeout: '1m' }))!
    await is((session) => session?.expiresAt === expiresAt, 'a shorter lease')
    await regions.us.end(id)
    await is((session) => session === undefined, 'an end')
    expect(client.status().nearCache!.entries).toBe(0)
  })

  it('[NET-5] a client with a near cache reads its own writes', async () => {
    const { client } = await cached()
    const { id } = await client.create({ n: 0 })
    for (let n = 1; n <= 200; n++) {
      await client.get(id)
      await client.increment(id, '/n')
      expect((await client.get(id))!.data.n).toBe(n)
    }
    await client.get(id)
    await client.end(id)
    expect(await client.get(id)).toBeUndefined()
  })

  it('[NET-5] the near cache never returns data older than the last answered ping, however reads and writes interleave', async () => {
    const { client, replica } = await cached()
    const { id } = await replica.create({ n: 0 })
    let written = 0
    let isOver = false
    let reads = 0
    const writer = async () => {
      for (let n = 1; n <= 300; n++) {
        await replica.update(id, { n })
        written = n
        // Otherwise a write is faster than two reads, and no cache entry is ever read again.
        const before = reads
        if (n % 10 === 0) await until(() => reads > before + 10, 'some reads')
      }
      isOver = true
    }
    const reader = async () => {
      let last = 0
      while (!isOver) {
        const { n } = (await client.get(id))!.data
        // Reads of one client never go back.
        expect(n).toBeGreaterThanOrEqual(last)
        last = n
        reads++
        await new Promise((resolve) => setImmediate(resolve))
      }
    }
    await Promise.all([writer(), reader(), reader()])
    await until(async () => (await client.get(id))!.data.n === written, 'the last write')
    expect(client.status().nearCache!.hits).toBeGreaterThan(0)
  })

  it('[NET-5] a client does not cache an answer if a change of its session arrived first', async () => {
    const gate = new Gate()
    const { url, replica } = await opened.serve({ around: gate.around })
    const client = await opened.connect({ url, nearCache: true })
    const { id } = await replica.create({ n: 0 })
    gate.shut()
    const slow = client.get(id)
    await until(() => gate.held === 1, 'the read to be under way')
    await replica.update(id, { n: 1 })
    gate.open()
    expect(await slow).toMatchObject({ data: { n: 0 } })
    expect(await client.get(id)).toMatchObject({ data: { n: 1 } })
    expect(client.status().nearCache!.hits).toBe(0)
  })

  it('[NET-5] the near cache stops answering once the last answered ping is older than maxStale', async () => {
    const { proxy, replica, url } = await opened.serve()
    const clock = steppedClock()
    const client = await opened.connect({ url, nearCache: { maxStale: '10s' }, timeout: 150, ports: { clock } })
    const { id } = await replica.create({ n: 0 })
    await until(async () => (await client.get(id, { timeout: '1m' })) && client.status().nearCache!.hits > 0, 'a hit')
    proxy.stall()
    await replica.update(id, { n: 1 })
    expect((await client.get(id))?.data.n).toBe(0)
    clock.advance(11_000)
    expect(await codeOf(client.get(id))).toMatchObject({ code: 'TIMEOUT' })
    proxy.flow()
    await until(async () => (await client.get(id).catch(() => undefined))?.data.n === 1, 'the change')
  })

  it('[NET-5] the near cache is emptied when the connection is lost', async () => {
    const { client, replica, proxy, cache } = await cached()
    const { id } = await replica.create({ n: 0 })
    await client.get(id)
    expect(cache().entries).toBe(1)
    proxy.cut()
    await until(() => client.status().url === undefined, 'the connection to be lost')
    expect(cache().entries).toBe(0)
    await replica.update(id, { n: 1 })
    proxy.heal()
    expect(await client.get(id)).toMatchObject({ data: { n: 1 } })
  })

  it("[NET-5] the near cache judges expiry by the server's clock, whatever the client's clock says", async () => {
    const clock = steppedClock()
    const served = await opened.serve({ region: { ports: { clock } }, clock })
    const slow = { ...clock, now: () => 0 }
    const client = await opened.connect({ url: served.url, nearCache: true, ports: { clock: slow } })
    const { id } = await served.replica.create({}, { idleTimeout: '1m' })
    expect(await client.get(id)).toBeDefined()
    expect(await client.get(id)).toBeDefined()
    expect(client.status().nearCache!.hits).toBe(1)
    clock.advance(60_000)
    // The server does not announce an expiry: the next answer to a ping brings the time.
    await until(async () => (await client.get(id)) === undefined, 'the expiry')
  })

  it('[NET-5] the near cache never answers a quorum read, even if that level is the default', async () => {
    await using regions = await openRegions(['eu', 'us'], { consistency: { read: 'majority' } })
    const { url, listener } = await opened.serve({ on: regions.eu })
    const client = await opened.connect({ url, nearCache: true })
    const { id } = await regions.eu.create({ n: 0 })
    await regions.settled()
    await client.get(id)
    await client.get(id)
    expect(listener.status()).toMatchObject({ watched: 0, totals: { requests: 2 } })
    await client.get(id, { read: 'local' })
    await client.get(id, { read: 'local' })
    expect(listener.status()).toMatchObject({ watched: 1, totals: { requests: 3 } })
    // A local read does not answer a read with the default level.
    await client.get(id)
    await client.get(id, { read: 'all' })
    expect(listener.status().totals.requests).toBe(5)
  })

  it('[NET-5] the near cache stays within its limits on entries and bytes', async () => {
    const few = await cached({}, { maxEntries: 3 })
    const ids: string[] = []
    for (let n = 0; n < 10; n++) ids.push((await few.replica.create({ n })).id)
    for (const id of ids) await few.client.get(id)
    expect(few.cache().entries).toBe(3)
    const small = await cached({}, { maxBytes: 1_000 })
    for (let n = 0; n < 10; n++) await small.client.get((await small.replica.create({ text: 'x'.repeat(240) })).id)
    expect(small.cache().entries).toBe(3)
    expect(small.cache().bytes).toBeLessThanOrEqual(1_000)
  })

  it('[BUDGET-1] the server watches at most maxWatched sessions per client, and invalidates the oldest', async () => {
    const { client, replica, listener, cache } = await cached({}, true, { maxWatched: 3 })
    for (let n = 0; n < 10; n++) await client.get((await replica.create({ n })).id)
    // It may keep fewer, if the key of an answer shares its slot with one that is taken back meanwhile.
    await until(() => cache().entries <= 3, 'the rest to be taken back')
    expect(listener.status()).toMatchObject({ watched: 3, totals: { invalidations: 7 } })
    await client.close()
    await until(() => listener.status().watched === 0, 'the server to see that nobody keeps anything')
  })
})
