/**
 * The clock by which a process judges the silence of others. It stands still while the event loop is blocked.
 *
 * By the real clock, a process that has been busy for ten seconds finds that its database and all other processes have
 * been silent for ten seconds, while their answers lie unread in its sockets. So this clock runs a timer, and leaves
 * out the time by which that is late. A block of any length then counts as one tick at most.
 *
 * Never use it for the validity of a lease or a cache entry: those expire in real time.
 */
import type { Clock, Timer } from './ports.js'

const TICK_MS = 250
/** A tick that is this late shows a block, and not just an imprecise timer. */
const BLOCK_MS = 100
/** An event loop that has been idle for this long, although a tick was due, was frozen. A busy one is never idle. */
const FROZEN_IDLE_MS = 5_000
/** A freeze that begins inside a callback looks like a long queue of requests, but no queue is this long. */
const FROZEN_MS = 60_000
/** Real timers may fire this much too early. */
const TIMER_ERROR_MS = 1

export class BlameClock implements Clock {
  readonly #real: Clock
  /** The blocked and the frozen time up to the last tick. */
  #blockedMs = 0
  #frozenMs = 0
  #idleMsAtTick = 0
  #blockEndedAt = Number.NEGATIVE_INFINITY
  #plannedTick: { readonly timer: Timer; readonly dueAt: number } | undefined
  #watchCount = 0

  constructor(real: Clock) {
    this.#real = real
  }

  /** The total time for which the event loop was blocked while the clock was watching. */
  get blockedMs(): number {
    return this.#blockedMsAt(this.#real.monotonic())
  }

  /** The part of {@link blockedMs} in which the process was frozen, as by `docker pause`. */
  get frozenMs(): number {
    const latestMs = this.blockedMs - this.#blockedMs
    const wasFrozen = latestMs > FROZEN_MS || this.#idleMs - this.#idleMsAtTick > FROZEN_IDLE_MS
    return this.#frozenMs + (wasFrozen ? latestMs : 0)
  }

  get #idleMs(): number {
    return this.#real.idleTime?.() ?? 0
  }

  /** The real time since the last block. It is 0 during one, which is a turn of the event loop that has lasted long. */
  get msSinceBlock(): number {
    const now = this.#real.monotonic()
    return this.#blockedMsAt(now) - this.#blockedMs >= BLOCK_MS ? 0 : now - this.#blockEndedAt
  }

  #blockedMsAt(now: number): number {
    return this.#blockedMs + Math.max(0, now - (this.#plannedTick?.dueAt ?? now))
  }

  /** Leaves out blocks only during a {@link watch}, or while a timer of this clock is pending. */
  monotonic(): number {
    const now = this.#real.monotonic()
    return now - this.#blockedMsAt(now)
  }

  /** Watches the event loop until the returned function is called. A region does so while it is open. */
  watch(): () => void {
    let isWatching = true
    if (++this.#watchCount === 1) this.#tick()
    return () => {
      if (isWatching && --this.#watchCount === 0) this.#tick()
      isWatching = false
    }
  }

  /** Adds up the blocked time, and plans the next tick if the clock is watching. */
  readonly #tick = (): void => {
    this.#frozenMs = this.frozenMs
    this.#idleMsAtTick = this.#idleMs
    const now = this.#real.monotonic()
    if (this.msSinceBlock === 0) this.#blockEndedAt = now
    this.#blockedMs = this.#blockedMsAt(now)
    this.#plannedTick?.timer.cancel()
    this.#plannedTick =
      this.#watchCount > 0 ? { timer: this.#real.after(TICK_MS, this.#tick), dueAt: now + TICK_MS } : undefined
  }

  after(delayMs: number, callback: () => void): Timer {
    const unwatch = this.watch()
    const dueAt = this.monotonic() + delayMs
    let isHeld = false
    const check = () => {
      // A test's fake timers may have swallowed the planned tick, which would stop this clock for good.
      this.#tick()
      const remainingMs = dueAt - this.monotonic()
      if (remainingMs <= TIMER_ERROR_MS) {
        unwatch()
        return callback()
      }
      timer = this.#real.after(remainingMs, check)
      if (isHeld) timer.hold()
    }
    let timer = this.#real.after(delayMs, check)
    return {
      cancel() {
        timer.cancel()
        unwatch()
      },
      hold() {
        isHeld = true
        timer.hold()
      },
      release() {
        isHeld = false
        timer.release()
      },
    }
  }

  now(): number {
    return this.#real.now()
  }

  soon(callback: () => void): void {
    this.#real.soon(callback)
  }

  endOfTurn(callback: () => void): void {
    this.#real.endOfTurn(callback)
  }
}

const blameClocks = new WeakMap<Clock, BlameClock>()

/** Returns the one {@link BlameClock} of a process's clock. */
export const blameClockOf = (clock: Clock): BlameClock => {
  if (clock instanceof BlameClock) return clock
  return blameClocks.getOrInsertComputed(clock, () => new BlameClock(clock))
}
