/** A browser's proxy that delays each navigation, as a distant server would. */
import { once } from 'node:events'
import { createServer, type IncomingMessage, request, type ServerResponse } from 'node:http'
import { type AddressInfo, connect } from 'node:net'
import { buffer } from 'node:stream/consumers'
import { setTimeout as pause } from 'node:timers/promises'
import { onTestFinished } from 'vitest'
import { until } from '../until.js'

/** @param origins those of the test's own servers. The proxy refuses all others */
export const startSlowProxy = async (origins: readonly string[]) => {
  const hosts = new Set(origins.map((origin) => new URL(origin).host))
  let roundTripMs = 0
  let pendingCount = 0
  let lastAnswerAt = 0

  // As on a network, a request still arrives after the browser has given it up, and only its answer is lost.
  const forward = async (incoming: IncomingMessage, outgoing: ServerResponse) => {
    const { url, method, headers } = incoming
    if (!hosts.has(new URL(url!).host)) return void outgoing.writeHead(403).end()
    const delayMs = headers['sec-fetch-mode'] === 'navigate' ? roundTripMs / 2 : 0
    const body = await buffer(incoming)
    await pause(delayMs)
    const [answer] = (await once(request(url!, { method, headers }).end(body), 'response')) as [IncomingMessage]
    const content = await buffer(answer)
    await pause(delayMs)
    outgoing.writeHead(answer.statusCode!, answer.rawHeaders).end(content)
  }

  const server = createServer(async (incoming, outgoing) => {
    pendingCount++
    await forward(incoming, outgoing).catch(() => outgoing.destroy())
    pendingCount--
    lastAnswerAt = performance.now()
  })
  // A WebSocket asks for a tunnel.
  server.on('connect', ({ url }: IncomingMessage, socket) => {
    if (!hosts.has(url!)) return void socket.destroy()
    const { hostname, port } = new URL(`http://${url}`)
    const target = connect(Number(port), hostname, () => socket.write('HTTP/1.1 200 OK\r\n\r\n'))
    socket.on('error', () => target.destroy())
    target.on('error', () => socket.destroy())
    socket.pipe(target).pipe(socket)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => server.close().closeAllConnections())

  return {
    /** The option `proxy` of a page. Chromium would otherwise reach localhost directly. */
    settings: { server: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, bypass: '<-loopback>' },
    setRoundTrip(ms: number): void {
      roundTripMs = ms
    },
    /** Resolves once no request has been on its way for a moment. */
    rest(): Promise<unknown> {
      const since = performance.now()
      const isAtRest = () => pendingCount === 0 && performance.now() - Math.max(since, lastAnswerAt) > 150
      return until(isAtRest, 'the browser to send no more requests')
    },
  }
}
