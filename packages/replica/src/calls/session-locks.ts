/**
 * Keeps the queues of requests that take turns, in memory (ADR 50).
 *
 * Callers ask again and again, which renews their lease, so a dead caller needs no other detection. They also remember
 * their place, so the next owner of the shard can rebuild each queue in its order.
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

/** The answer to `keep` for a ticket that does not have the turn. */
const LOST = 1
/** Places are microseconds since the epoch, so those of the next owner come later. */
const PLACES_PER_MS = 1_000

interface Ticket {
  readonly name: string
  /** {@link REASSERTED} for a holder that came from a previous owner. */
  readonly position: number
  /** Monotonic. */
  heardAt: number
  /** Answers its waiting call. */
  wake?: () => void
}

interface Queue {
  holder: Ticket | undefined
  /** By place. */
  waiting: Ticket[]
  /** When a holder said that it has destroyed the session, monotonic. */
  destroyedAt?: number
}

export interface SessionLocksOptions {
  readonly clock: Clock
  readonly limits: Pick<Limits, 'maxTurns' | 'maxTurnsPerSession'>
  /** True if a previous owner may have granted turns. */
  readonly hadSessions: boolean
}

export class SessionLocks {
  readonly #options: SessionLocksOptions
  readonly #queues = new Map<SessionKey, Queue>()
  /** Until then, only previous holders get a turn. Monotonic. */
  readonly #claimsUntil: number
  #size = 0
  #lastPlace = 0
  #sweptAt: number
  #refused = 0
  #expired = 0

  constructor(options: SessionLocksOptions) {
    this.#options = options
    this.#sweptAt = options.clock.monotonic()
    this.#claimsUntil = this.#sweptAt + (options.hadSessions ? LOCK_GRACE_MS : 0)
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

  /** See `TurnCalls`. */
  async ask(key: SessionKey, { step, ticket: name, place, pollMs }: TurnOptions): Promise<number> {
    const { clock } = this.#options
    const queue: Queue = this.#queues.get(key) ?? { holder: undefined, waiting: [] }
    const known = queue.holder?.name === name ? queue.holder : queue.waiting.find((each) => each.name === name)
    const now = clock.monotonic()
    if (known) known.heardAt = now
    this.#sweep()
    if (step === 'leave') {
      if (place === DESTROYED) queue.destroyedAt = now
      this.#drop(queue, (each) => each === known)
      this.#advance(key, queue)
      return GRANTED
    }
    if (step === 'keep') {
      if (!queue.holder && !known && now < this.#claimsUntil) queue.holder = this.#admit(key, queue, name, place)
      if (queue.holder?.name !== name) return LOST
      if (queue.destroyedAt !== undefined && place === REASSERTED) return DESTROYED
      return queue.holder.position === REASSERTED ? REASSERTED : GRANTED
    }
    const ticket = known ?? this.#enqueue(queue, this.#admit(key, queue, name, place))
    this.#advance(key, queue)
    if (queue.holder !== ticket && pollMs) {
      const { over, end, timer } = pause(clock, Math.min(pollMs, this.#nextChance(queue) - now))
      timer.hold()
      ticket.wake = end
      await over
      if (this.#queues.get(key) === queue) this.#advance(key, queue)
    }
    return queue.holder === ticket ? GRANTED : ticket.position
  }

  /** Answers all waiting calls, which would delay the hand-over of the shard. */
  wake(): void {
    for (const { waiting } of this.#queues.values()) for (const { wake } of waiting) wake?.()
  }

  /** When the turn passes on if nobody calls, monotonic. */
  #nextChance({ holder }: Queue): number {
    return holder ? holder.heardAt + LOCK_TICKET_TTL_MS : this.#claimsUntil
  }

  /** @throws OVERLOADED */
  #admit(key: SessionKey, queue: Queue, name: string, place: number | undefined): Ticket {
    const { clock, limits } = this.#options
    if (this.#size >= limits.maxTurns) this.#overloaded('maxTurns', 'requests have or await a turn')
    if (queue.waiting.length >= limits.maxTurnsPerSession)
      this.#overloaded('maxTurnsPerSession', 'requests of this session wait for their turn')
    this.#size++
    this.#queues.set(key, queue)
    this.#lastPlace = Math.max(this.#lastPlace + 1, Math.floor(clock.now() * PLACES_PER_MS))
    return { name, position: place ?? this.#lastPlace, heardAt: clock.monotonic() }
  }

  #overloaded(option: keyof SessionLocksOptions['limits'], what: string): never {
    const limit = this.#options.limits[option]
    this.#refused++
    throw new SojournError('OVERLOADED', `${limit} ${what} (limits.${option})`, { limit })
  }

  #enqueue({ waiting }: Queue, ticket: Ticket): Ticket {
    waiting.splice(waiting.findLastIndex(({ position: place }) => place <= ticket.position) + 1, 0, ticket)
    return ticket
  }

  /** Returns the number of tickets that it removed. */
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

  /** Removes silent tickets, and passes a free turn on. */
  #advance(key: SessionKey, queue: Queue): void {
    const { clock, limits } = this.#options
    const now = clock.monotonic()
    const isSilent = ({ heardAt }: Ticket, ms = LOCK_TICKET_TTL_MS) => now >= heardAt + ms
    // A holder that has only stalled keeps its turn, unless somebody needs the turn or its memory.
    const isWanted = queue.waiting.some((each) => !isSilent(each)) || this.#size > limits.maxTurns / 2
    this.#expired += this.#drop(queue, (each) =>
      isSilent(each, each === queue.holder && !isWanted ? LOCK_MAX_MS : LOCK_TICKET_TTL_MS),
    )
    if (queue.holder === undefined && now >= this.#claimsUntil) {
      queue.holder = queue.waiting.shift()
      queue.holder?.wake?.()
    }
    // A request that has read the session before its end may still be on its way to the queue.
    const isRemembered =
      now < (queue.destroyedAt ?? -Infinity) + LOCK_TICKET_TTL_MS && this.#queues.size <= limits.maxTurns
    if (queue.holder === undefined && queue.waiting.length === 0 && !isRemembered) this.#queues.delete(key)
  }

  /** Forgets the queues that nobody asks about. */
  #sweep(): void {
    const now = this.#options.clock.monotonic()
    if (now < this.#sweptAt + LOCK_TICKET_TTL_MS) return
    this.#sweptAt = now
    for (const [key, queue] of this.#queues) this.#advance(key, queue)
  }
}
