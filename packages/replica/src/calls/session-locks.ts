/**
 * Per-session locks, kept in memory by the process that owns the shard. Each request for a lock is a *ticket*,
 * with which the caller takes three steps: `take` until it has the lock, `keep` while it works, and then `leave`.
 *
 * Each step renews the ticket, and a dead caller's ticket expires. When the shard gets a new owner, the callers rebuild
 * its queues: waiters send the position that they were given, and holders claim their lock with `keep` during a grace
 * period in which no other lock is granted.
 *
 * A lock is not tied to a connection, because a client over `fetch` has none, and a call may pass through another
 * server. A timeout works on every route. Nothing is stored, so a lock costs no write.
 */
import {
  DESTROYED,
  GRANTED,
  type Limits,
  LOCK_GRACE_MS,
  LOCK_MAX_MS,
  LOCK_TICKET_TTL_MS,
  pause,
  REASSERTED,
  type SessionKey,
  SojournError,
  type TurnOptions,
} from '@sojourn/core/internal'
import type { ReplicaContext } from '../context.js'

/** The result of `keep` for a ticket that does not hold the lock. */
const LOCK_LOST = 1
/** Positions are microseconds since the epoch, so that those assigned by the next owner sort later. */
const POSITIONS_PER_MS = 1_000

interface Ticket {
  readonly name: string
  /** The position in the queue, or {@link REASSERTED} for a holder that got its lock from a previous owner. */
  readonly position: number
  /** When the caller last polled (monotonic). */
  renewedAt: number
  /** Completes the pending poll of this ticket. */
  wake?: () => void
}

interface Queue {
  holder: Ticket | undefined
  /** Sorted by position. */
  waiting: Ticket[]
  /** When a holder reported that it destroyed the session (monotonic). */
  destroyedAt?: number
}

export class SessionLocks {
  readonly #context: ReplicaContext
  readonly #queues = new Map<SessionKey, Queue>()
  /** Until this monotonic time, only holders from the previous owner can get a lock. */
  #graceUntil: number
  #ticketCount = 0
  #lastPosition = 0
  #sweptAt: number
  #refusedCount = 0
  #expiredCount = 0

  constructor(context: ReplicaContext) {
    this.#context = context
    this.#sweptAt = context.clock.monotonic()
    // If there are sessions, a previous owner may have granted locks.
    this.#graceUntil = this.#sweptAt + (context.store.counts.sessions > 0 ? LOCK_TICKET_TTL_MS : 0)
  }

