/**
 * Regions of several processes in virtual time, which a script starts and stops one by one. Time passes while the script
 * waits. A location that begins with `db` is a database, and any other a directory.
 */
import type { SharedEngine, SharedStorage, Transport } from '@sojourn/core/internal'
import { hostRegion, type Region, type RegionOptions } from '@sojourn/region'
import { simulatedSockets } from '../clients/sockets.js'
import { Disk } from '../machine/disk.js'
import { SimulatedProcess } from '../machine/host.js'
import { Network } from '../machine/network.js'
import { Prng } from '../machine/prng.js'
import { MachineClock, WorldTime } from '../machine/time.js'
import { SimulatedDatabase } from '../processes/database.js'
import { databaseEngine } from '../processes/database-engine.js'
import { Directory, directoryEngine } from '../processes/directory-engine.js'
import { LINK_PORT } from '../regions/region.js'

const WIRE = { latencyMs: 0.2, jitterMs: 0.3, bytesPerMs: 100_000, loss: 0, duplication: 0 }
const BALANCER = 'the balancer'
const SPEED = { writeMs: 0.5, syncMs: 1, appendMs: 0 }

export const regionOf = (name: string): string => name.split('-')[0]!

export interface Running {
  readonly name: string
  readonly host: SimulatedProcess
  readonly machineClock: MachineClock
  readonly region: Region
  readonly options: Partial<RegionOptions>
  readonly faults: string[]
  /** The warnings that the process has printed. */
  readonly notices: readonly string[]
}

export class Deployment {
  readonly time = new WorldTime()
  readonly random: Prng
  readonly network: Network
  readonly places = new Map<string, Directory | SimulatedDatabase>()
  /** The processes that are open. */
  readonly running = new Set<Running>()
  /** Lets a script put faults into the links of a process. */
  aroundLinks: (transport: Transport, name: string) => Transport = (transport) => transport
  /**
   * What the name of a region leads to. With `dns`, it has an address for each machine. Otherwise, it has that of a load
   * balancer, which picks a machine at random, or by the caller's name. Without a value, names cannot be looked up.
   */
  routing: 'dns' | 'balancer' | ((caller: string, machines: readonly string[]) => string) | undefined
  /** The one-way delay between two regions. Set it before they open. */
  distanceMs = WIRE.latencyMs
  /** Longer steps make an idle world faster. But time then flies while a process loads a module, as it does at its start. */
  stepMs = 10
  readonly #machines: string[] = []
  readonly #hosts = [] as SimulatedProcess[]
  #starts = 0
  #isOver = false
  readonly #passing: Promise<void>

