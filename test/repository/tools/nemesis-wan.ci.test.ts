/** The bandwidth of the wires in `npm run nemesis -- links` and in the benchmarks. */
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { buffer } from 'node:stream/consumers'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { until } from '#support/until.js'
import { Bottleneck } from '../../nemesis/src/bottleneck.js'
import { bytesPerMsOf, UNLIMITED, Wan, waysBetween } from '../../nemesis/src/wan.js'

describe('a bottleneck', () => {
  const inVirtualTime = (bytesPerMs: number) => {
    vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval', 'performance'] })
    onTestFinished(() => void vi.useRealTimers())
    const bottleneck = new Bottleneck(bytesPerMs)
    return (waitingBytes: number) => {
      const flow = {
        waitingBytes,
        release(bytes: number) {
          flow.waitingBytes -= bytes
        },
      }
      bottleneck.serve(flow)
      return flow
    }
  }

  it('a bottleneck divides its bandwidth evenly, and gives the rest of a small flow to the others', () => {
    const send = inVirtualTime(100)
    const flows = [send(100_000), send(100_000), send(2_000)]
    vi.advanceTimersByTime(1_000)
    expect(flows.map(({ waitingBytes }) => Math.round(waitingBytes / 100) * 100)).toEqual([51_000, 51_000, 0])
  })

  it('a bottleneck saves no bandwidth while it is idle', () => {
    const send = inVirtualTime(100)
    send(100)
    vi.advanceTimersByTime(1_000)
    expect(vi.getTimerCount()).toBe(0)
    const flow = send(100_000)
    vi.advanceTimersByTime(100)
    expect(flow.waitingBytes).toBe(90_000)
  })
})

describe('the wires between distant regions', () => {
  /** `us` accepts connections, and `send` makes one from `eu`. */
  const open = async () => {
    const received: Buffer[] = []
    const server = createServer((socket) =>
      buffer(socket).then(
        (bytes) => received.push(bytes),
        () => {},
      ),
    ).listen(0, '127.0.0.1')
    await once(server, 'listening')
    const wan = await Wan.open(() => ({ host: '127.0.0.1', port: (server.address() as AddressInfo).port }))
    onTestFinished(() => wan.wires.close().then(() => void server.close()))
    const send = (bytes: Buffer) =>
      connect(Number(new URL(wan.wires.url('eu', 'us')).port), '127.0.0.1')
        .on('error', () => {})
        .end(bytes)
    return { wan, received, send }
  }

  it('all connections of a wire share its bandwidth, and their bytes arrive whole and are counted', async () => {
    const { wan, received, send } = await open()
    const bytes = randomBytes(100_000)
    wan.limit(8)
    const start = performance.now()
    for (let count = 0; count < 4; count++) send(bytes)
    await until(() => received.length === 4, 'four connections to end')
    expect(performance.now() - start).toBeGreaterThan((4 * bytes.length) / bytesPerMsOf(8))
    expect(received.every((each) => each.equals(bytes))).toBe(true)
    expect([wan.bytes(['eu>us']), wan.bytes(['us>eu', 'eu>ap'])]).toEqual([400_000, 0])
  })

  it('a cut drops the bytes that wait for a wire, so that they take no bandwidth from later connections', async () => {
    const { wan, received, send } = await open()
    wan.limit(0.01)
    send(randomBytes(30_000))
    await until(() => wan.bytes() > 0, 'the first bytes')
    const heal = wan.wires.cut(waysBetween('eu', 'us'))
    heal()
    const before = wan.bytes()
    send(Buffer.alloc(100))
    await until(() => received.some((each) => each.equals(Buffer.alloc(100))), 'the second connection to end')
    expect(wan.bytes() - before).toBe(100)
  })

  it('a wire delivers its waiting bytes when its limit is lifted', async () => {
    const { wan, received, send } = await open()
    wan.limit(0.01)
    send(randomBytes(1_000_000))
    await until(() => wan.bytes() > 0, 'the first bytes')
    wan.limit(UNLIMITED)
    expect(await until(() => received[0], 'the connection to end')).toHaveLength(1_000_000)
  })
})
