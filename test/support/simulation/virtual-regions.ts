/** Regions in virtual time, without sockets and disks, so that no test depends on the speed of the machine. */
import { Disk } from '../../../packages/sim/src/machine/disk.js'
import { SimulatedProcess } from '../../../packages/sim/src/machine/host.js'
import { Network } from '../../../packages/sim/src/machine/network.js'
import { Prng } from '../../../packages/sim/src/machine/prng.js'
import { MachineClock, WorldTime } from '../../../packages/sim/src/machine/time.js'
import { linkRegions, type Regions, type RegionsOptions } from '../regions/regions.js'

export { contents, type Regions, type SteppedClock, steppedClock } from '../regions/regions.js'

const WIRE = { latencyMs: 0.5, jitterMs: 0, bytesPerMs: 100_000, loss: 0, duplication: 0 }

interface VirtualWires<N extends string> {
  /** The one-way delay between two regions. */
  readonly latencyMs?: (from: N, to: N) => number
  /** Time stands still until the returned promise resolves. */
  readonly whenRunning?: () => Promise<void> | undefined
}

/**
 * Opens regions whose time passes while the test waits, as fast as possible, and stands still while the test computes.
 * Their disks survive {@link Regions.shut}.
 */
export const openRegions = async <const N extends string>(
  names: readonly N[],
  options: RegionsOptions<N> = {},
  { latencyMs = () => WIRE.latencyMs, whenRunning }: VirtualWires<N> = {},
): Promise<Regions<N>> => {
  const time = new WorldTime()
  const random = new Prng('virtual regions')
  const network = new Network(time, random.fork('network'), () => {}, true)
  const disks = new Map(
    names.map((name) => [name, new Disk(time, random.fork(name), { writeMs: 0, syncMs: 0, appendMs: 0 })]),
  )
  for (const from of names)
    for (const to of names) if (from !== to) network.setWire(from, to, { ...WIRE, latencyMs: latencyMs(from, to) })
  const blocked = new Set<string>()
  const block = (a: N, b: N) => {
    for (const [from, to] of [[a, b] as const, [b, a] as const]) {
      if (blocked.has(`${from}>${to}`)) continue
      blocked.add(`${from}>${to}`)
      network.block(from, to)
    }
  }
  const unblock = (a: N, b: N) => {
    for (const [from, to] of [[a, b] as const, [b, a] as const])
      if (blocked.delete(`${from}>${to}`)) network.unblock(from, to)
  }

  let isOver = false
  const passing = (async () => {
    while (!isOver) await (whenRunning?.() ?? time.advance(1))
  })()

  return linkRegions(names, options, {
    url: (_from, to) => `ws://${to}:7100`,
    place(name) {
      const host = new SimulatedProcess({ name, time, network, clock: new MachineClock(time, 0) })
      return {
        location: name,
        listen: { host: name, port: 7_100 },
        ports: {
          clock: host.clock,
          random: random.fork(`${name} at ${time.now}`),
          storage: disks.get(name)!.engine(host),
          transport: network.transport(host),
        },
      }
    },
    cut(a, b) {
      block(a, b)
      network.reset(a, b)
    },
    heal: unblock,
    stall: block,
    flow: unblock,
    async close() {
      isOver = true
      await passing
    },
  })
}
