/** The network between regions: proxies that delay bytes, count them, and can cut a region off. */
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'

export class Network {
  /** The delay in each direction. It may only rise, or bytes would overtake earlier ones. */
  oneWayMs = 0
  /** The region whose bytes vanish without a reset, as when a cable is cut. */
  cutOff: string | undefined
  readonly #bytes = new Map<string, number>()
  readonly #servers: Server[] = []
  readonly #sockets = new Set<Socket>()

  /** Returns the port at which region `from` reaches this port of region `to`. */
  async route(from: string, to: string, port: number): Promise<number> {
    const server = createServer((near) => {
      const far = connect(port, '127.0.0.1')
      this.#carry(near, far, [from, to])
      this.#carry(far, near, [from, to])
    })
    this.#servers.push(server.listen(0, '127.0.0.1'))
    await once(server, 'listening')
    return (server.address() as AddressInfo).port
  }

  #carry(source: Socket, target: Socket, regions: readonly string[]): void {
    const link = regions.toSorted().join()
    const deliver = (arrive: () => void) => {
      if (regions.includes(this.cutOff!)) return
      if (this.oneWayMs === 0) arrive()
      else setTimeout(arrive, this.oneWayMs)
    }
    this.#sockets.add(source)
    source
      .setNoDelay()
      .on('data', (bytes) => {
        this.#bytes.set(link, (this.#bytes.get(link) ?? 0) + bytes.length)
        deliver(() => target.write(bytes))
      })
      // The socket closes after an error.
      .on('error', () => {})
      .on('close', () => {
        this.#sockets.delete(source)
        deliver(() => target.end())
      })
  }

  /** The bytes between two regions so far, in both directions, without TCP's headers. */
  bytesBetween(...regions: [string, string]): number {
    return this.#bytes.get(regions.toSorted().join()) ?? 0
  }

  close(): void {
    for (const server of this.#servers) server.close()
    for (const socket of this.#sockets) socket.destroy()
  }
}
