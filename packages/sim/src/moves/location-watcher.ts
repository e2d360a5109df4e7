/**
 * Wraps the storage of a simulated region to observe its moves from outside. It infers the phase of a move (see
 * `MOVE_PHASES`) from the rows and metadata that processes write, so that faults
 * can be injected at an exact phase.
 *
 * It also records in which store each replica ran and wrote, for checkers/moves.ts.
 */
import type { RowWrite, SharedEngine, SharedStorage, Storage } from '@sojourn/core/internal'
import type { ShardHost } from '@sojourn/replica'
import type { SimulatedProcess } from '../machine/host.js'
import type { Prng } from '../machine/prng.js'
import type { Location } from '../processes/location.js'
import type { RegionProcess } from '../processes/region-process.js'
import type { Site } from '../processes/site.js'
import { splitLocation } from '../processes/tables.js'
import type { World } from '../world/world.js'
import type { LocationUse } from './history.js'
import type { MovePhase } from './plan.js'

/** The average time to read or write a metadata entry, during which a process may die, in milliseconds. */
const METADATA_DELAY_MS = 0.3

/** The phase of a move in which each metadata entry is written. */
const PHASE_BY_KEY: { readonly [key: string]: MovePhase } = {
  arrival: 'reserve',
  moved: 'depart',
  arrived: 'arrive',
  cleared: 'clear',
}

/**
 * Returns the phase in which a metadata entry is written. Each attempt to move records its result in an `outcome-`
 * entry.
 */
const phaseOfEntry = (name: string, text: string): MovePhase | undefined =>
  name.startsWith('outcome-') ? (text === 'stayed' ? 'stay' : 'decide') : PHASE_BY_KEY[name]

/** A process's connection to a store. */
interface StoreConnection {
  readonly process: RegionProcess
  readonly incarnation: number
  readonly running: SimulatedProcess
  readonly location: Location
  readonly storeName: string
  /** When the process last requested each shard. */
  readonly requestedAt: Map<number, number>
}

export class LocationWatcher {
  readonly replicaOpenings: LocationUse[] = []
  /** The last accepted journal entry of each opened shard. */
  readonly lastAppends = new Map<Storage, LocationUse>()
  readonly #site: Site
  readonly #world: World
  readonly #random: Prng
  readonly #onPhase: (phase: MovePhase, process: RegionProcess) => void
  readonly #connections = new WeakMap<SharedStorage, StoreConnection>()
  /** Processes that have completed a new shard. Their next synced write to the old store is its move marker. */
  readonly #dueToWriteMarker = new WeakSet<SimulatedProcess>()
  #undoCount = 0

  constructor(site: Site, world: World, onPhase: (phase: MovePhase, process: RegionProcess) => void) {
    this.#site = site
    this.#world = world
    this.#random = world.random.fork(`places ${site.name}`)
    this.#onPhase = onPhase
  }

