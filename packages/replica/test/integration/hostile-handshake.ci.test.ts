/** Link handshakes with hostile callers and listeners. */
import { randomBytes } from 'node:crypto'
import { connect as connectTcp } from 'node:net'
import type { LinkChange } from '@sojourn/replica'
import {
  CLUSTER_AGE,
  computeProof,
  encodeMessage,
  LINK_MAGIC,
  LINK_OFFER,
  type Message,
  type Transcript,
} from '@sojourn/wire'
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from 'vitest'
import { WebSocketServer } from 'ws'
import { attend, authenticate, connect, greetOf, helloOf, hex, linkAs, type Remote } from '#support/hostile/peer.js'
import {
  a,
  c,
  changes,
  closeBoth,
  expectRefusal,
  expectService,
  MAX_FRAME_BYTES,
  MESSAGES,
  open,
  openBoth,
  snapshot,
} from '#support/hostile/region.js'
import { SECRET } from '#support/regions/region.js'
import { seeded } from '#support/seeded.js'
import { until } from '#support/until.js'

beforeEach(() => openBoth())
afterEach(closeBoth)

/** Warnings of Node.js about this process, such as too many event listeners. */
const warnings: Error[] = []
const note = (warning: Error) => void warnings.push(warning)
beforeAll(() => void process.on('warning', note))
afterAll(() => void process.off('warning', note))
afterEach(() => expect(warnings.splice(0)).toEqual([]))

