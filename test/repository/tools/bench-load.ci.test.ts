/** The load generator of the benchmarks, and their network between regions. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { Browser, browse, checkRenewals, flawless } from '../../../bench/src/browser.js'
import { awaitDeferredWork } from '../../../bench/src/deferred-work.js'
import { Network } from '../../../bench/src/network.js'
import { MIX } from '../../../bench/src/plan.js'

const serve = async (listener: RequestListener): Promise<number> => {
  const server = createServer(listener).listen(0, '127.0.0.1')
  onTestFinished(() => void server.close().closeAllConnections())
  await once(server, 'listening')
  return (server.address() as AddressInfo).port
}

const newBrowser = (timeoutMs = 60_000): Browser => {
  const browser = new Browser(0, timeoutMs)
  onTestFinished(() => browser.close())
  return browser
}

/** An app that counts views in its own memory. */
const counter = (): RequestListener => {
  let views = 0
  return ({ url }, response) => response.end(JSON.stringify({ views: url === '/' ? ++views : views }))
}

/** One request of each user. */
const visit = (browser: Browser, ports: number[], writes = 1) => browse({ browsers: [browser], ports, writes }, 0)

describe('[BENCH-2] a simulated user of the benchmarks', () => {
  it('a simulated user sends the latest value of each cookie', async () => {
    const given = [['id=1; Path=/; HttpOnly', 'other=a=b'], ['id=2'], [], ['other=; Max-Age=0'], []]
    const sent: unknown[] = []
    const port = await serve(({ headers }, response) => {
      response.setHeader('Set-Cookie', given[sent.push(headers.cookie) - 1]!).end('{"views":0}')
    })
    const browser = newBrowser()
    for (const _ of given) await browser.read(port)
    expect(sent).toEqual([undefined, 'id=1; other=a=b', 'id=2; other=a=b', 'id=2; other=a=b', 'id=2'])
  })

  it.each([0, 1])(
    'a simulated user alternates between workers, and notices one that lacks a write (writes: %d)',
    async (writes) => {
      const ports = [await serve(counter()), await serve(counter())]
      const browser = newBrowser()
      expect(flawless(await visit(browser, ports)).latencies).toHaveLength(1)
      const second = await visit(browser, ports, writes)
      expect(() => flawless(second)).toThrow('1 of 1 answers showed a stale or lost session')
    },
  )

  it('a simulated user counts an error as a failure, not as a fast answer', async () => {
    const port = await serve((_, response) => response.writeHead(503, { 'content-length': 2 }).end('{}'))
    const traffic = await visit(newBrowser(), [port])
    expect(traffic.latencies).toEqual([])
    expect(() => flawless(traffic)).toThrow('503')
  })

  it('a simulated user waits for the last byte, which express-session holds back until it has saved', async () => {
    const port = await serve((_, response) => response.writeHead(200, { 'content-length': 12 }).write('{"views":1}'))
    await expect(newBrowser(50).write(port)).rejects.toThrow('no answer within 50 ms')
  })
})

describe('[BENCH-2] the renewals of the benchmarks', () => {
  it('three of ten mixed requests ask for a renewal', async () => {
    const paths: unknown[] = []
    const port = await serve(({ url }, response) => response.end(JSON.stringify({ views: paths.push(url) })))
    const random = vi.spyOn(Math, 'random')
    onTestFinished(() => random.mockRestore())
    for (let tenth = 0.5; tenth < 10; tenth++) {
      random.mockReturnValue(tenth / 10)
      await browse({ browsers: [newBrowser()], ports: [port], ...MIX }, 0)
    }
    expect(paths.filter((path) => path === '/renew')).toHaveLength(3)
  })

  it('a run fails unless a renewal moves the stored expiry, and a plain read does not', async () => {
    const checkAppThatRenewsAt = async (...paths: string[]) => {
      let expiresAt = 0
      const port = await serve(({ url }, response) =>
        response.end(JSON.stringify({ expiresAt: paths.includes(url!) ? ++expiresAt : expiresAt })),
      )
      await checkRenewals({ browsers: [newBrowser()], ports: [port] })
    }
    await checkAppThatRenewsAt('/renew')
    await expect(checkAppThatRenewsAt()).rejects.toThrow('a renewal was not written')
    await expect(checkAppThatRenewsAt('/read', '/renew')).rejects.toThrow('a plain read has renewed')
  })
})

describe.runIf(process.platform === 'linux')('[BENCH-2] deferred work in the benchmarks', () => {
  it('a contender is charged for the time in which its process still runs', async () => {
    const child = spawn('sh', ['-c', 'echo; while :; do :; done'])
    onTestFinished(() => void child.kill('SIGKILL'))
    await once(child.stdout, 'data')
    expect(await awaitDeferredWork([{ process: child }], 200)).toBeGreaterThan(0)
    child.kill('SIGKILL')
    await once(child, 'exit')
    expect(await awaitDeferredWork([{ process: child }], 60_000)).toBe(0)
  })
})

describe('[BENCH-2] the network of the benchmarks', () => {
  it("the benchmarks' network delays both directions, and cuts off only one region", async () => {
    const network = new Network()
    onTestFinished(() => network.close())
    const port = await serve(counter())
    const [fromUs, fromAp] = [await network.route('us', 'eu', port), await network.route('ap', 'eu', port)]
    network.oneWayMs = 20
    network.cutOff = 'ap'
    expect((await visit(newBrowser(), [fromUs])).latencies[0]).toBeGreaterThan(30)
    expect(network.bytesBetween('eu', 'us')).toBeGreaterThan(100)
    await expect(newBrowser(100).write(fromAp)).rejects.toThrow('no answer')
  })

  it("the benchmarks' network ends its connections in a partition, and carries new ones after it", async () => {
    const network = new Network()
    onTestFinished(() => network.close())
    const [entrance] = (await network.entrances([await serve(counter())])) as [number]
    const linked = newBrowser()
    await linked.write(entrance)
    network.disconnect()
    await expect(linked.write(entrance)).rejects.toThrow()
    await expect(newBrowser().write(entrance)).rejects.toThrow()
    const before = network.totalBytes
    network.reconnect()
    await newBrowser().write(entrance)
    expect(network.totalBytes).toBeGreaterThan(before)
  })
})