  /** Returns the observed engine of a location, with support for splits, for a process that is starting. */
  engineFor(process: RegionProcess, locationIndex: number): SharedEngine {
    const { incarnation } = process
    const running = process.running!
    const engine = this.#site.engineFor(running, process, locationIndex)
    const location = this.#site.locations[locationIndex]!
    return {
      ...engine,
      splitLocation,
      connect: async (storeName, options) => {
        await this.#delay(running)
        const storage = await engine.connect(storeName, options)
        return this.#watchStorage(storage, {
          process,
          incarnation,
          running,
          location,
          storeName,
          requestedAt: new Map(),
        })
      },
    }
  }

  /** Writes the metadata that `sojourn move undo` writes. The target must have been emptied, and no process may run. */
  undoMove(target: Location): void {
    const { usedStores, locations } = this.#site
    if (target.containsStore(usedStores.at(-1)!)) usedStores.pop()
    this.#undoCount++
    const storeName = usedStores.at(-1)!
    const location = locations.find((candidate) => candidate.containsStore(storeName))!
    location.changeMetadata(storeName, (metadata) => {
      for (const [name, text] of [...metadata]) {
        if (phaseOfEntry(name, text) !== 'decide') continue
        metadata.set(name, 'stayed')
        metadata.set(name.replace('outcome-', 'undone-'), '')
      }
      metadata.delete('moved')
    })
  }

  /** The `shardHost` option of `hostRegion`. It records each replica that opens, and notices a change of store. */
  readonly shardHost = (shard: number, storage: SharedStorage): ShardHost => {
    const connection = this.#connections.get(storage)!
    const from = connection.requestedAt.get(shard)!
    const onOpened = () => {
      const { usedStores } = this.#site
      this.replicaOpenings.push(this.#describeUse(connection, shard, from))
      if (usedStores.includes(connection.storeName)) return
      usedStores.push(connection.storeName)
      connection.process.report(`the region runs in ${connection.storeName}`)
      this.#onPhase('run', connection.process)
    }
    return { opened: onOpened, missed() {} }
  }

  #describeUse({ storeName, incarnation }: StoreConnection, shard: number, from: number): LocationUse {
    return {
      region: this.#site.name,
      undoCount: this.#undoCount,
      storeName,
      shard,
      incarnation,
      from,
      until: this.#world.time.now,
    }
  }

  /** Waits for a short random time. Never resolves in a process that has died. */
  #delay({ clock }: SimulatedProcess): Promise<void> {
    return new Promise((resolve) => clock.after(this.#random.exponential(METADATA_DELAY_MS), resolve))
  }

  #watchStorage(storage: SharedStorage, connection: StoreConnection): SharedStorage {
    const { shards, leaseMs } = storage
    const watchedStorage: SharedStorage = {
      ...{ shards, leaseMs, notes: this.#watchMetadata(storage.notes!, connection) },
      renew: () => storage.renew(),
      close: () => storage.close(),
      open: async (shard) => {
        await this.#delay(connection.running)
        connection.requestedAt.set(shard, this.#world.time.now)
        const shardStorage = await storage.open(shard)
        return shardStorage && this.#watchShard(shardStorage, shard, connection)
      },
    }
    this.#connections.set(watchedStorage, connection)
    return watchedStorage
  }

  #watchMetadata(metadata: NonNullable<SharedStorage['notes']>, connection: StoreConnection): SharedStorage['notes'] {
    const { running, location, storeName } = connection
    return {
      read: (name) => this.#delay(running).then(() => metadata.read(name)),
      write: async (name, text) => {
        await this.#delay(running)
        if (text !== undefined) location.assertNotFull()
        await metadata.write(name, text)
      },
      claim: (name, text) =>
        this.#reportPhaseAround(phaseOfEntry(name, text), connection, async () => {
          await this.#delay(running)
          if (!location.directories.get(storeName)?.metadata.has(name)) location.assertNotFull()
          return metadata.claim!(name, text)
        }),
    }
  }

  #watchShard(shardStorage: Storage, shard: number, connection: StoreConnection): Storage {
    const { journal, rows, place } = shardStorage
    const append = (after: number, bytes: Uint8Array) => {
      const from = this.#world.time.now
      const recordAppend = () => void this.lastAppends.set(shardStorage, this.#describeUse(connection, shard, from))
      return journal.append(after, bytes)?.then(recordAppend) ?? recordAppend()
    }
    const write: typeof rows.write = (writes, sync) =>
      this.#reportPhaseAround(this.#phaseOfRows(connection, writes, sync), connection, () => rows.write(writes, sync))
    return {
      place,
      journal: Object.create(journal, { append: { value: append } }),
      rows: { ...rows, write },
      close: () => shardStorage.close(),
    }
  }

  /**
   * Infers the phase from the store that rows go to. In the current store, only the move marker belongs to a move. In a
   * former store, writes erase it. In a new store, they copy rows, until a synced batch finishes the shard.
   */
  #phaseOfRows(
    { storeName, running }: StoreConnection,
    writes: readonly RowWrite[],
    sync: boolean,
  ): MovePhase | undefined {
    const { usedStores } = this.#site
    if (storeName === usedStores.at(-1)) return sync && this.#dueToWriteMarker.delete(running) ? 'mark' : undefined
    if (usedStores.includes(storeName)) return 'erase'
    if (!sync || writes.length <= 1) return 'copy'
    this.#dueToWriteMarker.add(running)
    return 'finish'
  }

  /** Reports a phase both before and after an operation. */
  #reportPhaseAround<T>(
    phase: MovePhase | undefined,
    { process, running }: StoreConnection,
    operation: () => Promise<T>,
  ): Promise<T> {
    if (phase === undefined) return operation()
    this.#onPhase(phase, process)
    return operation().then(async (result) => {
      this.#onPhase(phase, process)
      await this.#delay(running)
      return result
    })
  }
}
