/**
 * One attempt to switch, in a process that runs shards (ADR 52).
 *
 *     sealing ──▶ sealed ──▶ over     the note of the attempt decides: see `decide`
 *     sealing ──▶ over                without this process's word, the attempt cannot succeed
 */
import { deferred, isSojournError, pause, SojournError, sleep, Task } from '@sojourn/core/internal'
import type { Reserved } from '../shards/shard-state.js'
import type { Copies, Copy } from './copies.js'
import { type Departure, decide } from './move-notes.js'

/** After this time an attempt is given up, before the waiting calls reach their default timeout. Milliseconds. */
export const ATTEMPT_MS = 3_000
/** How long open calls may wait for other regions. Milliseconds. */
const QUORUM_MS = 1_000
/** Linked regions begin at about the same time, and need each other for the quorums of their last calls. */
const LINGER_MS = 200
/** The pause while the storage does not answer. Milliseconds. */
const RETRY_MS = 250

export class SwitchAttempt {
  readonly id: string
  /** The numbers of the shards that are sealed. */
  readonly frozen: Promise<number[]>
  readonly #copies: Copies
  readonly #left: (departure: Departure) => void
  readonly #timeout: Task
  /** Lets the copies go on. */
  readonly #released = deferred()
  #state: 'freezing' | 'frozen' | 'over' = 'freezing'
  #paused: readonly Copy[] = []

  /** @param left called if this attempt finds out by itself that the region has moved */
  constructor(id: string, copies: Copies, left: (departure: Departure) => void) {
    const vote = deferred<number[]>()
    this.id = id
    this.frozen = vote.promise
    this.#copies = copies
    this.#left = left
    this.#timeout = new Task(copies.context.settings.clock)
    this.#timeout.after(ATTEMPT_MS, () => {
      vote.reject(new SojournError('TIMEOUT', `the last changes were not copied within ${ATTEMPT_MS} ms`))
      void this.#giveUp()
    })
    this.#timeout.timer!.hold()
    void copies.holding(async (held) => {
      try {
        vote.resolve(await this.#freeze(held))
      } catch (error) {
        vote.reject(error)
        await this.stay()
        // A write may have failed in the middle.
        if (!isSojournError(error, 'SHARD_MOVED')) await copies.dropAll()
      }
      await this.#released.promise
    })
  }

  get isOver(): boolean {
    return this.#state === 'over'
  }

  async #freeze(copies: readonly Copy[]): Promise<number[]> {
    const { target, context } = this.#copies
    const { settings, from, host } = context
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
    void hurry.over.then(() => this.#state === 'freezing' && copies.map(({ shard }) => shard.hurry()))
    await each(({ own }) => {
      const pausing = own.pause()
      host.leaving?.()
      return pausing
    }).finally(() => hurry.timer.cancel())
    const isLinked = target.desired.shards > from.shards.count && copies.some(({ shard }) => shard.hasPeers)
    await each(({ shard }) => Promise.all([shard.drain(), isLinked && sleep(settings.clock, LINGER_MS, true)]))
    await each(({ shard }) => shard.freeze(this.id))
    this.#state = 'frozen'
    return copies.map(({ own }) => own.number)
  }

  /** Ends the attempt, unless it has succeeded. Until the storage answers, the shards must stay sealed. */
  async #giveUp(): Promise<void> {
    while (!this.isOver && !this.#timeout.isClosed) await this.#settle().catch(() => this.#timeout.sleep(RETRY_MS))
  }

  async #settle(): Promise<void> {
    const { shards } = this.#copies.context.from
    const departure = this.#state === 'frozen' ? await decide(shards.storage, this.id) : undefined
    if (departure) {
      void this.#timeout.close()
      this.#left(departure)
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
    this.#copies.context.from.shards.notify()
    this.#released.resolve()
  }

  /**
   * The region has moved, or may have, so the shards never take calls again.
   * @returns their successors, if it has moved in this attempt
   */
  leave(departure?: Departure): Map<number, Reserved> | undefined {
    const isFrozen = this.#state === 'frozen'
    if (this.#end()) return undefined
    for (const { shard } of this.#paused) shard.retire()
    const reserved = isFrozen && departure?.attempt === this.id ? this.#copies.handOver() : undefined
    this.#released.resolve()
    return reserved
  }

  /** Returns true if it was over already. */
  #end(): boolean {
    const wasOver = this.isOver
    this.#state = 'over'
    void this.#timeout.close()
    return wasOver
  }

  /** If the outcome cannot be found out, the next owners of the shards do that. */
  async close(): Promise<void> {
    if (!this.isOver) await this.#settle().catch(() => this.leave())
  }
}

const OVER = new SojournError('SHARD_MOVED', 'the attempt to move is over')
