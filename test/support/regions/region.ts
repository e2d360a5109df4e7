/** Regions linked by real WebSockets, through proxies that a test can cut. */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type Address, openProxy, type TcpProxy } from './proxy.js'
import { allPairs, linkRegions, type Regions, type RegionsOptions } from './regions.js'

export { contents, type Regions, SECRET, type SteppedClock, steppedClock } from './regions.js'

interface SocketOptions<N extends string> extends RegionsOptions<N> {
  /** True to store data in temporary directories instead of in memory. */
  readonly disk?: boolean
  /** True to dial links over TLS. Each region then needs the option `tls`. */
  readonly secure?: boolean
}

export interface Sockets<N extends string> {
  /** The directory of a region's store. */
  location(name: N): string
  /** The proxy through which `from` dials `to`. */
  proxy(from: N, to: N): TcpProxy
}

export const openRegions = async <const N extends string>(
  names: readonly N[],
  { disk = false, secure = false, ...options }: SocketOptions<N> = {},
): Promise<Regions<N> & Sockets<N>> => {
  const proxies = new Map<string, TcpProxy>()
  const locations = new Map<N, string>()
  const proxy = (from: N, to: N): TcpProxy => {
    const found = proxies.get(`${from} ${to}`)
    if (!found) throw new Error(`${from} and ${to} are not linked`)
    return found
  }
  const both = (a: N, b: N) => [proxy(a, b), proxy(b, a)]
  const addresses = new Map<N, Address>()
  const pairs = options.pairs ?? allPairs(names)
  for (const name of names) locations.set(name, disk ? await mkdtemp(join(tmpdir(), `sojourn-${name}-`)) : ':memory:')
  for (const [a, b] of pairs)
    for (const [from, to] of [[a, b] as const, [b, a] as const])
      proxies.set(`${from} ${to}`, await openProxy(() => addresses.get(to)))

  const regions = await linkRegions(names, options, {
    url: (from, to) => proxy(from, to).url.replace('ws:', secure ? 'wss:' : 'ws:'),
    place: (name) => ({ location: locations.get(name)!, listen: { port: 0 } }),
    opened(name, replica) {
      if (replica?.address) addresses.set(name, replica.address)
      else addresses.delete(name)
    },
    cut(a, b) {
      for (const each of both(a, b)) each.cut()
    },
    heal(a, b) {
      for (const each of both(a, b)) each.heal()
    },
    stall(a, b) {
      for (const each of both(a, b)) each.stall()
    },
    flow(a, b) {
      for (const each of both(a, b)) each.flow()
    },
    async close() {
      await Promise.all([...proxies.values()].map((each) => each.close()))
      if (disk)
        await Promise.all([...locations.values()].map((location) => rm(location, { recursive: true, force: true })))
    },
  })
  const sockets: Sockets<N> = { location: (name) => locations.get(name)!, proxy }
  return Object.assign(regions, sockets)
}
