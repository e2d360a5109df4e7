/**
 * Lets the overlapping changes of an earlier client share one prior read (ADR 135).
 *
 * A client sends an update with a function as a *conditional* write, and holds back its later calls until that has
 * committed. Before version 19 of the protocol, it does not say for how long, so `finished-reads.ts` cannot keep the
 * waits in its queue from adding up. Its changes share a read that may have begun before they were made, but only with
 * each other.
 *
 * A shared read can miss a confirmed write, so only a read that such an update has waited for is shared. Without one,
 * nothing is held back, and the reads of all changes run side by side.
 *
 * A read is shared only while a change that uses it is unanswered, so calls that are made one after another each get
 * their own. Under a steady stream of changes, that would be for ever, so a read also expires.
 */
import type { CallContext, Clock, MaybePromise, QuorumTally, SessionKey } from '@sojourn/core/internal'
import { sleep, verdictOf } from '@sojourn/core/internal'

/** How long a read can be shared after its end. */
const MAX_SHARED_MS = 1_000

/** One prior read, and the changes that use it. */
export class SharedRead {
  readonly tally: Promise<QuorumTally>
  /** The value of `tally`, once the read has ended. */
  outcome: QuorumTally | undefined
  readonly #clock: Clock
  readonly #timeoutMs: number
  #state: 'pending' | 'met' | 'missed' = 'pending'
  #expiresAt = Number.POSITIVE_INFINITY
  #unansweredChanges = 0
  #hasConditionalChange = false
  /** True if the read has held up a client's update, behind which more calls may be queued. */
  #hasQueue = false
  /** Resolves when that queue has had as much time as the read has taken. */
  #queueTime: Promise<unknown> | undefined

  constructor(clock: Clock, timeoutMs: number, tally: Promise<QuorumTally>) {
    this.tally = tally
    this.#clock = clock
    this.#timeoutMs = timeoutMs
    const startedAt = clock.monotonic()
    void tally.then((outcome) => {
      const now = clock.monotonic()
      this.outcome = outcome
      this.#state = verdictOf(outcome) === 'met' ? 'met' : 'missed'
      this.#expiresAt = now + MAX_SHARED_MS
      if (this.#hasQueue && this.#state === 'met')
        this.#queueTime = sleep(clock, Math.min(now - startedAt, MAX_SHARED_MS), true)
    })
  }

  get isExpired(): boolean {
    return this.#expiresAt <= this.#clock.monotonic()
  }

  /** Returns true if a new change may use this read. */
  serves(timeoutMs: number, isConditional: boolean): boolean {
    if (!this.#hasQueue && !this.#hasConditionalChange) return false
    // The short timeout of one call must not fail another.
    if (this.isExpired || (this.#state !== 'met' && this.#timeoutMs < timeoutMs)) return false
    // After a miss, a change has no time left, and is answered before a client can send the next call in its queue.
    return this.#unansweredChanges > 0 || (this.#state === 'missed' && (isConditional || this.#hasQueue))
  }

  expectQueue(): void {
    if (this.#state === 'pending') this.#hasQueue = true
  }

  /**
   * Shares the read until a change has its answer, and returns that. A change that stores nothing needs no second round
   * trip, so a queue would find the read closed. If there is one, the answer takes that time nevertheless.
   */
  async shareUntil<T>(answer: MaybePromise<T>, isConditional: boolean): Promise<T> {
    this.#hasConditionalChange ||= isConditional
    this.#unansweredChanges++
    try {
      const result = await answer
      await this.#queueTime
      return result
    } finally {
      this.#unansweredChanges--
    }
  }
}

const nameOf = (key: SessionKey, { sender }: CallContext): string => `${sender} ${key}`

/** The latest reads. Only changes that need equally many regions share one, because a larger quorum fails sooner. */
export class SharedReads {
  readonly #maxSessions: number
  /** The reads of each sender and session, by the number of regions that they need. The latest read is last. */
  readonly #reads = new Map<string, Map<number, SharedRead>>()

  constructor(maxSessions: number) {
    this.#maxSessions = maxSessions
  }

  get(key: SessionKey, context: CallContext, need: number): SharedRead | undefined {
    return this.#reads.get(nameOf(key, context))?.get(need)
  }

  set(key: SessionKey, context: CallContext, need: number, read: SharedRead): void {
    const name = nameOf(key, context)
    const reads = this.#reads.get(name) ?? new Map()
    this.#reads.delete(name)
    for (const [oldName, oldReads] of this.#reads) {
      if (this.#reads.size < this.#maxSessions && ![...oldReads.values()].every(({ isExpired }) => isExpired)) break
      this.#reads.delete(oldName)
    }
    this.#reads.set(name, reads.set(need, read))
  }

  /** Call it when a step of a client's update must wait for earlier calls on its session. */
  expectQueue(key: SessionKey, context: CallContext): void {
    if (!context.isUntimed) return
    for (const read of this.#reads.get(nameOf(key, context))?.values() ?? []) read.expectQueue()
  }
}
