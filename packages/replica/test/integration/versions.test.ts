/** Tests the negotiation of protocol versions and capabilities, on links and on client connections. */
import { type SojournError, sessionKey } from '@sojourn/core'
import { encodeData, type FromClient, LINK_DIALECT, withoutCapability } from '@sojourn/wire'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { direct, joined, NOTHING } from '#support/hostile/client.js'
import { linkAs } from '#support/hostile/peer.js'
import { a, closeBoth, expectRefusal, open, openBoth } from '#support/hostile/region.js'
import { codeOf } from '#support/refusal.js'
import { Opened } from '#support/regions/serve.js'
import { until } from '#support/until.js'

const OLDER = { max: 1, capabilities: [] }

describe('links', () => {
  beforeEach(() => openBoth({ links: { heartbeat: 20, timeout: '10m', maxReconnectDelay: 100, digestInterval: 1 } }))
  afterEach(closeBoth)

  it('[WIRE-4] a link uses the latest protocol version that both sides support, and reports it in the status', async () => {
    expect(a.status().links.c).toMatchObject({
      version: LINK_DIALECT.newest,
      capabilities: [
        'digest',
        'options',
        'events',
        'format',
        'split',
        'subjectKey',
        'lanes',
        'keys',
        'vouch',
        'delays',
        'skipped',
      ],
    })
    expect(a.status().links.b).toMatchObject({ version: undefined, capabilities: [] })
    const peers = { a: `ws://127.0.0.1:${a.address!.port}`, c: null }
    const older = await open('b', { peers, links: { heartbeat: 20, timeout: '10m', maxVersion: 1 } })
    await until(() => a.status().links.b?.state === 'live' && older.status().links.a?.state === 'live', 'the older one')
    for (const { links } of [a.status(), older.status()])
      expect(links.b ?? links.a).toMatchObject({ version: 1, capabilities: [] })
    const { id } = await older.create({ from: 'b' })
    await until(() => a.get(id), 'what the older one wrote')
    await a.update(id, { to: 'b' })
    await until(async () => (await older.get(id))?.data.to === 'b', 'what was written to the older one')
    await older.close()
  })

  it.each([
    [
      'a later version',
      { max: 9 },
      LINK_DIALECT.newest,
      ['digest', 'options', 'events', 'format', 'split', 'subjectKey', 'lanes', 'keys', 'vouch', 'delays', 'skipped'],
    ],
    ['an unknown capability', { capabilities: ['digest', 'flight'] }, LINK_DIALECT.newest, ['digest']],
    ['an older version', OLDER, 1, []],
  ] as const)(
    '[WIRE-4] a link agrees on the common version and capabilities with a peer that offers %s',
    async (_what, protocolOffer, version, capabilities) => {
      const peer = await linkAs(a, 'b', {}, protocolOffer)
      await until(() => a.status().links.b?.state === 'live', 'the link')
      expect(a.status().links.b).toMatchObject({ version, capabilities })
      peer.socket.terminate()
    },
  )

  it('[WIRE-4] a region sends digests only to peers that support them', async () => {
    for (const [protocolOffer, isSent] of [
      [{}, true],
      [OLDER, false],
    ] as const) {
      const peer = await linkAs(a, 'b', {}, protocolOffer)
      const beats = () => peer.received.filter(({ type }) => type === 'heartbeat').length
      const vector = [{ feed: peer.hello.feed, through: a.status().head }]
      const timer = setInterval(() => peer.beat({ sum: 'ff'.repeat(8), vector }), 5)
      if (isSent) await peer.next('digest')
      else await until(() => beats() > 10, 'some heartbeats, each of which would be followed by a digest')
      clearInterval(timer)
      expect(peer.received.some(({ type }) => type === 'digest')).toBe(isSent)
      peer.socket.terminate()
      await until(() => a.status().links.b!.state === 'down', 'the link to be gone')
    }
  })

  it("[WIRE-4] a region refuses a peer's message whose capability was not negotiated", async () => {
    const peer = await linkAs(a, 'b', {}, OLDER)
    await until(() => a.status().links.b?.state === 'live', 'the link')
    await expectRefusal(peer, 'FRAME_UNEXPECTED', () =>
      peer.send({ type: 'versions', bits: 10, ranges: [], versions: [] }),
    )
  })
})

