/**
 * A storage location of a simulated region: a directory or a database. A split (an increase of the shard count) creates
 * a further store within the location, named `location#shards`. The first store has the location's name.
 */
import { type SharedEngine, SojournError } from '@sojourn/core/internal'
import { Disk } from '../machine/disk.js'
import type { SimulatedProcess } from '../machine/host.js'
import { MachineClock } from '../machine/time.js'
import type { World } from '../world/world.js'
import { SimulatedDatabase } from './database.js'
import { databaseEngine } from './database-engine.js'
import { Directory, directoryEngine } from './directory-engine.js'
import type { SitePlan } from './plan.js'
import { splitOf, tablesOf } from './tables.js'

/** A statement without an answer breaks the connection after this many lease periods, as a renewal does. */
const TIMEOUT_LEASES = 2

interface LocationPlan {
  readonly name: string
  readonly storage: SitePlan['storage']
}

/** Lists all locations that a region will use. The first one has the region's name. */
export const locationsOf = (region: string, { storage, later = [] }: SitePlan): LocationPlan[] => [
  { name: region, storage },
  ...later.map((laterStorage, index) => ({ name: `${region}-${index + 2}`, storage: laterStorage })),
]

/** The name of a database's machine. */
export const databaseOf = (location: string): string => `${location}-db`

export class Location {
  readonly name: string
  /** Undefined for a directory. */
  readonly database: SimulatedDatabase | undefined
  /** The directories, by the name of their store. The first process that connects to one creates it. */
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
    const clock = new MachineClock(time, 0)
    const random = world.random.fork(`database ${name}`)
    this.database = new SimulatedDatabase({ name: databaseOf(name), time, clock, network, random, statementMs, lagMs })
  }

  containsStore(storeName: string): boolean {
    return storeName === this.name || storeName.startsWith(`${this.name}#`)
  }

  /**
   * Returns the storage engine for one process.
   * @param onShardOpened called when a shard is opened; returns a callback for each write that the storage accepts
   */
  engineFor(host: SimulatedProcess, onShardOpened: (storeName: string, shard: number) => () => void): SharedEngine {
    const { database } = this
    const { hasNotes, leaseMs } = this.#world.plan.processes!
    const engineOfStore = (storeName: string, shards?: number): SharedEngine => {
      const commonOptions = { host, hasNotes, onShardOpened: (shard: number) => onShardOpened(storeName, shard) }
      return database
        ? databaseEngine({ ...commonOptions, database, timeoutMs: leaseMs * TIMEOUT_LEASES })
        : directoryEngine({ ...commonOptions, directory: this.#directoryAt(storeName, shards) })
    }
    return {
      connect: async (storeName, options) => engineOfStore(storeName, options.shards).connect(storeName, options),
      regionAt: async (storeName, ports) =>
        database ? engineOfStore(storeName).regionAt!(storeName, ports) : this.directories.get(storeName)?.region,
    }
  }

  #directoryAt(storeName: string, shards = 1): Directory {
    const existing = this.directories.get(storeName)
    if (existing) return existing
    this.assertNotFull()
    return this.#createDirectory(storeName, shards)
  }

  #createDirectory(storeName: string, shards: number): Directory {
    const { plan, time, random } = this.#world
    const speed = { ...plan.disks[this.#region]!, appendMs: 0 }
    const disks = Array.from(
      { length: shards },
      (_, shard) => new Disk(time, random.fork(`disk ${storeName} ${shard}`), speed),
    )
    return this.directories.set(storeName, new Directory(disks)).get(storeName)!
  }

  /** @throws STORE_FAILED while the disk is full */
  assertNotFull(): void {
    if (this.#isFull) throw new SojournError('STORE_FAILED', 'no space left on device')
  }

  setFull(isFull: boolean): void {
    this.#isFull = isFull
    for (const { disks } of this.directories.values())
      for (const { fullParts } of disks)
        if (isFull) fullParts.add('journal').add('rows')
        else fullParts.clear()
  }

  /** Takes a backup of the first store. Returns a function that restores it, and flags it as `sojourn restore` does. */
  backUp(): () => void {
    const restoreTables = this.database?.backUp()
    const directory = this.directories.get(this.name)
    for (const disk of directory?.disks ?? []) disk.takeBackup()
    return () => {
      restoreTables?.(new Map([['restored', '0']]))
      for (const disk of directory?.disks ?? []) disk.restore()
      directory?.metadata.set('restored', '0')
    }
  }

  /** Overwrites this location with a snapshot of another one of the same kind, including its splits. */
  copyFrom(source: Location): void {
    this.database?.replace(source.database!)
    for (const [storeName, { disks, region, metadata }] of source.directories) {
      const copy = this.#createDirectory(this.name + storeName.slice(source.name.length), disks.length)
      copy.region = region
      for (const [name, text] of metadata) copy.metadata.set(name, text)
      for (const [shard, disk] of copy.disks.entries()) {
        disk.takeBackup(disks[shard])
        disk.restore()
      }
    }
  }

  /** Deletes everything. No process may be using the location. */
  erase(): void {
    this.database?.replace(undefined)
    this.directories.clear()
  }

  /** Returns the metadata of a store; undefined if the store does not exist. */
  metadataIn(storeName: string): Map<string, string> | undefined {
    return this.database?.metadata(splitOf(storeName)) ?? this.directories.get(storeName)?.metadata
  }

  changeMetadata(storeName: string, change: (metadata: Map<string, string>) => void): void {
    if (this.database) this.database.runNow((tables) => change(tablesOf(tables, splitOf(storeName)).metadata))
    else change(this.directories.get(storeName)!.metadata)
  }

  /** The values of the rows of each shard. */
  valuesIn(storeName: string): Uint8Array[][] {
    return (
      this.database?.rowValues(splitOf(storeName)) ?? this.directories.get(storeName)!.disks.map((disk) => disk.values)
    )
  }

  /** Counts the rows by the first byte of their key. A kind may appear several times. */
  rowsIn(storeName: string): [kind: string, count: number][] {
    if (this.database) return this.database.rowKinds(splitOf(storeName)).map((kind) => [kind, 1])
    return (this.directories.get(storeName)?.disks ?? []).flatMap((disk) => Object.entries(disk.countRows()))
  }
}
