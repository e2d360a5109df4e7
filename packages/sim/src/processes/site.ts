/** A region of several processes on one storage. */
import { type EventSink, eventKind, type SharedEngine } from '@sojourn/core/internal'
import type { ReplicaStatus } from '@sojourn/replica'
import { Disk } from '../disk.js'
import type { Opening } from '../history.js'
import type { RunningHost } from '../host.js'
import type { Prng } from '../prng.js'
import { LINK_PORT } from '../region.js'
import { MachineClock } from '../time.js'
import type { World } from '../world.js'
import { Database } from './database.js'
import { databaseEngine } from './database-engine.js'
import { Directory, directoryEngine } from './directory-engine.js'
import type { MarkDisk } from './mark-disk.js'
import type { ProcessesPlan, Role } from './plan.js'
import { RegionProcess } from './region-process.js'

/** A statement without an answer breaks the connection after this share of a lease. */
const STATEMENT_SHARE = 0.3

export const machineOf = (region: string, process: number): string => `${region}-p${process}`
export const databaseOf = (region: string): string => `${region}-db`

/** The state of a shard, as its owner reports it. */
export interface ShardSeen {
  readonly shard: number
  readonly process: RegionProcess
  readonly replica: ReplicaStatus
}

export class Site {
  readonly name: string
  readonly processes: readonly RegionProcess[]
  /** Undefined if the processes share a directory. */
  readonly database: Database | undefined
  readonly #directory: Directory | undefined
  readonly #world: World
  readonly #sites: ReadonlyMap<string, Site>
  readonly #timeoutMs: number
  readonly #balancer: Prng
  readonly openings: Opening[] = []
  /** The events that its sink has received, as `kind key`. */
  readonly events = new Set<string>()
  #restore: (() => void) | undefined
  #incarnations = 0

  constructor(name: string, world: World, { sites, shards, leaseMs }: ProcessesPlan, all: ReadonlyMap<string, Site>) {
    this.name = name
    this.#world = world
    this.#sites = all
    this.#timeoutMs = leaseMs * STATEMENT_SHARE
    const { plan, time, network, random } = world
    this.#balancer = random.fork(`balancer ${name}`)
    const { storage, processes, statementMs, lagMs } = sites[name]!
    if (storage === 'database')
      this.database = new Database({
        name: databaseOf(name),
        time,
        clock: new MachineClock(time, 0),
        network,
        random: random.fork(`database ${name}`),
        statementMs,
        lagMs,
      })
    else {
      const speed = { ...plan.disks[name]!, appendMs: 0 }
      this.#directory = new Directory(
        Array.from({ length: shards }, (_, shard) => new Disk(time, random.fork(`disk ${name} ${shard}`), speed)),
      )
    }
    this.processes = processes.map(({ clock: errorMs, drift, role = 'app' }, number) => {
      const clock = new MachineClock(time, errorMs)
      clock.drift(1 + drift)
      return new RegionProcess(number, role, { name: machineOf(name, number), clock, time, network }, world, this)
    })
  }

  nextIncarnation(): number {
    return ++this.#incarnations
  }

  /** The storage of the region for one of its processes. */
  engineFor(host: RunningHost, incarnation: number, role: Role, number: number): SharedEngine {
    const { database } = this
    const { hasNotes, sites } = this.#world.plan.processes!
    const { hasMarks = false } = sites[this.name]!.processes[number]!
    const opened = (shard: number) => this.#opened(shard, incarnation, role)
    return database
      ? databaseEngine({ database, host, timeoutMs: this.#timeoutMs, hasNotes, opened })
      : directoryEngine({ directory: this.#directory!, host, hasNotes, hasMarks, opened })
  }

  /** Undefined if the processes share a database. */
  get marks(): MarkDisk | undefined {
    return this.#directory?.marks
  }

  newSink(): EventSink {
    const send: EventSink['send'] = async (events) => {
      for (const event of events) this.events.add(`${eventKind(event)} ${event.subject}`)
    }
    return { name: this.name, open: async () => {}, send, close: async () => {} }
  }

  backUp(): void {
    const takenAt = this.#world.time.now
    const restoreTables = this.database?.backUp()
    for (const disk of this.#directory?.disks ?? []) disk.copy()
    this.#restore = () => {
      restoreTables?.(new Map([['restored', '0']]))
      for (const disk of this.#directory?.disks ?? []) disk.restore()
      this.#directory?.notes.set('restored', '0')
      this.#world.lost(this.name, takenAt, 'restore')
    }
  }

  /** Kills all processes, and puts the backup in place. Returns false if there is none. */
  restore(): boolean {
    if (this.#restore === undefined) return false
    for (const process of this.processes) process.kill()
    this.#restore()
    return true
  }

  /** The status of each shard, as servers ask each other for it. Undefined while one moves. */
  get served(): ReplicaStatus[] | undefined {
    const replicas = new Map(this.processes.flatMap(({ hosted }) => [...(hosted?.replicas ?? [])]))
    const all = Array.from({ length: this.#world.plan.processes!.shards }, (_, shard) => replicas.get(shard))
    return all.every((replica) => replica !== undefined) ? all.map((replica) => replica.status()) : undefined
  }

  ended(host: RunningHost): void {
    this.#directory?.ended(host)
  }

  #opened(shard: number, incarnation: number, role: Role): () => void {
    const { time, trace } = this.#world
    const opening: Opening = { region: this.name, shard, incarnation, role, at: time.now, lastWriteAt: undefined }
    this.openings.push(opening)
    trace.report(this.name, `shard ${shard} is opened by incarnation ${incarnation}`)
    return () => {
      opening.lastWriteAt = time.now
    }
  }

  /** The machine to which the address of another region leads now, as a load balancer chooses it. */
  linkedAt(region: string): string {
    const site = this.#sites.get(region)!
    const listening = site.processes.filter(({ name }) => this.#world.network.hasListener(name, LINK_PORT))
    return site.#balancer.pick(listening.length > 0 ? listening : site.processes).name
  }

  /** The shards that run, each once for every process that believes to run it. */
  get shards(): ShardSeen[] {
    return this.processes.flatMap((process) =>
      (process.opened?.status().shards ?? []).flatMap(({ number, replica }) =>
        replica ? [{ shard: number, process, replica }] : [],
      ),
    )
  }

  /** @param number undefined for the process that runs the first shard */
  process(number: number | undefined): RegionProcess {
    return number === undefined ? (this.shards[0]?.process ?? this.processes[0]!) : this.processes[number]!
  }

  /** The lowest and the highest of the wall clocks. */
  get wall(): readonly [low: number, high: number] {
    const walls = this.processes.map(({ place }) => place.clock.wall)
    return [Math.min(...walls), Math.max(...walls)]
  }

  /** The number of rows by the first byte of their key. */
  count(): { readonly [kind: string]: number } {
    const out: Record<string, number> = {}
    const add = (kind: string, count: number) => {
      out[kind] = (out[kind] ?? 0) + count
    }
    for (const disk of this.#directory?.disks ?? [])
      for (const [kind, count] of Object.entries(disk.count())) add(kind, count)
    for (const kind of this.database?.kinds() ?? []) add(kind, 1)
    return out
  }
}
