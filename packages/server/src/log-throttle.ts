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

/** The throttling state of one name. */
interface Bucket {
  /** The start of the current window, on the monotonic clock. */
  windowStart: number
  /** The lines written in the current window. */
  writtenLines: number
  suppressed: number
  /** Writes the newest suppressed line. */
  writePending: ((suppressed: number) => void) | undefined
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
  readonly #buckets = new Map<string, Bucket>()

  constructor(log: Logger, clock: Clock) {
    this.#log = log
    this.#clock = clock
  }

  /** Logs an unexpected error, which indicates a bug. */
  unexpected(error: unknown): void {
    this.write({ name: errorSignature(error), level: 'error', body: { err: error }, message: 'unexpected' })
  }

  /** Writes the first line of each minute. The next written line has the number of suppressed ones. */
  write(line: LogLine): void {
    const bucket = this.#bucketOf(line.name)
    if (bucket.writtenLines > 0) {
      bucket.suppressed++
      return
    }
    bucket.writtenLines++
    this.#write(line, bucket.suppressed)
    bucket.suppressed = 0
  }

  /**
   * Logs a change of state. The first `burst` changes of each minute are written immediately. A later one is written
   * once its state has lasted a second, so that the log always ends with the current state.
   */
  writeState(line: LogLine, burst: number): void {
    const bucket = this.#bucketOf(line.name)
    bucket.suppressed++
    bucket.writePending = (suppressed) => this.#write(line, suppressed - 1)
    bucket.timer?.cancel()
    if (bucket.writtenLines < burst) {
      bucket.writtenLines++
      this.#flush(bucket)
    } else bucket.timer = this.#clock.after(STEADY_MS, () => this.#flush(bucket))
  }

  /** Writes the pending state changes, and resets all counters. */
  close(): void {
    for (const bucket of this.#buckets.values()) this.#flush(bucket)
    this.#buckets.clear()
  }

  #flush(bucket: Bucket): void {
    bucket.timer?.cancel()
    bucket.timer = undefined
    bucket.writePending?.(bucket.suppressed)
    if (bucket.writePending) bucket.suppressed = 0
    bucket.writePending = undefined
  }

  #bucketOf(name: string): Bucket {
    const now = this.#clock.monotonic()
    let bucket = this.#buckets.get(name)
    if (bucket === undefined) {
      if (this.#buckets.size >= MAX_NAMES) this.close()
      bucket = { windowStart: now, writtenLines: 0, suppressed: 0, writePending: undefined, timer: undefined }
      this.#buckets.set(name, bucket)
    } else if (now - bucket.windowStart >= WINDOW_MS) {
      bucket.windowStart = now
      bucket.writtenLines = 0
    }
    return bucket
  }

  #write({ level, body, message }: LogLine, suppressed: number): void {
    this.#log[level]({ ...body, ...(suppressed > 0 && { suppressed }) }, message)
  }
}

/** Identifies an unexpected error by its type and top stack frame, so that repeats share a name. */
const errorSignature = (error: unknown): string =>
  error instanceof Error ? `bug ${error.name} ${error.stack?.split('\n    at ')[1]}` : 'bug'