  get status() {
    this.#sweep()
    let held = 0
    for (const { holder } of this.#queues.values()) if (holder) held++
    return { held, waiting: this.#ticketCount - held, refused: this.#refusedCount, expired: this.#expiredCount }
  }

  /**
   * Handles one step. The client protocol calls a lock a *turn*, and a queue position a `place`. Returns `GRANTED`,
   * another status of `keep`, or the position of a ticket that is still waiting.
   */
  async ask(key: SessionKey, { step, ticket: name, place: position, pollMs }: TurnOptions): Promise<number> {
    const { clock } = this.#context
    const queue: Queue = this.#queues.get(key) ?? { holder: undefined, waiting: [] }
    const ownTicket = queue.holder?.name === name ? queue.holder : queue.waiting.find((other) => other.name === name)
    const now = clock.monotonic()
    // The grace counts from the first call, because a new owner may be too busy to serve any at first.
    this.#graceUntil = Math.min(this.#graceUntil, now + LOCK_GRACE_MS)
    if (ownTicket) ownTicket.renewedAt = now
    this.#sweep()
    if (step === 'leave') {
      if (position === DESTROYED) queue.destroyedAt = now
      this.#removeTickets(queue, (other) => other === ownTicket)
      this.#advance(key, queue)
      return GRANTED
    }
    if (step === 'keep') {
      // After a change of owner, accept the first caller that claims to hold the lock.
      if (!queue.holder && !ownTicket && now < this.#graceUntil)
        queue.holder = this.#createTicket(key, queue, name, position)
      if (queue.holder?.name !== name) return LOCK_LOST
      if (queue.destroyedAt !== undefined && position === REASSERTED) return DESTROYED
      return queue.holder.position === REASSERTED ? REASSERTED : GRANTED
    }
    // `take`: join the queue, and wait for up to `pollMs`.
    const ticket = ownTicket ?? this.#enqueue(queue, this.#createTicket(key, queue, name, position))
    this.#advance(key, queue)
    if (queue.holder !== ticket && pollMs) {
      const { over: pollEnded, end: endPoll, timer } = pause(clock, Math.min(pollMs, this.#nextHandoverAt(queue) - now))
      timer.hold()
      ticket.wake = endPoll
      await pollEnded
      if (this.#queues.get(key) === queue) this.#advance(key, queue)
    }
    return queue.holder === ticket ? GRANTED : ticket.position
  }

  /** Completes all pending polls, which would otherwise delay the handover of the shard. */
  wake(): void {
    for (const { waiting } of this.#queues.values()) for (const { wake } of waiting) wake?.()
  }

  /** Returns the monotonic time at which the lock passes on if nobody calls before then. */
  #nextHandoverAt({ holder }: Queue): number {
    return holder ? holder.renewedAt + LOCK_TICKET_TTL_MS : this.#graceUntil
  }

  #createTicket(key: SessionKey, queue: Queue, name: string, position: number | undefined): Ticket {
    const { clock } = this.#context
    const { limits } = this.#context.settings
    if (this.#ticketCount >= limits.maxTurns) this.#throwOverloaded('maxTurns', 'requests hold or await a lock')
    if (queue.waiting.length >= limits.maxTurnsPerSession)
      this.#throwOverloaded('maxTurnsPerSession', 'requests of this session wait for its lock')
    this.#ticketCount++
    this.#queues.set(key, queue)
    this.#lastPosition = Math.max(this.#lastPosition + 1, Math.floor(clock.now() * POSITIONS_PER_MS))
    return { name, position: position ?? this.#lastPosition, renewedAt: clock.monotonic() }
  }

  #throwOverloaded(option: keyof Limits, description: string): never {
    const limit = this.#context.settings.limits[option]
    this.#refusedCount++
    throw new SojournError(
      'OVERLOADED',
      `${limit} ${description} (limits.${option}). Exempt slow requests from \`lock\``,
      { limit },
    )
  }

  #enqueue({ waiting }: Queue, ticket: Ticket): Ticket {
    waiting.splice(waiting.findLastIndex(({ position }) => position <= ticket.position) + 1, 0, ticket)
    return ticket
  }

  #removeTickets(queue: Queue, shouldRemove: (ticket: Ticket) => boolean): number {
    const removed = queue.waiting.filter(shouldRemove)
    if (removed.length > 0) queue.waiting = queue.waiting.filter((other) => !shouldRemove(other))
    if (queue.holder && shouldRemove(queue.holder)) {
      removed.push(queue.holder)
      queue.holder = undefined
    }
    for (const { wake } of removed) wake?.()
    this.#ticketCount -= removed.length
    return removed.length
  }

  /** Removes expired tickets, and grants a free lock to the first waiter. */
  #advance(key: SessionKey, queue: Queue): void {
    const { clock } = this.#context
    const { limits } = this.#context.settings
    const now = clock.monotonic()
    const isStale = ({ renewedAt }: Ticket, ttlMs = LOCK_TICKET_TTL_MS) => now >= renewedAt + ttlMs
    // A stalled holder keeps its lock for longer, unless others are waiting or tickets are running short.
    const isContended = queue.waiting.some((other) => !isStale(other)) || this.#ticketCount > limits.maxTurns / 2
    this.#expiredCount += this.#removeTickets(queue, (other) =>
      isStale(other, other === queue.holder && !isContended ? LOCK_MAX_MS : LOCK_TICKET_TTL_MS),
    )
    if (queue.holder === undefined && now >= this.#graceUntil) {
      queue.holder = queue.waiting.shift()
      queue.holder?.wake?.()
    }
    // Remember a destroyed session for a while, because a request that read it earlier may still ask for its lock.
    const isRemembered =
      now < (queue.destroyedAt ?? -Infinity) + LOCK_TICKET_TTL_MS && this.#queues.size <= limits.maxTurns
    if (queue.holder === undefined && queue.waiting.length === 0 && !isRemembered) this.#queues.delete(key)
  }

  /** Periodically cleans up the queues that nobody polls any more. */
  #sweep(): void {
    const now = this.#context.clock.monotonic()
    if (now < this.#sweptAt + LOCK_TICKET_TTL_MS) return
    this.#sweptAt = now
    for (const [key, queue] of this.#queues) this.#advance(key, queue)
  }
}
