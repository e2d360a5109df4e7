/**
 * Copies this process's shards to a move's new location while they serve. Each shard has one *successor* there, or
 * several after a split. One loop fills the successors round-robin, and then keeps them up to date until the switch.
 */
import { type OpenedStorage, type SharedStorage, SojournError, Task, yieldToLoop } from '@sojourn/core/internal'
import { proveOwnership, ShardCopy } from '@sojourn/replica'
import { wipe } from '@sojourn/store'
import { shardOf } from '@sojourn/wire'
import type { OwnShard } from '../shards/own-shard.js'
import type { Reserved } from '../shards/shard-state.js'
import { successorsOf } from '../shards/shares.js'
import { Failures } from './failures.js'
import { withStorage } from './locate.js'
import { readMoveNotes } from './move-notes.js'
import type { MoveContext, MoveTarget } from './target.js'

/** The pause between rounds once all copies have caught up. The switch must copy the changes of one such pause. */
const FOLLOW_MS = 100

const MB = 1024 * 1024
/** A copy leaves this much space free, because the region may run on the same disk. */
const SPARE_BYTES = 32 * MB
/** Compactions need space, too. */
const SPACE_FACTOR = 1.5

/** Returns a function with which long work checks for cancellation. It throws once the task or the shard closes. */
const checkFor = (task: Task, own: OwnShard) => (): void => {
  if (task.isClosed || own.isLeaving) throw new SojournError('REPLICA_CLOSED', 'the replica was closed')
}

export interface Copy {
  readonly own: OwnShard
  readonly shard: ShardCopy
  /** The successors, by their numbers. */
  readonly openings: ReadonlyMap<number, OpenedStorage>
  hasCaughtUp: boolean
}

export class Copies {
  readonly context: MoveContext
  readonly target: MoveTarget
  readonly failures: Failures
  readonly #changed: () => void
  readonly #copies = new Map<OwnShard, Copy>()
  readonly #task: Task
  /** Serializes the rounds of the loop, and the work passed to {@link holding}. */
  #queue: Promise<unknown> = Promise.resolve()
  /** False while the processes disagree about the move. */
  mayBegin = false

  /** @param changed called when a copy has caught up or failed */
  constructor(context: MoveContext, target: MoveTarget, changed: () => void) {
    this.context = context
    this.target = target
    this.failures = new Failures(context)
    this.#changed = changed
    this.#task = new Task(context.settings.clock)
    void this.#task.track(this.#run())
  }

  /** The progress of each shard that this process runs. */
  get progress() {
    return this.context.from.shards.all.map((own) => {
      const copy = this.#copies.get(own)
      const { copied, total } = copy?.shard.progress ?? { copied: 0, total: own.records }
      const isReady = copy?.hasCaughtUp === true && own.isOpen
      return { shard: own.number, copied: isReady ? total : copied, total, isReady }
    })
  }

  /** Runs `work` between two rounds of the loop, which waits for it. */
  holding<T>(work: (copies: readonly Copy[]) => Promise<T>): Promise<T> {
    const working = this.#queue.then(() => work([...this.#copies.values()]))
    this.#queue = working.catch(() => {})
    return working
  }

  /** Starts the next round now, unless the loop is backing off. */
  wake(): void {
    if (this.failures.text === undefined) this.#task.wake()
  }

