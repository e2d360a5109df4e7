/** A clock that skips hours, as if the machine had been suspended. Leases, heartbeats and timeouts keep real time. */
import { type Clock, systemClock } from '@sojourn/core/internal'

export const HOUR_MS = 3_600_000
export const DAY_MS = 24 * HOUR_MS

/** Timers of this length or more belong to background work, such as checkpoints and the erasure. */
const SLOW_TIMER_MS = 60_000

export interface SkippingClock extends Clock {
  /** Moves the date and the uptime, and fires the slow timers that are due by then. */
  skip(ms: number): void
}

export const skippingClock = (): SkippingClock => {
  let skippedMs = 0
  const slowTimers = new Map<() => void, number>()
  const now = () => Date.now() + skippedMs
  return {
    ...systemClock,
    now,
    uptime: () => performance.now() + skippedMs,
    after(delayMs, callback) {
      if (delayMs < SLOW_TIMER_MS) return systemClock.after(delayMs, callback)
      const cancel = () => {
        slowTimers.delete(fire)
        timer.cancel()
      }
      const fire = () => {
        cancel()
        callback()
      }
      const timer = systemClock.after(delayMs, fire)
      slowTimers.set(fire, now() + delayMs)
      return { cancel, hold: () => timer.hold(), release: () => timer.release() }
    },
    skip(ms) {
      skippedMs += ms
      for (const [fire, dueAt] of [...slowTimers]) if (dueAt <= now() && slowTimers.has(fire)) fire()
    },
  }
}
