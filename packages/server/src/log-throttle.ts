/**
 * Rate-limits log lines, so that a persistent fault cannot flood the log. A refused peer keeps dialing, for example,
 * and a full disk fails every write. Lines are grouped by name, and the next written line counts the suppressed ones.
 */
import type { Clock, Timer } from '@sojourn/core/internal'
import type { Logger } from './log.js'

/** The window in which lines with the same name are limited. */
const WINDOW_MS = 60_000
/** A suppressed state change is logged after all if the state lasts this long. */
const STEADY_MS = 1_000
/** The limit of tracked names. It is rarely reached: names consist of regions, error codes and source locations. */
const MAX_NAMES = 1_024

type Level = 'info' | 'warn' | 'error'

/** The counters of all lines with one name. */
interface ThrottleState {
  /** The start of the current window, on the monotonic clock. */
  windowStart: number
  writtenLines: number
  suppressed: number
  /** The latest state change, if it is still held back. */
  pending: LogLine | undefined
  timer: Timer | undefined
}

/** A log line. `name` is not logged: it identifies the lines that are throttled together. */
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
  readonly #states = new Map<string, ThrottleState>()

  constructor(log: Logger, clock: Clock) {
    this.#log = log
    this.#clock = clock
  }

  /** Logs an unexpected error, which indicates a bug. */
  unexpected(error: unknown): void {
    this.write({ name: errorSignature(error), level: 'error', body: { err: error }, message: 'unexpected' })
  }

  /** @internal Logs a warning, as `write` does. */
  warn(name: string, body: object, message: string): void {
    this.write({ name, level: 'warn', body, message })
  }

  /** Writes the first line of each minute. The next written line has the number of suppressed ones. */
  write(line: LogLine): void {
    const state = this.#stateOf(line.name)
    if (state.writtenLines > 0) {
      state.suppressed++
      return
    }
    state.writtenLines++
    this.#write(line, state.suppressed)
    state.suppressed = 0
  }

  /**
   * Logs a change of state. The first `maxPerWindow` changes of each minute are written at once. A later one is written
   * once its state has lasted a second, so that the log always ends with the current state.
   */
  writeState(line: LogLine, maxPerWindow: number): void {
    const state = this.#stateOf(line.name)
    state.suppressed++
    state.pending = line
    state.timer?.cancel()
    if (state.writtenLines < maxPerWindow) {
      state.writtenLines++
      this.#flush(state)
    } else state.timer = this.#clock.after(STEADY_MS, () => this.#flush(state))
  }

  /** Writes the pending state changes, and resets all counters. */
  close(): void {
    for (const state of this.#states.values()) this.#flush(state)
    this.#states.clear()
  }

  #flush(state: ThrottleState): void {
    state.timer?.cancel()
    state.timer = undefined
    if (state.pending === undefined) return
    // The pending line was counted as suppressed, and must not count itself now that it is written after all.
    this.#write(state.pending, state.suppressed - 1)
    state.suppressed = 0
    state.pending = undefined
  }

  #stateOf(name: string): ThrottleState {
    const now = this.#clock.monotonic()
    let state = this.#states.get(name)
    if (state === undefined) {
      if (this.#states.size >= MAX_NAMES) this.close()
      state = { windowStart: now, writtenLines: 0, suppressed: 0, pending: undefined, timer: undefined }
      this.#states.set(name, state)
    } else if (now - state.windowStart >= WINDOW_MS) {
      state.windowStart = now
      state.writtenLines = 0
    }
    return state
  }

  #write({ level, body, message }: LogLine, suppressed: number): void {
    this.#log[level]({ ...body, ...(suppressed > 0 && { suppressed }) }, message)
  }
}

/** Identifies an unexpected error by its type and top stack frame, so that repeats share a name. */
const errorSignature = (error: unknown): string =>
  error instanceof Error ? `bug ${error.name} ${error.stack?.split('\n    at ')[1]}` : 'bug'
