/** Links that a process relays to the owner of their shard. */
import { type Connection, type ConnectionHandler, systemClock } from '@sojourn/core'
import { encodeMessage, LINK_MAGIC, NONCE_BYTES } from '@sojourn/wire'
import { describe, expect, it, vi } from 'vitest'
import { decodeHeader, IncomingLink, type IncomingLinkHost } from '../../src/links/region-links.js'

const FIRST_FRAME = encodeMessage({
  type: 'greet',
  magic: LINK_MAGIC,
  min: 1,
  max: 1,
  capabilities: [],
  region: 'us',
  nonce: '00'.repeat(NONCE_BYTES),
}).slice()

/** A connection that records the frames sent to it. */
const fake = (refusalOf?: Connection['refusalOf']) => {
  const sent: Uint8Array[] = []
  const calls = { pause: vi.fn(), resume: vi.fn(), authenticated: vi.fn(), close: vi.fn<(why: string) => void>() }
  const connection = {
    ...calls,
    bufferedBytes: 0,
    send: (frame: Uint8Array) => {
      sent.push(frame)
    },
    ...(refusalOf && { refusalOf }),
  }
  return { connection, sent }
}

/** A link for a shard whose owner is dialed as often as the link tries. */
const relay = (refusalOf?: Connection['refusalOf']) => {
  const peer = fake(refusalOf)
  const owners: (ReturnType<typeof fake> & { readonly handler: ConnectionHandler })[] = []
  let change = () => {}
  const host: IncomingLinkHost = {
    clock: systemClock,
    timeoutMs: 60_000,
    maxBufferedBytes: 100,
    maxFrameBytes: 1_000,
    token: 'the token',
    accept: () => undefined,
    dial(_shard, handler) {
      const owner = { ...fake(), handler }
      owners.push(owner)
      return owner.connection
    },
    nextRosterChange: () =>
      new Promise((resolve) => {
        change = resolve
      }),
  }
  const link = new IncomingLink(host, peer.connection, 3)
  return { peer, owners, link, change: () => change() }
}

const frame = (size: number) => new Uint8Array(size).fill(7)

describe('a relayed link', () => {
  it('a relayed link begins with a header that has the token, the shard and any reason for refusal', () => {
    const { owners, link } = relay((region) => `the certificate is not for ${region}`)
    expect(owners).toEqual([])
    link.received(FIRST_FRAME)
    const [owner] = owners
    owner!.handler.opened()
    expect(decodeHeader(owner!.sent[0]!)).toEqual({
      token: 'the token',
      shard: 3,
      refusal: 'the certificate is not for us',
    })
    expect(owner!.sent.slice(1)).toEqual([FIRST_FRAME])
    link.closed('over')
  })

  it('a relayed link applies backpressure in both directions', () => {
    const { peer, owners, link } = relay()
    link.received(FIRST_FRAME)
    const { handler, connection, sent } = owners[0]!
    handler.opened()
    handler.received(frame(10))
    expect(peer.sent).toEqual([frame(10)])
    for (const [from, to, pass, drained] of [
      [peer.connection, connection, (each: Uint8Array) => link.received(each), () => handler.drained()],
      [connection, peer.connection, (each: Uint8Array) => handler.received(each), () => link.drained()],
    ] as const) {
      pass(frame(20))
      expect(from.pause).not.toHaveBeenCalled()
      to.bufferedBytes = 101
      pass(frame(30))
      expect(from.pause).toHaveBeenCalledOnce()
      drained()
      expect(from.resume).not.toHaveBeenCalled()
      to.bufferedBytes = 100
      drained()
      expect(from.resume).toHaveBeenCalledOnce()
    }
    expect(sent.slice(2)).toEqual([frame(20), frame(30)])
    expect(peer.sent.slice(1)).toEqual([frame(20), frame(30)])
    // A transport without flow control.
    peer.connection.bufferedBytes = 1_201
    handler.received(frame(1))
    expect(peer.connection.close.mock.calls[0]![0]).toMatch(/^LINK_OVERLOADED/)
    expect(connection.close).toHaveBeenCalledOnce()
  })

  it('a relayed link counts as authenticated when the owner of its shard says so', () => {
    const { peer, owners, link } = relay()
    link.received(FIRST_FRAME)
    const { handler } = owners[0]!
    handler.opened()
    handler.received(frame(10))
    expect(peer.connection.authenticated).not.toHaveBeenCalled()
    handler.received(frame(0))
    expect(peer.connection.authenticated).toHaveBeenCalledOnce()
    expect(peer.sent).toEqual([frame(10)])
    link.closed('over')
  })

  it('a relayed link waits for the next owner of a shard that is being handed over', async () => {
    const { peer, owners, link, change } = relay()
    link.received(FIRST_FRAME)
    owners[0]!.handler.closed('connect ENOENT', undefined, 'other')
    await vi.waitFor(() => {
      change()
      expect(owners).toHaveLength(2)
    })
    owners[1]!.handler.opened()
    owners[1]!.handler.closed('SHARD_MOVED: another process runs shard 3')
    await vi.waitFor(() => {
      change()
      expect(owners).toHaveLength(3)
    })
    owners[2]!.handler.opened()
    expect(owners[2]!.sent[1]).toEqual(FIRST_FRAME)
    expect(peer.connection.close).not.toHaveBeenCalled()
    owners[2]!.handler.closed('LINK_SECRET: the region "us" does not know the secret')
    expect(peer.connection.close).toHaveBeenCalledWith('LINK_SECRET: the region "us" does not know the secret')
  })

  it('a relayed link closes when either side closes', () => {
    for (const end of ['peer', 'owner']) {
      const { peer, owners, link } = relay()
      link.received(FIRST_FRAME)
      const { handler, connection } = owners[0]!
      handler.opened()
      handler.received(frame(10))
      if (end === 'peer') link.closed('too long', 'FRAME_TOO_LARGE')
      else handler.closed('the connection was cut', undefined, 'reset')
      const other = end === 'peer' ? connection : peer.connection
      expect(other.close.mock.calls).toEqual([
        [end === 'peer' ? 'FRAME_TOO_LARGE: too long' : 'LINK_CLOSED: the process of shard 3 ended'],
      ])
    }
  })

  it('a relayed link accepts only one frame before the owner has answered', () => {
    const { peer, link, owners } = relay()
    link.received(FIRST_FRAME)
    link.received(FIRST_FRAME)
    expect(peer.connection.close.mock.calls[0]![0]).toMatch(/^FRAME_UNEXPECTED/)
    expect(owners[0]!.connection.close).toHaveBeenCalledOnce()
  })
})
