/** How long calls wait for another process, and what the health check says meanwhile. */
import { withContext } from '@sojourn/core/internal'
import { openRegion, type RegionOptions } from '@sojourn/region'
import { describe, expect, it, vi } from 'vitest'
import { SHARDS, startSharedRegion } from '#support/simulation/shared-region.js'

const HEALTHY = { isHealthy: true }
const CALLER = { processes: { runsShards: false } }

/** Starts an owner and a second process on a directory with one shard, and blocks the owner. */
const blockOwner = async (processes: RegionOptions['processes'] = {}) => {
  const region = await startSharedRegion({ location: 'directory', shards: 1, processes })
  const other = await region.open('eu-2')
  await region.write(other.region)
  region.first.host.pause()
  const from = region.world.time.now
  return { ...region, other, elapsedMs: () => region.world.time.now - from }
}

describe('an owner that is blocked', () => {
  it.each([12_000, 25_000])('calls wait for %i ms, and each write is made once, in order', async (ms) => {
    const { world, first, other, ids } = await blockOwner()
    const counts = []
    for (let second = 0; second < ms / 1_000; second++, await world.after(1_000))
      counts.push(other.region.increment<{ n: number }>(ids[0]!, '/n').then(({ data }) => data.n))
    const read = other.region.get(ids[1]!)
    first.host.resume()
    const resumedAt = world.time.now
    expect(await Promise.all(counts)).toEqual(counts.map((_, index) => index + 2))
    expect((await read)?.data).toEqual({ n: 1 })
    expect(world.time.now - resumedAt).toBeLessThan(1_000)
    expect(other.region.status().waitingCalls).toBe(0)
  })

  it('calls fail after 30 s, and name the owner', async () => {
    const { world, other, ids, elapsedMs } = await blockOwner()
    await world.after(1_000)
    await expect(other.region.get(ids[0]!)).rejects.toThrow(`(pid ${process.pid}) runs shard 0`)
    expect(elapsedMs()).toBeGreaterThanOrEqual(31_000)
    expect(elapsedMs()).toBeLessThan(31_500)
  })

  it('a call with a longer timeout of its own outlasts a short block', async () => {
    const common = { location: 'directory', shards: 1, peers: { us: null }, processes: { timeout: '3s' } } as const
    const { world, open, first, ids } = await startSharedRegion(common)
    const other = await open('eu-2')
    const writing = other.region.increment(ids[0]!, '/n', 1, { write: 'all', timeout: '10s' }).catch((error) => error)
    await world.after(4_000)
    first.host.pause()
    await world.after(2_000)
    first.host.resume()
    expect(await writing).toMatchObject({ code: 'QUORUM_UNMET' })
  })

  it('a `processes.timeout` that the app has set is binding', async () => {
    const { other, ids, write, elapsedMs } = await blockOwner({ timeout: '2s' })
    expect(await write(other.region)).toHaveLength(ids.length)
    expect(elapsedMs()).toBeLessThan(2_500)
    expect(other.region.answersWithinMs).toBe(2_000)
  })

  it('calls beyond `processes.maxWaiting` are refused, and the others succeed', async () => {
    const { world, first, other, ids, write } = await blockOwner({ maxWaiting: 10 })
    await world.after(7_000)
    const errors = write(other.region)
    await world.after(100)
    expect(other.region.status().waitingCalls).toBe(10)
    first.host.resume()
    expect((await errors).map(({ code }) => code)).toEqual(Array(ids.length - 10).fill('OVERLOADED'))
  })

  it('calls behind an update with a function take at most half of the places, and other sessions get the rest', async () => {
    const { world, first, other, ids } = await blockOwner({ maxWaiting: 10 })
    const update = other.region.update(ids[0]!, (data) => {
      data.n = 7
    })
    const read = () =>
      other.region.get(ids[0]!).then(
        (session) => session?.data.n,
        ({ code }) => code,
      )
    const reads = Array.from({ length: 12 }, read)
    const others = [other.region.update(ids[1]!, () => ({ n: 8 })), other.region.get(ids[1]!)]
    await world.after(100)
    first.host.resume()
    await update
    expect(await Promise.all(reads)).toEqual([...Array(5).fill(7), ...Array(7).fill('OVERLOADED')])
    expect(await Promise.all(others)).toMatchObject([{ data: { n: 8 } }, { data: { n: 8 } }])
  })

  it('the read of an aborted request stops waiting, but not before the usual timeout', async () => {
    const { world, first, other, ids, elapsedMs } = await blockOwner()
    await world.after(1_000)
    const [aborted, awaited] = [true, false].map((isAborted) =>
      other.region.open(ids[0]!, withContext({}, { isAborted: () => isAborted })),
    )
    await expect(aborted).rejects.toMatchObject({ code: 'UNAVAILABLE' })
    expect(Math.floor(elapsedMs() / 1_000)).toBe(6)
    await world.after(5_000)
    expect(other.region.status().waitingCalls).toBe(1)
    first.host.resume()
    expect((await awaited)?.id).toBe(ids[0])
  })

  it('after the timeout, the others are unhealthy and name its pid, and one fault gives the remedy', async () => {
    const { world, open, first } = await startSharedRegion({ location: 'directory', shards: 1 })
    // This process makes no call, so only its health check can notice.
    const idle = await open('eu-2')
    expect(idle.region.health()).toEqual(HEALTHY)
    first.host.pause()
    await world.after(4_500)
    expect([idle.region.health(), idle.faults]).toEqual([HEALTHY, []])
    await world.after(1_000)
    expect(idle.region.health()).toEqual({ isHealthy: false, reason: expect.stringContaining(`pid ${process.pid}`) })
    await world.after(10_000)
    expect(idle.faults).toEqual([expect.stringContaining('let a keeper run the shards')])
    first.host.resume()
    await world.until(() => idle.region.health().isHealthy, 1_500)
  })

  it('a process that was blocked itself does not blame the owner', async () => {
    const { world, open, write } = await startSharedRegion({ location: 'directory', shards: 1 })
    const other = await open('eu-2')
    await write(other.region)
    other.host.pause()
    await world.after(20_000)
    other.host.resume()
    for (let step = 0; step < 40; step++, await world.after(50)) expect(other.region.health()).toEqual(HEALTHY)
    expect(other.faults).toEqual([])
  })
})

