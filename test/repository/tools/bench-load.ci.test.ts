/** The load generator of the benchmarks, and their network between regions. */
import { once } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { describe, expect, it, onTestFinished } from 'vitest'
import { Browser, browse, flawless } from '../../../bench/src/browser.js'
import { Network } from '../../../bench/src/network.js'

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
})
