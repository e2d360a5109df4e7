/**
 * A storage location of a simulated region: a directory or a database. A split (an increase of the shard count) creates
 * a further store within the location, named `location#shards`. A *place* is the name of any such store.
 */
import { type SharedEngine, SojournError } from '@sojourn/core/internal'
import { Disk } from '../machine/disk.js'
import type { RunningHost } from '../machine/host.js'
import { MachineClock } from '../machine/time.js'
import type { World } from '../world/world.js'
import { SimulatedDatabase } from './database.js'
import { databaseEngine } from './database-engine.js'
import { Directory, directoryEngine } from './directory-engine.js'
import type { SitePlan } from './plan.js'
import { splitOf, tablesOf } from './tables.js'

/** A statement without an answer breaks the connection after this fraction of the lease period. */
const STATEMENT_SHARE = 0.3

interface LocationPlan {
  readonly name: string
  readonly storage: SitePlan['storage']
}

/** Lists all locations that a region will use. The first one has the region's name. */
export const locationsOf = (region: string, { storage, later = [] }: SitePlan): LocationPlan[] => [
  { name: region, storage },
  ...later.map((next, at) => ({ name: `${region}-${at + 2}`, storage: next })),
]

/** The name of a database's machine. */
export const databaseOf = (location: string): string => `${location}-db`

export class Location {
  readonly name: string
  /** Undefined for a directory. */
  readonly database: SimulatedDatabase | undefined
  /** The directories, by the name of their place. The first process that connects to one creates it. */
  readonly directories = new Map<string, Directory>()
  readonly #region: string
  readonly #world: World
  #isFull = false

  constructor(region: string, { name, storage }: LocationPlan, world: World) {
    this.name = name
    this.#region = region
    this.#world = world
    if (storage === 'directory') return
    const { plan, time, network } = world
    const { statementMs, lagMs } = plan.processes!.sites[region]!
    const [clock, random] = [new MachineClock(time, 0), world.random.fork(`database ${name}`)]
    this.database = new SimulatedDatabase({ name: databaseOf(name), time, clock, network, random, statementMs, lagMs })
  }

  has(place: string): boolean {
    return place === this.name || place.startsWith(`${this.name}#`)
  }

  /**
   * Returns the storage engine for one process.
   * @param opened called when a shard is opened; returns a callback for each write that the storage accepts
   */
  engineFor(host: RunningHost, hasMarks: boolean, opened: (place: string, shard: number) => () => void): SharedEngine {
    const { database } = this
    const { hasNotes, leaseMs } = this.#world.plan.processes!
    const engineAt = (place: string, shards?: number): SharedEngine => {
      const shared = { host, hasNotes, opened: (shard: number) => opened(place, shard) }
      return database
        ? databaseEngine({ ...shared, database, timeoutMs: leaseMs * STATEMENT_SHARE })
        : directoryEngine({ ...shared, directory: this.#directoryAt(place, shards), hasMarks })
    }
    return {
      connect: async (place, options) => engineAt(place, options.shards).connect(place, options),
      regionAt: async (place, ports) =>
        database ? engineAt(place).regionAt!(place, ports) : this.directories.get(place)?.region,
    }
  }

  #directoryAt(place: string, shards = 1): Directory {
    const known = this.directories.get(place)
    if (known) return known
    this.checkSpace()
    return this.#create(place, shards)
  }

  #create(place: string, shards: number): Directory {
    const { plan, time, random } = this.#world
    const speed = { ...plan.disks[this.#region]!, appendMs: 0 }
    const disks = Array.from({ length: shards }, (_, at) => new Disk(time, random.fork(`disk ${place} ${at}`), speed))
    return this.directories.set(place, new Directory(disks)).get(place)!
  }

  /** @throws STORE_FAILED while the disk is full */
  checkSpace(): void {
    if (this.#isFull) throw new SojournError('STORE_FAILED', 'no space left on device')
  }

  fill(isFull: boolean): void {
    this.#isFull = isFull
    for (const { disks } of this.directories.values())
      for (const { full } of disks)
        if (isFull) full.add('journal').add('rows')
        else full.clear()
  }

  /** Takes a backup, without splits. Returns a function that restores it. */
  backUp(): () => void {
    const restoreTables = this.database?.backUp()
    const directory = this.directories.get(this.name)
    for (const disk of directory?.disks ?? []) disk.copy()
    return () => {
      restoreTables?.(new Map([['restored', '0']]))
      for (const disk of directory?.disks ?? []) disk.restore()
      directory?.notes.set('restored', '0')
    }
  }

  /** Overwrites this location with a snapshot of another one of the same kind, including its splits. */
  copyFrom(other: Location): void {
    this.database?.replace(other.database!)
    for (const [place, { disks, region, notes }] of other.directories) {
      const copy = this.#create(this.name + place.slice(other.name.length), disks.length)
      copy.region = region
      for (const [name, text] of notes) copy.notes.set(name, text)
      for (const [shard, disk] of copy.disks.entries()) {
        disk.copy(disks[shard])
        disk.restore()
      }
    }
  }

  /** Deletes everything. No process may be using the location. */
  empty(): void {
    this.database?.replace(undefined)
    this.directories.clear()
  }

  /** Returns the notes (small named texts beside the shards) of a place; undefined if the place does not exist. */
  notesIn(place: string): Map<string, string> | undefined {
    return this.database?.notes(splitOf(place)) ?? this.directories.get(place)?.notes
  }

  changeNotes(place: string, change: (notes: Map<string, string>) => void): void {
    if (this.database) this.database.change((tables) => change(tablesOf(tables, splitOf(place)).notes))
    else change(this.directories.get(place)!.notes)
  }

  /** The values of the rows of each shard. */
  valuesIn(place: string): Uint8Array[][] {
    return this.database?.values(splitOf(place)) ?? this.directories.get(place)!.disks.map((disk) => disk.values)
  }

  /** Counts the rows by the first byte of their key. A kind may appear several times. */
  rowsIn(place: string): [kind: string, count: number][] {
    if (this.database) return this.database.kinds(splitOf(place)).map((kind) => [kind, 1])
    return (this.directories.get(place)?.disks ?? []).flatMap((disk) => Object.entries(disk.count()))
  }
}
