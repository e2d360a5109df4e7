/**
 * A site is a simulated region that consists of several processes on one shared storage. It owns the processes, their
 * storage locations and the event sink, and records every opening of a shard for the checkers.
 */
import { type EventSink, eventKind, type SharedEngine } from '@sojourn/core/internal'
import type { ReplicaStatus } from '@sojourn/replica'
import type { RunningHost } from '../machine/host.js'
import type { Prng } from '../machine/prng.js'
import { REOPEN_MS } from '../machine/program.js'
import { MachineClock } from '../machine/time.js'
import { LINK_PORT } from '../regions/region.js'
import type { ShardOpening } from '../world/history.js'
import type { World } from '../world/world.js'
import { SimulatedAdmin } from './admin-calls.js'
import { Location, locationsOf } from './location.js'
import type { ProcessesPlan } from './plan.js'
import { RegionProcess } from './region-process.js'

export const machineOf = (region: string, process: number): string => `${region}-p${process}`

/** The state of a shard, as its owner reports it. */
export interface ShardSeen {
  readonly shard: number
  readonly process: RegionProcess
  readonly replica: ReplicaStatus
}

export class Site {
  readonly name: string
  readonly processes: readonly RegionProcess[]
  /** Processes that run a copy of the region's data, to test that a move is not confused by it. */
  readonly copyProcesses: RegionProcess[] = []
  /** The first location, and those to which the region moves. */
  readonly locations: readonly Location[]
  /** The stores in which the region has run, in order. Only moves and splits add to it. */
  readonly usedPlaces: string[]
  readonly adminCalls: SimulatedAdmin
  readonly #world: World
  readonly #sites: ReadonlyMap<string, Site>
  readonly #balancer: Prng
  readonly openings: ShardOpening[] = []
  /** The events that its sink has received, as `kind key`. */
  readonly events = new Set<string>()
  isSinkDown = false
  #restore: (() => void) | undefined
  #incarnations = 0

  constructor(name: string, world: World, { sites }: ProcessesPlan, all: ReadonlyMap<string, Site>) {
    this.name = name
    this.#world = world
    this.#sites = all
    const { time, network, random } = world
    this.#balancer = random.fork(`balancer ${name}`)
    const { processes } = sites[name]!
    this.locations = locationsOf(name, sites[name]!).map((each) => new Location(name, each, world))
    this.usedPlaces = [name]
    this.adminCalls = new SimulatedAdmin(this, world)
    this.processes = processes.map(({ clock: errorMs, drift, role = 'app' }, number) => {
      const clock = new MachineClock(time, errorMs)
      clock.drift(1 + drift)
      return new RegionProcess(number, role, { name: machineOf(name, number), clock, time, network }, world, this)
    })
  }

  nextIncarnation(): number {
    return ++this.#incarnations
  }

  /** Returns the storage engine of a location, for one of the region's processes. */
  engineFor(host: RunningHost, { incarnation, role, number }: RegionProcess, location = 0): SharedEngine {
    const { hasMarks = false } = this.#world.plan.processes!.sites[this.name]!.processes[number]!
    const opened = (place: string, shard: number) => this.#opened({ place, shard, incarnation, role })
    return this.locations[location]!.engineFor(host, hasMarks, opened)
  }

  newSink(): EventSink {
    const send: EventSink['send'] = async (events) => {
      if (this.isSinkDown) throw new Error('the sink is down')
      for (const event of events) this.events.add(`${eventKind(event)} ${event.subject}`)
    }
    return { name: this.name, open: async () => {}, send, close: async () => {} }
  }

  backUp(): void {
    const takenAt = this.#world.time.now
    const restore = this.locations[0]!.backUp()
    this.#restore = () => {
      restore()
      this.#world.lost(this.name, takenAt, 'restore')
    }
  }

  /** Kills all processes, and restores the backup. Returns false if there is none. */
  restore(): boolean {
    if (this.#restore === undefined) return false
    for (const process of this.processes) process.kill()
    this.#restore()
    return true
  }

  /** The status of each shard, as servers request it from each other. Undefined while a shard has no owner. */
  get served(): ReplicaStatus[] | undefined {
    const replicas = new Map(this.processes.flatMap(({ hosted }) => [...(hosted?.replicas ?? [])]))
    const all = Array.from({ length: this.#world.plan.processes!.shards }, (_, shard) => replicas.get(shard))
    return all.every((replica) => replica !== undefined) ? all.map((replica) => replica.status()) : undefined
  }

  ended(host: RunningHost): void {
    for (const { directories } of this.locations) for (const directory of directories.values()) directory.ended(host)
  }

  /** Cuts the power of the machine that has the region's directory. Returns false if the region has no directory. */
  losePower(): boolean {
    const directories = this.locations.flatMap((each) => [...each.directories])
    if (directories.length === 0) return false
    for (const process of [...this.processes, ...this.copyProcesses]) process.kill(false)
    for (const copy of this.copyProcesses) this.#world.time.schedule(REOPEN_MS, () => copy.start())
    for (const [place, { disks }] of directories)
      for (const from of disks.map((disk) => disk.lostPower()))
        if (place === this.usedPlaces.at(-1)) this.#world.lost(this.name, from, 'power')
    return true
  }

  #opened(by: Pick<ShardOpening, 'place' | 'shard' | 'incarnation' | 'role'>): () => void {
    const { time, trace } = this.#world
    const { place, shard, incarnation } = by
    const opening: ShardOpening = { ...by, region: this.name, at: time.now, lastWriteAt: undefined }
    this.openings.push(opening)
    trace.report(place, `shard ${shard} is opened by incarnation ${incarnation}`)
    return () => {
      opening.lastWriteAt = time.now
    }
  }

  /** Returns the machine to which a region's address currently leads, as a load balancer would choose it. */
  linkedAt(region: string): string {
    const site = this.#sites.get(region)!
    const listening = site.processes.filter(({ name }) => this.#world.network.hasListener(name, LINK_PORT))
    return site.#balancer.pick(listening.length > 0 ? listening : site.processes).name
  }

  /** The running shards. A shard appears once for each process that considers itself its owner. */
  get shards(): ShardSeen[] {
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
  count(places: readonly string[] = this.usedPlaces): { readonly [kind: string]: number } {
    const out: Record<string, number> = {}
    for (const place of places)
      for (const [kind, count] of this.locations.find((each) => each.has(place))!.rowsIn(place))
        out[kind] = (out[kind] ?? 0) + count
    return out
  }
}
