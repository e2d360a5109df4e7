/**
 * Copies this process's shards to a move's new location. Each shard has one *child shard* there, or several after a
 * split.
 *
 * Stopping a shard for its whole copy would make calls wait for minutes. So the shards keep serving, while one loop
 * fills the child shards in *rounds*, a step for each shard. It then keeps them current, and leaves only the last few
 * changes to the switch (`attempt.ts`).
 */
import {
  allSettled,
  SerialQueue,
  type SharedStorage,
  SojournError,
  type Storage,
  Task,
  yieldToLoop,
} from '@sojourn/core/internal'
import { proveOwnership, ShardCopy } from '@sojourn/replica'
import { wipe } from '@sojourn/store'
import { shardOf } from '@sojourn/wire'
import type { OwnShard } from '../shards/own-shard.js'
import type { ReservedShard } from '../shards/shard-state.js'
import { childShardsOf } from './child-shards.js'
import { MoveMetadata } from './move-metadata.js'
import { RetryState } from './retry-state.js'
import { withStorage } from './storage-visits.js'
import type { MoveContext, MoveTarget } from './target.js'

/** The pause between rounds once all copies have caught up. The switch must copy the changes of one such pause. */
const CAUGHT_UP_PAUSE_MS = 100

const MB = 1024 * 1024
/** The space that a copy leaves free, because the region may run on the same disk. */
const SPARE_BYTES = 32 * MB
/** The space that a copied byte needs, with room for compactions. */
const SPACE_FACTOR = 1.5

/** Returns a function that throws once the task or the shard closes. Long work calls it between its steps. */
const cancellationCheck = (task: Task, source: OwnShard) => (): void => {
  if (task.isClosed || source.isLeaving) throw new SojournError('REPLICA_CLOSED', 'the replica was closed')
}

/** The running copy of one shard. */
export interface Copy {
  readonly source: OwnShard
  readonly copier: ShardCopy
  /** The storages of the shard's child shards, by their shard numbers. */
  readonly childShards: ReadonlyMap<number, Storage>
  /** True if the last step left no record to copy. */
  hasCaughtUp: boolean
}

export class Copies {
  readonly context: MoveContext
  readonly target: MoveTarget
  readonly failures: RetryState
  readonly #onChange: () => void
  readonly #copies = new Map<OwnShard, Copy>()
  readonly #task: Task
  /** Serializes the rounds of the loop, and the work passed to {@link betweenRounds}. */
  readonly #queue = new SerialQueue()
  /** Whether new copies may start. `Move` keeps it false while the processes disagree about the move. */
  mayBegin = false

  /** @param onChange called when a copy has caught up or failed */
  constructor(context: MoveContext, target: MoveTarget, onChange: () => void) {
    this.context = context
    this.target = target
    this.failures = new RetryState(context)
    this.#onChange = onChange
    this.#task = new Task(context.settings.clock)
    void this.#task.track(this.#run())
  }

  /** The progress of each shard that this process runs. */
  get progress() {
    return this.context.current.shards.all.map((source) => {
      const copy = this.#copies.get(source)
      const { copied, total } = copy?.copier.progress ?? { copied: 0, total: source.recordCount }
      const isReady = copy?.hasCaughtUp === true && source.isOpen
      return { shard: source.number, copied: isReady ? total : copied, total, isReady, isStarting: source.isStarting }
    })
  }

  /** Runs `work` between two rounds of the loop, which waits for it. */
  betweenRounds<T>(work: (copies: readonly Copy[]) => Promise<T>): Promise<T> {
    return this.#queue.run(() => work([...this.#copies.values()]))
  }

  /** Starts the next round now, unless the loop is backing off. */
  wake(): void {
    if (this.failures.lastMessage === undefined) this.#task.wake()
  }