describe('clients', () => {
  const opened = new Opened()
  afterEach(() => opened.close())

  it('[WIRE-4] a client uses the latest protocol version that both sides support, and reports it in the status', async () => {
    for (const [mine, theirs, version] of [
      [3, 3, 3],
      [2, 3, 2],
      [3, 2, 2],
      [1, 3, 1],
      [3, 1, 1],
    ] as const) {
      const served = await opened.serve({ maxVersion: theirs })
      const client = await opened.connect({ url: served.url, connection: { maxVersion: mine } })
      expect(client.status()).toMatchObject({ version, capabilities: ['objects', 'identity'].slice(0, version - 1) })
      const { id } = await client.create({ n: 1 })
      expect((await client.update(id, { m: 2 })).data).toEqual({ n: 1, m: 2 })
    }
  })

  it('[WIRE-4] a server refuses a client that uses an option that was not negotiated', async () => {
    const served = await opened.serve({ maxVersion: 1 })
    const create = { type: 'create', number: 1, data: NOTHING, options: { atomic: ['/user'] } } as const
    const older = await joined(direct(served))
    expect(await older.hears('welcome')).toMatchObject({ version: 1, capabilities: [] })
    older.say(create)
    await older.isRefused('FRAME_UNEXPECTED')
    expect(served.replica.status().head).toBe(0)
  })

  it('[WIRE-4] a client fails a call that an older server does not support without sending it, and advises an upgrade', async () => {
    const served = await opened.serve({ maxVersion: 2, region: { subjectKey: 'a key for subjects' } })
    const client = await opened.connect({ url: served.url })
    const { id, handle, lastUsedAt, createdAt, written } = await client.create({ n: 1 })
    expect([handle, lastUsedAt, written]).toEqual([sessionKey(id), createdAt, undefined])
    const { head } = served.replica.status()
    const { requests } = served.listener.status().totals
    const calls: readonly (readonly [name: string, call: () => Promise<unknown>])[] = [
      ['create', () => client.create({}, { subject: 'ada' })],
      ['create', () => client.create({}, { device: 'phone' })],
      ['elevate', () => client.elevate(id, { subject: 'ada' })],
      ['rotate', () => client.rotate(id, { grace: 5 })],
      ['isLive', () => client.isLive(handle)],
      ['sessionsOf', () => client.sessionsOf('ada')[Symbol.asyncIterator]().next()],
      ['endHandle', () => client.endHandle(handle)],
      ['endOthers', () => client.endOthers(id)],
      ['endSubject', () => client.endSubject('ada')],
      ['end', () => client.end(id, { reason: 'displaced' })],
      ['get', () => client.get(id, { after: `${'0'.repeat(32)}.1` })],
    ]
    for (const [name, call] of calls) {
      const error = (await codeOf(call())) as SojournError
      expect(error, name).toMatchObject({ code: 'LINK_VERSION' })
      expect(error.message).toBe(
        `LINK_VERSION: ${name}: the server in "eu" speaks version 2 of the client protocol, which has no subjects, handles or graces. Upgrade the server to a version that has them`,
      )
      expect(error).not.toHaveProperty('mayHaveApplied')
    }
    expect(served.replica.status().head).toBe(head)
    expect(served.listener.status().totals.requests).toBe(requests)
    // Calls that the older version supports still work.
    const rotated = await client.rotate(id, { grace: 0 })
    expect(await client.get(rotated.id)).toMatchObject({ data: { n: 1 } })
    expect(await client.end(rotated.id, { reason: 'revoked' })).toBe(true)
  })

  it('[WIRE-4] a server refuses a client that sends identity requests without having negotiated them', async () => {
    const served = await opened.serve({ region: { subjectKey: 'a key for subjects' } })
    const said: FromClient[] = [
      { type: 'elevate', number: 1, id: 'a', subject: 'ada', options: {} },
      { type: 'isLive', number: 1, handle: '0'.repeat(32) },
      { type: 'endHandle', number: 1, handle: '0'.repeat(32), options: {} },
      { type: 'endOthers', number: 1, id: 'a', options: {} },
      { type: 'endSubject', number: 1, subject: 'ada', options: {} },
      { type: 'sessionsOf', number: 1, subject: 'ada' },
      { type: 'stepOf', number: 1, scan: 1 },
      { type: 'create', number: 1, data: NOTHING, options: { subject: 'ada' } },
      { type: 'rotate', number: 1, id: 'a', options: { graceMs: 5 } },
      { type: 'get', number: 1, id: 'a', watch: false, options: { after: 'x' } },
      { type: 'end', number: 1, id: 'a', options: { reason: 'reused' } },
    ]
    for (const request of said) {
      const older = await joined(direct(served), { max: 2, capabilities: ['objects'] })
      older.say(request)
      await older.isRefused('FRAME_UNEXPECTED')
    }
    expect(served.replica.status().head).toBe(0)
  })

  it('[WIRE-4] a client omits the options of a write that the server does not support', () => {
    const write = {
      type: 'replace',
      number: 7,
      id: 'a',
      base: undefined,
      next: encodeData({}),
      counters: ['/n'],
    } as const
    const options = { write: 'all', timeoutMs: 5 } as const
    expect(
      withoutCapability({ ...write, options: { ...options, atomic: ['/a'], assigned: ['/b'] } }, 'objects'),
    ).toEqual({
      ...write,
      options,
    })
  })
})
