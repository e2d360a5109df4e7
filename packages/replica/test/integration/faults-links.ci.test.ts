/** Replication over chains, rings and meshes whose links fail. */
import type { Replica } from '@sojourn/replica'
import { describe, expect, test } from 'vitest'
import { linkAs } from '#support/hostile/peer.js'
import { openRegions } from '#support/regions/region.js'
import { until } from '#support/until.js'

/**
 * Each of `count` workers creates a session and updates it until told to stop. Resolves with the ids and their counts.
 */
const load = (replica: Replica, workers: number) => {
  let stopped = false
  const work = async () => {
    const { id } = await replica.create({ n: 0, by: replica.region })
    let n = 0
    while (!stopped) {
      await replica.increment(id, '/n')
      n++
      // An in-memory store responds within the same tick, so yield to let other work run.
      await new Promise((resolve) => setImmediate(resolve))
    }
    return { id, n }
  }
  const done = Promise.all(Array.from({ length: workers }, work))
  return {
    stop: () => {
      stopped = true
      return done
    },
  }
}

const expectEverywhere = async (replicas: readonly Replica[], sessions: readonly { id: string; n: number }[]) => {
  for (const replica of replicas)
    for (const { id, n } of sessions) expect((await replica.get(id))?.data.n, `in ${replica.region}`).toBe(n)
}

describe('a chain of three regions', () => {
  const CHAIN = {
    pairs: [
      ['a', 'b'],
      ['b', 'c'],
    ],
  } as const

  test('[CONV-3] a chain of regions merges updates that both ends make to one session', async () => {
    await using regions = await openRegions(['a', 'b', 'c'], CHAIN)
    const { id } = await regions.a.create({ n: 0 })
    await regions.settled()
    await Promise.all(
      [regions.a, regions.c].flatMap((end) =>
        Array.from({ length: 200 }, (_, index) =>
          index % 2 === 0 ? end.increment(id, '/n') : end.update(id, { [end.region]: index }),
        ),
      ),
    )
    await regions.settled()
    for (const replica of regions.all) expect((await replica.get(id))!.data).toEqual({ n: 200, a: 199, c: 199 })
  })

  test('[CONV-3] a chain of regions replicates every kind of write while all three are under load', async () => {
    await using regions = await openRegions(['a', 'b', 'c'], CHAIN)
    const loads = regions.all.map((replica) => load(replica, 8))
    await until(() => regions.all.every((replica) => replica.status().head > 2_000), 'some load')
    const sessions = (await Promise.all(loads.map((each) => each.stop()))).flat()
    await regions.settled()
    await expectEverywhere(regions.all, sessions)
    await regions.a.end(sessions[0]!.id)
    const { id } = await regions.c.rotate(sessions[1]!.id)
    await regions.settled()
    for (const replica of regions.all) {
      expect(await replica.get(sessions[0]!.id)).toBeUndefined()
      expect(await replica.get(sessions[1]!.id)).toBeUndefined()
      expect((await replica.get(id))!.data.n).toBe(sessions[1]!.n)
    }
  })

  test('[CONV-3] a chain of regions loses no write if the middle one restarts while both ends write', async () => {
    await using regions = await openRegions(['a', 'b', 'c'], { ...CHAIN, disk: true })
    const loads = [regions.a, regions.c].map((replica) => load(replica, 8))
    for (let round = 0; round < 3; round++) {
      const heads = [regions.a, regions.c].map((replica) => replica.status().head)
      await regions.shut('b')
      await until(
        () => [regions.a, regions.c].every((replica, index) => replica.status().head > heads[index]! + 300),
        'load while the middle is away',
      )
      await regions.reopen('b')
    }
    const sessions = (await Promise.all(loads.map((each) => each.stop()))).flat()
    await regions.settled()
    await expectEverywhere(regions.all, sessions)
  })

  test('[CONV-3] the two ends of a chain of regions reach a quorum through the middle one', async () => {
    await using regions = await openRegions(['a', 'b', 'c'], CHAIN)
    const { id } = await regions.a.create({ n: 0 }, { write: 'all', timeout: '10s' })
    expect((await regions.c.get(id))!.data).toEqual({ n: 0 })
    await regions.c.increment(id, '/n', 1, { write: 'all', timeout: '10s' })
    expect((await regions.a.get(id))!.data).toEqual({ n: 1 })
  })

  test("[CONV-3] a restarted end of a chain of regions gets the other end's writes through the middle one", async () => {
    await using regions = await openRegions(['a', 'b', 'c'], { ...CHAIN, disk: true })
    const { id } = await regions.c.create({ n: 0 })
    await regions.settled()
    for (let round = 1; round <= 3; round++) {
      await regions.shut('a')
      for (let index = 0; index < 50; index++) await regions.c.increment(id, '/n')
      await regions.settled('b', 'c')
      await regions.reopen('a')
      await regions.settled()
      expect((await regions.a.get(id))!.data).toEqual({ n: 50 * round })
    }
  })
})

