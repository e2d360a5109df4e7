/**
 * One attempt at the *switch* of a move, in a process that runs shards (ADR 52). The process pauses its shards, copies
 * their last changes, and freezes them. That is its vote in a two-phase commit, which the coordinator decides.
 *
 *     freezing ──▶ frozen ──▶ over    a write-once note in the old location has the outcome: see `decide`
 *     freezing ──▶ over               without this process's vote, the attempt cannot succeed
 */
import { deferred, isSojournError, pause, SojournError, sleep, Task } from '@sojourn/core/internal'
import type { Reserved } from '../shards/shard-state.js'
import type { Copies, Copy } from './copies.js'
import { type Departure, decide } from './move-notes.js'

/** An attempt is abandoned after this time, before the waiting calls reach their default timeout. */
export const ATTEMPT_MS = 3_000
/** How long open calls may wait for other regions. */
const QUORUM_MS = 1_000
/** Linked regions switch at about the same time. They stay linked this long, for the quorums of their last calls. */
const LINGER_MS = 200
/** The pause between attempts to reach the storage. */
const RETRY_MS = 250

export class SwitchAttempt {
  readonly id: string
  /** The vote: it resolves to the numbers of the shards that this process has frozen. */
  readonly frozen: Promise<number[]>
  readonly #copies: Copies
  readonly #left: (departure: Departure) => void
  readonly #timeout: Task
  /** Resolved to let the copy loop continue. */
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
        // A write may have failed halfway, so the copies start again.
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
    // Waits for all steps even after a failure, so that none overlaps the next round of copying.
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
    const quorumWait = pause(settings.clock, QUORUM_MS)
    void quorumWait.over.then(
      () => this.#state === 'freezing' && copies.map(({ shard }) => shard.stopWaitingForPeers()),
    )
    await each(({ own }) => {
      const pausing = own.pause()
      host.leaving?.()
      return pausing
    }).finally(() => quorumWait.timer.cancel())
    const isLinked = target.desired.shards > from.shards.count && copies.some(({ shard }) => shard.hasPeers)
    await each(({ shard }) => Promise.all([shard.drain(), isLinked && sleep(settings.clock, LINGER_MS, true)]))
    await each(({ shard }) => shard.freeze(this.id))
    this.#state = 'frozen'
    return copies.map(({ own }) => own.number)
  }

  /** Aborts the attempt, unless it has succeeded. The shards must stay frozen until the storage answers. */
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

  /** Ends an attempt that has failed. The shards take calls again. */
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
   * Ends an attempt after which the region has moved, or may have. The shards never take calls again.
   * @returns the shards in the new location, if this attempt has moved the region
   */
  leave(departure?: Departure): Map<number, Reserved> | undefined {
    const isFrozen = this.#state === 'frozen'
    if (this.#end()) return undefined
    for (const { shard } of this.#paused) shard.retire()
    const reserved = isFrozen && departure?.attempt === this.id ? this.#copies.handOver() : undefined
    this.#released.resolve()
    return reserved
  }

  /** Returns true if the attempt was already over. */
  #end(): boolean {
    const wasOver = this.isOver
    this.#state = 'over'
    void this.#timeout.close()
    return wasOver
  }

  /** If the outcome cannot be read now, the shards' next owners read it. */
  async close(): Promise<void> {
    if (!this.isOver) await this.#settle().catch(() => this.leave())
  }
}

const OVER = new SojournError('SHARD_MOVED', 'the attempt to move is over')
