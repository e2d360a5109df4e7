/** The copies of the shards that this process runs: one loop fills them in turns, and then keeps them up to date. */
import { backoffMs, nextTick, type OpenedStorage, SojournError, Task } from '@sojourn/core/internal'
import { ShardCopy } from '@sojourn/replica'
import { shardOf } from '@sojourn/wire'
import type { RegionSettings } from '../options.js'
import type { OwnShard } from '../shards/own-shard.js'
import type { Reserved } from '../shards/shard-state.js'
import type { Shards } from '../shards/shards.js'
import type { MoveTarget } from './target.js'

/** The pause while all copies have caught up. Its changes are copied while calls wait. Milliseconds. */
const FOLLOW_MS = 100
const MIN_RETRY_MS = 1_000
const MAX_RETRY_MS = 60_000

const MB = 1024 * 1024
/** A copy leaves this much space, because the region may run on the same disk. */
const SPARE_BYTES = 32 * MB
/** Compactions need space, too. */
const SPACE_FACTOR = 1.5

/** The pause after so many failures in a row. Milliseconds. */
export const pauseAfter = (failures: number): number => backoffMs(failures, MIN_RETRY_MS, MAX_RETRY_MS)

/** The check of long work for a shard. It throws REPLICA_CLOSED once the task is closed, or the shard leaves. */
export const checkFor = (task: Task, own: OwnShard) => (): void => {
  if (task.isClosed || own.isLeaving) throw new SojournError('REPLICA_CLOSED', 'the replica was closed')
}

export const textOf = (error: unknown): string => (error instanceof Error ? error.message : String(error))

/** The numbers of the shards that succeed one. */
export const successorsOf = (shard: number, count: number, shards: number): number[] =>
  Array.from({ length: shards / count }, (_, at) => (shard * shards) / count + at)

export interface Copy {
  readonly own: OwnShard
  readonly shard: ShardCopy
  /** The successors, by their numbers. */
  readonly openings: ReadonlyMap<number, OpenedStorage>
  hasCaughtUp: boolean
}

export interface CopiesOptions {
  readonly settings: RegionSettings
  readonly shards: Shards
  readonly target: MoveTarget
  readonly encryption: () => RegionSettings['replica']['encryption']
  /** Runs before anything is written for a shard. */
  readonly beginning: (own: OwnShard) => Promise<void>
  /** A copy has caught up, or has failed. */
  readonly changed: () => void
  readonly failed: (error: unknown) => void
}

export class Copies {
  readonly #options: CopiesOptions
  readonly #copies = new Map<OwnShard, Copy>()
  readonly #task: Task
  /** The end of the running round, or of what holds the copies. */
  #turn: Promise<unknown> = Promise.resolve()
  #failure: { readonly count: number; readonly text: string } | undefined
  /** False while no copy may begin. */
  mayBegin = false

  constructor(options: CopiesOptions) {
    this.#options = options
    this.#task = new Task(options.settings.clock)
    void this.#task.track(this.#run())
  }

  /** The reason why the last copy has failed, until all have caught up. */
  get failure(): string | undefined {
    return this.#failure?.text
  }

