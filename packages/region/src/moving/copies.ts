/**
 * Copies this process's shards to a move's new location while they serve. Each shard has one *successor* there, or
 * several after a split. One loop fills the successors round-robin, and keeps them current until the region switches.
 */
import { type OpenedStorage, type SharedStorage, SojournError, Task, yieldToLoop } from '@sojourn/core/internal'
import { proveOwnership, ShardCopy } from '@sojourn/replica'
import { wipe } from '@sojourn/store'
import { shardOf } from '@sojourn/wire'
import type { OwnShard } from '../shards/own-shard.js'
import type { ReservedShard } from '../shards/shard-state.js'
import { successorsOf } from '../shards/shares.js'
import { RetryState } from './failures.js'
import { withStorage } from './locate.js'
import { MoveNotes } from './move-notes.js'
import type { MoveContext, MoveTarget } from './target.js'

/** The pause between rounds once all copies have caught up. The switch must copy the changes of one such pause. */
const CAUGHT_UP_PAUSE_MS = 100

const MB = 1024 * 1024
/** A copy leaves this much space free, because the region may run on the same disk. */
const SPARE_BYTES = 32 * MB
/** Compactions need space, too. */
const SPACE_FACTOR = 1.5

/** Returns a function that throws once the task or the shard closes. Long work calls it between its steps. */
const cancellationCheck = (task: Task, source: OwnShard) => (): void => {
  if (task.isClosed || source.isLeaving) throw new SojournError('REPLICA_CLOSED', 'the replica was closed')
}

export interface Copy {
  readonly source: OwnShard
  readonly copier: ShardCopy
  /** The storages of the shard's successors, by their shard numbers. */
  readonly successors: ReadonlyMap<number, OpenedStorage>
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
  #queue: Promise<unknown> = Promise.resolve()
  /** False while the processes disagree about the move. */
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
    const result = this.#queue.then(() => work([...this.#copies.values()]))
    this.#queue = result.catch(() => {})
    return result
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
        if (!this.#task.isClosed && !source.isLeaving && !(await this.#advanceCopy(source))) pauseMs = 0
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

  /** Returns false if more records are waiting to be copied. */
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

  /** Returns undefined while the shard's previous owner still holds the lease of a successor. */
  async #startCopy(source: OwnShard): Promise<Copy | undefined> {
    const { current, replicaOptions } = this.context
    const { storage, destination } = this.target
    await eraseAbandonedSplit(this.context, this.#task, source, destination.isSplit ? destination.shards : undefined)
    const numbers = successorsOf(source.number, current.shards.count, destination.shards)
    const successors = await openAll(storage, numbers)
    if (successors === undefined) return undefined
    try {
      // The successor's index. Cutoffs and providers' sessions are stored outside their hash range, hence the modulo.
      const placeOf = (key: string) => shardOf(key, destination.shards) % numbers.length
      const check = cancellationCheck(this.#task, source)
      const options = { storages: [...successors.values()], placeOf, encryption: replicaOptions().encryption, check }
      const copier = await ShardCopy.begin(source.replica.runtime, options)
      this.#copies.set(source, { source, successors, copier, hasCaughtUp: false })
      return this.#copies.get(source)
    } finally {
      if (!this.#copies.has(source)) await closeAll(successors.values())
    }
  }

  /** @throws STORE_FAILED */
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

  async #drop({ source, copier, successors }: Copy): Promise<void> {
    this.#copies.delete(source)
    copier.close()
    await closeAll(successors.values())
  }

  /** Drops all copies, which then start again. Call it inside {@link betweenRounds}. */
  async dropAll(): Promise<void> {
    for (const copy of this.#copies.values()) await this.#drop(copy)
  }

  /** Stops copying, and returns the successors with their leases and indexes. Call it inside {@link betweenRounds}. */
  handOver(): Map<number, ReservedShard> {
    const reservedShards = new Map<number, ReservedShard>()
    for (const { source, copier, successors } of this.#copies.values())
      for (const [position, [number, shardStorage]] of [...successors].entries()) {
        const { index } = copier.successors[position]!
        // `isEmptied` described the storage at its opening, and it is filled now.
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

/** Ignores errors, because a lease that cannot be released expires. */
export const closeAll = (successors: Iterable<OpenedStorage>): Promise<unknown> =>
  Promise.allSettled([...successors].map((shardStorage) => shardStorage.close()))

/** Takes the leases of all given shards. Returns undefined, and holds none, if another process has one. */
const openAll = async (storage: SharedStorage, numbers: readonly number[]) => {
  const successors = new Map<number, OpenedStorage>()
  try {
    for (const number of numbers) {
      const shardStorage = await storage.open(number)
      if (shardStorage === undefined) return undefined
      successors.set(number, shardStorage)
    }
    return successors
  } finally {
    if (successors.size < numbers.length) await closeAll(successors.values())
  }
}

/** Deletes a shard's sessions, and compacts its files. @param throwIfCancelled throws to cancel the work */
export const eraseShard = async (storage: OpenedStorage, throwIfCancelled: () => void): Promise<void> => {
  await wipe(storage, throwIfCancelled)
  await storage.rows.compact?.()
  // Closing a storage cuts its compaction short, so the erasure may be incomplete.
  throwIfCancelled()
}

/**
 * Erases the copy of a shard that a cancelled split has left. The note `copy-<shard>` has that split's shard count.
 * @param newShardCount the number of shards of the split that begins now, if one does
 */
export const eraseAbandonedSplit = async (
  context: MoveContext,
  task: Task,
  source: OwnShard,
  newShardCount?: number,
) => {
  const { shards, located } = context.current
  const noteName = `copy-${source.number}`
  const recordedCount = Number((await shards.storage.notes?.read(noteName)) ?? 0)
  if (recordedCount === (newShardCount ?? 0)) return
  const location = recordedCount > shards.count ? located.location.split?.(recordedCount) : undefined
  const eraseSuccessors = async (storage: SharedStorage): Promise<boolean> => {
    const successors = await openAll(storage, successorsOf(source.number, shards.count, recordedCount))
    if (successors === undefined) return false
    try {
      await proveOwnership(source.replica.runtime)
      if ((await new MoveNotes(storage).readAll()).arrived) return false
      for (const shardStorage of successors.values()) await eraseShard(shardStorage, cancellationCheck(task, source))
      return true
    } finally {
      await closeAll(successors.values())
    }
  }
  if (location && (await location.exists()) && !(await withStorage(context.settings, location, eraseSuccessors)))
    throw new SojournError('STORE_LOCKED', `another process still has the copy for ${recordedCount} shards`)
  await shards.storage.notes?.write(noteName, newShardCount?.toString())
}