  constructor(seed: string) {
    this.random = new Prng(seed)
    this.network = new Network(this.time, this.random.fork('network'), () => {}, true)
    this.#passing = (async () => {
      while (!this.#isOver) await this.time.advance(this.stepMs)
    })()
  }

  after(ms: number): Promise<void> {
    return new Promise((resolve) => void this.time.schedule(ms, resolve))
  }

  async until(isTrue: () => boolean, limitMs = 120_000): Promise<void> {
    for (const end = this.time.now + limitMs; !isTrue(); await this.after(20))
      if (this.time.now > end)
        throw new Error(
          `not in time: ${JSON.stringify([...this.running].map((each) => [each.region.move, each.faults]))}`,
        )
  }

  #wire(name: string): void {
    if (this.#machines.includes(name)) return
    this.#machines.push(name)
    for (const other of this.#machines) {
      const isFar = regionOf(name) !== regionOf(other) && ![name, other].some((each) => each.startsWith('db'))
      const wire = isFar ? { ...WIRE, latencyMs: this.distanceMs } : WIRE
      this.network.setWire(name, other, wire)
      this.network.setWire(other, name, wire)
    }
  }

  /** @param name `eu-1` is a process of the region `eu`. */
  async open(name: string, options: Partial<RegionOptions>, isCommand = false, clockErrorMs = 0): Promise<Running> {
    const { time, network } = this
    this.#wire(name)
    const machineClock = new MachineClock(time, clockErrorMs)
    const host = new SimulatedProcess({ name, time, network, clock: machineClock })
    this.#hosts.push(host)
    // The uptime lets a process tell a suspension from a jump of its wall clock.
    const clock = Object.assign(host.clock, { uptime: () => time.now })
    const direct = network.transport(host)
    const shared = this.#engine(host)
    const ports: RegionOptions['ports'] = {
      ...{ clock, shared, movedFrom: shared, random: this.random.fork(`process ${this.#starts++}`) },
      transport: this.aroundLinks(this.#withNames(direct, name), name),
      processes: {
        listen: simulatedSockets({ clock, ports: { transport: direct } }, { onSend() {} }),
        dial: (url, handler, { connectTimeoutMs }) => network.dial(host, url, handler, connectTimeoutMs),
      },
    }
    const processes = { ...options.processes, host: name, port: 7_300 }
    const listen = options.peers && { listen: { host: name, port: LINK_PORT } }
    const given = { region: regionOf(name), location: '', ...options, ...listen, processes, ports }
    const notices: string[] = []
    const region = await hostRegion(given, { isCommand, reportsMoves: true, notice: (text) => notices.push(text) })
    const running = { name, host, machineClock, region, options, notices, faults: [] as string[] }
    region.on('fault', ({ code, message }) => running.faults.push(`${code}: ${message}`))
    if (host.isAlive()) this.running.add(running)
    return running
  }

  /** Lets the name of a region lead to its processes. */
  #withNames(direct: Transport, caller: string): Transport {
    const machineFor = (url: string, address = BALANCER) => {
      if (address !== BALANCER) return address
      const machines = this.#machinesAt(url)
      return typeof this.routing === 'function' ? this.routing(caller, machines) : this.random.pick(machines)
    }
    return {
      ...direct,
      addressesOf: this.routing && (async (url) => (this.routing === 'dns' ? this.#machinesAt(url) : [BALANCER])),
      dial: (url, handler, options) => {
        const target = Object.assign(new URL(url), { hostname: machineFor(url, options.address) })
        this.#wire(target.hostname)
        return direct.dial(target.href, handler, options)
      },
    }
  }

  /** The machines of the region that a URL names. Those that do not listen count only if none does. */
  #machinesAt(url: string): string[] {
    const machines = this.#machines.filter((name) => name.startsWith(`${new URL(url).hostname}-`))
    const listening = machines.filter((name) => this.network.hasListener(name, LINK_PORT))
    return listening.length > 0 ? listening : machines.length > 0 ? machines : ['none']
  }

  async stop(running: Running): Promise<void> {
    this.running.delete(running)
    await running.region.close()
    this.kill(running.host)
  }

  async restart(running: Running, options: Partial<RegionOptions>): Promise<Running> {
    await this.stop(running)
    return this.open(running.name, options)
  }

  kill(host: SimulatedProcess): void {
    host.kill(true)
    for (const running of this.running) if (running.host === host) this.running.delete(running)
    for (const place of this.places.values()) if (place instanceof Directory) place.releaseLocksOf(host)
  }

  killAll(): void {
    for (const host of this.#hosts) if (host.isAlive()) this.kill(host)
  }

  /** That of the process that was started last. */
  get lastHost(): SimulatedProcess {
    return this.#hosts.at(-1)!
  }

  /** Copies a database with its members and leases, as a dump does. */
  cloneDatabase(from: string, to: string): void {
    ;(this.#create(to) as SimulatedDatabase).replace(this.places.get(from) as SimulatedDatabase)
  }

  #create(location: string, shards = 1): Directory | SimulatedDatabase {
    const { time, network } = this
    const random = this.random.fork(location)
    const name = location.split('#')[0]!
    this.#wire(name)
    const place = location.startsWith('db')
      ? new SimulatedDatabase({
          name,
          time,
          network,
          random,
          clock: new MachineClock(time, 0),
          statementMs: 0.05,
          lagMs: 0,
        })
      : new Directory(Array.from({ length: shards }, () => new Disk(time, random, SPEED)))
    this.places.set(location, place)
    return place
  }

  #engine(host: SimulatedProcess): SharedEngine {
    return {
      connect: async (location, options) => {
        const place = this.places.get(location) ?? this.#create(location, options.shards)
        const common = { host, hasNotes: true, onShardOpened: () => () => {} }
        const engine =
          place instanceof SimulatedDatabase
            ? databaseEngine({ ...common, database: place, timeoutMs: 6_000 })
            : directoryEngine({ ...common, directory: place })
        return this.aroundStorage(await engine.connect(location, options), host, location)
      },
      regionAt: async (location) => (this.places.has(location) ? 'a region' : undefined),
      splitLocation: (location, shards) => `${location}#${shards}`,
    }
  }

  /** Lets a subclass put faults into the storage of a process. */
  protected aroundStorage(storage: SharedStorage, _host: SimulatedProcess, _location: string): SharedStorage {
    return storage
  }

  /** Ends all processes at once. */
  async close(): Promise<void> {
    this.killAll()
    this.#isOver = true
    await this.#passing
  }
}
