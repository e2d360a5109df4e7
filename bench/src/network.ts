/** The network between regions: proxies that delay bytes, count them, and can cut a region off. */
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'

const HOST = '127.0.0.1'

interface Address {
  readonly host: string
  readonly port: number
}

export class Network {
  /** The delay in each direction. It may only rise, or bytes would overtake earlier ones. */
  oneWayMs = 0
  /** The region whose bytes vanish without a reset, as when a cable is cut. */
  cutOff: string | undefined
  #isDisconnected = false
  readonly #bytes = new Map<string, number>()
  readonly #servers: Server[] = []
  readonly #sockets = new Set<Socket>()

  /** Returns the port at which region `from` reaches this port of region `to`. */
  route(from: string, to: string, port: number): Promise<number> {
    return this.forward({ host: HOST, port: 0 }, { host: HOST, port }, [from, to])
  }

  /** Returns for each of these ports the one at which all other regions reach it. */
  entrances(ports: readonly number[]): Promise<number[]> {
    return Promise.all(ports.map((port) => this.forward({ host: HOST, port: 0 }, { host: HOST, port })))
  }

  /**
   * Carries the connections that arrive at the entrance, and returns its port.
   * @param regions those at both ends, if they are known
   */
  async forward(entrance: Address, target: Address, regions: readonly string[] = []): Promise<number> {
    const server = createServer((near) => {
      if (this.#isDisconnected) return void near.destroy()
      const far = connect(target)
      this.#carry(near, far, regions)
      this.#carry(far, near, regions)
    })
    this.#servers.push(server.listen(entrance))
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

  /** The same for all regions. */
  get totalBytes(): number {
    return [...this.#bytes.values()].reduce((sum, bytes) => sum + bytes, 0)
  }

  /** Ends all connections, and refuses new ones. Unlike `cutOff`, it leaves no gap in a stream, so it can be undone. */
  disconnect(): void {
    this.#isDisconnected = true
    for (const socket of this.#sockets) socket.destroy()
  }

  reconnect(): void {
    this.#isDisconnected = false
  }

  close(): void {
    for (const server of this.#servers) server.close()
    this.disconnect()
  }
}
