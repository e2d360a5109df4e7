/**
 * Keeps the calls to a shard in their order while the shard moves.
 *
 * An owner that has answered takes calls in their order until it refuses all further ones, so they need not wait for each
 * other. Any other owner may refuse one call and take the next, so each session sends it one call at a time. An end of
 * many sessions is a barrier: it counts as a call about every session.
 */
import type { Call, SessionKey } from '@sojourn/core/internal'

/** The shard in this process, or the client of another process. Undefined while nobody runs it. */
export type Owner = object | undefined

/** A call's place in the order. */
export interface CallPosition {
  readonly call: Call
  /** Set while it waits: rises in the order of the calls. */
  rank?: number | undefined
  /** Called when it may be its turn. */
  wake?: () => void
}

export const isBarrier = ({ declaration }: Call): boolean => declaration.about === 'many' && declaration.changes

export class ShardOrder {
  /** The owner that has answered, and has refused nothing since. */
  #owner: Owner
  /** Its open calls, in their order. Their keys are not needed, which saves a hash for each. */
  readonly #sent = new Set<CallPosition>()
  /** The ends of subjects among them. */
  readonly #sentEnds = new Set<CallPosition>()
  /** All other open calls, in their order. */
  readonly #waiting = new Set<CallPosition>()
  /** The same calls by session, and the barriers among them. Only the first of a queue may be made. */
  readonly #queues = new Map<SessionKey, CallPosition[]>()
  readonly #barriers: CallPosition[] = []
  #rank = 0

  get isSure(): boolean {
    return this.#owner !== undefined
  }

  get hasWaiting(): boolean {
    return this.#waiting.size > 0
  }

  get hasBarrier(): boolean {
    return this.#barriers.length > 0
  }

  /** Notes that an owner runs the shard now. */
  confirm(owner: Owner): void {
    if (owner === this.#owner) return
    this.expectRetries()
    this.#owner = owner
  }

  /** The open calls may have to be repeated, before those that wait. */
  expectRetries(): void {
    this.#owner = undefined
    if (this.#sent.size === 0) return
    const all = [...this.#sent, ...this.#waiting]
    for (const each of [this.#sent, this.#sentEnds, this.#waiting, this.#queues]) each.clear()
    this.#barriers.length = 0
    for (const place of all) this.reserve(place)
  }

  /** True if a new call to this owner cannot overtake an earlier one. */
  isClear(owner: Owner, call: Call): boolean {
    if (owner !== this.#owner) this.expectRetries()
    if (this.#waiting.size === 0) return true
    return !this.hasBarrier && !isBarrier(call) && !this.#queues.has(call.key!)
  }

  /** Makes later calls wait for one that is not ready yet. */
  reserve(place: CallPosition): void {
    place.rank = ++this.#rank
    this.#waiting.add(place)
    const { call } = place
    if (isBarrier(call)) this.#barriers.push(place)
    else if (this.#queues.has(call.key!)) this.#queueOf(place)!.push(place)
    else if (call.key !== undefined) this.#queues.set(call.key, [place])
  }

  /** True if the call may be made now. Otherwise, ask again when it is woken. Either way, it must {@link leave}. */
  admit(place: CallPosition, owner: Owner): boolean {
    if (owner !== this.#owner) this.expectRetries()
    const { isSure } = this
    if (place.rank === undefined && !(isSure && this.#waiting.size === 0 && !this.#awaitsEnd(place)))
      this.reserve(place)
    if (place.rank !== undefined && !this.#isDue(place)) return false
    if (isSure) {
      this.#release(place)
      this.#sent.add(place)
      if (isBarrier(place.call) && place.call.name !== 'endAll') this.#sentEnds.add(place)
    }
    return true
  }

  leave(place: CallPosition): void {
    if (!this.#sent.delete(place)) this.#release(place)
    if (this.#sentEnds.delete(place)) this.#wakeDue()
  }

  /** True for a login after an unanswered end of its subject, which would end the login if it had to be repeated. */
  #awaitsEnd({ call }: CallPosition): boolean {
    if (this.#sentEnds.size === 0 || call.subject === undefined || isBarrier(call)) return false
    return [...this.#sentEnds].some((end) => (end.call.subject ?? call.subject) === call.subject)
  }

  #wakeDue(): void {
    for (const next of this.#waiting) if (this.#isDue(next)) next.wake?.()
  }

  #isDue(place: CallPosition): boolean {
    if (isBarrier(place.call)) return place === this.#first
    if (this.#awaitsEnd(place)) return false
    const [barrier] = this.#barriers
    return (barrier === undefined || barrier.rank! > place.rank!) && (this.#queueOf(place)?.[0] ?? place) === place
  }

  get #first(): CallPosition | undefined {
    return this.#waiting.values().next().value
  }

  /** Undefined for a new session. */
  #queueOf({ call }: CallPosition): CallPosition[] | undefined {
    return isBarrier(call) ? this.#barriers : this.#queues.get(call.key!)
  }

  #release(place: CallPosition): void {
    if (!this.#waiting.delete(place)) return
    place.rank = undefined
    const queue = this.#queueOf(place)
    queue?.splice(queue.indexOf(place), 1)
    if (queue === this.#barriers) {
      this.#wakeDue()
      return
    }
    if (queue?.length === 0) this.#queues.delete(place.call.key!)
    queue?.[0]?.wake?.()
    if (this.hasBarrier && this.#first === this.#barriers[0]) this.#first!.wake?.()
  }
}
