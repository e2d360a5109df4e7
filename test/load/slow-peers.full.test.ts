/** Links whose peers read or acknowledge nothing, under load: the sender's memory stays small. */
import type { Replica } from '@sojourn/replica'
import { describe, expect, test } from 'vitest'
import { linkAs } from '#support/hostile/peer.js'
import { openRegions } from '#support/regions/region.js'
import { until } from '#support/until.js'

describe('stalled peers', () => {
  const UPDATES = 50_000
  const MAX_BUFFERED = 256 * 1024
  const LIMITS = { maxBufferedBytes: MAX_BUFFERED, maxUnackedBytes: 1024 * 1024, maxRecentBytes: 1024 * 1024 }
  /** One frame, and messages outside the feed, may exceed the limit. */
  const SLACK = 512 * 1024

  const flood = async (replica: Replica, onRound: () => unknown) => {
    const ids = await Promise.all(
      Array.from({ length: 500 }, async () => (await replica.create({ n: 0, pad: 'x'.repeat(200) })).id),
    )
    for (let done = 0; done < UPDATES; done += ids.length) {
      await Promise.all(ids.map((id, index) => replica.update(id, { n: done, text: `${done} ${index}`.repeat(10) })))
      await onRound()
      // See `load`.
      await new Promise((resolve) => setImmediate(resolve))
    }
    return ids
  }

  test("[BOUND-1] a stalled peer neither exhausts the sender's memory nor delays other peers, and catches up later", async () => {
    await using regions = await openRegions(['a', 'b', 'c'], {
      limits: LIMITS,
      links: { heartbeat: 50, timeout: '30s', maxReconnectDelay: 100, digestInterval: '1h' },
    })
    global.gc?.()
    const heap = process.memoryUsage().heapUsed
    regions.stall('a', 'b')
    regions.stall('b', 'c')
    let buffered = 0
    let recent = 0
    const heldByC = () => regions.c.status().vector[regions.a.status().replica] ?? 0
    await flood(regions.a, async () => {
      const { links, recentBytes, head } = regions.a.status()
      buffered = Math.max(buffered, links.b!.bufferedBytes)
      recent = Math.max(recent, recentBytes)
      await until(() => heldByC() > head - 2_000, 'the link that does not stall to stay in step')
    })
    expect(buffered).toBeLessThan(MAX_BUFFERED + SLACK)
    expect(recent).toBeLessThanOrEqual(LIMITS.maxRecentBytes)
    expect(process.memoryUsage().heapUsed - heap).toBeLessThan(200 * 1024 * 1024)
    expect(regions.a.status().links.b!.unacked).toBeGreaterThan(UPDATES / 2)
    await regions.settled('a', 'c')
    regions.flow('a', 'b')
    regions.flow('b', 'c')
    await regions.settled()
  })

  test('[BOUND-1] a stalled peer that still sends heartbeats cannot grow the send buffer beyond its limit', async () => {
    await using regions = await openRegions(['a', 'c'], {
      limits: LIMITS,
      each: { a: { peers: { b: null, c: null } } },
    })
    const peer = await linkAs(regions.a, 'b')
    await until(() => regions.a.status().links.b!.state === 'live', 'the link')
    const socket = (peer.socket as unknown as { _socket: { pause(): void } })._socket
    socket.pause()
    let buffered = 0
    await flood(regions.a, () => {
      peer.beat()
      buffered = Math.max(buffered, regions.a.status().links.b!.bufferedBytes)
    })
    expect(regions.a.status().links.b!.unacked).toBeGreaterThan(UPDATES / 2)
    expect(buffered).toBeLessThan(MAX_BUFFERED + SLACK)
    await until(
      () => regions.c.status().vector[regions.a.status().replica] === regions.a.status().head,
      'the honest peer to have all',
    )
    peer.socket.terminate()
  })

  test('[BOUND-1] a peer that reads but never acknowledges is sent no more than maxUnackedBytes', async () => {
    await using regions = await openRegions(['a', 'c'], {
      limits: LIMITS,
      each: { a: { peers: { b: null, c: null } } },
    })
    const peer = await linkAs(regions.a, 'b')
    let bytes = 0
    peer.socket.on('message', (data: Buffer) => {
      bytes += data.length
    })
    await until(() => regions.a.status().links.b!.state === 'live', 'the link')
    await flood(regions.a, () => peer.beat())
    expect(bytes).toBeLessThan(LIMITS.maxUnackedBytes + SLACK)
    expect(regions.a.status().links.b!.unacked).toBeGreaterThan(UPDATES / 2)
    peer.socket.terminate()
  })
})
