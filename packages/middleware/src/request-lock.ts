/**
 * One request's turn at its session (ADR 50).
 *
 * A request can lose its turn: it is aborted, it streams, or its process stalls. So a write first makes sure of the
 * turn. If another request may have had it meanwhile, the write is made only if the session's data is unchanged.
 */
import type { IncomingMessage } from 'node:http'
import {
  type Clock,
  DESTROYED,
  GRANTED,
  LOCK_GRACE_MS,
  LOCK_MAX_MS,
  LOCK_TICKET_TTL_MS,
  type MaybePromise,
  OpenWork,
  type Random,
  REASSERTED,
  refuseOption,
  type SessionKey,
  SojournError,
  Task,
  type TurnOptions,
} from '@sojourn/core/internal'
import type { SessionCalls } from './sessions.js'
import { type Waiter, WaitingLine } from './waiting-line.js'

/** How often a holder renews its lease, and the longest wait of one call. Several fit into {@link LOCK_GRACE_MS}. */
const RENEW_MS = 250
/** So long after a confirmation, no other request can have the turn, even if the shard has moved. */
const CERTAIN_MS = LOCK_GRACE_MS / 2
const TICKET_BYTES = 16

export interface RequestLockSettings {
  readonly clock: Clock
  readonly random: Random
  /** The longest wait, in milliseconds. */
  readonly lockTimeout: number
}

/** A request of Node.js or of the Fetch standard. */
type TurnRequest = Partial<IncomingMessage> & { readonly signal?: AbortSignal }

/** @example isAborted(request) // true if the browser has gone */
export const isAborted = ({ socket, signal }: TurnRequest): boolean =>
  (socket ? socket.destroyed : signal?.aborted) === true

/** At an abort, Node.js discards a body that nobody has read. The handler would hang, or run without it. */
const hasLostBody = ({ readableAborted, headers }: TurnRequest): boolean =>
  readableAborted === true && (Number(headers?.['content-length']) > 0 || headers?.['transfer-encoding'] !== undefined)

/** The time between taking a turn and leaving it. */
interface Held {
  readonly ticket: string
  readonly renewals: Task
  /** When the last confirmed call was sent, monotonic. */
  confirmedAt: number
  /** The end of its renewals, monotonic. */
  readonly renewsUntil: number
}

export class RequestLock {
  readonly handle: SessionKey
  readonly #sessions: SessionCalls
  readonly #settings: RequestLockSettings
  readonly #request: TurnRequest
  readonly #hasAnswered: () => boolean
  readonly #writes = new OpenWork()
  readonly #sections = new OpenWork()
  #held: Held | undefined
  #leaving: Promise<void> | undefined
  /** True if another request may have had the turn since this one took it. */
  #hasGap = false
  #isPassed = false
  #hasRefused = false
  #isDestroyed = false

  /**
   * @param hasAnswered returns true once the headers have left, if that can happen before the save
   * @throws INVALID_OPTION
   */
  constructor(
    sessions: SessionCalls,
    handle: SessionKey,
    settings: RequestLockSettings,
    request: object,
    hasAnswered = () => false,
  ) {
    if (sessions.turn === undefined) refuseOption('lock', 'needs a region or a client of this version as `sessions`')
    this.handle = handle
    this.#sessions = sessions
    this.#settings = settings
    this.#request = request
    this.#hasAnswered = hasAnswered
  }

  /**
   * Waits for the turn, and returns the result of `read`.
   * @throws LOCK_TIMEOUT; LOCK_LOST if an abort discards the body of the request meanwhile; the errors of the sessions
   */
  async take<T>(read: () => MaybePromise<T>): Promise<T> {
    await this.#wait(() => hasLostBody(this.#request))
    try {
      return await read()
    } catch (error) {
      void this.leave()
      throw error
    }
  }

