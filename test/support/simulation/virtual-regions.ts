/** Regions in virtual time, without sockets and disks, so that no test depends on the speed of the machine. */
import type { Transport } from '@sojourn/core/internal'
import { Disk } from '../../../packages/sim/src/machine/disk.js'
import { SimulatedProcess } from '../../../packages/sim/src/machine/host.js'
import { Network } from '../../../packages/sim/src/machine/network.js'
import { Prng } from '../../../packages/sim/src/machine/prng.js'
import { MachineClock, WorldTime } from '../../../packages/sim/src/machine/time.js'
import { linkRegions, type Regions, type RegionsOptions, type Wires } from '../regions/regions.js'

export { contents, type Regions, type SteppedClock, steppedClock } from '../regions/regions.js'

const WIRE = { latencyMs: 0.5, jitterMs: 0, bytesPerMs: 100_000, loss: 0, duplication: 0 }

/** The pauses between the checks of `until` in {@link withRegions}, and the limit of its whole test, in virtual time. */
const FIRST_PAUSE_MS = 40
const MAX_PAUSE_MS = 30_000
const MAX_TEST_MS = 3_600_000

interface VirtualWires<N extends string> {
  /** The one-way delay between two regions. */
  readonly latencyMs?: (from: N, to: N) => number
  readonly wrapTransport?: ((transport: Transport, region: N) => Transport) | undefined
  /** Time stands still until the returned promise resolves. */
  readonly whenRunning?: () => Promise<void> | undefined
}

/** Creates the time, the network and the disks of these regions. */
const createMachines = <N extends string>(
  names: readonly N[],
  seed: string,
  { latencyMs = () => WIRE.latencyMs, wrapTransport = (transport) => transport }: VirtualWires<N>,
) => {
  const time = new WorldTime()
  const random = new Prng(seed)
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

  const hosts = new Map<N, SimulatedProcess>()
  const kill = (name: N, { hasPower }: { hasPower: boolean }) => {
    const host = hosts.get(name)!
    const disk = disks.get(name)!
    host.kill(hasPower)
    disk.handleCrash(host)
    if (!hasPower) disk.losePower()
  }

  const wires: Wires<N> = {
    url: (_from, to) => `ws://${to}:7100`,
    place(name) {
      const host = new SimulatedProcess({ name, time, network, clock: new MachineClock(time, 0) })
      hosts.set(name, host)
      return {
        location: name,
        listen: { host: name, port: 7_100 },
        ports: {
          clock: host.clock,
          random: random.fork(`${name} at ${time.now}`),
          storage: disks.get(name)!.engine(host),
          transport: wrapTransport(network.transport(host), name),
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
    async close() {},
  }
  return { time, network, disks, hosts, kill, wires }
}

export type Machines<N extends string> = Omit<ReturnType<typeof createMachines<N>>, 'wires'>

/**
 * Opens regions whose time passes while the test waits, as fast as possible, and stands still while the test computes.
 * Their disks survive {@link Regions.shut}.
 */
export const openRegions = async <const N extends string>(
  names: readonly N[],
  options: RegionsOptions<N> = {},
  { whenRunning, ...wiring }: VirtualWires<N> = {},
): Promise<Regions<N>> => {
  const { time, wires } = createMachines(names, 'virtual regions', wiring)
  let isOver = false
  const passing = (async () => {
    while (!isOver) await (whenRunning?.() ?? time.advance(1))
  })()

  return linkRegions(names, options, {
    ...wires,
    async close() {
      isOver = true
      await passing
    },
  })
}

/**
 * Runs a test on regions whose time jumps from one event to the next. That is much faster than {@link openRegions}, and
 * repeats exactly, but the test must not wait for anything outside of the simulation.
 */
export const withRegions = async <const N extends string>(
  names: readonly N[],
  {
    seed,
    wrapTransport,
    ...options
  }: RegionsOptions<N> & Pick<VirtualWires<N>, 'wrapTransport'> & { readonly seed: number },
  test: (regions: Regions<N>, machines: Machines<N>) => Promise<void>,
): Promise<void> => {
  const { wires, ...machines } = createMachines(names, String(seed), { wrapTransport })
  const { time } = machines
  const until: Wires<N>['until'] = async (condition, what) => {
    for (let pauseMs = FIRST_PAUSE_MS; pauseMs <= MAX_PAUSE_MS; pauseMs *= 3) {
      await time.sleep(pauseMs)
      if (await condition()) return
    }
    throw new Error(`waited in vain for ${typeof what === 'string' ? what : what()}`)
  }
  const running = (async () => {
    await using regions = await linkRegions(names, options, { ...wires, until })
    await test(regions, machines)
  })()
  let isOver = false
  void Promise.allSettled([running]).then(() => {
    isOver = true
  })
  await time.advance(MAX_TEST_MS, () => isOver)
  if (!isOver) throw new Error(`the test still waits after ${MAX_TEST_MS} ms of virtual time`)
  return running
}
