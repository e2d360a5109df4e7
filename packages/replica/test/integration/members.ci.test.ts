/** Tests adding and removing peers while the regions keep running. */
import { isSojournError } from '@sojourn/core'
import { openReplica, type Replica } from '@sojourn/replica'
import { describe, expect, test } from 'vitest'
import { contents, openRegions, SECRET, steppedClock } from '#support/regions/region.js'
import { until } from '#support/until.js'

const alone = (region: string, peers: Record<string, string | null>): Promise<Replica> =>
  openReplica({
    region,
    location: ':memory:',
    listen: { port: 0 },
    peers,
    secret: SECRET,
    links: { heartbeat: 50, timeout: '1s', maxReconnectDelay: 100, digestInterval: '1h' },
  })

const urlOf = (replica: Replica) => `ws://127.0.0.1:${replica.address!.port}`

describe('addPeer', () => {
  test('a region added at run time gets every session and counts in majorities, even while another region is down', async () => {
    await using regions = await openRegions(['a', 'b', 'c'])
    const { id } = await regions.a.create({ n: 1 })
    await regions.settled()
    await regions.shut('c')
    await using d = await alone('d', { a: urlOf(regions.a), b: urlOf(regions.b), c: null })
    // d connects to a and b, which do not have it as a peer yet.
    await until(() => regions.a.status().totals.refused.LINK_REGION, 'd to be refused')
    await expect(d.get(id)).rejects.toMatchObject({ code: 'UNAVAILABLE' })

    regions.a.addPeer('d', urlOf(d))
    regions.b.addPeer('d', urlOf(d))
    await until(() => d.get(id, { read: 'local' }), 'the session to reach d')
    // a, b and d are a majority of four.
    await regions.a.increment(id, '/n', 1, { write: 3, timeout: '10s' })
    expect((await regions.b.get(id, { read: 'majority' }))!.data.n).toBe(2)
    expect((await d.get(id, { read: 'majority' }))!.data.n).toBe(2)
    await expect(regions.a.touch(id, { write: 5 })).rejects.toThrow(/from 1 to 4/)
    await until(async () => (await contents(d)).sessions.length === 1, 'd to hold it')
  })

  test('addPeer only updates the address of a region that is already a peer', async () => {
    await using a = await alone('a', {})
    await using b = await alone('b', { a: null })
    a.addPeer('b', 'ws://127.0.0.1:1')
    expect(a.status().links.b!.state).toBe('down')
    a.addPeer('b', 'ws://127.0.0.1:1')
    a.addPeer('b', urlOf(b))
    await until(() => a.status().links.b!.state === 'live', 'the link')
    expect(Object.keys(a.status().links)).toEqual(['b'])
  })

  test('addPeer fails for an invalid name or URL, or without a secret', async () => {
    await using a = await alone('a', {})
    await using quiet = await openReplica({ region: 'q', location: ':memory:' })
    const cases: [Replica, string, string | null, RegExp][] = [
      [a, 'a', null, /peers\.a/],
      [a, '', null, /peers\./],
      [a, 'b', 'http://x', /ws:/],
      [quiet, 'b', null, /secret/],
    ]
    for (const [replica, region, url, why] of cases)
      expect(() => replica.addPeer(region, url), region).toThrow(
        expect.toSatisfy((error: unknown) => isSojournError(error, 'INVALID_OPTION') && why.test(error.message)),
      )
    expect(a.status().links).toEqual({})
  })
})

test('the reported lag of a peer grows while it is disconnected', async () => {
  const clock = steppedClock()
  const monotonic = () => clock.now()
  await using regions = await openRegions(['eu', 'us'], { ports: { clock: { ...clock, monotonic } } })
  await regions.settled()
  await regions.cut('eu', 'us')
  expect(regions.eu.status().links.us!.lag).toBe(0)
  await regions.eu.create({})
  clock.advance(60_000)
  expect(regions.eu.status().links.us!.lag).toBeGreaterThanOrEqual(60_000)
  regions.healAll()
  await until(() => regions.eu.status().links.us!.state === 'live', 'the link')
  await until(() => regions.eu.status().links.us!.lag === 0, 'the acks')
})

describe('removePeer', () => {
  test('a replica refuses the connections of a removed region, and computes quorums from the remaining ones', async () => {
    await using regions = await openRegions(['a', 'b', 'c'])
    const { id } = await regions.a.create({ n: 1 })
    await regions.settled()
    await regions.cutOff('c')
    const headOfC = regions.c.status().head
    // Without b, a has no majority of three.
    await regions.cut('a', 'b')
    await expect(regions.a.increment(id, '/n', 1, { write: 'majority', timeout: 50 })).rejects.toThrow(/QUORUM_UNMET/)
    regions.heal('a', 'b')
    expect(regions.a.removePeer('c')).toBe(true)
    expect(regions.b.removePeer('c')).toBe(true)
    expect(regions.a.removePeer('c')).toBe(false)
    // `all` now means two regions.
    await regions.a.increment(id, '/n', 1, { write: 'all', timeout: '10s' })
    expect((await regions.b.get(id, { read: 'all' }))!.data.n).toBe(3)
    expect(Object.keys(regions.a.status().links)).toEqual(['b'])
    const refusals = regions.a.status().totals.refused.LINK_REGION ?? 0
    regions.healAll()
    await until(() => (regions.a.status().totals.refused.LINK_REGION ?? 0) > refusals, 'c to be refused')
    expect(regions.c.status().head).toBe(headOfC)
    expect(regions.a.status().links.c).toBeUndefined()
  })

  test('a removed region counts in no quorum, even if another peer still relays its acknowledgements', async () => {
    await using regions = await openRegions(['a', 'b', 'c', 'd'])
    const { id } = await regions.a.create({ n: 1 })
    await regions.settled()
    await regions.cutOff('b')
    regions.a.removePeer('c')
    await until(() => regions.c.status().links.a!.state === 'relayed', 'the link to go')
    // d relays the write to c, and reports c's acknowledgement to a.
    const write = regions.a.increment(id, '/n', 1, { write: 3, timeout: '3s' })
    await expect(write).rejects.toMatchObject({ code: 'QUORUM_UNMET', need: 3, regions: ['a', 'd'] })
    expect((await regions.c.get(id))!.data.n).toBe(2)
  })

  test('removePeer discards the acknowledgements of a region, because it may rejoin with a different disk', async () => {
    await using regions = await openRegions(['a', 'b'])
    const { id } = await regions.a.create({})
    await regions.a.touch(id, { write: 'all', timeout: '10s' })
    await regions.shut('b')
    regions.a.removePeer('b')
    regions.a.addPeer('b', null)
    await expect(regions.a.touch(id, { write: 'all', timeout: 50 })).rejects.toMatchObject({ regions: ['a'] })
  })

  test('removePeer closes the open link to the region', async () => {
    await using regions = await openRegions(['a', 'b'])
    regions.a.removePeer('b')
    await until(() => regions.b.status().links.a!.state === 'down', 'b to see the link go')
    const { id } = await regions.a.create({})
    // One region alone is a majority.
    expect(await regions.a.touch(id, { write: 'majority' })).toBeDefined()
    await expect(regions.b.get(id)).rejects.toThrow('the peers have removed the region "b"')
  })

  test('removePeer fails if the default consistency level needs more regions than would remain', async () => {
    await using regions = await openRegions(['a', 'b'], { consistency: { write: 2 } })
    expect(() => regions.a.removePeer('b')).toThrow(/consistency\.write is 2/)
    expect(Object.keys(regions.a.status().links)).toEqual(['b'])
  })
})