describe('unauthenticated callers', () => {
  const say = (what: string, codes: string | readonly string[], frames: () => (Uint8Array | string)[]) =>
    test(`a region refuses a caller whose first frame is malformed or unexpected: ${what}`, async () => {
      const remote = await connect(a)
      await expectRefusal(remote, codes, () => {
        for (const frame of frames()) remote.sendBytes(frame)
      })
      // An unauthenticated peer is sent nothing.
      expect(remote.received).toEqual([])
    })

  say('random bytes', 'LINK_VERSION', () => [seeded(1).bytes(200)])
  say('an empty frame', 'LINK_VERSION', () => [new Uint8Array(0)])
  say('a text frame', 'FRAME_INVALID', () => ['hello'])
  say('many text frames', 'FRAME_INVALID', () => Array.from({ length: 100 }, () => 'hello'))
  say('a truncated `greet`', 'LINK_VERSION', () => [encodeMessage(greetOf('b')).subarray(0, 30)])
  say('a `greet` with bytes after it', 'LINK_VERSION', () => [
    Buffer.concat([encodeMessage(greetOf('b')), Buffer.of(0)]),
  ])
  say('a frame longer than a `greet`', 'FRAME_TOO_LARGE', () => [randomBytes(2_000)])
  say('a frame beyond maxFrameBytes', 'FRAME_TOO_LARGE', () => [randomBytes(MAX_FRAME_BYTES + 1)])
  say('another version', 'LINK_VERSION', () => [
    encodeMessage({ ...greetOf('b'), min: LINK_OFFER.max + 1, max: LINK_OFFER.max + 7 }),
  ])
  say('versions that are none', 'LINK_VERSION', () => [encodeMessage({ ...greetOf('b'), min: 2, max: 1 })])
  say('many capabilities', 'LINK_VERSION', () => [
    encodeMessage({ ...greetOf('b'), capabilities: Array(65).fill('x') }),
  ])
  say('another protocol', 'LINK_VERSION', () => [encodeMessage({ ...greetOf('b'), magic: LINK_MAGIC + 1 })])
  say('the region itself', 'LINK_REGION', () => [encodeMessage(greetOf('a'))])
  say('no member', 'LINK_REGION', () => [encodeMessage(greetOf('x'))])
  for (const message of MESSAGES.filter(({ type }) => type !== 'greet'))
    say(`a ${message.type} frame first`, 'FRAME_UNEXPECTED', () => [encodeMessage(message)])

  test('a region refuses 300 callers whose first frames are random bytes', async () => {
    const random = seeded(1)
    for (let round = 0; round < 300; round += 50) {
      const remotes = await Promise.all(Array.from({ length: 50 }, () => connect(a)))
      for (const remote of remotes) remote.sendBytes(random.bytes(1 + random.below(300)))
      await until(() => remotes.every(({ ended }) => ended), 'all to be refused')
      for (const { ended } of remotes) expect(ended!.reason).toMatch(/^(LINK|FRAME)_[A-Z]+: /)
    }
    await expectService()
  })

  test('a region refuses a caller with a wrong secret', async () => {
    const before = await snapshot()
    const remote = await connect(a)
    const greet = greetOf('b')
    await expectRefusal(
      remote,
      'LINK_SECRET',
      async () => {
        remote.send(greet)
        const transcript = { dialer: greet, listener: await remote.next('prove') }
        remote.send({ type: 'accept', proof: computeProof('not the secret of the tests', 'dialer', transcript) })
        remote.send(helloOf(hex(16)))
      },
      before,
    )
    expect(remote.received.map(({ type }) => type)).toEqual(['prove'])
  })

  /** A `greet` with a capability that the listener accepts, so that both messages have one to lose. */
  const capableGreet = () => ({ ...greetOf('b'), capabilities: [CLUSTER_AGE] })

  /** Both sides know the secret; a message is changed on its way. */
  const changed: [string, (greet: Message & { type: 'greet' }) => Message & { type: 'greet' }][] = [
    ['the version', (greet) => ({ ...greet, max: greet.max + 1 })],
    ['the oldest version', (greet) => ({ ...greet, min: 2 })],
    ['the capabilities', (greet) => ({ ...greet, capabilities: [] })],
  ]
  test.each(changed)('a region refuses a caller if the `greet` had %s changed in transit', async (_what, change) => {
    const remote = await connect(a)
    await expectRefusal(remote, 'LINK_SECRET', async () => {
      const said = capableGreet()
      remote.send(change(said))
      const listener = await remote.next('prove')
      const proof = computeProof(SECRET, 'dialer', { dialer: said, listener })
      remote.send({ type: 'accept', proof })
    })
  })

  test.each([
    ['version', { version: 1 }],
    ['capabilities', { capabilities: [] }],
  ] as const)('a region refuses a caller if its own reply had the %s changed in transit', async (_what, change) => {
    const remote = await connect(a)
    await expectRefusal(remote, 'LINK_SECRET', async () => {
      const said = capableGreet()
      remote.send(said)
      const listener = { ...(await remote.next('prove')), ...change }
      remote.send({ type: 'accept', proof: computeProof(SECRET, 'dialer', { dialer: said, listener }) })
    })
  })

  test.each([
    ['an older', 1, 8],
    ['a newer', 10, 11],
  ])('a region refuses %s caller, and names the versions of both', async (_, min, max) => {
    const remote = await connect(a)
    await expectRefusal(remote, 'LINK_VERSION', () => remote.send({ ...greetOf('b'), min, max }))
    expect(remote.ended?.reason).toContain(
      `versions ${min} to ${max}, and the listener version 9. Upgrade the older one`,
    )
  })

  test('a region links with a later release, which names no capabilities', async () => {
    const peer = await linkAs(a, 'b', {}, { max: LINK_OFFER.max + 1, capabilities: [] })
    await expectService()
    await peer.next('segment')
    expect(a.status().links.b!.version).toBe(LINK_OFFER.max)
    expect(peer.received.map(({ type }) => type)).not.toContain('format')
    peer.socket.terminate()
    await until(() => a.status().links.b!.state === 'down', 'the link to be gone')
    await expectService()
  })

  test("a region refuses a caller that sends the region's own proof back", async () => {
    const remote = await connect(a)
    await expectRefusal(remote, 'LINK_SECRET', async () => {
      remote.send(greetOf('b'))
      const { proof } = await remote.next('prove')
      remote.send({ type: 'accept', proof })
    })
  })

  test('a region refuses a replay of a recorded handshake', async () => {
    const greet = greetOf('b')
    const honest = await connect(a)
    honest.send(greet)
    const transcript = { dialer: greet, listener: await honest.next('prove') }
    const accept: Message = { type: 'accept', proof: computeProof(SECRET, 'dialer', transcript) }
    honest.send(accept)
    await honest.next('hello')
    honest.socket.terminate()

    const remote = await connect(a)
    await expectRefusal(remote, 'LINK_SECRET', async () => {
      remote.send(greet)
      await remote.next('prove')
      remote.send(accept)
    })
  })

  test.each(MESSAGES.filter(({ type }) => type !== 'accept').map((message) => [message.type, message] as const))(
    'a region refuses a caller that sends a %s frame in place of the proof',
    async (_type, message) => {
      const remote = await connect(a)
      await expectRefusal(remote, 'FRAME_UNEXPECTED', async () => {
        remote.send(greetOf('b'))
        await remote.next('prove')
        remote.send(message)
      })
    },
  )

  test.each(MESSAGES.filter(({ type }) => type !== 'hello').map((message) => [message.type, message] as const))(
    'a region refuses a caller that sends a %s frame in place of the hello',
    async (_type, message) => {
      const remote = await authenticate(a, 'b')
      await expectRefusal(remote, 'FRAME_UNEXPECTED', () => remote.send(message))
    },
  )

  test('a region refuses a caller whose hello is malformed', async () => {
    for (const bytes of [
      encodeMessage(helloOf(hex(16))).subarray(0, 20),
      Buffer.concat([encodeMessage(helloOf(hex(16))), Buffer.of(1)]),
    ]) {
      const remote = await authenticate(a, 'b')
      await expectRefusal(remote, 'FRAME_INVALID', () => remote.sendBytes(bytes))
    }
  })

  test('a region refuses a caller whose clock is far off', async () => {
    for (const clock of [0, Date.now() + 60_000, Number.MAX_SAFE_INTEGER]) {
      const remote = await authenticate(a, 'b')
      await expectRefusal(remote, 'LINK_SKEW', () => remote.send({ ...helloOf(hex(16)), clock } as Message))
    }
  })

  test('a region does not count the error codes that unauthenticated callers invent as close reasons', async () => {
    const before = a.status().totals.refused
    const remotes: Remote[] = []
    for (let index = 0; index < 50; index++) {
      const remote = await connect(a)
      remote.socket.close(4_000, `MADE_UP_${'ABCDEFGHIJ'[index % 10]}${'ABCDE'[Math.floor(index / 10)]}: hello`)
      remotes.push(remote)
    }
    await until(() => remotes.every(({ ended }) => ended), 'the connections to end')
    await expectService()
    expect(a.status().totals.refused).toEqual(before)
    expect(changes.filter(({ region }) => region !== 'c')).toEqual([])
  })

  test('a region refuses a caller that sends an invalid WebSocket frame', async () => {
    const remote = await connect(a)
    const socket = (remote.socket as unknown as { _socket: { write(bytes: Uint8Array): void } })._socket
    // Reserved bits, a reserved opcode and a missing mask.
    await expectRefusal(remote, 'FRAME_INVALID', () => socket.write(Buffer.from('ff05aabbccddee', 'hex')))
  })
})

