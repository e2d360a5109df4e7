/**
 * Per-session locks, kept in memory by the owner of the shard (ADR 50). Each request for a lock is a *ticket*.
 *
 * Callers poll, and each poll renews their ticket, so the ticket of a dead caller simply expires. Callers also remember
 * their position in the queue, so the next owner of the shard can rebuild each queue in the same order.
 */
import {
  type Clock,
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
import type { Runtime } from '../runtime.js'

/** The result of `keep` for a ticket that does not hold the lock. */
const LOST = 1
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

export interface SessionLocksOptions {
  readonly clock: Clock
  readonly limits: Pick<Limits, 'maxTurns' | 'maxTurnsPerSession'>
  /** True if a previous owner may have granted locks. */
  readonly hadSessions: boolean
}

export class SessionLocks {
  readonly #options: SessionLocksOptions
  readonly #queues = new Map<SessionKey, Queue>()
  /** Until this monotonic time, only holders from the previous owner can get a lock. */
  readonly #graceUntil: number
  #size = 0
  #lastPosition = 0
  #sweptAt: number
  #refused = 0
  #expired = 0

  constructor(options: SessionLocksOptions) {
    this.#options = options
    this.#sweptAt = options.clock.monotonic()
    this.#graceUntil = this.#sweptAt + (options.hadSessions ? LOCK_GRACE_MS : 0)
  }

  static of({ settings, store }: Runtime): SessionLocks {
    return new SessionLocks({
      clock: settings.ports.clock,
      limits: settings.limits,
      hadSessions: store.counts.sessions > 0,
    })
  }

  get status() {
    this.#sweep()
    let held = 0
    for (const { holder } of this.#queues.values()) if (holder) held++
    return { held, waiting: this.#size - held, refused: this.#refused, expired: this.#expired }
  }

  /** Handles one step of the lock protocol: waiting for the lock, keeping it, or releasing it. See `TurnCalls`. */
  async ask(key: SessionKey, { step, ticket: name, place, pollMs }: TurnOptions): Promise<number> {
    const { clock } = this.#options
    const queue: Queue = this.#queues.get(key) ?? { holder: undefined, waiting: [] }
    const known = queue.holder?.name === name ? queue.holder : queue.waiting.find((each) => each.name === name)
    const now = clock.monotonic()
    if (known) known.renewedAt = now
    this.#sweep()
    if (step === 'leave') {
      if (place === DESTROYED) queue.destroyedAt = now
      this.#drop(queue, (each) => each === known)
      this.#advance(key, queue)
      return GRANTED
    }
    if (step === 'keep') {
      if (!queue.holder && !known && now < this.#graceUntil) queue.holder = this.#admit(key, queue, name, place)
      if (queue.holder?.name !== name) return LOST
      if (queue.destroyedAt !== undefined && place === REASSERTED) return DESTROYED
      return queue.holder.position === REASSERTED ? REASSERTED : GRANTED
    }
    const ticket = known ?? this.#enqueue(queue, this.#admit(key, queue, name, place))
    this.#advance(key, queue)
    if (queue.holder !== ticket && pollMs) {
      const { over, end, timer } = pause(clock, Math.min(pollMs, this.#nextHandoverAt(queue) - now))
      timer.hold()
      ticket.wake = end
      await over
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

  /** Creates a ticket. @throws OVERLOADED */
  #admit(key: SessionKey, queue: Queue, name: string, place: number | undefined): Ticket {
    const { clock, limits } = this.#options
    if (this.#size >= limits.maxTurns) this.#overloaded('maxTurns', 'requests hold or await a lock')
    if (queue.waiting.length >= limits.maxTurnsPerSession)
      this.#overloaded('maxTurnsPerSession', 'requests of this session wait for its lock')
    this.#size++
    this.#queues.set(key, queue)
    this.#lastPosition = Math.max(this.#lastPosition + 1, Math.floor(clock.now() * POSITIONS_PER_MS))
    return { name, position: place ?? this.#lastPosition, renewedAt: clock.monotonic() }
  }

  #overloaded(option: keyof SessionLocksOptions['limits'], what: string): never {
    const limit = this.#options.limits[option]
    this.#refused++
    throw new SojournError('OVERLOADED', `${limit} ${what} (limits.${option})`, { limit })
  }

  #enqueue({ waiting }: Queue, ticket: Ticket): Ticket {
    waiting.splice(waiting.findLastIndex(({ position }) => position <= ticket.position) + 1, 0, ticket)
    return ticket
  }

  /** Removes the matching tickets, and returns their number. */
  #drop(queue: Queue, isGone: (ticket: Ticket) => boolean): number {
    const gone = queue.waiting.filter(isGone)
    if (gone.length > 0) queue.waiting = queue.waiting.filter((each) => !isGone(each))
    if (queue.holder && isGone(queue.holder)) {
      gone.push(queue.holder)
      queue.holder = undefined
    }
    for (const { wake } of gone) wake?.()
    this.#size -= gone.length
    return gone.length
  }

  /** Removes expired tickets, and grants a free lock to the first waiter. */
  #advance(key: SessionKey, queue: Queue): void {
    const { clock, limits } = this.#options
    const now = clock.monotonic()
    const isStale = ({ renewedAt }: Ticket, ms = LOCK_TICKET_TTL_MS) => now >= renewedAt + ms
    // A stalled holder keeps its lock for longer, unless others are waiting or tickets are running short.
    const isContended = queue.waiting.some((each) => !isStale(each)) || this.#size > limits.maxTurns / 2
    this.#expired += this.#drop(queue, (each) =>
      isStale(each, each === queue.holder && !isContended ? LOCK_MAX_MS : LOCK_TICKET_TTL_MS),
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
    const now = this.#options.clock.monotonic()
    if (now < this.#sweptAt + LOCK_TICKET_TTL_MS) return
    this.#sweptAt = now
    for (const [key, queue] of this.#queues) this.#advance(key, queue)
  }
}
