/** A TCP load balancer, which gives clients one address for the changing servers of a region. */
import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { pipeline } from 'node:stream'

/** Returns the address for clients. Their connections go to the current `ports` in turn. */
export const startBalancer = async (ports: () => readonly number[]): Promise<string> => {
  let connections = 0
  const server = createServer({ noDelay: true }, (socket) => {
    const port = ports()[connections++ % ports().length]
    if (port === undefined) socket.destroy()
    else pipeline(socket, connect({ host: '127.0.0.1', port, noDelay: true }), socket, () => socket.destroy())
  })
  await once(server.listen(0, '127.0.0.1').unref(), 'listening')
  return `ws://127.0.0.1:${(server.address() as AddressInfo).port}`
}