describe('rings and meshes of regions', () => {
  test('[CONV-3] a ring of four regions converges after it loses one link', async () => {
    await using regions = await openRegions(['a', 'b', 'c', 'd'], {
      pairs: [
        ['a', 'b'],
        ['b', 'c'],
        ['c', 'd'],
        ['d', 'a'],
      ],
    })
    const { id } = await regions.a.create({ n: 0 })
    await regions.settled()
    const write = (count: number) =>
      Promise.all(regions.all.flatMap((replica) => Array.from({ length: count }, () => replica.increment(id, '/n'))))
    await write(50)
    await regions.settled()
    const writing = write(100)
    await regions.cut('a', 'b')
    await writing
    await regions.heal('a', 'b')
    await write(50)
    await regions.settled()
    for (const replica of regions.all) expect((await replica.get(id))!.data).toEqual({ n: 800 })
  })

  test('a mesh of regions converges if one link fails under load and returns', async () => {
    await using regions = await openRegions(['a', 'b', 'c'])
    const loads = regions.all.map((replica) => load(replica, 8))
    const more = async (what: string) => {
      const heads = regions.all.map((replica) => replica.status().head)
      await until(() => regions.all.every((replica, i) => replica.status().head > heads[i]! + 300), what)
    }
    await more('load before')
    await regions.cut('a', 'c')
    // While the link is cut, writes must pass through b.
    const { id } = await regions.a.create({ from: 'a' })
    await until(() => regions.c.get(id), 'what a wrote to come to c through b')
    await more('load while cut')
    await regions.heal('a', 'c')
    await more('load after')
    const sessions = (await Promise.all(loads.map((each) => each.stop()))).flat()
    await regions.settled()
    await expectEverywhere(regions.all, sessions)
  })

  test('a mesh of regions converges if one link is lost permanently', async () => {
    await using regions = await openRegions(['a', 'b', 'c'])
    const loads = regions.all.map((replica) => load(replica, 4))
    await until(() => regions.all.every((replica) => replica.status().head > 500), 'load before')
    await regions.cut('a', 'c')
    const heads = regions.all.map((replica) => replica.status().head)
    await until(() => regions.all.every((replica, i) => replica.status().head > heads[i]! + 300), 'load while cut')
    const sessions = (await Promise.all(loads.map((each) => each.stop()))).flat()
    await until(
      () =>
        regions.all.every((one) =>
          regions.all.every(
            (other) => one === other || (one.status().vector[other.status().replica] ?? 0) >= other.status().head,
          ),
        ),
      'all to hold all through the links that are left',
    )
    await expectEverywhere(regions.all, sessions)
  })

  test('writes that were in flight when a link was lost do not block those that are sent again', async () => {
    await using regions = await openRegions(['a', 'c'], { each: { a: { peers: { b: null, c: null } } } })
    const b = await linkAs(regions.a, 'b')
    await until(() => regions.a.status().links.b!.state === 'live', 'the link')
    const segment = { type: 'segment', from: 0, through: 5, mode: 'live', holds: [], items: [] } as const
    // Omitted, because a gets it from c; but c is gone before it was sent.
    const needs = [{ at: 1, feed: regions.c.status().replica, through: 1_000 }]
    b.send({ ...segment, epoch: 0, needs })
    await regions.cut('a', 'c')
    const { epoch, from } = await b.next('seek')
    expect(from).toBe(0)
    // This one was sent before the resume arrived, and is still accepted.
    b.send({ ...segment, epoch: 0, needs })
    b.send({ ...segment, epoch, needs: [] })
    await until(() => regions.a.status().vector[b.feed] === 5, 'what was sent again to be held')
    b.socket.terminate()
  })

  test("two peers that each omit the other's writes do not wait for each other", async () => {
    await using regions = await openRegions(['a'], { each: { a: { peers: { b: null, c: null } } } })
    const [b, c] = [await linkAs(regions.a, 'b'), await linkAs(regions.a, 'c')]
    const held = (peer: typeof b) => regions.a.status().vector[peer.feed]
    const segment = { type: 'segment', epoch: 0, from: 0, through: 9, mode: 'live', holds: [], items: [] } as const
    b.send({ ...segment, needs: [{ at: 1, feed: c.feed, through: 5 }] })
    // a has nothing from c, so it stores b's records but cannot acknowledge them yet.
    expect(await b.next('received')).toMatchObject({ through: 9, epoch: 0 })
    expect(held(b)).toBeUndefined()
    c.send({ ...segment, needs: [{ at: 3, feed: b.feed, through: 7 }] })
    await until(() => held(b) === 9 && held(c) === 9, 'both to be held')
    // If the other feed is behind the required position, neither feed is acknowledged beyond that point.
    b.send({ ...segment, from: 9, through: 20, needs: [{ at: 15, feed: c.feed, through: 19 }] })
    c.send({ ...segment, from: 9, through: 18, needs: [{ at: 17, feed: b.feed, through: 20 }] })
    expect(await c.next('received')).toMatchObject({ through: 18 })
    expect([held(b), held(c)]).toEqual([14, 16])
    for (const peer of [b, c]) peer.socket.terminate()
  })

  test('[QUO-5] a peer acknowledges a catch-up only when it is complete', async () => {
    await using regions = await openRegions(['a'], { each: { a: { peers: { b: null } } } })
    let b = await linkAs(regions.a, 'b')
    const segment = { type: 'segment', epoch: 0, from: 0, through: 9, needs: [], holds: [], items: [] } as const
    // A record that was at 5, and had a quorum, may have moved to 12 since.
    b.send({ ...segment, mode: 'catchup' })
    expect(await b.next('received')).toMatchObject({ through: 9, epoch: 0 })
    expect(regions.a.status().vector[b.feed]).toBeUndefined()
    // After an interruption the scan continues from there, and is still not complete.
    b.socket.terminate()
    await until(() => regions.a.status().links.b!.state === 'down', 'the link to go')
    b = await linkAs(regions.a, 'b', { feed: b.feed })
    expect(b.hello).toMatchObject({ vector: [], scanned: [{ feed: b.feed, through: 9 }] })
    b.send({ ...segment, from: 9, through: 12, mode: 'catchup' })
    await b.next('received')
    expect(regions.a.status().vector[b.feed]).toBeUndefined()
    b.send({ ...segment, from: 12, through: 14, mode: 'caughtup' })
    await until(() => regions.a.status().vector[b.feed] === 14, 'all of it to be held')
    b.socket.terminate()
  })

  test('a mesh of regions converges while links are cut and restored at random under load', async () => {
    await using regions = await openRegions(['a', 'b', 'c'])
    const loads = regions.all.map((replica) => load(replica, 4))
    const pairs = [
      ['a', 'b'],
      ['b', 'c'],
      ['a', 'c'],
    ] as const
    for (let round = 0; round < 12; round++) {
      const [one, other] = pairs[round % 3]!
      await regions.cut(one, other)
      const { head } = regions.a.status()
      await until(() => regions.a.status().head > head + 50, 'load')
      await regions.heal(one, other)
    }
    const sessions = (await Promise.all(loads.map((each) => each.stop()))).flat()
    await regions.settled()
    await expectEverywhere(regions.all, sessions)
    expect(regions.faults).toEqual([])
  })
})

describe('unresponsive peers', () => {
  test('[BOUND-1] a region closes the link to a peer that stops reading after the timeout, and dials again', async () => {
    await using regions = await openRegions(['a', 'b'], {
      links: { heartbeat: 50, timeout: '1s', maxReconnectDelay: 100 },
    })
    const { id } = await regions.a.create({ n: 0 })
    await regions.settled()
    regions.stall('a', 'b')
    await until(() => regions.a.status().links.b!.state === 'down', 'the stalled link to be given up')
    expect(regions.a.status().totals.refused.LINK_TIMEOUT).toBeGreaterThan(0)
    await regions.a.increment(id, '/n')
    regions.flow('a', 'b')
    await regions.settled()
    expect((await regions.b.get(id))!.data.n).toBe(1)
  })
})
