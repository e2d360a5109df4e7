/**
 * One process's part in an attempt at the *switch*: the moment at which a moving region changes to its new location
 * (ADR 52).
 *
 * All shards must change at once, and no write may slip in after the last copy. So the switch is a two-phase commit.
 * Each process pauses its shards, copies their last changes, and *freezes* them. That is its vote. A frozen shard
 * serves again only after the process has learned that the attempt has failed.
 *
 * A plain two-phase commit would block all calls if the coordinator died. Here, the outcome is a metadata entry that
 * can be written once, so a process that has waited too long writes "stayed" itself, and acts on whichever outcome came
 * first.
 *
 *     freezing ──▶ frozen ──▶ over    the outcome is stored once, in the old location: see `decideOutcome`
 *     freezing ──▶ over               without this process's vote, the attempt cannot succeed
 */
import { allSettled, deferred, isSojournError, pause, SojournError, sleep, Task } from '@sojourn/core/internal'
import type { ReservedShards } from '../shards/shard-state.js'
import type { Copies, Copy } from './copies.js'
import type { Departure } from './move-metadata.js'
import { checkLeases } from './target.js'

/** How long an attempt may take. Calls wait meanwhile, so it is shorter than their default timeout. */
export const ATTEMPT_MS = 3_000
/** How long the freeze lets open calls wait for other regions. */
const QUORUM_WAIT_MS = 1_000
/**
 * How long links stay open before a split. Linked regions split at about the same time, and their last calls need our
 * acknowledgements.
 */
const LINGER_MS = 200
const STORAGE_RETRY_MS = 250

export class SwitchAttempt {
  readonly id: string
  /** The vote: it resolves to the numbers of the shards that this process has frozen. */
  readonly frozenShards: Promise<number[]>
  readonly #copies: Copies
  readonly #onDeparture: (departure: Departure) => void
  readonly #timeout: Task
  /** Resolved when the attempt is over. Until then, the attempt blocks the loop of `Copies`. */
  readonly #copyLoopReleased = deferred()
  #state: 'freezing' | 'frozen' | 'over' = 'freezing'
  #pausedCopies: readonly Copy[] = []

  /** @param onDeparture called if this attempt finds out by itself that the region has moved */
  constructor(id: string, copies: Copies, onDeparture: (departure: Departure) => void) {
    const vote = deferred<number[]>()
    this.id = id
    this.frozenShards = vote.promise
    this.#copies = copies
    this.#onDeparture = onDeparture
    this.#timeout = new Task(copies.context.settings.clock)
    this.#timeout.after(ATTEMPT_MS, () => {
      vote.reject(new SojournError('TIMEOUT', `the last changes were not copied within ${ATTEMPT_MS} ms`))
      void this.#abortOnTimeout()
    })
    this.#timeout.timer!.hold()
    void copies.betweenRounds(async (runningCopies) => {
      try {
        vote.resolve(await this.#freeze(runningCopies))
      } catch (error) {
        vote.reject(error)
        await this.rollBack()
        // A write may have failed halfway, so the copies start again.
        if (!isSojournError(error, 'SHARD_MOVED')) await copies.dropAll()
      }
      await this.#copyLoopReleased.promise
    })
  }

  get isOver(): boolean {
    return this.#state === 'over'
  }

  /**
   * Brings the copies up to date, pauses the shards, copies the last changes, and freezes the shards. Returns their
   * numbers.
   */
  async #freeze(copies: readonly Copy[]): Promise<number[]> {
    const { target, context } = this.#copies
    const { settings, current, host } = context
    // Runs one step for all copies. It waits for all even after a failure, so that none overlaps the next round.
    const forEachCopy = async (step: (copy: Copy) => Promise<unknown>) => {
      if (this.isOver) throw ATTEMPT_OVER_ERROR
      const failure = (await allSettled(copies.map(step))).find(({ status }) => status === 'rejected')
      if (failure) throw (failure as PromiseRejectedResult).reason
      if (this.isOver) throw ATTEMPT_OVER_ERROR
    }
    const childShardNumbers = copies.flatMap(({ childShards }) => [...childShards.keys()])
    await checkLeases(target, childShardNumbers)
    await forEachCopy(({ copier }) => copier.step())
    if (!copies.every(({ source }) => source.isOpen))
      throw new SojournError('SHARD_MOVED', 'a shard has changed its owner')
    this.#pausedCopies = copies
    // Pausing waits for the open calls. Those that wait for other regions are cut short, to keep the switch brief.
    const quorumWait = pause(settings.clock, QUORUM_WAIT_MS)
    void quorumWait.over.then(
      () => this.#state === 'freezing' && copies.map(({ copier }) => copier.stopWaitingForPeers()),
    )
    await forEachCopy(({ source }) => {
      const pausing = source.pause()
      host.leaving?.()
      return pausing
    }).finally(() => quorumWait.timer.cancel())
    const mustLinger = target.destination.shards > current.shards.count && copies.some(({ copier }) => copier.hasPeers)
    await forEachCopy(({ copier }) =>
      Promise.all([copier.drain(), mustLinger && sleep(settings.clock, LINGER_MS, /* keepsAlive */ true)]),
    )
    await forEachCopy(({ copier }) => copier.freeze(this.id))
    this.#state = 'frozen'
    return copies.map(({ source }) => source.number)
  }

  /** Aborts the attempt, unless it has succeeded. Frozen shards stay frozen until the storage has told the outcome. */
  async #abortOnTimeout(): Promise<void> {
    while (!this.isOver && !this.#timeout.isClosed)
      await this.#resolveOutcome().catch(() => this.#timeout.sleep(STORAGE_RETRY_MS))
  }

  /**
   * Ends the attempt without the coordinator. A process that has voted proposes that the region stays, and follows the
   * stored outcome. One that has not voted simply rolls back, because the attempt cannot succeed without it.
   */
  async #resolveOutcome(): Promise<void> {
    const { metadata } = this.#copies.context.current
    const departure = this.#state === 'frozen' ? await metadata.decideOutcome(this.id) : undefined
    if (departure) {
      void this.#timeout.close()
      this.#onDeparture(departure)
    } else await this.rollBack()
  }

  /** Ends a failed attempt, and lets the shards take calls again. */
  async rollBack(): Promise<void> {
    if (this.#markOver()) return
    await Promise.all(
      this.#pausedCopies.map(async ({ source, copier }) => {
        await copier.unfreeze()
        source.resume()
      }),
    )
    this.#copies.context.current.shards.notify()
    this.#copyLoopReleased.resolve()
  }

  /**
   * Ends an attempt after which the region has moved, or may have. The shards never take calls again.
   * @returns the shards in the new location, if this attempt has moved the region
   */
  commit(departure?: Departure): ReservedShards | undefined {
    const isFrozen = this.#state === 'frozen'
    if (this.#markOver()) return undefined
    for (const { copier } of this.#pausedCopies) copier.retire()
    const reservedShards = isFrozen && departure?.attempt === this.id ? this.#copies.handOver() : undefined
    this.#copyLoopReleased.resolve()
    return reservedShards
  }

  /** Ends the attempt. Returns true if it was already over. */
  #markOver(): boolean {
    const wasOver = this.isOver
    this.#state = 'over'
    void this.#timeout.close()
    return wasOver
  }

  /**
   * Ends the attempt when the process stops. If the outcome cannot be read now, the shards stay frozen, and their next
   * owners read it.
   */
  async close(): Promise<void> {
    if (!this.isOver) await this.#resolveOutcome().catch(() => this.commit())
  }
}

const ATTEMPT_OVER_ERROR = new SojournError('SHARD_MOVED', 'the attempt to move is over')