describe('an owner in a database', () => {
  it('calls wait for a lease that stalls have lengthened, and their process stays healthy', async () => {
    const { world, first, addSecond, write } = await startSharedRegion()
    const second = await addSecond()
    // After a third stall, the process would give its shards away.
    for (let stall = 0; stall < 2; stall++) {
      first.host.pause()
      await world.after(2_500)
      first.host.resume()
      await world.after(600)
    }
    world.kill(first.host)
    const from = world.time.now
    const errors = write(second.region)
    await world.after(7_000)
    expect(second.region.health()).toEqual(HEALTHY)
    expect(await errors).toEqual([])
    expect(world.time.now - from).toBeGreaterThan(8_000)
  })

  it('calls do not wait for an owner that runs, but cannot be called', async () => {
    const { world, first, addSecond, write } = await startSharedRegion()
    const second = await addSecond()
    await write(second.region)
    const dial = world.network.dial.bind(world.network)
    vi.spyOn(world.network, 'dial').mockImplementation((from, url, ...rest) =>
      dial(from, url.replace(`${first.name}:7300`, `${first.name}:1`), ...rest),
    )
    world.network.reset(first.name, second.name)
    const from = world.time.now
    expect((await write(second.region))[0]).toMatchObject({ code: 'UNAVAILABLE' })
    expect(world.time.now - from).toBeLessThan(6_000)
  })
})

describe.each(['directory', 'db'])('a process with `runsShards: false`, in a %s', (location) => {
  it('gets no shard, and delays nobody while it is blocked', async () => {
    const { world, open, first, write } = await startSharedRegion({ location })
    const [blocked, other] = [await open('eu-2', CALLER), await open('eu-3', CALLER)]
    await world.after(10_000)
    expect(await write(blocked.region)).toEqual([])
    blocked.host.pause()
    const from = world.time.now
    expect(await write(other.region)).toEqual([])
    // In a database, a write waits until the cache entries of the blocked process have expired.
    expect(world.time.now - from).toBeLessThan(location === 'db' ? 600 : 50)
    expect([first.region.replicas.size, first.faults, other.faults]).toEqual([SHARDS, [], []])
  })

  it('waits for a restart of the owner, and says so if none comes', async () => {
    const { world, open, first, write } = await startSharedRegion({ location })
    const caller = await open('eu-2', CALLER)
    await world.stop(first)
    const errors = write(caller.region)
    await world.after(2_000)
    expect(caller.region.health()).toEqual(HEALTHY)
    const next = await open('eu-3')
    expect(await errors).toEqual([])
    await world.stop(next)
    const from = world.time.now
    expect((await write(caller.region))[0].message).toContain('runsShards')
    expect(world.time.now - from).toBeLessThan(6_000)
    await world.after(1_000)
    expect(caller.region.health()).toEqual({ isHealthy: false, reason: expect.stringContaining('runsShards') })
    expect(caller.region.replicas.size).toBe(0)
  })
})

it('`runsShards: false` is refused for a region in memory', async () => {
  const opening = openRegion({ region: 'eu', location: ':memory:', ...CALLER })
  await expect(opening).rejects.toMatchObject({ code: 'INVALID_OPTION', option: 'processes.runsShards' })
})

it('the time in which a caller is blocked itself does not count toward its timeout', async () => {
  const { world, first, other, ids } = await blockOwner()
  const counted = other.region.increment(ids[0]!, '/n')
  await world.after(100)
  other.host.pause()
  await world.after(40_000)
  other.host.resume()
  await world.after(1_000)
  first.host.resume()
  expect((await counted).data).toEqual({ n: 2 })
})
