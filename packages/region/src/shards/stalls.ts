/**
 * Measures for how long this process has *stalled* lately: its thread was blocked for about a second or more.
 *
 * A stall makes a timer late. A slow timer costs an idle process next to nothing, but sees only the end of a stall. So
 * the timer is slow until it has been late, and then measures precisely for a while.
 */
import { type Clock, Task } from '@sojourn/core/internal'

/** The pauses of the slow timer. They vary, so that regular jobs cannot hide between its ticks. */
const SLOW_TICKS_MS = [1_000, 1_300, 1_700]
/** A tick that is this late makes the timer precise. */
const SUSPICIOUS_MS = 100
const PRECISE_TICK_MS = 250
/** A stall of a second makes the precise timer at least this late. */
const LONG_STALL_MS = 1_000 - PRECISE_TICK_MS
/**
 * The shortest stall that counts when processes compare their totals. It is well below a second, so that a process
 * whose stalls are just under a second does not look calm.
 */
const MIN_STALL_MS = 500
/** The most that one stall adds to the total, so that one or two long pauses never reach `KEEPS_STALLING_MS`. */
const MAX_STALL_MS = 2_000
/** A process *keeps stalling* if its long stalls within the window add up to this, and the last one is recent. */
const KEEPS_STALLING_MS = 4_500
const WINDOW_MS = 60_000
const RECENT_MS = 10_000
/** Another process is *calmer* if this one has stalled this many times as long. */
const CALMER_FACTOR = 4

const sumOf = (stalls: readonly { readonly ms: number }[]): number => stalls.reduce((sum, { ms }) => sum + ms, 0)

export class Stalls {
  readonly #clock: Clock
  readonly #task: Task
  readonly #onStalling: () => void
  /** The stalls within the window, with the monotonic times of their ends. */
  #stalls: { readonly endedAt: number; readonly ms: number }[] = []
  #preciseUntil = Number.NEGATIVE_INFINITY
  #tickCount = 0

  /** @param onStalling called after each stall of a process that keeps stalling */
  constructor(clock: Clock, onStalling: () => void) {
    this.#onStalling = onStalling
    this.#clock = clock
    this.#task = new Task(clock)
  }

  /** The length of the stalls of the last minute. */
  get totalMs(): number {
    return sumOf(this.#stalls)
  }

  get keepsStalling(): boolean {
    const long = this.#stalls.filter(({ ms }) => ms >= LONG_STALL_MS)
    return sumOf(long) >= KEEPS_STALLING_MS && this.#clock.monotonic() - long.at(-1)!.endedAt < RECENT_MS
  }

  /** True if this process keeps stalling, and another one, whose {@link totalMs} has just arrived, hardly does. */
  isCalmer(otherTotalMs: number): boolean {
    return this.keepsStalling && CALMER_FACTOR * otherTotalMs <= this.totalMs
  }

  /** Starts the timer, unless it runs. */
  watch(): void {
    if (this.#task.timer) return
    const now = this.#clock.monotonic()
    const slowMs = SLOW_TICKS_MS[this.#tickCount++ % SLOW_TICKS_MS.length]!
    const pauseMs = now < this.#preciseUntil ? PRECISE_TICK_MS : slowMs
    this.#task.after(pauseMs, () => this.#tick(now + pauseMs))
  }

  #tick(dueAt: number): void {
    const now = this.#clock.monotonic()
    const lateMs = now - dueAt
    if (lateMs >= SUSPICIOUS_MS) this.#preciseUntil = now + WINDOW_MS
    if (lateMs >= MIN_STALL_MS) this.#stalls.push({ endedAt: now, ms: Math.min(lateMs, MAX_STALL_MS) })
    this.#stalls = this.#stalls.filter(({ endedAt }) => now - endedAt < WINDOW_MS)
    this.watch()
    if (lateMs >= LONG_STALL_MS && this.keepsStalling) this.#onStalling()
  }

  close(): void {
    this.#task.close()
  }
}
