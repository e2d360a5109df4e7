/** A connection to a database that is opened when it is needed, and opened again after it was lost. */
import { type Clock, isSojournError, messageOf, type Random, SojournError } from '@sojourn/core/internal'
import { Backoff } from '@sojourn/net'
import { LATE, pause, within } from './deadline.js'

/** An open connection. */
export interface DatabaseSession {
  /** False if the connection was lost or closed. */
  readonly isOpen: boolean
  /** Closes the connection after the answers of the statements that were sent. */
  end(): Promise<void>
  /** Closes the connection now. Statements without an answer fail, and may still be executed. */
  abort(): void
}

/** Bounds of a connection. */
export interface LineLimits {
  /** The longest time for a call, with all reconnections. Milliseconds. */
  readonly timeoutMs: number
  /** The longest delay before the second attempt to connect. It doubles with each further one. Milliseconds. */
  readonly minBackoffMs: number
  /** The longest delay between two attempts to connect. Milliseconds. */
  readonly maxBackoffMs: number
  /** Calls that wait for an answer. Further ones are refused with OVERLOADED. */
  readonly maxWaiting: number
}

export interface LineOptions<S extends DatabaseSession> {
  readonly limits: LineLimits
  readonly clock: Clock
  readonly random: Random
  /** The database, for messages: `PostgreSQL at db.example.net`. */
  readonly name: string
  readonly open: () => Promise<S>
  /** True for errors after which the same call can succeed, over a new connection if this one is closed. */
  readonly isPassing: (error: unknown) => boolean
}

/** @param isRepeat true if an earlier attempt may have been executed */
export type DatabaseCall<S, T> = (session: S, isRepeat: boolean) => Promise<T>

export class ReconnectingConnection<S extends DatabaseSession> {
  readonly #options: LineOptions<S>
  readonly #backoff: Backoff
  #session: S | undefined
  #opening: Promise<S> | undefined
  #waiting = 0
  #isClosed = false

  constructor(options: LineOptions<S>) {
    this.#options = options
    const { random, limits } = options
    this.#backoff = new Backoff({ random, minMs: limits.minBackoffMs, maxMs: limits.maxBackoffMs, leastShare: 0.5 })
  }

  /** Undefined unless it is connected. */
  get session(): S | undefined {
    return this.#session?.isOpen ? this.#session : undefined
  }

  /**
   * Calls with an open connection, and again after a passing error. So a call must have the same effect if it is
   * executed several times, or once more after it has failed.
   * @throws OVERLOADED; STORE_FAILED if there is no answer in time; the error of the call
   */
  async run<T>(call: DatabaseCall<S, T>, timeoutMs = this.#options.limits.timeoutMs): Promise<T> {
    const { clock, limits, name } = this.#options
    if (this.#waiting >= limits.maxWaiting)
      throw new SojournError('OVERLOADED', `${limits.maxWaiting} statements wait for ${name} (maxWaiting)`, {
        limit: limits.maxWaiting,
      })
    this.#waiting++
    try {
      return await this.#attempts(call, clock.monotonic() + timeoutMs, timeoutMs)
    } finally {
      this.#waiting--
    }
  }

  async #attempts<T>(call: DatabaseCall<S, T>, until: number, timeoutMs: number): Promise<T> {
    const { clock, name, isPassing } = this.#options
    let last: unknown
    let isSent = false
    let isUnanswered = false
    for (let left = timeoutMs; left > 0; left = until - clock.monotonic())
      try {
        const session = this.session ?? (await within(clock, left, this.#open()))
        if (session === LATE) break
        const answering = call(session, isSent)
        isSent = true
        const answer = await within(clock, until - clock.monotonic(), answering)
        if (answer !== LATE) {
          this.#backoff.reset()
          return answer
        }
        // Answers come in order, so those of later statements would be late, too.
        session.abort()
        break
      } catch (error) {
        if (this.#isClosed || !isPassing(error)) throw isUnanswered ? uncertain(error) : error
        isUnanswered = isSent
        last = error
      }
    const reason = last instanceof SojournError ? ` (${messageOf(last)})` : ''
    const message = `${name} did not answer within ${timeoutMs} ms${reason}`
    throw new SojournError('STORE_FAILED', message, { cause: last, ...(isSent && { mayHaveApplied: true }) })
  }

  /** The next connection. All callers wait for the same attempt. */
  #open(): Promise<S> {
    this.#opening ??= this.#connect().finally(() => {
      this.#opening = undefined
    })
    return this.#opening
  }

  async #connect(): Promise<S> {
    const { clock, name, open } = this.#options
    const closed = () => new SojournError('STORE_FAILED', `the connection to ${name} is closed`)
    if (!this.#backoff.isFresh) await pause(clock, this.#backoff.next())
    if (this.#isClosed) throw closed()
    this.#backoff.skip()
    const session = await open()
    if (this.#isClosed) {
      session.abort()
      throw closed()
    }
    this.#session = session
    return session
  }

  /** Closes the connection. Calls without an answer fail at the end of their time. */
  async close(): Promise<void> {
    this.#isClosed = true
    const session = this.#session
    if (!session?.isOpen) return
    const { clock, limits } = this.#options
    if ((await within(clock, limits.timeoutMs, session.end())) === LATE) session.abort()
  }
}

/** Marks the failure of a call that the database may have executed. */
export const uncertain = (error: unknown): unknown =>
  isSojournError(error, 'STORE_FAILED')
    ? new SojournError('STORE_FAILED', messageOf(error), { cause: error.cause, mayHaveApplied: true })
    : error
