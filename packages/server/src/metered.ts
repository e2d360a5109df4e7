/** Times the calls of the session API. */
import type { Call, CallName, Clock, Level, Lifetimes, SessionApi } from '@sojourn/core/internal'
import { CALLS, isSojournError, SessionCalls } from '@sojourn/core/internal'

/** Lists and counts are not timed: they take as long as there are sessions. Nor are turns, which wait for the app. */
export const isTimed = (name: CallName): boolean =>
  name !== 'turn' && (CALLS[name].about === 'one' || CALLS[name].changes)

export interface CallSeen {
  readonly operation: CallName
  readonly level: Level
  /** `ok`, `absent` if there is no such session, the code of the error, or `BUG`. */
  readonly outcome: string
  readonly seconds: number
}

export interface MeteredOptions {
  readonly sessions: SessionApi
  readonly clock: Clock
  /** The levels of calls that name none. */
  readonly read: Level
  readonly write: Level
  readonly seen: (call: CallSeen) => void
}

export class MeteredSessions extends SessionCalls {
  readonly #options: MeteredOptions

  constructor(options: MeteredOptions) {
    super((call) => (isTimed(call.name) ? this.#time(call) : call.on(options.sessions)))
    this.#options = options
  }

  override lifetimes(): Lifetimes {
    return this.#options.sessions.lifetimes()
  }

  override now(): number | undefined {
    return this.#options.sessions.now?.()
  }

  async #time(call: Call): Promise<unknown> {
    const { sessions, clock, seen } = this.#options
    const start = clock.monotonic()
    let outcome = 'ok'
    try {
      const result = await call.on(sessions)
      if (result === undefined || result === false) outcome = 'absent'
      return result
    } catch (error) {
      outcome = isSojournError(error) ? error.code : 'BUG'
      throw error
    } finally {
      const seconds = (clock.monotonic() - start) / 1_000
      seen({ operation: call.name, level: this.#levelOf(call), outcome, seconds })
    }
  }

  #levelOf({ declaration: { waits }, options }: Call): Level {
    if (waits === 'none') return 'local'
    return waits === 'read' ? (options?.read ?? this.#options.read) : (options?.write ?? this.#options.write)
  }
}