  async #run(): Promise<void> {
    while (!this.#task.isClosed) {
      const pauseMs = await this.holding(() => this.#round())
      await (pauseMs > 0 ? this.#task.sleep(pauseMs) : yieldToLoop(this.context.settings.clock))
    }
  }

  /** Advances every copy by one step, and returns the pause until the next round. */
  async #round(): Promise<number> {
    for (const [own, copy] of this.#copies) if (own.isLeaving) await this.#drop(copy)
    let pauseMs = FOLLOW_MS
    for (const own of this.context.from.shards.all)
      try {
        if (!this.#task.isClosed && !own.isLeaving && !(await this.#step(own))) pauseMs = 0
      } catch (error) {
        const copy = this.#copies.get(own)
        if (copy) await this.#drop(copy)
        if (this.#task.isClosed || own.isLeaving) continue
        this.failures.add(error)
        this.#changed()
        return this.failures.pauseMs
      }
    if (this.progress.every(({ isReady }) => isReady)) this.failures.text = undefined
    return pauseMs
  }

  /** Returns false if more records are waiting to be copied. */
  async #step(own: OwnShard): Promise<boolean> {
    const copy = this.#copies.get(own) ?? (this.mayBegin && own.isOpen ? await this.#begin(own) : undefined)
    if (copy === undefined) return true
    const hadCaughtUp = copy.hasCaughtUp
    copy.hasCaughtUp = await copy.shard.step()
    await this.#checkSpace()
    if (copy.hasCaughtUp && !hadCaughtUp) this.#changed()
    return copy.hasCaughtUp
  }

  /** Returns undefined while the shard's previous owner still holds the lease of a successor. */
  async #begin(own: OwnShard): Promise<Copy | undefined> {
    const { from, encryption } = this.context
    const { storage, desired } = this.target
    await eraseAbandonedSplit(this.context, this.#task, own, desired.isSplit ? desired.shards : undefined)
    const numbers = successorsOf(own.number, from.shards.count, desired.shards)
    const openings = await openAll(storage, numbers)
    if (openings === undefined) return undefined
    try {
      // Hence the modulo: the keys of cutoffs and of providers' sessions may be in the range of another shard.
      const placeOf = (key: string) => shardOf(key, desired.shards) % numbers.length
      const check = checkFor(this.#task, own)
      const options = { storages: [...openings.values()], placeOf, encryption: encryption(), check }
      const copy = { own, openings, hasCaughtUp: false, shard: await ShardCopy.begin(own.replica.runtime, options) }
      this.#copies.set(own, copy)
      return copy
    } finally {
      if (!this.#copies.has(own)) await closeAll(openings.values())
    }
  }

  /** @throws STORE_FAILED */
  async #checkSpace(): Promise<void> {
    const { storage, desired } = this.target
    const free = await storage.freeBytes?.()
    const left = [...this.#copies.values()].reduce((sum, { shard }) => sum + shard.progress.bytesLeft, 0)
    const needed = SPARE_BYTES + (SPACE_FACTOR * left * this.context.from.shards.count) / this.#copies.size
    if (free === undefined || free >= needed) return
    throw new SojournError(
      'STORE_FAILED',
      `the copy needs about ${Math.ceil(needed / MB)} MB in ${desired.place.placeName}, more than is free`,
    )
  }

  async #drop({ own, shard, openings }: Copy): Promise<void> {
    this.#copies.delete(own)
    shard.close()
    await closeAll(openings.values())
  }

  /** Drops all copies, which then start again. Call it inside {@link holding}. */
  async dropAll(): Promise<void> {
    for (const copy of this.#copies.values()) await this.#drop(copy)
  }

  /** Stops copying, and returns the successors with their leases and indexes. Call it inside {@link holding}. */
  handOver(): Map<number, Reserved> {
    const reserved = new Map<number, Reserved>()
    for (const { shard, openings } of this.#copies.values())
      for (const [at, [number, opening]] of [...openings].entries())
        reserved.set(number, { opening: filled(opening), index: shard.successors[at]!.index })
    this.#copies.clear()
    void this.#task.close()
    return reserved
  }

  async close(): Promise<void> {
    await this.#task.close()
    await this.holding(() => this.dropAll())
  }
}

/** Removes the flags that describe the storage at its opening, such as `isEmptied`, because it is filled now. */
const filled = (opening: OpenedStorage): OpenedStorage => {
  const { journal, rows, place } = opening
  return { journal, rows, place, close: () => opening.close() }
}

/** Ignores errors, because a lease that cannot be released expires. */
export const closeAll = (openings: Iterable<OpenedStorage>): Promise<unknown> =>
  Promise.allSettled([...openings].map((opening) => opening.close()))

/** Takes the leases of all given shards. Returns undefined, and holds none, if another process has one. */
const openAll = async (storage: SharedStorage, numbers: readonly number[]) => {
  const openings = new Map<number, OpenedStorage>()
  try {
    for (const number of numbers) {
      const opening = await storage.open(number)
      if (opening === undefined) return undefined
      openings.set(number, opening)
    }
    return openings
  } finally {
    if (openings.size < numbers.length) await closeAll(openings.values())
  }
}

/** Deletes a shard's sessions, and compacts its files. @param check throws to cancel the work */
export const eraseShard = async (storage: OpenedStorage, check: () => void): Promise<void> => {
  await wipe(storage, check)
  await storage.rows.compact?.()
  // Closing a storage cuts its compaction short, so the erasure may be incomplete.
  check()
}

/**
 * Erases the copy of a shard that a cancelled split has left. The note `copy-N` records which split has a copy.
 * @param wanted the number of shards of the split that begins now, if one does
 */
export const eraseAbandonedSplit = async (context: MoveContext, task: Task, own: OwnShard, wanted?: number) => {
  const { shards, where } = context.from
  const note = `copy-${own.number}`
  const noted = Number((await shards.storage.notes?.read(note)) ?? 0)
  if (noted === (wanted ?? 0)) return
  const place = noted > shards.count ? where.place.split?.(noted) : undefined
  const discard = async (storage: SharedStorage): Promise<boolean> => {
    const openings = await openAll(storage, successorsOf(own.number, shards.count, noted))
    if (openings === undefined) return false
    try {
      await proveOwnership(own.replica.runtime)
      if ((await readMoveNotes(storage)).arrived) return false
      for (const opening of openings.values()) await eraseShard(opening, checkFor(task, own))
      return true
    } finally {
      await closeAll(openings.values())
    }
  }
  if (place && (await place.exists()) && !(await withStorage(context.settings, place, discard)))
    throw new SojournError('STORE_LOCKED', `another process still has the copy for ${noted} shards`)
  await shards.storage.notes?.write(note, wanted?.toString())
}
