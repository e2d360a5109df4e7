/** Limits repeated log lines. */
import type { Clock, Timer } from '@sojourn/core/internal'
import type { Logger } from './log.js'

/** The interval for repeated lines. A refused peer keeps dialing, and a full disk fails every write. */
const QUIET_MS = 60_000
/** A suppressed state that lasts so long is logged. */
const STEADY_MS = 1_000
/** The limit of remembered names. There are few, because they consist of members, codes and places in the program. */
const MAX_NAMES = 1_024

type Level = 'info' | 'warn' | 'error'

interface Recent {
  since: number
  lines: number
  suppressed: number
  /** Writes the newest suppressed line. */
  last: ((suppressed: number) => void) | undefined
  timer: Timer | undefined
}

/** A log line; lines with the same name count as repeated. */
export interface LogLine {
  readonly name: string
  readonly level: Level
  readonly body: object
  readonly message: string
}

/**
 * Writes lines to a log, at most one per name and minute, with the number of suppressed ones.
 * @example
 * throttle.write({ name: 'fault STORE_FAILED', level: 'error', body: { code }, message: 'the disk refuses writes' })
 */
export class LogThrottle {
  readonly #log: Logger
  readonly #clock: Clock
  readonly #recent = new Map<string, Recent>()

  constructor(log: Logger, clock: Clock) {
    this.#log = log
    this.#clock = clock
  }

  /** Reports an error that is a bug. */
  unexpected(error: unknown): void {
    this.write({ name: placeOf(error), level: 'error', body: { err: error }, message: 'unexpected' })
  }

  /** Writes the first line of each minute. The next written line has the number of suppressed ones. */
  write(line: LogLine): void {
    const recent = this.#at(line.name)
    if (recent.lines > 0) {
      recent.suppressed++
      return
    }
    recent.lines++
    this.#write(line, recent.suppressed)
    recent.suppressed = 0
  }

  /**
   * For changing states: writes the first lines of each minute. A later one is written when its state has lasted a
   * second, so that the log ends with the current state.
   * @param burst the number of lines per minute
   */
  writeState(line: LogLine, burst: number): void {
    const recent = this.#at(line.name)
    recent.suppressed++
    recent.last = (suppressed) => this.#write(line, suppressed - 1)
    recent.timer?.cancel()
    if (recent.lines < burst) {
      recent.lines++
      this.#settle(recent)
    } else recent.timer = this.#clock.after(STEADY_MS, () => this.#settle(recent))
  }

  /** Writes suppressed lines, and clears the state. */
  close(): void {
    for (const recent of this.#recent.values()) this.#settle(recent)
    this.#recent.clear()
  }

  #settle(recent: Recent): void {
    recent.timer?.cancel()
    recent.timer = undefined
    recent.last?.(recent.suppressed)
    if (recent.last) recent.suppressed = 0
    recent.last = undefined
  }

  #at(name: string): Recent {
    const now = this.#clock.monotonic()
    let recent = this.#recent.get(name)
    if (recent === undefined) {
      if (this.#recent.size >= MAX_NAMES) this.close()
      recent = { since: now, lines: 0, suppressed: 0, last: undefined, timer: undefined }
      this.#recent.set(name, recent)
    } else if (now - recent.since >= QUIET_MS) {
      recent.since = now
      recent.lines = 0
    }
    return recent
  }

  #write({ level, body, message }: LogLine, suppressed: number): void {
    this.#log[level]({ ...body, ...(suppressed > 0 && { suppressed }) }, message)
  }
}

/** The name and place of an unexpected error, so that repeated ones are recognised. */
const placeOf = (error: unknown): string =>
  error instanceof Error ? `bug ${error.name} ${error.stack?.split('\n    at ')[1]}` : 'bug'
