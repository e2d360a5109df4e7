/**
 * Keeps the calls to a shard in order while the shard changes its owner.
 *
 * A *confirmed* owner, one that has answered, takes calls in order until it refuses all further ones, so calls to it
 * are pipelined. Any other owner may refuse one call and take the next, so it gets one call at a time for each session.
 * A call that ends many sessions is a *barrier*: it counts as a call about every session.
 */
import type { Call, SessionKey } from '@sojourn/core/internal'

/** The shard in this process, or the client of another process. Undefined while the shard has no owner. */
export type Owner = object | undefined

export interface CallPosition {
  readonly call: Call
  /** Set while the call waits. Later calls have higher ranks. */
  rank?: number | undefined
  /** Called when the call may be able to proceed. */
  wake?: () => void
}

export const isBarrier = ({ declaration }: Call): boolean => declaration.about === 'many' && declaration.changes

export class ShardOrder {
  /** The confirmed owner: it has answered, and has refused nothing since. */
  #confirmedOwner: Owner
  /** The open calls sent to that owner, in order. They are not indexed by key, which saves a hash for each. */
  readonly #sent = new Set<CallPosition>()
  /** The calls among them that end a subject's sessions. */
  readonly #sentSubjectEnds = new Set<CallPosition>()
  /** All other open calls, in order. */
  readonly #waiting = new Set<CallPosition>()
  /** The waiting calls by session, and the barriers among them. Only the first of a queue may be sent. */
  readonly #queues = new Map<SessionKey, CallPosition[]>()
  readonly #barriers: CallPosition[] = []
  #lastRank = 0

  get hasConfirmedOwner(): boolean {
    return this.#confirmedOwner !== undefined
  }

  get hasWaiting(): boolean {
    return this.#waiting.size > 0
  }

  get hasBarrier(): boolean {
    return this.#barriers.length > 0
  }

  /** Records that an owner runs the shard now. */
  confirm(owner: Owner): void {
    if (owner === this.#confirmedOwner) return
    this.expectRetries()
    this.#confirmedOwner = owner
  }

  /** Forgets the confirmed owner. The calls sent to it may need a retry, so they queue before the waiting ones. */
  expectRetries(): void {
    this.#confirmedOwner = undefined
    if (this.#sent.size === 0) return
    const all = [...this.#sent, ...this.#waiting]
    for (const each of [this.#sent, this.#sentSubjectEnds, this.#waiting, this.#queues]) each.clear()
    this.#barriers.length = 0
    for (const position of all) this.reserve(position)
  }

  /** True if a new call to this owner cannot overtake an earlier one. */
  canSendNow(owner: Owner, call: Call): boolean {
    if (owner !== this.#confirmedOwner) this.expectRetries()
    if (this.#waiting.size === 0) return true
    return !this.hasBarrier && !isBarrier(call) && !this.#queues.has(call.key!)
  }

  /** Queues a call, so that later calls wait for it. */
  reserve(position: CallPosition): void {
    position.rank = ++this.#lastRank
    this.#waiting.add(position)
    const { call } = position
    if (isBarrier(call)) this.#barriers.push(position)
    else if (this.#queues.has(call.key!)) this.#queueOf(position)!.push(position)
    else if (call.key !== undefined) this.#queues.set(call.key, [position])
  }

  /** True if the call may be sent now. Otherwise, ask again after `wake`. Either way, call {@link leave} at the end. */
  admit(position: CallPosition, owner: Owner): boolean {
    if (owner !== this.#confirmedOwner) this.expectRetries()
    const { hasConfirmedOwner } = this
    if (
      position.rank === undefined &&
      !(hasConfirmedOwner && this.#waiting.size === 0 && !this.#waitsForSubjectEnd(position))
    )
      this.reserve(position)
    if (position.rank !== undefined && !this.#isNextInLine(position)) return false
    if (hasConfirmedOwner) {
      this.#dequeue(position)
      this.#sent.add(position)
      if (isBarrier(position.call) && position.call.name !== 'endAll') this.#sentSubjectEnds.add(position)
    }
    return true
  }

  leave(position: CallPosition): void {
    if (!this.#sent.delete(position)) this.#dequeue(position)
    if (this.#sentSubjectEnds.delete(position)) this.#wakeDue()
  }

  /** True for a login behind an unanswered end of its subject. A retry of that end would undo the login. */
  #waitsForSubjectEnd({ call }: CallPosition): boolean {
    if (this.#sentSubjectEnds.size === 0 || call.subject === undefined || isBarrier(call)) return false
    return [...this.#sentSubjectEnds].some((end) => (end.call.subject ?? call.subject) === call.subject)
  }

  #wakeDue(): void {
    for (const next of this.#waiting) if (this.#isNextInLine(next)) next.wake?.()
  }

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

  /** Returns undefined for a call that creates a session. */
  #queueOf({ call }: CallPosition): CallPosition[] | undefined {
    return isBarrier(call) ? this.#barriers : this.#queues.get(call.key!)
  }

  #dequeue(position: CallPosition): void {
    if (!this.#waiting.delete(position)) return
    position.rank = undefined
    const queue = this.#queueOf(position)
    queue?.splice(queue.indexOf(position), 1)
    if (queue === this.#barriers) {
      this.#wakeDue()
      return
    }
    if (queue?.length === 0) this.#queues.delete(position.call.key!)
    queue?.[0]?.wake?.()
    if (this.hasBarrier && this.#firstWaiting === this.#barriers[0]) this.#firstWaiting!.wake?.()
  }
}
