/** Serves a handler of `Request` and `Response` with Node.js. */
import { once } from 'node:events'
import type { Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { serve } from '@hono/node-server'

/** Hono's server replaces these classes, and other test files share the process. */
const STANDARD = { Request, Response }

export const serveFetch = async (fetch: (request: Request) => Response | Promise<Response>) => {
  const server = serve({ fetch, port: 0, hostname: '127.0.0.1' }) as Server
  await once(server, 'listening')
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    server,
    async stop() {
      server.closeAllConnections()
      server.close()
      for (const [name, value] of Object.entries(STANDARD)) Object.defineProperty(globalThis, name, { value })
    },
  }
}
