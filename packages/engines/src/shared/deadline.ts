/** Timeouts and delays on the injected clock, so that the engines also run in virtual time. */
import type { Clock } from '@sojourn/core/internal'

/** The result of {@link within} after a timeout. */
export const LATE = Symbol('late')

/** Resolves with the promise, or with {@link LATE} after `limitMs`. The promise may still settle later. */
export const within = <T>(clock: Clock, limitMs: number, promise: Promise<T>): Promise<T | typeof LATE> =>
  new Promise((resolve, reject) => {
    const timer = clock.after(Math.max(0, limitMs), () => resolve(LATE))
    timer.hold()
    promise.then(resolve, reject).finally(() => timer.cancel())
  })

/** Resolves after a delay. */
export const pause = (clock: Clock, delayMs: number): Promise<void> =>
  new Promise((resolve) => clock.after(delayMs, resolve).hold())
