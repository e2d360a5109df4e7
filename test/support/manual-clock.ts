/** A clock for a client on real sockets, whose timers fire only when the test lets time pass. */
import { type Clock, systemClock } from '@sojourn/core/internal'

export const manualClock = (): Clock & { pass(ms: number): void } => {
  const timers = new Set<{ readonly dueAt: number; readonly callback: () => void }>()
  let time = 0
  return {
    ...systemClock,
    monotonic: () => time,
    after(delayMs, callback) {
      const timer = { dueAt: time + delayMs, callback }
      timers.add(timer)
      return { cancel: () => void timers.delete(timer), hold() {}, release() {} }
    },
    pass(ms) {
      time += ms
      for (const timer of [...timers]) if (timer.dueAt <= time && timers.delete(timer)) timer.callback()
    },
  }
}