describe('slow callers', () => {
  beforeEach(async () => {
    await Promise.all([a.close(), c.close()])
    await openBoth({
      links: { heartbeat: 50, timeout: 400, maxReconnectDelay: 100, digestInterval: '1h' },
      limits: { maxHandshakes: 4 },
    })
  })

  test('a region disconnects a caller that sends nothing', async () => {
    const remote = await connect(a)
    await expectRefusal(remote, 'LINK_TIMEOUT', () => {})
  })

  test('a region disconnects a caller that is silent after the `greet`', async () => {
    const remote = await connect(a)
    await expectRefusal(remote, 'LINK_TIMEOUT', () => remote.send(greetOf('b')))
  })

  test('a region disconnects a caller that is silent after the proof', async () => {
    const remote = await authenticate(a, 'b')
    await expectRefusal(remote, 'LINK_TIMEOUT', () => {})
  })

  test('a region disconnects a peer that is silent on an established link', async () => {
    // Taken first, because the timeout runs from the moment of the link.
    const before = await snapshot()
    await expectRefusal(await linkAs(a, 'b'), 'LINK_TIMEOUT', () => {}, before)
  })

  test('a region disconnects a caller that never completes the WebSocket upgrade', async () => {
    const sockets = ['', 'GET / HTTP/1.1\r\nHost: a\r\nX-Slow'].map((text) => {
      const socket = connectTcp(a.address!)
      socket.on('error', () => {})
      if (text) socket.write(text)
      socket.resume()
      return socket
    })
    await until(() => sockets.every(({ destroyed }) => destroyed), 'the connections to be closed')
  })

  test('a region disconnects callers when the pending handshakes exceed limits.maxHandshakes', async () => {
    const remotes = await Promise.all(Array.from({ length: 12 }, () => connect(a)))
    const turnedAway = () => remotes.filter(({ ended }) => ended?.reason.startsWith('OVERLOADED'))
    await until(() => turnedAway().length >= 8, 'those beyond the limit to be turned away')
    await until(() => (a.status().totals.refused.OVERLOADED ?? 0) >= 8, 'them to be counted')
    await until(() => remotes.every(({ ended }) => ended), 'the silent ones to be given up')
    const peer = await linkAs(a, 'b')
    await until(() => a.status().links.b?.state !== 'down', 'room for a peer')
    peer.socket.terminate()
    await expectService()
  })
})