  /**
   * For a request whose session is gone in its turn. True if it may go on with the data from its arrival, as the second
   * click on a login must. False behind `destroy`: the second click on "pay, then log out" must not pay again.
   */
  async mayUseFirstRead(): Promise<boolean> {
    if (!this.#held) return false
    await this.#keep(this.#held).catch(() => this.destroyed())
    return !this.#isDestroyed
  }

  /** Tells the requests that wait that this one has destroyed the session. */
  destroyed(): void {
    this.#isDestroyed = true
  }

  async #wait(isPointless = () => false): Promise<void> {
    const { clock, random, lockTimeout } = this.#settings
    const ticket = Buffer.from(random.bytes(TICKET_BYTES)).toString('hex')
    const until = clock.monotonic() + lockTimeout
    const longestMs = Math.min(RENEW_MS, (this.#sessions.answersWithinMs ?? Number.POSITIVE_INFINITY) / 2)
    const waiter: Waiter = {}
    const line = WaitingLine.join(this.#sessions, this.handle, waiter)
    try {
      for (;;) {
        const sentAt = clock.monotonic()
        if (sentAt >= until) throw timedOut(lockTimeout)
        // The first call returns at once, so that the place survives a takeover.
        const pollMs = line.first === waiter ? Math.ceil(Math.min(longestMs, until - sentAt)) : 0
        const place = await this.#ask({ step: 'take', ticket, place: waiter.position, pollMs })
        if (isPointless()) throw new SojournError('LOCK_LOST', 'the request was aborted before its body was read')
        if (place === GRANTED) return this.#hold(ticket, sentAt)
        waiter.position = place
        if (line.first !== waiter) await line.rest(waiter, clock, RENEW_MS)
      }
    } catch (error) {
      void this.#giveBack(ticket)
      throw error
    } finally {
      line.leave(waiter)
    }
  }

  async #ask(options: TurnOptions): Promise<number> {
    return this.#sessions.turn!(this.handle, options)
  }

  /** If the call fails, the lease ends the turn. */
  async #giveBack(ticket: string): Promise<void> {
    await this.#ask({ step: 'leave', ticket, place: this.#isDestroyed ? DESTROYED : undefined }).catch(() => {})
  }

  #hold(ticket: string, confirmedAt: number): void {
    const { clock } = this.#settings
    const renewsUntil = clock.monotonic() + LOCK_MAX_MS - LOCK_TICKET_TTL_MS
    this.#held = { ticket, renewals: new Task(clock), confirmedAt, renewsUntil }
    this.#renew(this.#held)
  }

  /**
   * Renews the lease while the browser waits for the headers. The handler of an aborted request keeps running, as after
   * a double click, and has the rest of the lease to finish.
   */
  #renew(held: Held): void {
    const { renewals, renewsUntil } = held
    renewals.every(RENEW_MS, () => {
      const isAwaited = this.#sections.isBusy || (!isAborted(this.#request) && !this.#hasAnswered())
      if (!this.#writes.isBusy && !(isAwaited && this.#settings.clock.monotonic() < renewsUntil)) renewals.cancel()
      // The next renewal, or the write, finds out if a failure has cost the turn.
      else if (!renewals.isBusy) renewals.track(this.#keep(held)).catch(() => {})
    })
  }

  async #keep(held: Held): Promise<void> {
    const { clock } = this.#settings
    const sentAt = clock.monotonic()
    const answer = await this.#ask({ step: 'keep', ticket: held.ticket, place: REASSERTED })
    if (held !== this.#held) return
    if (answer === DESTROYED) this.#isDestroyed = true
    else if (answer !== GRANTED && answer !== REASSERTED) return this.#forget(held)
    // The shard may have had another owner in between, which gave the turn away.
    if (answer === REASSERTED && clock.monotonic() - held.confirmedAt >= LOCK_GRACE_MS) this.#hasGap = true
    held.confirmedAt = Math.max(held.confirmedAt, sentAt)
  }

  #forget({ renewals }: Held): void {
    void renewals.close()
    this.#held = undefined
    this.#hasGap = true
  }

  /**
   * Makes a write in this turn, or in a new one if it is lost. Call it for one write at a time.
   * @param isUnchanged returns true if the stored data is that on which the write builds
   * @throws LOCK_LOST, LOCK_TIMEOUT
   */
  write(isUnchanged: () => MaybePromise<boolean>, write: () => MaybePromise<void>): MaybePromise<void> {
    return this.#isPassed ? write() : this.#writes.track(this.#write(isUnchanged, write))
  }

  async #write(isUnchanged: () => MaybePromise<boolean>, write: () => MaybePromise<void>): Promise<void> {
    const isOver = !(await this.isHeld())
    if (isOver) await this.#wait()
    try {
      this.#hasRefused = this.#hasGap && !(await isUnchanged())
      if (this.#hasRefused) throw lost()
      await write()
    } finally {
      if (isOver) await this.#release()
    }
  }

  /** Makes sure of the turn, and resumes its renewals. */
  async isHeld(): Promise<boolean> {
    const held = this.#held
    if (held && !held.renewals.timer) this.#renew(held)
    if (held && this.#settings.clock.monotonic() - held.confirmedAt >= CERTAIN_MS) await this.#keep(held)
    return this.#held !== undefined
  }

  /** Runs a call of `withLock`, during which no abort, save or response ends the turn. */
  during<T>(section: () => Promise<T>): Promise<T> {
    this.#sections.enter()
    return section().finally(() => this.#sections.leave())
  }

  /** Passes the turn on, after a running write or section. Never fails. */
  async leave(): Promise<void> {
    while (this.#writes.isBusy || this.#sections.isBusy) await (this.#writes.idle() ?? this.#sections.idle())
    await this.#release()
  }

  /** Leaves the turn because the app has saved. Later writes merge, like those of an exempt request. */
  pass(): void {
    if (this.#sections.isBusy) return
    this.#isPassed ||= this.#held !== undefined
    void this.leave()
  }

  /**
   * Lets the save at the end of a stream merge if the turn is lost, because no handler could repeat that save. A write
   * that was refused stays refused.
   */
  outlast(): void {
    this.#isPassed ||= !this.#hasRefused && !this.#sections.isBusy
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
    'this request had lost its turn, and the session has changed since it was read. Nothing was saved',
  )
