/** Runs an app on HTTP/2. `fetch` speaks that only over TLS, so a relay translates. */
import { once } from 'node:events'
import { createServer, type IncomingHttpHeaders } from 'node:http'
import http2 from 'node:http2'
import type { AddressInfo } from 'node:net'
import { serving } from './answers.js'
import type { StartApp } from './contract.js'

/** Headers that only one of the protocols has. */
const OWN = /^(?::|connection$|keep-alive$|transfer-encoding$|host$)/

const common = (headers: IncomingHttpHeaders) =>
  Object.fromEntries(Object.entries(headers).filter(([name]) => !OWN.test(name)))

/** @param start an app in this process */
export const overHttp2 =
  (start: StartApp): StartApp =>
  async (sessions) => {
    const app = await start(sessions)
    const server = http2.createServer(app.server!.listeners('request')[0] as never)
    await once(server.listen(0, '127.0.0.1'), 'listening')
    const client = http2.connect(`http://127.0.0.1:${(server.address() as AddressInfo).port}`)
    const relay = createServer((request, response) => {
      const { method, url, headers } = request
      const endStream = !(Number(headers['content-length']) > 0)
      const stream = client.request({ ':method': method, ':path': url, ...common(headers) }, { endStream })
      if (!endStream) request.pipe(stream)
      stream.on('response', (head) => stream.pipe(response.writeHead(head[':status']!, common(head))))
      stream.on('error', () => response.destroy())
    })
    const { url, stop } = await serving(relay.listen(0, '127.0.0.1'))
    return {
      url,
      async stop() {
        client.destroy()
        server.close()
        await Promise.all([stop(), app.stop()])
      },
    }
  }