  async #run(): Promise<void> {
    while (!this.#task.isClosed) {
      const pauseMs = await this.betweenRounds(() => this.#round())
      await (pauseMs > 0 ? this.#task.sleep(pauseMs) : yieldToLoop(this.context.settings.clock))
    }
  }

  /** Advances every copy by one step, and returns the pause until the next round. */
  async #round(): Promise<number> {
    for (const [source, copy] of this.#copies) if (source.isLeaving) await this.#drop(copy)
    let pauseMs = CAUGHT_UP_PAUSE_MS
    for (const source of this.context.current.shards.all)
      try {
        if (this.#task.isClosed || source.isLeaving) continue
        const hasMoreToCopy = !(await this.#advanceCopy(source))
        if (hasMoreToCopy) pauseMs = 0
      } catch (error) {
        const copy = this.#copies.get(source)
        if (copy) await this.#drop(copy)
        if (this.#task.isClosed || source.isLeaving) continue
        this.failures.recordFailure(error)
        this.#onChange()
        return this.failures.pauseMs
      }
    if (this.progress.every(({ isReady }) => isReady)) this.failures.lastMessage = undefined
    return pauseMs
  }

  /** Takes one step of a shard's copy, and starts it if necessary. Returns false if more records are waiting. */
  async #advanceCopy(source: OwnShard): Promise<boolean> {
    const copy =
      this.#copies.get(source) ?? (this.mayBegin && source.isOpen ? await this.#startCopy(source) : undefined)
    if (copy === undefined) return true
    const hadCaughtUp = copy.hasCaughtUp
    copy.hasCaughtUp = await copy.copier.step()
    await this.#checkSpace()
    if (copy.hasCaughtUp && !hadCaughtUp) this.#onChange()
    return copy.hasCaughtUp
  }

  /**
   * Takes the leases of a shard's child shards, and begins to fill them. Returns undefined while the shard's previous
   * owner still has one of those leases.
   */
  async #startCopy(source: OwnShard): Promise<Copy | undefined> {
    const { current, replicaOptions } = this.context
    const { storage, destination } = this.target
    await eraseAbandonedSplit(this.context, this.#task, source, destination.isSplit ? destination.shards : undefined)
    const numbers = childShardsOf(source.number, current.shards.count, destination.shards)
    const childShards = await openAll(storage, numbers)
    if (childShards === undefined) return undefined
    try {
      // Returns the index of a key's child shard. Usually the key's hash names one of them. But the records of a user's
      // logout everywhere, and of an identity provider's session, are stored whatever their hash, so the modulo is
      // needed to keep them among this shard's child shards.
      const placeOf = (key: string) => shardOf(key, destination.shards) % numbers.length
      const check = cancellationCheck(this.#task, source)
      const options = { storages: [...childShards.values()], placeOf, encryption: replicaOptions().encryption, check }
      const copier = await ShardCopy.begin(source.replica.runtime, options)
      this.#copies.set(source, { source, childShards, copier, hasCaughtUp: false })
      return this.#copies.get(source)
    } finally {
      if (!this.#copies.has(source)) await closeAll(childShards.values())
    }
  }

  /**
   * Stops the copy before it fills the new location's disk.
   * @throws STORE_FAILED
   */
  async #checkSpace(): Promise<void> {
    const { storage, destination } = this.target
    const freeBytes = await storage.freeBytes?.()
    const bytesLeft = [...this.#copies.values()].reduce((sum, { copier }) => sum + copier.progress.bytesLeft, 0)
    // Other processes copy to the same disk, so the average of this process's copies is scaled to all shards.
    const needed = SPARE_BYTES + (SPACE_FACTOR * bytesLeft * this.context.current.shards.count) / this.#copies.size
    if (freeBytes === undefined || freeBytes >= needed) return
    throw new SojournError(
      'STORE_FAILED',
      `the copy needs about ${Math.ceil(needed / MB)} MB in ${destination.location.placeName}, more than is free`,
    )
  }

  async #drop({ source, copier, childShards }: Copy): Promise<void> {
    this.#copies.delete(source)
    copier.close()
    await closeAll(childShards.values())
  }

  /** Drops all copies, which then start again. Call it inside {@link betweenRounds}. */
  async dropAll(): Promise<void> {
    for (const copy of this.#copies.values()) await this.#drop(copy)
  }

  /**
   * Stops copying, and returns the child shards for this process to run. They keep their leases and their indexes, so
   * they open without a scan. Call it inside {@link betweenRounds}.
   */
  handOver(): Map<number, ReservedShard> {
    const reservedShards = new Map<number, ReservedShard>()
    for (const { source, copier, childShards } of this.#copies.values())
      for (const [position, [number, shardStorage]] of [...childShards].entries()) {
        const { index } = copier.childShards[position]!
        // Leave `isEmptied` out. It described the storage at its opening, and the storage is filled now.
        const { journal, rows, place } = shardStorage
        const storage = { journal, rows, place, close: () => shardStorage.close() }
        reservedShards.set(number, { storage, index, isStarting: source.isStarting })
      }
    this.#copies.clear()
    void this.#task.close()
    return reservedShards
  }

  async close(): Promise<void> {
    await this.#task.close()
    await this.betweenRounds(() => this.dropAll())
  }
}

/** Closes the storages of shards. It ignores errors, because a lease that cannot be released expires. */
export const closeAll = (childShards: Iterable<Storage>): Promise<unknown> =>
  allSettled([...childShards].map((shardStorage) => shardStorage.close()))

/** Takes the leases of all given shards, or none: it returns undefined if another process has one of them. */
const openAll = async (storage: SharedStorage, numbers: readonly number[]) => {
  const childShards = new Map<number, Storage>()
  try {
    for (const number of numbers) {
      const shardStorage = await storage.open(number)
      if (shardStorage === undefined) return undefined
      childShards.set(number, shardStorage)
    }
    return childShards
  } finally {
    if (childShards.size < numbers.length) await closeAll(childShards.values())
  }
}

/**
 * Deletes a shard's sessions, and compacts its files.
 * @param throwIfCancelled throws to cancel the work
 */
export const eraseShard = async (storage: Storage, throwIfCancelled: () => void): Promise<void> => {
  await wipe(storage, throwIfCancelled)
  await storage.rows.compact?.()
  // Closing a storage cuts its compaction short, so the erasure may be incomplete.
  throwIfCancelled()
}

/**
 * Erases the copy of a shard that a cancelled split has left. Nothing else would, and it would keep sessions that have
 * ended since. To find it, each split first records its number of shards in the metadata entry `copy-<shard>`.
 * @param newShardCount the number of shards of the split that begins now, if one does
 * @throws STORE_LOCKED if another process still has that copy
 */
export const eraseAbandonedSplit = async (
  context: MoveContext,
  task: Task,
  source: OwnShard,
  newShardCount?: number,
) => {
  const { shards, located } = context.current
  const metadataKey = `copy-${source.number}`
  const recordedCount = Number((await shards.storage.notes?.read(metadataKey)) ?? 0)
  if (recordedCount === (newShardCount ?? 0)) return
  const location = recordedCount > shards.count ? located.location.split?.(recordedCount) : undefined
  const eraseChildShards = async (storage: SharedStorage): Promise<boolean> => {
    const childShards = await openAll(storage, childShardsOf(source.number, shards.count, recordedCount))
    if (childShards === undefined) return false
    try {
      // A process that wakes up late must not erase child shards that are in use by now.
      await proveOwnership(source.replica.runtime)
      if ((await new MoveMetadata(storage).readAll()).arrivedBy) return false
      for (const shardStorage of childShards.values()) await eraseShard(shardStorage, cancellationCheck(task, source))
      return true
    } finally {
      await closeAll(childShards.values())
    }
  }
  if (location && (await location.exists()) && !(await withStorage(context.settings, location, eraseChildShards)))
    throw new SojournError('STORE_LOCKED', `another process still has the copy for ${recordedCount} shards`)
  await shards.storage.notes?.write(metadataKey, newShardCount?.toString())
}
