/**
 * One request's turn at its session (ADR 50).
 *
 * A turn can end before the request does: it is aborted, it streams, or its process stalls. So a write first makes sure
 * of the turn. After any gap, it is made only if the session's data is still what the request has read.
 */
import {
  andThen,
  type Clock,
  GRANTED,
  type MaybePromise,
  OpenWork,
  type Random,
  refuseOption,
  type SessionKey,
  SojournError,
  Task,
  TURN_CLAIM_MS,
  type TurnOptions,
} from '@sojourn/core/internal'
import type { Sessions } from './sessions.js'

/** How often a holder renews its lease, and the longest wait of one call. Several fit into {@link TURN_CLAIM_MS}. */
const RENEW_MS = 250
/** So long after a confirmation, no other request can have the turn, even if the shard has moved. */
const CERTAIN_MS = TURN_CLAIM_MS / 2
/** An aborted handler keeps running, as after a double click, and gets this long to finish. */
const LINGER_MS = 3_000
/** A handler that never answers does not block its session for longer. */
const MAX_HELD_MS = 60_000
const TICKET_BYTES = 16

export interface TurnSettings {
  readonly clock: Clock
  readonly random: Random
  /** The longest wait, in milliseconds. */
  readonly lockTimeout: number
}

/** Returns true if the browser no longer waits for the handler: it has gone, or has its headers. */
export type IsLeft = () => boolean

/** Works for requests of Node.js and of the Fetch standard. */
export const isAborted = (request: object): boolean => {
  const { socket, signal } = request as { readonly socket?: { destroyed?: boolean }; readonly signal?: AbortSignal }
  return (socket ? socket.destroyed : signal?.aborted) === true
}

/** The time between taking a turn and leaving it. */
interface Held {
  readonly ticket: string
  readonly renewals: Task
  /** When the last confirmed call was sent, monotonic. */
  confirmedAt: number
  /** When it ends by itself, monotonic. */
  endsAt: number
}

export class Turn {
  readonly handle: SessionKey
  readonly #sessions: Sessions
  readonly #settings: TurnSettings
  readonly #isLeft: IsLeft
  readonly #writes = new OpenWork()
  #held: Held | undefined
  #leaving: Promise<void> | undefined
  /** True if another request may have had the turn since this one took it. */
  #hasGap = false

  /** @throws INVALID_OPTION */
  constructor(sessions: Sessions, handle: SessionKey, settings: TurnSettings, isLeft: IsLeft) {
    if (sessions.turn === undefined) refuseOption('lock', 'needs a region or a client of this version as `sessions`')
    this.handle = handle
    this.#sessions = sessions
    this.#settings = settings
    this.#isLeft = isLeft
  }

  /**
   * Waits for the turn, and returns the result of `read`.
   * @throws LOCK_TIMEOUT; LOCK_LOST if the request is aborted meanwhile; the errors of the sessions
   */
  async take<T>(read: () => MaybePromise<T>): Promise<T> {
    await this.#wait(this.#isLeft)
    try {
      return await read()
    } catch (error) {
      void this.leave()
      throw error
    }
  }

  async #wait(isLeft: IsLeft): Promise<void> {
    const { clock, random, lockTimeout } = this.#settings
    const ticket = Buffer.from(random.bytes(TICKET_BYTES)).toString('hex')
    const until = clock.monotonic() + lockTimeout
    const longestMs = Math.min(RENEW_MS, (this.#sessions.answersWithinMs ?? Number.POSITIVE_INFINITY) / 2)
    try {
      // The first call returns at once, so that the place survives a takeover.
      for (let place: number | undefined; ; ) {
        const sentAt = clock.monotonic()
        if (sentAt >= until) throw timedOut(lockTimeout)
        const pollMs = place === undefined ? 0 : Math.ceil(Math.min(longestMs, until - sentAt))
        place = await this.#ask({ step: 'take', ticket, place, pollMs })
        if (isLeft()) throw new SojournError('LOCK_LOST', 'the request was aborted while it waited for its turn')
        if (place === GRANTED) return this.#hold(ticket, sentAt)
      }
    } catch (error) {
      void this.#giveBack(ticket)
      throw error
    }
  }

  async #ask(options: TurnOptions): Promise<number> {
    return this.#sessions.turn!(this.handle, options)
  }

  /** If the call fails, the lease ends the turn. */
  async #giveBack(ticket: string): Promise<void> {
    await this.#ask({ step: 'leave', ticket }).catch(() => {})
  }

  #hold(ticket: string, confirmedAt: number): void {
    const { clock } = this.#settings
    const held = { ticket, renewals: new Task(clock), confirmedAt, endsAt: clock.monotonic() + MAX_HELD_MS }
    this.#held = held
    held.renewals.every(RENEW_MS, () => {
      const now = clock.monotonic()
      if (this.#isLeft()) held.endsAt = Math.min(held.endsAt, now + LINGER_MS)
      if (now >= held.endsAt && !this.#writes.isBusy) void this.leave()
      // A failure shows as a gap.
      else if (!held.renewals.isBusy) held.renewals.track(this.#keep(held)).catch(() => {})
    })
  }

  async #keep(held: Held): Promise<void> {
    const { clock } = this.#settings
    const sentAt = clock.monotonic()
    const isKept = (await this.#ask({ step: 'keep', ticket: held.ticket })) === GRANTED
    if (held !== this.#held) return
    if (!isKept) return this.#forget(held)
    // The shard may have moved twice.
    if (clock.monotonic() - held.confirmedAt >= TURN_CLAIM_MS) this.#hasGap = true
    held.confirmedAt = Math.max(held.confirmedAt, sentAt)
  }

  #forget({ renewals }: Held): void {
    void renewals.close()
    this.#held = undefined
    this.#hasGap = true
  }

  /**
   * Makes a write in this turn, or in a new one if it is over. Call it for one write at a time.
   * @param isUnchanged returns true if the stored data is that on which the write builds
   * @throws LOCK_LOST, LOCK_TIMEOUT
   */
  write(isUnchanged: () => MaybePromise<boolean>, write: () => MaybePromise<void>): Promise<void> {
    return this.#writes.track(this.#write(isUnchanged, write))
  }

  async #write(isUnchanged: () => MaybePromise<boolean>, write: () => MaybePromise<void>): Promise<void> {
    const held = this.#held
    if (held && this.#settings.clock.monotonic() - held.confirmedAt >= CERTAIN_MS) await this.#keep(held)
    const isOver = this.#held === undefined
    if (isOver) await this.#wait(() => false)
    try {
      if (this.#hasGap && !(await isUnchanged())) throw lost()
      await write()
    } finally {
      if (isOver) await this.#release()
    }
  }

  /** Passes the turn on, after a running write. Never fails. */
  async leave(): Promise<void> {
    await andThen(this.#writes.idle(), () => this.#release())
  }

  #release(): MaybePromise<void> {
    const held = this.#held
    if (held) {
      this.#forget(held)
      this.#leaving = this.#giveBack(held.ticket)
    }
    return this.#leaving
  }
}

const timedOut = (limit: number): SojournError =>
  new SojournError(
    'LOCK_TIMEOUT',
    `earlier requests of this session kept its lock for ${limit} ms. Exempt slow requests from the lock, and those that the app sends to itself, or raise the lock's timeout`,
    { limit },
  )

const lost = (): SojournError =>
  new SojournError(
    'LOCK_LOST',
    'the turn of this request was over, and the session has changed since it was read. Nothing was saved',
  )
