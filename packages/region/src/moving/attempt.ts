/**
 * One attempt to switch, in a process that runs shards (ADR 52).
 *
 *     sealing ──▶ sealed ──▶ over     the note of the attempt decides: see `decide`
 *     sealing ──▶ over                without this process's word, the attempt cannot succeed
 */
import { deferred, isSojournError, pause, SojournError, sleep, Task } from '@sojourn/core/internal'
import type { RegionSettings } from '../options.js'
import type { Reserved } from '../shards/shard-state.js'
import type { Shards } from '../shards/shards.js'
import type { Copies, Copy } from './copies.js'
import { type Departure, decide } from './move-notes.js'
import type { MoveTarget } from './target.js'

/** After this time an attempt is given up, before the waiting calls reach their default timeout. Milliseconds. */
export const ATTEMPT_MS = 3_000
/** How long open calls may wait for other regions. Milliseconds. */
const QUORUM_MS = 1_000
/** Linked regions begin at about the same time, and need each other for the quorums of their last calls. */
const LINGER_MS = 200
/** The pause while the storage does not answer. Milliseconds. */
const RETRY_MS = 250

export interface AttemptOptions {
  readonly id: string
  readonly settings: RegionSettings
  readonly shards: Shards
  readonly target: MoveTarget
  readonly copies: Copies
  /** See `RegionHost`. */
  readonly leaving: () => void
  /** The region has moved. */
  readonly left: (departure: Departure) => void
}

export class SwitchAttempt {
  readonly id: string
  /** The numbers of the shards that are sealed. */
  readonly frozen: Promise<number[]>
  readonly #options: AttemptOptions
  readonly #limit: Task
  /** Lets the copies go on. */
  readonly #over = deferred()
  #state: 'sealing' | 'sealed' | 'over' = 'sealing'
  #paused: readonly Copy[] = []

  constructor(options: AttemptOptions) {
    const vote = deferred<number[]>()
    this.id = options.id
    this.frozen = vote.promise
    this.#options = options
    this.#limit = new Task(options.settings.clock)
    this.#limit.after(ATTEMPT_MS, () => {
      vote.reject(new SojournError('TIMEOUT', `the last changes were not copied within ${ATTEMPT_MS} ms`))
      void this.#giveUp()
    })
    this.#limit.timer!.hold()
    void options.copies.holding(async (copies) => {
      try {
        vote.resolve(await this.#seal(copies))
      } catch (error) {
        vote.reject(error)
        await this.stay()
        // A write may have failed in the middle.
        if (!isSojournError(error, 'SHARD_MOVED')) await options.copies.dropAll()
      }
      await this.#over.promise
    })
  }

  get isOver(): boolean {
    return this.#state === 'over'
  }

  async #seal(copies: readonly Copy[]): Promise<number[]> {
    const { id, settings, shards, target, leaving } = this.#options
    // All steps are awaited, so that none runs beside the next round of copying.
    const each = async (step: (copy: Copy) => Promise<unknown>) => {
      if (this.isOver) throw OVER
      const failed = (await Promise.allSettled(copies.map(step))).find(({ status }) => status === 'rejected')
      if (failed) throw (failed as PromiseRejectedResult).reason
      if (this.isOver) throw OVER
    }
    await target.check(copies.flatMap(({ openings }) => [...openings.keys()]))
    await each(({ shard }) => shard.step())
    if (!copies.every(({ own }) => own.isOpen)) throw new SojournError('SHARD_MOVED', 'a shard has changed its owner')
    this.#paused = copies
    const hurry = pause(settings.clock, QUORUM_MS)
    void hurry.over.then(() => this.#state === 'sealing' && copies.map(({ shard }) => shard.hurry()))
    await each(({ own }) => {
      const pausing = own.pause()
      leaving()
      return pausing
    }).finally(() => hurry.timer.cancel())
    const isLinked = target.desired.shards > shards.count && copies.some(({ shard }) => shard.hasPeers)
    await each(({ shard }) => Promise.all([shard.drain(), isLinked && sleep(settings.clock, LINGER_MS, true)]))
    await each(({ shard }) => shard.freeze(id))
    this.#state = 'sealed'
    return copies.map(({ own }) => own.number)
  }

  /** Ends the attempt, unless it has succeeded. Until the storage answers, the shards must stay sealed. */
  async #giveUp(): Promise<void> {
    while (!this.isOver && !this.#limit.isClosed) await this.#settle().catch(() => this.#limit.sleep(RETRY_MS))
  }

  async #settle(): Promise<void> {
    const { shards, left } = this.#options
    const departure = this.#state === 'sealed' ? await decide(shards.storage, this.id) : undefined
    if (departure) {
      void this.#limit.close()
      left(departure)
    } else await this.stay()
  }

  /** The region stays, and the shards take calls again. */
  async stay(): Promise<void> {
    if (this.#end()) return
    await Promise.all(
      this.#paused.map(async ({ own, shard }) => {
        await shard.unfreeze()
        own.resume()
      }),
    )
    this.#options.shards.notify()
    this.#over.resolve()
  }

  /**
   * The region has moved, or may have, so the shards never take calls again.
   * @returns their successors, if it has moved in this attempt
   */
  leave(departure?: Departure): Map<number, Reserved> | undefined {
    const isSealed = this.#state === 'sealed'
    if (this.#end()) return undefined
    for (const { shard } of this.#paused) shard.retire()
    const reserved = isSealed && departure?.attempt === this.id ? this.#options.copies.handOver() : undefined
    this.#over.resolve()
    return reserved
  }

  /** Returns true if it was over already. */
  #end(): boolean {
    const wasOver = this.isOver
    this.#state = 'over'
    void this.#limit.close()
    return wasOver
  }

  /** If the outcome cannot be found out, the next owners of the shards do that. */
  async close(): Promise<void> {
    if (!this.isOver) await this.#settle().catch(() => this.leave())
  }
}

const OVER = new SojournError('SHARD_MOVED', 'the attempt to move is over')