describe('hostile listeners', () => {
  /** A peer that knows the secret, and proves this name and this side. */
  const proving = (region: string, side: 'listener' | 'dialer', more: Partial<Transcript['listener']> = {}) => {
    return (remote: Remote, greet: Message & { type: 'greet' }) => {
      const listener = { version: LINK_OFFER.max, capabilities: [], region, nonce: hex(32), ...more }
      remote.send({ type: 'prove', ...listener, proof: computeProof(SECRET, side, { dialer: greet, listener }) })
    }
  }
  /** Simulates an honest listener that received a different `greet` than was sent. */
  const provingTo = (heard: Partial<Transcript['dialer']>, more: Partial<Transcript['listener']> = {}) => {
    return (remote: Remote, greet: Message & { type: 'greet' }) =>
      proving('b', 'listener', more)(remote, { ...greet, ...heard })
  }
  const answers: [string, string, (remote: Remote, greet: Message & { type: 'greet' }) => void][] = [
    ['random bytes', 'FRAME_INVALID', (remote) => remote.sendBytes(seeded(1).bytes(40))],
    ['text', 'FRAME_INVALID', (remote) => remote.sendBytes('hello')],
    ['its own `greet`', 'FRAME_UNEXPECTED', (remote, greet) => remote.send(greet)],
    ['a hello', 'FRAME_UNEXPECTED', (remote) => remote.send(helloOf(hex(16)))],
    [
      'a made-up proof',
      'LINK_SECRET',
      (remote) =>
        remote.send({
          type: 'prove',
          version: LINK_OFFER.max,
          capabilities: [],
          region: 'b',
          nonce: hex(32),
          proof: hex(32),
        }),
    ],
    ['its version, to a `greet` whose versions were changed on the way', 'LINK_SECRET', provingTo({ min: 1 })],
    [
      'no capabilities, to a `greet` that was changed on the way',
      'LINK_SECRET',
      provingTo({ capabilities: [CLUSTER_AGE] }),
    ],
    ['an older version', 'LINK_VERSION', proving('b', 'listener', { version: LINK_OFFER.min - 1 })],
    ['a version that it does not speak', 'LINK_VERSION', proving('b', 'listener', { version: 10 })],
    ['a capability that it did not name', 'LINK_VERSION', proving('b', 'listener', { capabilities: ['flight'] })],
    ['a capability twice', 'LINK_VERSION', proving('b', 'listener', { capabilities: ['digest', 'digest'] })],
    ['the name of a third region', 'LINK_REGION', proving('c', 'listener')],
    [
      'a frame that is longer than a handshake, and never whole',
      'FRAME_TOO_LARGE',
      ({ socket }) => {
        const raw = (socket as unknown as { _socket: { write(bytes: Uint8Array): void } })._socket
        raw.write(Buffer.concat([Buffer.from('827f0000000000030d40', 'hex'), Buffer.alloc(10_000)]))
      },
    ],
    ["a dialer's proof", 'LINK_SECRET', proving('b', 'dialer')],
  ]
  test.each(answers)('a dialing region refuses a listener that answers with %s', async (_what, code, answer) => {
    const server = new WebSocketServer({ port: 0, host: '127.0.0.1' })
    await until(() => server.address(), 'the hostile listener')
    let dialed = 0
    server.on('connection', (socket) => {
      dialed++
      const remote = attend(socket)
      void remote.next('greet').then(
        (greet) => answer(remote, greet),
        () => {},
      )
    })
    const { port } = server.address() as { port: number }
    const replica = await open('d', { peers: { b: `ws://127.0.0.1:${port}`, c: null } })
    const seen: LinkChange[] = []
    replica.on('link', (change) => seen.push(change))
    await until(() => seen.length >= 2 && dialed >= 3, 'the region to refuse, and to try again')
    expect(new Set(seen.map(({ state, code: reported }) => `${state} ${reported}`))).toEqual(
      new Set([`refused ${code}`]),
    )
    await replica.create({ still: 'serving' })
    await replica.close()
    for (const socket of server.clients) socket.terminate()
    await new Promise((resolve) => server.close(resolve))
  })
})
