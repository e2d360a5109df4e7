import type { LaneFault } from './lane.js'
import { type Address, type Direction, openProxy, type TcpProxy } from './proxy.js'

export const REGIONS = ['eu', 'us', 'ap'] as const
export type RegionName = (typeof REGIONS)[number]

/** Stands for the clients of a region in a connection. */
export const USERS = 'users'

/** The current addresses of the servers. */
export type Listeners = (region: RegionName, listener: 'links' | 'clients') => Address | undefined

interface End {
  readonly proxy: TcpProxy
  readonly direction: Direction
}

/** All connections between regions and with their users: one proxy for each pair of dialer and target. */
export class Wires {
  /** By dialer and target, `from>to`. */
  readonly #proxies: ReadonlyMap<string, TcpProxy>
  /** The number of faults that have cut each proxy. */
  readonly #cuts = new Map<TcpProxy, number>()

  private constructor(proxies: ReadonlyMap<string, TcpProxy>) {
    this.#proxies = proxies
  }

  static async open(listeners: Listeners): Promise<Wires> {
    const proxies = new Map<string, TcpProxy>()
    for (const to of REGIONS) {
      for (const from of REGIONS)
        if (from !== to) proxies.set(`${from}>${to}`, await openProxy(() => listeners(to, 'links')))
      proxies.set(`${USERS}>${to}`, await openProxy(() => listeners(to, 'clients')))
    }
    return new Wires(proxies)
  }

  /** The address with which a region or user reaches a region. */
  url(from: RegionName | typeof USERS, to: RegionName): string {
    return this.#proxies.get(`${from}>${to}`)!.url
  }

  /** Either of two regions may have dialed, so their connection can be in one of two proxies. */
  #ends(way: string): End[] {
    const back = way.split('>').reverse().join('>')
    return [
      { proxy: this.#proxies.get(way), direction: 'there' as const },
      { proxy: this.#proxies.get(back), direction: 'back' as const },
    ].filter((end): end is End => end.proxy !== undefined)
  }

  /** The bytes that have passed in these directions. */
  bytes(ways: readonly string[]): number {
    return ways.flatMap((way) => this.#ends(way)).reduce((sum, { proxy, direction }) => sum + proxy.bytes[direction], 0)
  }

  /** Adds a fault to the directions. Returns a function that removes it. */
  spoil(ways: readonly string[], fault: LaneFault): () => void {
    const undos = ways.flatMap((way) => this.#ends(way)).map(({ proxy, direction }) => proxy.spoil(direction, fault))
    return () => {
      for (const undo of undos) undo()
    }
  }

  /** Cuts the connections. Returns a function that restores them. */
  cut(ways: readonly string[]): () => void {
    const proxies = new Set(ways.flatMap((way) => this.#ends(way)).map(({ proxy }) => proxy))
    for (const proxy of proxies) this.#count(proxy, 1)
    return () => {
      for (const proxy of proxies) this.#count(proxy, -1)
    }
  }

  #count(proxy: TcpProxy, by: number): void {
    const count = (this.#cuts.get(proxy) ?? 0) + by
    this.#cuts.set(proxy, count)
    if (count === 1 && by === 1) proxy.cut()
    else if (count === 0) proxy.heal()
  }

  /** Destroys the ends at which the directions begin, without notifying the others. */
  halfOpen(ways: readonly string[]): void {
    for (const { proxy, direction } of ways.flatMap((way) => this.#ends(way)))
      proxy.halfOpen(direction === 'there' ? 'dialer' : 'target')
  }

  async close(): Promise<void> {
    await Promise.all([...this.#proxies.values()].map((proxy) => proxy.close()))
  }
}
