/**
 * A site is a simulated region that consists of several processes on one shared storage. It owns the processes, their
 * storage locations and the event sink, and records every opening of a shard for the checkers.
 */
import { type EventSink, eventKind, type SharedEngine } from '@sojourn/core/internal'
import type { ReplicaStatus } from '@sojourn/replica'
import type { SimulatedProcess } from '../machine/host.js'
import type { Prng } from '../machine/prng.js'
import { REOPEN_DELAY_MS } from '../machine/program.js'
import { MachineClock } from '../machine/time.js'
import { LINK_PORT } from '../regions/region.js'
import type { ShardOpening } from '../world/history.js'
import type { World } from '../world/world.js'
import { SimulatedAdmin } from './admin-calls.js'
import { Location, locationsOf } from './location.js'
import type { ProcessesPlan } from './plan.js'
import { RegionProcess } from './region-process.js'

/** Returns the name of a process's machine. */
export const machineOf = (region: string, process: number): string => `${region}-p${process}`

/** The state of a shard, as its owner reports it. */
export interface RunningShard {
  readonly shard: number
  readonly process: RegionProcess
  readonly replica: ReplicaStatus
}

export class Site {
  readonly name: string
  readonly processes: readonly RegionProcess[]
  /** Processes that run a clone of the region's data, to test that a move is not confused by it. */
  readonly cloneProcesses: RegionProcess[] = []
  /** The first location, and those to which the region moves. */
  readonly locations: readonly Location[]
  /** The names of the stores in which the region has run, in order. Each move or split adds one. */
  readonly usedStores: string[]
  readonly adminCalls: SimulatedAdmin
  readonly #world: World
  readonly #sites: ReadonlyMap<string, Site>
  readonly #balancerRandom: Prng
  readonly openings: ShardOpening[] = []
  /** The events that its sink has received, as `kind key`. */
  readonly events = new Set<string>()
  isSinkDown = false
  #restoreBackup: (() => void) | undefined
  #lastIncarnation = 0

  constructor(name: string, world: World, { sites }: ProcessesPlan, allSites: ReadonlyMap<string, Site>) {
    this.name = name
    this.#world = world
    this.#sites = allSites
    const { time, network, random } = world
    this.#balancerRandom = random.fork(`balancer ${name}`)
    const { processes } = sites[name]!
    this.locations = locationsOf(name, sites[name]!).map((locationPlan) => new Location(name, locationPlan, world))
    this.usedStores = [name]
    this.adminCalls = new SimulatedAdmin(this, world)
    this.processes = processes.map(({ clock: errorMs, drift, role = 'app' }, number) => {
      const clock = new MachineClock(time, errorMs)
      clock.setRate(1 + drift)
      return new RegionProcess(number, role, { name: machineOf(name, number), clock, time, network }, world, this)
    })
  }

  nextIncarnation(): number {
    return ++this.#lastIncarnation
  }

  /** Returns the storage engine of a location, for one of the region's processes. */
  engineFor(host: SimulatedProcess, { incarnation, role }: RegionProcess, location = 0): SharedEngine {
    const onShardOpened = (storeName: string, shard: number) =>
      this.#recordOpening({ storeName, shard, incarnation, role })
    return this.locations[location]!.engineFor(host, onShardOpened)
  }

  newSink(): EventSink {
    const send: EventSink['send'] = async (events) => {
      if (this.isSinkDown) throw new Error('the sink is down')
      for (const event of events) this.events.add(`${eventKind(event)} ${event.subject}`)
    }
    return { name: this.name, open: async () => {}, send, close: async () => {} }
  }

  /** Takes a backup of the first location, for {@link restore}. */
  backUp(): void {
    const takenAt = this.#world.time.now
    const restore = this.locations[0]!.backUp()
    this.#restoreBackup = () => {
      restore()
      this.#world.recordLoss(this.name, takenAt, 'restore')
    }
  }

  /** Kills all processes, and restores the backup. Returns false if there is none. */
  restore(): boolean {
    if (this.#restoreBackup === undefined) return false
    for (const process of this.processes) process.kill()
    this.#restoreBackup()
    return true
  }

  onProcessExit(host: SimulatedProcess): void {
    for (const { directories } of this.locations)
      for (const directory of directories.values()) directory.releaseLocksOf(host)
  }

  /** Cuts the power of the machine that has the region's directory. Returns false if the region has no directory. */
  losePower(): boolean {
    const directories = this.locations.flatMap((location) => [...location.directories])
    if (directories.length === 0) return false
    for (const process of [...this.processes, ...this.cloneProcesses]) process.kill(false)
    for (const clone of this.cloneProcesses) this.#world.time.schedule(REOPEN_DELAY_MS, () => clone.start())
    for (const [storeName, { disks }] of directories)
      for (const lostFrom of disks.map((disk) => disk.losePower()))
        if (storeName === this.usedStores.at(-1)) this.#world.recordLoss(this.name, lostFrom, 'power')
    return true
  }

  /** Records that a process opened a shard. Returns a callback that records each accepted write. */
  #recordOpening(details: Pick<ShardOpening, 'storeName' | 'shard' | 'incarnation' | 'role'>): () => void {
    const { time, trace } = this.#world
    const { storeName, shard, incarnation } = details
    const opening: ShardOpening = { ...details, region: this.name, at: time.now, lastWriteAt: undefined }
    this.openings.push(opening)
    trace.report(storeName, `shard ${shard} is opened by incarnation ${incarnation}`)
    return () => {
      opening.lastWriteAt = time.now
    }
  }

  /** Returns the machine to which a region's address currently leads, as a load balancer would choose it. */
  resolveRegion(region: string): string {
    const site = this.#sites.get(region)!
    const listeningProcesses = site.processes.filter(({ name }) => this.#world.network.hasListener(name, LINK_PORT))
    return site.#balancerRandom.pick(listeningProcesses.length > 0 ? listeningProcesses : site.processes).name
  }

  /** The running shards. A shard appears once for each process that considers itself its owner. */
  get shards(): RunningShard[] {
    return this.processes.flatMap((process) =>
      (process.opened?.status().shards ?? []).flatMap(({ number, replica }) =>
        replica ? [{ shard: number, process, replica }] : [],
      ),
    )
  }

  /** Returns a process by its number, or, without a number, the one that runs the first shard. */
  process(number: number | undefined): RegionProcess {
    return number === undefined ? (this.shards[0]?.process ?? this.processes[0]!) : this.processes[number]!
  }

  /** The lowest and the highest wall clock among the processes. */
  get wall(): readonly [low: number, high: number] {
    const walls = this.processes.map(({ hostMachine }) => hostMachine.clock.wall)
    return [Math.min(...walls), Math.max(...walls)]
  }

  /** Counts the rows by the first byte of their key. */
  countRows(storeNames: readonly string[] = this.usedStores): { readonly [kind: string]: number } {
    const counts: Record<string, number> = {}
    for (const storeName of storeNames)
      for (const [kind, count] of this.locations
        .find((location) => location.containsStore(storeName))!
        .rowsIn(storeName))
        counts[kind] = (counts[kind] ?? 0) + count
    return counts
  }
}
