/**
 * Keeps a process's calls to one shard in order while the shard changes its owner. `router.ts` asks it before each
 * attempt.
 *
 * One connection keeps calls in order, but a retry does not: an owner may refuse one call and take the next, which then
 * overtakes the first. Sending one call at a time would prevent that, but each call would wait for the quorum of the
 * previous one. So there are two modes:
 *
 * - An owner is *confirmed* once it has answered. Calls to it are sent at once, as one *batch*. It takes them in order,
 *   and after refusing one, it refuses the rest of the batch.
 * - An unconfirmed owner gets one call at a time for each session. The others wait in queues here. They also wait
 *   behind a call that may have to be sent twice to a confirmed owner, such as an update with a function.
 *
 * A call that ends many sessions is a *barrier*: it keeps its order with the calls about every session.
 */
import type { Call, SessionKey } from '@sojourn/core/internal'

/** The shard in this process, or the client of another process. Undefined while the shard has no owner. */
export type Owner = object | undefined

/** A call's entry in the order, from its first attempt until its answer. */
export interface CallPosition {
  readonly call: Call
  /** The call's place in line, set while it waits. Later calls have higher ranks. */
  rank?: number | undefined
  /** True for a write that has failed, until it is sent again. */
  mustRetry?: boolean
  /** Called when the call may be able to proceed. */
  wake?: () => void
}

/** True for a call that ends many sessions, such as `endSubject` or `endAll`. */
export const isBarrier = ({ declaration }: Call): boolean => declaration.about === 'many' && declaration.changes

export class ShardOrder {
  /** The owner that has answered, and has refused nothing since. */
  #confirmedOwner: Owner
  /** The unanswered calls to the confirmed owner, in order. They are not indexed by key, which saves hashing. */
  readonly #sent = new Set<CallPosition>()
  /** The sent calls that end the sessions of a subject (a user). */
  readonly #sentSubjectEnds = new Set<CallPosition>()
  /** All other unanswered calls, in order: those not sent yet, and those that were sent alone. */
  readonly #waiting = new Set<CallPosition>()
  /** The waiting calls about each session, in order. Only the first of a queue may be sent. */
  readonly #queuesByKey = new Map<SessionKey, CallPosition[]>()
  /** The waiting barriers, in order. */
  readonly #barriers: CallPosition[] = []
  #lastRank = 0
  #batch = ''
  #batchCount = 0
  readonly #name: string

  /** @param name names the process and the shard, so that the names of batches are unique in the region */
  constructor(name: string) {
    this.#name = name
  }

  /** The name of the current batch. Undefined while no owner is confirmed. */
  get batch(): string | undefined {
    return this.#confirmedOwner && this.#batch
  }

  get hasConfirmedOwner(): boolean {
    return this.#confirmedOwner !== undefined
  }

  get hasWaiting(): boolean {
    return this.#waiting.size > 0
  }

  get hasBarrier(): boolean {
    return this.#barriers.length > 0
  }

