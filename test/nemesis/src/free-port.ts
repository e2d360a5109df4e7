/**
 * Finds a port for a listener whose address must be known before it starts, or for a refused connection. It lies below
 * the ports that the system hands out, because any other test's connection could get one of those meanwhile.
 */
import { randomInt } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:net'

const FIRST_PORT = 20_000
const PORT_COUNT = 10_000
let offset = randomInt(PORT_COUNT)

export const freePort = async (): Promise<number> => {
  for (let attempt = 0; attempt < PORT_COUNT; attempt++) {
    const port = FIRST_PORT + (offset++ % PORT_COUNT)
    const server = createServer().listen(port, '127.0.0.1')
    const isFree = await once(server, 'listening').then(Boolean, () => false)
    await once(server.close(), 'close')
    if (isFree) return port
  }
  throw new Error(`none of the ${PORT_COUNT} ports from ${FIRST_PORT} is free`)
}
