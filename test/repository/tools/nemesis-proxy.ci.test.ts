/** The faults that the nemesis proxy injects into TCP connections. */
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { afterEach, describe, expect, it } from 'vitest'
import { until } from '#support/until.js'
import type { LaneFault } from '../../nemesis/src/lane.js'
import { openProxy, type TcpProxy } from '../../nemesis/src/proxy.js'

interface Connection {
  readonly proxy: TcpProxy
  readonly client: Socket
  readonly server: Socket
  /** The text that each side has received. */
  readonly received: { client: string; server: string }
  readonly closed: { client: boolean; server: boolean }
}

const closers: (() => Promise<unknown> | unknown)[] = []
afterEach(async () => {
  for (const close of closers.splice(0).reverse()) await close()
})

const open = async (): Promise<Connection> => {
  let accepted: Socket | undefined
  const listener = createServer((socket) => {
    accepted = socket
  })
  await new Promise<void>((resolve) => listener.listen(0, '127.0.0.1', resolve))
  const proxy = await openProxy({ host: '127.0.0.1', port: (listener.address() as AddressInfo).port })
  const client = connect(Number(new URL(proxy.url).port), '127.0.0.1')
  const server = await until(() => accepted, 'a connection')
  const received = { client: '', server: '' }
  const closed = { client: false, server: false }
  for (const [side, socket] of Object.entries({ client, server }) as ['client' | 'server', Socket][]) {
    socket.on('data', (chunk) => {
      received[side] += chunk.toString()
    })
    socket.on('error', () => {})
    socket.on('close', () => {
      closed[side] = true
    })
  }
  closers.push(() => {
    client.destroy()
    server.destroy()
    return Promise.all([proxy.close(), new Promise((resolve) => listener.close(resolve))])
  })
  return { proxy, client, server, received, closed }
}

const DIGITS = Array.from({ length: 200 }, (_, index) => `${index} `)

describe('the nemesis proxy', () => {
  it.each<LaneFault>([
    { kind: 'delay', ms: 20 },
    { kind: 'slow', bytesPerMs: 20 },
  ])('the proxy keeps delayed bytes in order ($kind)', async (fault) => {
    const { proxy, client, server, received } = await open()
    const undo = proxy.spoil('there', fault)
    for (const digit of DIGITS.slice(0, 100)) client.write(digit)
    await until(() => received.server.length > 10, 'the first bytes')
    undo()
    for (const digit of DIGITS.slice(100)) client.write(digit)
    await until(() => received.server.length === DIGITS.join('').length, 'all bytes')
    expect(received.server).toBe(DIGITS.join(''))
    server.write('back')
    await until(() => received.client === 'back', 'the other direction')
  })

  it('the proxy resumes a connection without loss after a stall', async () => {
    const { proxy, client, server, received } = await open()
    const undo = proxy.spoil('there', { kind: 'stall' })
    client.write('held')
    server.write('free')
    await until(() => received.client === 'free', 'the other direction')
    expect(received.server).toBe('')
    undo()
    await until(() => received.server === 'held', 'what was held')
  })

  it('the proxy closes a connection instead of resuming it after it has dropped bytes', async () => {
    const { proxy, client, server, received, closed } = await open()
    const undo = proxy.spoil('there', { kind: 'swallow' })
    client.write('gone')
    server.write('free')
    await until(() => received.client === 'free', 'the other direction')
    expect(closed).toEqual({ client: false, server: false })
    undo()
    await until(() => closed.client && closed.server, 'both ends to be closed')
    expect(received.server).toBe('')
  })

  it('the proxy does not forward a close while it drops bytes', async () => {
    const { proxy, client, server, closed } = await open()
    const undo = proxy.spoil('there', { kind: 'swallow' })
    client.destroy()
    await until(() => closed.client, 'the client to be closed')
    server.write('is anybody there?')
    await new Promise((resolve) => setImmediate(resolve))
    expect(closed.server).toBe(false)
    undo()
    await until(() => closed.server, 'the server to hear of it')
  })

  it('the proxy can leave a connection half open, so that one end does not notice that the other is closed', async () => {
    const { proxy, client, server, received, closed } = await open()
    proxy.halfOpen('target')
    await until(() => closed.server, 'the target to be closed')
    client.write('is anybody there?')
    await until(() => client.writableLength === 0, 'it to be sent')
    expect(closed.client).toBe(false)
    expect(received.server).toBe('')
    server.destroy()
    client.destroy()
    await until(() => proxy.connections === 0, 'nothing to be left')
  })
})