  /** Records that an owner runs the shard now. A new owner begins a new batch. */
  confirm(owner: Owner): void {
    if (owner === this.#confirmedOwner) return
    this.expectRetries()
    this.#confirmedOwner = owner
    this.#batch = `${this.#name} ${++this.#batchCount}`
  }

  /** Forgets the confirmed owner. The calls sent to it may need a retry, so they queue before the waiting ones. */
  expectRetries(): void {
    this.#confirmedOwner = undefined
    if (this.#sent.size === 0) return
    const positions = [...this.#sent, ...this.#waiting]
    for (const collection of [this.#sent, this.#sentSubjectEnds, this.#waiting, this.#queuesByKey]) collection.clear()
    this.#barriers.length = 0
    for (const position of positions) this.reserve(position)
  }

  /** True if a new call to this owner cannot overtake an earlier one. */
  canSendNow(owner: Owner, call: Call): boolean {
    if (owner !== this.#confirmedOwner) this.expectRetries()
    if (this.#waiting.size === 0) return true
    return !this.hasBarrier && !isBarrier(call) && !this.#queuesByKey.has(call.key!)
  }

  /** Queues a call, so that later calls wait for it. */
  reserve(position: CallPosition): void {
    position.rank = ++this.#lastRank
    this.#waiting.add(position)
    const { call } = position
    if (isBarrier(call)) this.#barriers.push(position)
    else if (this.#queuesByKey.has(call.key!)) this.#queueOf(position)!.push(position)
    else if (call.key !== undefined) this.#queuesByKey.set(call.key, [position])
  }

  /**
   * Returns true if the call may be sent now. Otherwise, the call is queued, and should ask again after its `wake`.
   * Either way, call {@link leave} at the end.
   * @param goesAlone true if later calls about its session must wait for its answer, even from a confirmed owner
   */
  admit(position: CallPosition, owner: Owner, goesAlone = false): boolean {
    if (owner !== this.#confirmedOwner) this.expectRetries()
    const joinsBatch = this.hasConfirmedOwner && !goesAlone
    // A new call skips the queues only if the owner is confirmed and no earlier call can delay it.
    if (position.rank === undefined) {
      const skipsQueues = joinsBatch && this.#waiting.size === 0 && !this.#waitsForSubjectEnd(position)
      if (!skipsQueues) this.reserve(position)
    }
    if (position.rank !== undefined && !this.#isNextInLine(position)) return false
    position.mustRetry = false
    if (joinsBatch) {
      this.#dequeue(position)
      this.#sent.add(position)
      if (isBarrier(position.call) && position.call.name !== 'endAll') this.#sentSubjectEnds.add(position)
    }
    return true
  }

  /** Returns the number of other calls that wait behind the first call about this one's session. */
  queuedWith(position: CallPosition): number {
    return Math.max(0, (this.#queueOf(position)?.length ?? 0) - 2)
  }

  /** True if an answered call has overtaken an earlier write, which failed and still waits for its retry. */
  hasOvertaken(position: CallPosition): boolean {
    if (position.rank === undefined) return false
    const first = isBarrier(position.call) ? this.#firstWaiting : this.#queueOf(position)?.[0]
    return [first, this.#barriers[0]].some((earlier) => earlier?.mustRetry && earlier.rank! < position.rank!)
  }

  /** Removes a call that was answered or has failed for good, and wakes the calls that waited for it. */
  leave(position: CallPosition): void {
    if (!this.#sent.delete(position)) this.#dequeue(position)
    if (this.#sentSubjectEnds.delete(position)) this.#wakeUnblocked()
  }

  /**
   * True for a login while an earlier end of its subject's sessions is unanswered. The login must wait, because a retry
   * of that end would log the user out again.
   */
  #waitsForSubjectEnd({ call }: CallPosition): boolean {
    if (this.#sentSubjectEnds.size === 0 || call.subject === undefined || isBarrier(call)) return false
    // An end that names no subject, such as `endOthers`, may concern any.
    return [...this.#sentSubjectEnds].some((end) => (end.call.subject ?? call.subject) === call.subject)
  }

  #wakeUnblocked(): void {
    for (const next of this.#waiting) if (this.#isNextInLine(next)) next.wake?.()
  }

  /** True if a waiting call has no earlier call ahead that it must follow. */
  #isNextInLine(position: CallPosition): boolean {
    if (isBarrier(position.call)) return position === this.#firstWaiting
    if (this.#waitsForSubjectEnd(position)) return false
    const [barrier] = this.#barriers
    return (
      (barrier === undefined || barrier.rank! > position.rank!) &&
      (this.#queueOf(position)?.[0] ?? position) === position
    )
  }

  get #firstWaiting(): CallPosition | undefined {
    return this.#waiting.values().next().value
  }

  /** Returns the queue in which a call waits. A call that creates a session has none. */
  #queueOf({ call }: CallPosition): CallPosition[] | undefined {
    return isBarrier(call) ? this.#barriers : this.#queuesByKey.get(call.key!)
  }

  /** Takes a call out of the queues, and wakes the calls that may be next. */
  #dequeue(position: CallPosition): void {
    if (!this.#waiting.delete(position)) return
    position.rank = undefined
    const queue = this.#queueOf(position)
    queue?.splice(queue.indexOf(position), 1)
    if (queue === this.#barriers) {
      this.#wakeUnblocked()
      return
    }
    if (queue?.length === 0) this.#queuesByKey.delete(position.call.key!)
    queue?.[0]?.wake?.()
    if (this.hasBarrier && this.#firstWaiting === this.#barriers[0]) this.#firstWaiting!.wake?.()
  }
}
