/**
 * A clock for a part on real sockets, whose monotonic time and timers advance only when the test says so. A state that a
 * timeout ends then lasts until the test has seen it, however busy the machine is.
 */
import { type Clock, systemClock } from '@sojourn/core/internal'
import { WorldTime } from '../../../packages/sim/src/machine/time.js'

export const heldClock = (): { readonly clock: Clock; readonly advance: (ms: number) => Promise<void> } => {
  const time = new WorldTime()
  return {
    clock: {
      ...systemClock,
      monotonic: () => time.now,
      after: (delayMs, callback) => time.schedule(delayMs, callback),
    },
    advance: (ms) => time.advance(ms),
  }
}
