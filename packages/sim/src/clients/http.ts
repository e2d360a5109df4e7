/**
 * HTTP on the simulated network, so that the real `fetch` client calls the real listener in virtual time. Each request
 * has its own connection. Its one frame is the body, and the frames of the response are the status and the chunks.
 */

import { EventEmitter } from 'node:events'
import type { Connection, ConnectionHandler } from '@sojourn/core/internal'
import type { ListenForSockets } from '@sojourn/gateway'
import type { RequestHandler } from '@sojourn/net'
import type { Fetch } from '@sojourn/net/edge'
import { PATIENCE_HEADER } from '@sojourn/wire'
import type { Endpoint, Network } from '../machine/network.js'
import { type ListeningProcess, simulatedSockets } from './sockets.js'

export const HTTP_PORT = 7_280
/** That of Node.js. */
const CONNECT_TIMEOUT_MS = 10_000

export const simulatedFetch =
  (network: Network, process: Endpoint): Fetch =>
  (url, { body, headers, signal }) =>
    new Promise((resolve, reject) => {
      const { readable, writable } = new TransformStream<Uint8Array>()
      const writer = writable.getWriter()
      let hasStatus = false
      const handler: ConnectionHandler = {
        opened: () => connection.send(Buffer.from(`${new Headers(headers).get(PATIENCE_HEADER) ?? ''}\n${body}`)),
        received(frame) {
          if (hasStatus) writer.write(frame).catch(() => {})
          else resolve(new Response(readable, { status: Number(Buffer.from(frame).toString()) }))
          hasStatus = true
        },
        drained() {},
        closed(reason) {
          reject(new Error(reason === 'connection refused' ? 'ECONNREFUSED' : reason))
          writer.close().catch(() => {})
        },
      }
      const connection = network.dial(process, url, handler, CONNECT_TIMEOUT_MS)
      signal?.addEventListener('abort', () => connection.close('aborted'))
    })

/** Like `simulatedSockets`, and also serves the listener's HTTP requests, on {@link HTTP_PORT}. */
export const simulatedSocketsAndHttp =
  (process: ListeningProcess): ListenForSockets =>
  async (options, accept) => {
    const { host, maxFrameBytes, requests, unauthenticated } = options
    const sockets = await simulatedSockets(process, { onSend() {} })(options, accept)
    const http = await process.ports.transport.listen(
      { host, port: HTTP_PORT },
      (connection) => serveRequest(requests!, connection),
      {
        maxFrameBytes,
        connectTimeoutMs: CONNECT_TIMEOUT_MS,
        maxHandshakes: unauthenticated.max,
        maxHandshakesPerAddress: unauthenticated.maxPerAddress,
      },
    )
    return { ...sockets, close: () => http.close().then(() => sockets.close()) }
  }

/** Gives the handler those members of Node.js's request and response that it uses. */
const serveRequest = (requests: RequestHandler, connection: Connection): ConnectionHandler => {
  const response = Object.assign(new EventEmitter(), {
    writableLength: 0,
    removeHeader() {},
    writeHead: (status: number) => connection.send(Buffer.from(String(status))),
    write: (chunk: Uint8Array) => connection.send(chunk),
    end(text?: string) {
      if (text) connection.send(Buffer.from(text))
      connection.close('')
    },
    destroy: () => connection.close(''),
  })
  return {
    opened() {},
    received(frame) {
      // The first line has the only header that matters here.
      const lineEnd = frame.indexOf('\n'.charCodeAt(0))
      const body = frame.subarray(lineEnd + 1)
      const patience = Buffer.from(frame.subarray(0, lineEnd)).toString()
      const headers = { 'content-length': body.length, [PATIENCE_HEADER]: patience }
      const request = Object.assign([body], { method: 'POST', url: connection.url, headers })
      requests.answer(request as never, response as never, () => {})
    },
    drained() {},
    closed: () => response.emit('close'),
  }
}
