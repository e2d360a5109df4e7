/** False acknowledgements, floods and malformed answers from a peer that knows the secret. */
import { randomBytes } from 'node:crypto'
import { encodeItem, encodeRecord, sessionKey } from '@sojourn/core/internal'
import { encodeMessage, type Message } from '@sojourn/wire'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { authenticate, helloOf, hex, type Remote } from '#support/hostile/peer.js'
import {
  a,
  c,
  change,
  changesOf,
  closeBoth,
  expectRefusal,
  expectService,
  ID,
  KEY,
  linkPeer,
  linkPeerForEach,
  liveRecord,
  MESSAGES,
  openBoth,
  peer,
  record,
  refused,
  segmentOf,
  snapshot,
} from '#support/hostile/region.js'
import { seeded } from '#support/seeded.js'
import { until } from '#support/until.js'

beforeEach(() => openBoth())
afterEach(closeBoth)

describe('hostile authenticated peers', () => {
  linkPeerForEach()

  describe('lanes', () => {
    const part = { type: 'part', lane: 'bulk', offset: 0, total: 10, bytes: new Uint8Array(4) } as const
    const whole = (bytes: Uint8Array) => ({ ...part, total: bytes.length, bytes })
    const ahead = { type: 'ahead', number: 1, through: 1, versions: [] } as const
    test.each<[string, string, Message]>([
      ['answers a probe that was never sent', 'FRAME_INVALID', { type: 'reached', number: 1_000 }],
      ['confirms commits that were never sent ahead', 'FRAME_INVALID', { type: 'stored', number: 9, differing: [] }],
      ['announces a frame above the limit', 'FRAME_TOO_LARGE', { ...part, total: 2 ** 40 }],
      ['sends a part that ends after its frame', 'FRAME_INVALID', { ...part, offset: 8 }],
      ['sends parts that form no message', 'FRAME_INVALID', whole(Uint8Array.of(0xc1))],
      ['sends a part within a part', 'FRAME_UNEXPECTED', whole(encodeMessage(part))],
      ['sends a malformed item ahead', 'FRAME_INVALID', { ...ahead, items: [encodeItem(record()), Uint8Array.of(9)] }],
    ])('a region disconnects a peer that %s', (_what, code, message) => refused(code, () => peer.send(message)))
  })

  describe('false acknowledgements', () => {
    const lie = (how: string, act: (through: number) => Promise<Remote>) =>
      test(`a region disconnects a peer that acknowledges writes that were never sent: ${how}`, async () => {
        const { ended } = await act(a.status().head + 1_000)
        expect(ended!.reason).toMatch(/^FRAME_INVALID/)
        // Without c and the liar, no region can acknowledge.
        await c.close()
        await until(() => a.status().links.c!.state === 'down', 'the honest peer to be gone')
        await expect(a.increment(ID, '/n', 1, { write: 'majority', timeout: 200 })).rejects.toMatchObject({
          code: 'QUORUM_UNMET',
          got: 1,
        })
      })
    const holding = (through: number, region = 'b') => ({
      region,
      holder: peer.feed,
      feed: a.status().replica,
      through,
    })
    const say = async (message: Message) => {
      peer.send(message)
      await until(() => peer.ended, 'the lie to be refused')
      return peer
    }
    lie('in its acks', (through) => say({ type: 'acks', holdings: [holding(through)] }))
    lie('in a heartbeat', async (through) => {
      peer.beat({ vector: [{ feed: a.status().replica, through }] })
      await until(() => peer.ended, 'the lie to be refused')
      return peer
    })
    lie('in the name of another region', (through) =>
      say({ type: 'acks', holdings: [{ ...holding(through, 'c'), holder: c.status().replica }] }),
    )
    lie('in its hello', async (through) => {
      peer.socket.terminate()
      await until(() => a.status().links.b!.state === 'down', 'the first link to be gone')
      const remote = await authenticate(a, 'b')
      const vector = [{ feed: a.status().replica, through }]
      remote.send({
        type: 'hello',
        feed: hex(16),
        lineage: [],
        clock: Date.now(),
        isClockSure: true,
        vector,
        scanned: [],
        linked: [],
      })
      await until(() => remote.ended, 'the hello to be refused')
      return remote
    })

    test('a quorum does not count acknowledgements that a peer sends in the name of unknown regions or of the writer', async () => {
      await c.close()
      await until(() => a.status().links.c!.state === 'down', 'the honest peer to be gone')
      const write = a.increment(ID, '/n', 1, { write: 'majority', timeout: 500 })
      write.catch(() => {})
      await until(() => a.status().pending.commits === 0, 'the commit')
      for (const region of ['x', 'y', 'a'])
        peer.send({ type: 'acks', holdings: [{ ...holding(a.status().head, region), holder: hex(16) }] })
      await expect(write).rejects.toMatchObject({ code: 'QUORUM_UNMET', got: 1 })
    })

    test('a region keeps serving when a peer acknowledges thousands of write streams that do not exist', async () => {
      const before = await snapshot()
      const holdings = Array.from({ length: 4_000 }, () => ({
        region: 'b',
        holder: hex(16),
        feed: hex(16),
        through: Number.MAX_SAFE_INTEGER,
      }))
      for (let round = 0; round < 10; round++) peer.send({ type: 'acks', holdings })
      peer.send({ type: 'ask', request: 1, key: sessionKey(ID), version: undefined })
      await peer.next('tell')
      expect(await snapshot()).toEqual(before)
      await expectService()
    })

    test("a region still receives an honest region's writes after a peer claims that region's stream as its own", async () => {
      peer.socket.terminate()
      await until(() => a.status().links.b!.state === 'down', 'the first link to be gone')
      const feed = c.status().replica
      const remote = await authenticate(a, 'b')
      remote.send(helloOf(feed))
      await until(() => remote.ended || a.status().links.b!.state === 'live', 'an answer to the hello')
      if (!remote.ended)
        remote.send({
          type: 'segment',
          epoch: 0,
          from: 0,
          through: 1_000_000,
          mode: 'live',
          needs: [],
          holds: [],
          items: [],
        })
      await until(() => remote.ended || (a.status().vector[feed] ?? 0) >= 1_000_000, 'an answer to the claim')
      // Further writes of c must still reach a.
      const { id } = await c.create({ from: 'c' })
      await until(() => a.get(id), 'what the honest region wrote')
      await until(() => (a.status().vector[feed] ?? 0) > 0, 'the claim of it')
      expect(a.status().vector[feed]).toBeLessThan(1_000)
    })
  })

  describe('floods of requests', () => {
    const LARGE = 'a large session'
    const ASKED = 50_000
    const MAX_BUFFERED = 1024 * 1024
    const pipe = () => (peer.socket as unknown as { _socket: { pause(): void; resume(): void } })._socket
    beforeEach(async () => {
      await a.create({ large: 'x'.repeat(60_000) }, { id: LARGE })
      await until(() => c.get(LARGE), 'the honest peer to have it')
    })

    /**
     * Many requests whose answers are never read: the data that waits for the socket is limited, or the link is closed.
     */
    const expectBounded = async (act: () => unknown) => {
      const heap = process.memoryUsage().rss
      let most = 0
      const watch = setInterval(() => {
        most = Math.max(most, a.status().links.b?.bufferedBytes ?? 0)
      }, 1)
      pipe().pause()
      await act()
      // The replica has processed everything when it handles the last frame, or has closed the link.
      peer.beat({ clock: Date.now() + 3_000 })
      const isDone = () => a.status().links.b!.state === 'down' || a.status().links.b!.skew > 1_000
      await until(isDone, 'all that was asked to be taken in')
      clearInterval(watch)
      most = Math.max(most, a.status().links.b?.bufferedBytes ?? 0)
      expect(most).toBeLessThan(8 * MAX_BUFFERED)
      expect(process.memoryUsage().rss - heap).toBeLessThan(256 * 1024 * 1024)
      pipe().resume()
      await expectService()
    }

    test('[BOUND-1] a region limits its buffers when a peer requests one record thousands of times without reading', () =>
      expectBounded(() => {
        const keys = Array.from({ length: ASKED / 10 }, () => sessionKey(LARGE))
        peer.send({ type: 'want', keys })
      }))
    test('[BOUND-1] a region limits its buffers when a peer sends thousands of quorum reads without reading the answers', () =>
      expectBounded(() => {
        for (let request = 0; request < 5_000; request++)
          peer.send({ type: 'ask', request, key: sessionKey(LARGE), version: undefined })
      }))
    test('[BOUND-1] a region answers a request for 15,000 keys that do not exist, and keeps serving', async () => {
      const keys = Array.from({ length: 15_000 }, () => hex(16))
      peer.send({ type: 'want', keys })
      const absent = () => peer.received.flatMap((message) => (message.type === 'records' ? message.absent : []))
      await until(() => absent().length >= keys.length, 'an answer for each key')
      expect(absent()).toEqual(keys)
      await expectService()
    })
    test('[BOUND-1] a region limits its buffers when a peer floods it with pings', () =>
      expectBounded(() => {
        for (let index = 0; index < 50_000; index++) peer.socket.ping(randomBytes(125))
      }))
    test('[BOUND-1] a region keeps serving when a peer asks it to resend from beyond its last write, or repeatedly from the start', async () => {
      peer.send({ type: 'seek', scanned: 0, isPaused: false, epoch: 1, from: Number.MAX_SAFE_INTEGER, linked: [] })
      for (let round = 0; round < 500; round++)
        peer.send({ type: 'seek', scanned: 0, isPaused: false, epoch: 1, from: 0, linked: [] })
      await expectService()
      expect(a.status().links.b!.bufferedBytes).toBeLessThan(8 * MAX_BUFFERED)
      const from = peer.received.length
      await a.increment(ID, '/n')
      await peer.next('segment', from)
    })
  })

  test('a region ignores answers to quorum reads that it never sent', async () => {
    const before = await snapshot()
    for (let request = 0; request < 100; request++)
      peer.send({ type: 'tell', request, what: 'record', record: encodeRecord(liveRecord()) })
    peer.send({ type: 'ask', request: 1, key: sessionKey(ID), version: undefined })
    await peer.next('tell')
    expect(await snapshot()).toEqual(before)
    await expectService()
  })

  test('a region disconnects a peer that sends a malformed answer to a quorum read', async () => {
    const before = await snapshot()
    const started = performance.now()
    const read = a.get(ID, { read: 'all', timeout: '60s' })
    read.catch(() => {})
    const { request } = await peer.next('ask')
    await expectRefusal(
      peer,
      'RECORD_INVALID',
      () => peer.send({ type: 'tell', request, what: 'record', record: seeded(1).bytes(50) }),
      before,
    )
    await expect(read).rejects.toMatchObject({ code: 'QUORUM_UNMET' })
    expect(performance.now() - started).toBeLessThan(50_000)
  })

  test('a region disconnects a peer that supplies a malformed record', () =>
    refused('RECORD_INVALID', () =>
      peer.send({ type: 'records', records: [{ key: KEY, record: seeded(1).bytes(50) }], absent: [] }),
    ))
  test('a region stores no record of a frame in which a valid record precedes a malformed one', () =>
    refused('RECORD_INVALID', () =>
      peer.send({
        type: 'records',
        records: [
          { key: KEY, record: encodeRecord(liveRecord()) },
          { key: hex(16), record: seeded(1).bytes(50) },
        ],
        absent: [],
      }),
    ))

  test('a region keeps serving after a peer sends 400 frames with random bit flips', async () => {
    const frames = [
      ...MESSAGES,
      segmentOf([encodeItem(record())]),
      segmentOf([encodeItem(changesOf(change()))]),
      { type: 'records', records: [{ key: KEY, record: encodeRecord(liveRecord()) }], absent: [] } as const,
    ].map((message) => encodeMessage(message))
    const random = seeded(2)
    for (let round = 0; round < 400; round++) {
      if (peer.ended) await linkPeer()
      const frame = Buffer.from(frames[round % frames.length]!)
      const at = random.below(frame.length)
      frame[at] = frame[at]! ^ (1 << (round % 8))
      peer.sendBytes(frame)
      // A working link answers.
      peer.send({ type: 'ask', request: round, key: sessionKey(ID), version: undefined })
      await until(
        () => peer.ended || peer.received.some((frame) => frame.type === 'tell' && frame.request === round),
        'the link to answer, or to be given up',
      )
      if (peer.ended) expect(peer.ended.reason).toMatch(/^(LINK|FRAME|RECORD|CHANGE)_[A-Z]+: /)
    }
    await expectService()
  })
})