  /** One for each shard that this process runs. */
  get progress() {
    return this.#options.shards.all.map((own) => {
      const copy = this.#copies.get(own)
      const { copied, total } = copy?.shard.progress ?? { copied: 0, total: own.records }
      const isReady = copy?.hasCaughtUp === true && own.isOpen
      return { shard: own.number, copied: isReady ? total : copied, total, isReady }
    })
  }

  /** Runs work between two rounds. */
  holding<T>(work: (copies: readonly Copy[]) => Promise<T>): Promise<T> {
    const working = this.#turn.then(() => work([...this.#copies.values()]))
    this.#turn = working.catch(() => {})
    return working
  }

  /** Ends the pause. */
  wake(): void {
    if (this.#failure === undefined) this.#task.wake()
  }

  async #run(): Promise<void> {
    const { clock } = this.#options.settings
    while (!this.#task.isClosed) {
      const pauseMs = await this.holding(() => this.#round())
      await (pauseMs > 0 ? this.#task.sleep(pauseMs) : nextTick(clock))
    }
  }

  /** Returns the pause until the next round. */
  async #round(): Promise<number> {
    const { shards, changed, failed } = this.#options
    for (const [own, copy] of this.#copies) if (own.isLeaving) await this.#drop(copy)
    let pauseMs = FOLLOW_MS
    for (const own of shards.all)
      try {
        if (!this.#task.isClosed && !own.isLeaving && !(await this.#step(own))) pauseMs = 0
      } catch (error) {
        const copy = this.#copies.get(own)
        if (copy) await this.#drop(copy)
        if (this.#task.isClosed || own.isLeaving) continue
        const { text, count = 0 } = this.#failure ?? {}
        this.#failure = { count: count + 1, text: textOf(error) }
        if (text !== this.#failure.text) failed(error)
        changed()
        return pauseAfter(this.#failure.count)
      }
    if (this.progress.every(({ isReady }) => isReady)) this.#failure = undefined
    return pauseMs
  }

  /** Returns false if more is to be copied at once. */
  async #step(own: OwnShard): Promise<boolean> {
    const copy = this.#copies.get(own) ?? (this.mayBegin && own.isOpen ? await this.#begin(own) : undefined)
    if (copy === undefined) return true
    const hadCaughtUp = copy.hasCaughtUp
    copy.hasCaughtUp = await copy.shard.step()
    await this.#checkSpace()
    if (copy.hasCaughtUp && !hadCaughtUp) this.#options.changed()
    return copy.hasCaughtUp
  }

  /** Undefined while a former owner of the shard has a successor. */
  async #begin(own: OwnShard): Promise<Copy | undefined> {
    const { shards, target, encryption, beginning } = this.#options
    const numbers = successorsOf(own.number, shards.count, target.desired.shards)
    const openings = new Map<number, OpenedStorage>()
    const check = checkFor(this.#task, own)
    await beginning(own)
    try {
      for (const number of numbers) {
        const opening = await target.storage.open(number)
        if (opening === undefined) return undefined
        openings.set(number, opening)
      }
      // The keys of cutoffs and of providers' sessions may be in the range of another shard.
      const placeOf = (key: string) => shardOf(key, target.desired.shards) % numbers.length
      const options = { storages: [...openings.values()], placeOf, encryption: encryption(), check }
      const copy = { own, openings, hasCaughtUp: false, shard: await ShardCopy.begin(own.replica.runtime, options) }
      this.#copies.set(own, copy)
      return copy
    } finally {
      if (!this.#copies.has(own)) await closeAll(openings)
    }
  }

  /** @throws STORE_FAILED */
  async #checkSpace(): Promise<void> {
    const { shards, target } = this.#options
    const free = await target.storage.freeBytes?.()
    const left = [...this.#copies.values()].reduce((sum, { shard }) => sum + shard.progress.bytesLeft, 0)
    const needed = SPARE_BYTES + (SPACE_FACTOR * left * shards.count) / this.#copies.size
    if (free === undefined || free >= needed) return
    throw new SojournError(
      'STORE_FAILED',
      `the copy needs about ${Math.ceil(needed / MB)} MB in ${target.desired.place.placeName}, more than is free`,
    )
  }

  async #drop({ own, shard, openings }: Copy): Promise<void> {
    this.#copies.delete(own)
    shard.close()
    await closeAll(openings)
  }

  /** Drops all copies, which then begin again. Call it while {@link holding} them. */
  async dropAll(): Promise<void> {
    for (const copy of this.#copies.values()) await this.#drop(copy)
  }

  /** Ends the copying, and gives the successors away. Call it while {@link holding} them. */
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

/** Whatever the storage was when it was opened, it has a store now. */
const filled = (opening: OpenedStorage): OpenedStorage => {
  const { journal, rows, place } = opening
  return { journal, rows, place, close: () => opening.close() }
}

/** A lease that cannot be released expires. */
export const closeAll = async (openings: ReadonlyMap<number, Pick<OpenedStorage, 'close'>>): Promise<void> => {
  await Promise.allSettled([...openings.values()].map((opening) => opening.close()))
}
