/** A database connection that opens on demand, reconnects with backoff, and retries calls until their timeout. */
import {
  blameClockOf,
  type Clock,
  isSojournError,
  messageOf,
  type Random,
  SojournError,
  sleep,
} from '@sojourn/core/internal'
import { Backoff, withLookupDelay } from '@sojourn/net'
import type { DatabaseHost } from './address.js'
import { TIMED_OUT, withTimeout } from './deadline.js'
import { isTransientFailure } from './failure.js'
import type { EngineSettings } from './options.js'

/** How long each step of closing waits for a database. Without an answer, the leases simply expire. */
export const CLOSE_TIMEOUT_MS = 3_000

/** One open connection of a driver. Not to be confused with a user's session. */
export interface DatabaseSession {
  readonly isOpen: boolean
  /** Closes the connection after all pending statements have completed. */
  end(): Promise<void>
  /** Closes the connection at once. Pending statements fail, but the database may still execute them. */
  abort(): void
}

/** The settings of one {@link DatabaseSession}. Its location has the current credentials. */
export interface DriverOptions<Driver, Location> {
  readonly driver: Driver
  readonly location: Location
  readonly limits: EngineSettings
  readonly clock: Clock
}

export interface ReconnectOptions<Session extends DatabaseSession> {
  readonly limits: EngineSettings
  readonly clock: Clock
  readonly random: Random
  /** Names the database in error messages, such as `PostgreSQL at db.example.net`. */
  readonly name: string
  readonly hosts: readonly DatabaseHost[]
  readonly open: () => Promise<Session>
  /** Returns true for a transient error, after which the call is retried, on a new connection if necessary. */
  readonly isTransient?: (error: unknown) => boolean
}

/** @param isRetry true if an earlier attempt was sent, and so may have been executed */
export type DatabaseCall<Session, T> = (session: Session, isRetry: boolean) => Promise<T>

export class ReconnectingConnection<Session extends DatabaseSession> {
  readonly #options: ReconnectOptions<Session>
  readonly #backoff: Backoff
  #session: Session | undefined
  #connecting: Promise<Session> | undefined
  #pendingCalls = 0
  #isClosed = false

  constructor(options: ReconnectOptions<Session>) {
    this.#options = { ...options, clock: blameClockOf(options.clock) }
    const { random, limits } = options
    this.#backoff = new Backoff({ random, minMs: limits.minBackoffMs, maxMs: limits.maxBackoffMs, leastShare: 0.5 })
  }

  get session(): Session | undefined {
    return this.#session?.isOpen ? this.#session : undefined
  }

  /**
   * Runs `call` on an open connection, and retries it after a transient error. The call must therefore be idempotent,
   * even if an earlier attempt is executed after it was reported as failed.
   * @throws OVERLOADED; STORE_FAILED if there is no answer in time; the error of the call
   */
  async run<T>(call: DatabaseCall<Session, T>, timeoutMs = this.#options.limits.timeoutMs): Promise<T> {
    const { clock, limits, name } = this.#options
    if (this.#pendingCalls >= limits.maxWaiting)
      throw new SojournError('OVERLOADED', `${limits.maxWaiting} statements wait for ${name} (maxWaiting)`, {
        limit: limits.maxWaiting,
      })
    this.#pendingCalls++
    try {
      return await this.#runWithRetries(call, clock.monotonic() + timeoutMs, timeoutMs)
    } finally {
      this.#pendingCalls--
    }
  }

  async #runWithRetries<T>(call: DatabaseCall<Session, T>, deadline: number, timeoutMs: number): Promise<T> {
    const { clock, name, hosts, isTransient = isTransientFailure } = this.#options
    let lastError: unknown
    let wasSent = false
    let hasUnansweredAttempt = false
    for (let remainingMs = timeoutMs; remainingMs > 0; remainingMs = deadline - clock.monotonic())
      try {
        const session = this.session ?? (await withTimeout(clock, remainingMs, this.#connectOnce()))
        if (session === TIMED_OUT) break
        const pendingResult = call(session, wasSent)
        wasSent = true
        const result = await withTimeout(clock, deadline - clock.monotonic(), pendingResult)
        if (result !== TIMED_OUT) {
          this.#backoff.reset()
          return result
        }
        // Responses arrive in order, so those of all later statements would be late too.
        session.abort()
        break
      } catch (error) {
        if (this.#isClosed || !isTransient(error)) throw hasUnansweredAttempt ? withMayHaveApplied(error) : error
        hasUnansweredAttempt = wasSent
        lastError = error
      }
    const reason = lastError instanceof SojournError ? ` (${messageOf(lastError)})` : ''
    const message = `${name} did not answer within ${timeoutMs} ms${reason}`
    const dialedNames = wasSent && lastError === undefined ? [] : hosts.map(({ host }) => host)
    throw new SojournError('STORE_FAILED', withLookupDelay(message, dialedNames), {
      cause: lastError,
      reason: 'unanswered',
      ...(wasSent && { mayHaveApplied: true }),
    })
  }

  /** Opens the next connection. Concurrent callers share one attempt. */
  #connectOnce(): Promise<Session> {
    this.#connecting ??= this.#connect().finally(() => {
      this.#connecting = undefined
    })
    return this.#connecting
  }

  async #connect(): Promise<Session> {
    const { clock, name, open } = this.#options
    const closedError = () => new SojournError('STORE_FAILED', `the connection to ${name} is closed`)
    if (!this.#backoff.isFresh) await sleep(clock, this.#backoff.next(), true)
    if (this.#isClosed) throw closedError()
    // Count this attempt, so that the next one waits unless a call succeeds in between.
    this.#backoff.skip()
    const session = await open()
    if (this.#isClosed) {
      session.abort()
      throw closedError()
    }
    this.#session = session
    return session
  }

  /** Closes the connection. Calls that get no response within {@link CLOSE_TIMEOUT_MS} fail. */
  async close(): Promise<void> {
    this.#isClosed = true
    const session = this.#session
    if (!session?.isOpen) return
    const { clock, limits } = this.#options
    if ((await withTimeout(clock, Math.min(limits.timeoutMs, CLOSE_TIMEOUT_MS), session.end())) === TIMED_OUT)
      session.abort()
  }
}

/** Sets `mayHaveApplied` on the error of a call that the database may have executed. */
export const withMayHaveApplied = (error: unknown): unknown =>
  isSojournError(error, 'STORE_FAILED')
    ? new SojournError('STORE_FAILED', messageOf(error), { cause: error.cause, mayHaveApplied: true })
    : error
