/** A clock whose timers fire only when the test lets time pass. */
import { type Clock, systemClock } from '@sojourn/core/internal'

export const manualClock = (): Clock & { pass(ms: number): void; heldCount(): number } => {
  const timers = new Set<{ readonly dueAt: number; readonly callback: () => void; isHeld: boolean }>()
  let time = 0
  return {
    ...systemClock,
    monotonic: () => time,
    after(delayMs, callback) {
      const timer = { dueAt: time + delayMs, callback, isHeld: false }
      timers.add(timer)
      return {
        cancel: () => void timers.delete(timer),
        hold: () => void Object.assign(timer, { isHeld: true }),
        release: () => void Object.assign(timer, { isHeld: false }),
      }
    },
    /** The number of timers that would keep a process alive. */
    heldCount: () => [...timers].filter(({ isHeld }) => isHeld).length,
    pass(ms) {
      time += ms
      for (const timer of [...timers]) if (timer.dueAt <= time && timers.delete(timer)) timer.callback()
    },
  }
}
